#include "kube/channels.h"

#include <string.h>
#include <sys/param.h>

#include "aio/sync.h"
#include "base/alloc.h"
#include "base/text.h"
#include "http/websocket.h"
#include "kube/client_internal.h"

#define MESSAGE_BYTES ((size_t)32 * 1024) /* as kubectl sends them */
#define RECEIVE_BYTES ((size_t)64 * 1024)

struct cc_channels {
    struct cc_kube_transport transport;
    void *stream;
    bool can_end;

    struct cc_websocket decoder;
    int channel; /* of the present message; -1 = not known yet */
    uint8_t received[RECEIVE_BYTES];
    size_t received_bytes, decoded_bytes;
    bool awaits_server;

    struct cc_mutex sending;
    uint8_t frame[CC_WEBSOCKET_HEADER_BYTES_MAX + CC_WEBSOCKET_MASK_BYTES + 1 + MESSAGE_BYTES];
    bool is_send_broken;

    /* It sends pings and pongs. The receiver must not, because a full connection would then stop both directions. */
    struct cc_fiber *keeper;
    struct cc_event pinged;
    uint8_t ping[CC_WEBSOCKET_CONTROL_BYTES_MAX];
    size_t ping_bytes;
};

/* --- sending ------------------------------------------------------------------------------------------------------ */

/* channel: NULL for a control frame. */
CC_YIELDS static int send_frame(struct cc_channels *channels, enum cc_websocket_opcode opcode, const uint8_t *channel,
                                const void *bytes, size_t count, struct cc_err *err) {
    int rc = cc_mutex_lock(&channels->sending, err);

    if (rc != 0)
        return rc;
    size_t payload_bytes = count + (channel != nullptr);
    size_t header_bytes = cc_websocket_header(opcode, payload_bytes, channels->frame);
    uint8_t *payload = channels->frame + header_bytes + CC_WEBSOCKET_MASK_BYTES;

    if (channel)
        *payload++ = *channel;
    memcpy(payload, bytes, count);
    cc_websocket_mask(channels->frame, header_bytes, payload_bytes, (uint32_t)cc_random());
    rc = channels->is_send_broken
             ? cc_err_set(err, CC_UNAVAILABLE, "the connection has broken")
             : channels->transport.ops->write(channels->transport.ctx, channels->stream, channels->frame,
                                              (size_t)(payload + count - channels->frame), err);
    channels->is_send_broken = rc != 0;
    cc_mutex_unlock(&channels->sending);
    return rc;
}

int cc_channels_send(struct cc_channels *channels, uint8_t channel, const void *bytes, size_t count,
                     struct cc_err *err) {
    int rc = 0;

    for (size_t at = 0; rc == 0 && at < count; at += MESSAGE_BYTES)
        rc = send_frame(channels, CC_WEBSOCKET_BINARY, &channel, (const char *)bytes + at,
                        MIN(count - at, MESSAGE_BYTES), err);
    return rc;
}

CC_YIELDS static int await_ping(struct cc_channels *channels) {
    CC_DEADLINE_MS(CC_CHANNELS_PING_MS);
    return cc_event_wait(&channels->pinged, nullptr);
}

/* A server that has sent everything and closed would respond to a ping with a reset, which discards what is unread. So
 * there is no ping while the receiver is busy. */
CC_YIELDS static void keep_alive(void *arg) {
    struct cc_channels *channels = arg;

    for (int rc = 0; rc == 0;) {
        rc = await_ping(channels);
        cc_event_clear(&channels->pinged);
        if (rc == 0)
            rc = send_frame(channels, CC_WEBSOCKET_PONG, nullptr, channels->ping, channels->ping_bytes, nullptr);
        else if (rc == CC_TIMEOUT)
            rc = channels->awaits_server ? send_frame(channels, CC_WEBSOCKET_PING, nullptr, "", 0, nullptr) : 0;
    }
}

/* --- receiving ---------------------------------------------------------------------------------------------------- */

CC_YIELDS static int fill(struct cc_channels *channels, struct cc_err *err) {
    channels->received_bytes = channels->decoded_bytes = 0;
    channels->awaits_server = true;
    int rc = channels->transport.ops->read(channels->transport.ctx, channels->stream, channels->received,
                                           sizeof channels->received, &channels->received_bytes, err);

    channels->awaits_server = false;
    return rc == 0 && channels->received_bytes == 0 ? cc_err_set(err, CC_UNAVAILABLE, "the connection was closed") : rc;
}

CC_YIELDS static int next_event(struct cc_channels *channels, struct cc_websocket_event *ret, struct cc_err *err) {
    int rc = channels->decoded_bytes == channels->received_bytes ? fill(channels, err) : 0;
    size_t used = 0;

    if (rc == 0)
        rc = cc_websocket_feed(&channels->decoder, channels->received + channels->decoded_bytes,
                               channels->received_bytes - channels->decoded_bytes, &used, ret, err);
    channels->decoded_bytes += used;
    return rc;
}

/* False for a message without a channel. */
static bool take_piece(struct cc_channels *channels, struct cc_websocket_event piece, struct cc_channel_data *ret) {
    if (piece.is_first)
        channels->channel = -1;
    if (channels->channel < 0 && piece.count > 0) {
        channels->channel = *piece.bytes++;
        piece.count--;
    }
    *ret = (struct cc_channel_data){
        .channel = (uint8_t)channels->channel, .bytes = piece.bytes, .count = piece.count, .is_last = piece.is_last};
    return channels->channel >= 0;
}

int cc_channels_receive(struct cc_channels *channels, struct cc_channel_data *ret, struct cc_err *err) {
    for (;;) {
        struct cc_websocket_event event;
        int rc = next_event(channels, &event, err);

        if (rc != 0)
            return rc;
        switch (event.type) {
        case CC_WEBSOCKET_PIECE:
            if (take_piece(channels, event, ret))
                return 0;
            break;
        case CC_WEBSOCKET_PINGED:
            memcpy(channels->ping, event.bytes, event.count);
            channels->ping_bytes = event.count;
            cc_event_set(&channels->pinged);
            break;
        case CC_WEBSOCKET_CLOSED:
            return cc_err_set(err, CC_GONE, "the server has closed the stream");
        case CC_WEBSOCKET_NOTHING:
            break;
        }
    }
}

/* --- life --------------------------------------------------------------------------------------------------------- */

int cc_channels_open(const struct cc_kube *kube, const struct cc_kube_ref *ref, const char *query,
                     const char *protocols, struct cc_channels **ret, struct cc_err *err) {
    struct cc_buf path cc_cleanup(cc_buf_done);
    struct cc_kube_answer answer = {0};

    cc_buf_init(&path, CC_CHANNELS_PATH_BYTES_MAX);
    cc_kube_path(&path, ref->resource, ref->namespace, ref->name, ref->subresource);
    cc_buf_puts(&path, query);
    struct cc_kube_call call = {.exchange = {.method = "GET", .path = path.data, .websocket_protocols = protocols}};
    int rc = cc_buf_check(&path, "the request's path", err);

    if (rc == 0)
        rc = cc_kube_send_once(kube, &call, &answer, err);
    if (rc != 0)
        return rc;
    struct cc_channels *channels = CC_NEW(struct cc_channels);

    channels->transport = kube->transport;
    channels->stream = answer.stream;
    channels->can_end =
        cc_text_equal(answer.protocol, CC_CHANNELS_OWN) || cc_text_equal(answer.protocol, CC_CHANNELS_V5);
    channels->decoder.is_client = true;
    channels->keeper = cc_fiber_start(cc_loop_current(), "ping", keep_alive, channels);
    *ret = channels;
    return 0;
}

bool cc_channels_can_end(const struct cc_channels *channels) {
    return channels->can_end;
}

void cc_channels_close(struct cc_channels *channels) {
    if (!channels)
        return;
    cc_fiber_join_p(&channels->keeper);
    channels->transport.ops->close(channels->transport.ctx, channels->stream);
    free(channels);
}

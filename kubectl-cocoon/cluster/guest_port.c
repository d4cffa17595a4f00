#include "cluster/guest_port.h"

#include <sys/param.h>

#include "aio/io.h"
#include "api/pod.h"
#include "base/alloc.h"
#include "cluster/cluster.h"
#include "kube/channels.h"

#define READ_BYTES ((size_t)32 * 1024)
#define GREETING_BYTES 2 /* each channel begins with the port's number */

enum channel : uint8_t { DATA, ERROR, CHANNELS };

struct relay {
    int fd;
    struct cc_channels *channels;
    struct cc_fiber *receiver;
    size_t greeted[CHANNELS];
    bool has_progress, is_writing;
};

CC_YIELDS static void await_silence(struct relay *relay) {
    int64_t ms = cc_channels_can_end(relay->channels) ? KC_PORT_LINGER_MS : KC_PORT_UNTOLD_LINGER_MS;

    do
        relay->has_progress = false;
    while (cc_sleep_ms(ms, nullptr) == 0 && (relay->has_progress || relay->is_writing));
}

/* If the stream breaks, the receiver reports that. */
CC_YIELDS static void send_data(void *arg) {
    struct relay *relay = arg;
    char *bytes cc_cleanup(cc_free_p) = cc_xmalloc(READ_BYTES);
    size_t count = 0;
    int rc;

    while ((rc = cc_io_read(relay->fd, bytes, READ_BYTES, &count, nullptr)) == 0 && count > 0) {
        if (cc_channels_send(relay->channels, DATA, bytes, count, nullptr) != 0)
            return;
    }
    if (rc == 0 && cc_channels_can_end(relay->channels) &&
        cc_channels_send(relay->channels, CC_CHANNEL_END, &(uint8_t){DATA}, 1, nullptr) != 0)
        return;
    if (rc == 0)
        await_silence(relay);
    if (!cc_fiber_is_canceled())
        cc_fiber_interrupt(relay->receiver);
}

CC_YIELDS static int take_data(struct relay *relay, struct cc_channel_data data, struct cc_err *err) {
    size_t greeting = MIN(data.count, GREETING_BYTES - relay->greeted[data.channel]);

    relay->greeted[data.channel] += greeting;
    if (data.count == greeting)
        return 0;
    if (data.channel == ERROR)
        return cc_err_set(err, CC_UNAVAILABLE, "%.*s", (int)(data.count - greeting), data.bytes + greeting);
    relay->is_writing = true;
    int rc = cc_io_write_all(relay->fd, data.bytes + greeting, data.count - greeting, err);

    relay->is_writing = false;
    relay->has_progress = true;
    return rc == CC_UNAVAILABLE ? cc_err_set(err, CC_GONE, "the local client has left") : rc;
}

CC_YIELDS static int receive_data(struct relay *relay, struct cc_err *err) {
    for (;;) {
        struct cc_channel_data data;
        int rc = cc_channels_receive(relay->channels, &data, err);

        if (rc != 0)
            return rc == CC_GONE ? 0 : rc;
        if (data.channel < CHANNELS && (rc = take_data(relay, data, err)) != 0)
            return rc;
    }
}

CC_YIELDS static int open_stream(struct kc_app *app, const char *pod, int port, struct cc_channels **ret,
                                 struct cc_err *err) {
    struct cc_kube_ref ref = kc_ref(app, &cc_pod_resource, pod);
    char *query cc_cleanup(cc_free_p) = cc_xasprintf("?ports=%d", port);

    CC_DEADLINE_MS(KC_CALL_MS);
    ref.subresource = "portforward";
    return cc_channels_open(&app->kube, &ref, query, CC_CHANNELS_OWN ", " CC_CHANNELS_V4, ret, err);
}

int kc_guest_port_relay(struct kc_app *app, const char *pod, int port, int fd, struct cc_err *err) {
    struct relay relay = {.fd = fd, .receiver = cc_fiber_current()};
    int rc = open_stream(app, pod, port, &relay.channels, err);

    if (rc != 0)
        return rc;
    struct cc_fiber *sender = cc_fiber_start(app->loop, "port-forward send", send_data, &relay);

    rc = receive_data(&relay, err);
    cc_fiber_join_p(&sender);
    cc_channels_close(relay.channels);
    return cc_fiber_clear_interrupt() && rc != 0 ? cc_err_set(err, CC_GONE, "the local client has left") : rc;
}

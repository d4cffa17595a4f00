#include "files/guest_tools.h"

#include <endian.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "files/guest_pipe.h"
#include "kube/uuid.h"

#define VERSION 1
#define PAYLOAD_BYTES_MAX ((size_t)64 << 10)
#define WINDOW_BYTES ((size_t)2 << 20)
#define REQUEST_BYTES_MAX ((size_t)1 << 20)
#define GREETING_BYTES_MAX 1024
#define PING_MS 20000
#define SILENT_PINGS_MAX 15 /* a node may first wait for an idle guest to resume */
#define PATIENCE_MS 120000  /* of a tool without a session */
#define RECONNECT_MS 100
#define STOP_MS 2000

enum frame_type : uint8_t { STDIN, STDOUT, STDERR, STDIN_END, HELLO, OPEN, CLOSE, PING, EXIT, LOST };
struct [[gnu::packed]] header {
    uint8_t type;
    uint32_t channel;
    uint64_t value;
    uint32_t bytes;
};

struct call {
    char id[CC_UUID_BYTES];
    uint64_t origin;                       /* the session of its first request; 0 once the guest has confirmed it */
    uint64_t written, sent, consumed;      /* positions in the input */
    uint64_t received[3], acknowledged[3]; /* in the outputs */
    bool is_running, has_input_ended;
    int exit_code;
};

struct kc_tools {
    struct kc_app *app;
    const char *pod, *set_uid;
    struct cc_buf *messages;
    char client[CC_UUID_BYTES];
    char *run; /* of the VM, as the node names it */

    struct kc_pipe *pipe;
    uint64_t session;
    bool has_served; /* this session has confirmed a tool */
    uint32_t channel;
    size_t unread; /* of the present frame of standard output */

    struct call call;
    struct cc_buf request;
    char payload[PAYLOAD_BYTES_MAX];
    char input[WINDOW_BYTES]; /* a ring of what the tool has not consumed */
};

static int malformed(const char *cause, struct cc_err *err) {
    return cc_err_set(err, CC_PROTOCOL, "the guest broke the session's protocol: %s", cause);
}

/* If the session has ended, the next read finds that. */
CC_YIELDS static int send_frame(struct kc_tools *tools, enum frame_type type, uint64_t value, const void *payload,
                                size_t bytes, struct cc_err *err) {
    uint32_t channel = type == HELLO || type == PING ? 0 : tools->channel;
    const struct header header = {type, htobe32(channel), htobe64(value), htobe32((uint32_t)bytes)};
    int rc = kc_pipe_write(tools->pipe, &header, sizeof header, err);

    if (rc == 0 && bytes > 0)
        rc = kc_pipe_write(tools->pipe, payload, bytes, err);
    return rc == CC_GONE ? 0 : rc;
}

CC_YIELDS static int read_briefly(struct kc_tools *tools, void *bytes, size_t capacity, size_t *ret_count,
                                  struct cc_err *err) {
    CC_DEADLINE_MS(PING_MS);
    return kc_pipe_read(tools->pipe, bytes, capacity, ret_count, err);
}

/* GONE at the end of the session. */
CC_YIELDS static int read_some(struct kc_tools *tools, void *bytes, size_t capacity, size_t *ret_count,
                               struct cc_err *err) {
    for (int pings = 0; pings < SILENT_PINGS_MAX; pings++) {
        int rc = read_briefly(tools, bytes, capacity, ret_count, err);

        if (rc == 0 && *ret_count == 0)
            return cc_err_set(err, CC_GONE, "the session has ended");
        if (rc != CC_TIMEOUT || (rc = send_frame(tools, PING, 0, nullptr, 0, err)) != 0)
            return rc;
    }
    return cc_err_set(err, CC_OUTCOME_UNKNOWN, "the guest has not responded for %d seconds",
                      SILENT_PINGS_MAX * PING_MS / 1000);
}

CC_YIELDS static int read_exactly(struct kc_tools *tools, void *bytes, size_t count, struct cc_err *err) {
    int rc = 0;

    for (size_t done = 0, part = 0; rc == 0 && done < count; done += part)
        rc = read_some(tools, (char *)bytes + done, count - done, &part, err);
    return rc;
}

/* The payload of standard output is left for the caller to read, and any other is in tools->payload. */
CC_YIELDS static int read_frame(struct kc_tools *tools, struct header *ret, struct cc_err *err) {
    int rc = read_exactly(tools, ret, sizeof *ret, err);

    if (rc != 0)
        return rc;
    *ret = (struct header){ret->type, be32toh(ret->channel), be64toh(ret->value), be32toh(ret->bytes)};
    if (ret->bytes > PAYLOAD_BYTES_MAX)
        return malformed("a frame is too large", err);
    return ret->type == STDOUT ? 0 : read_exactly(tools, tools->payload, ret->bytes, err);
}

/* --- sessions ----------------------------------------------------------------------------------------------------- */

CC_YIELDS static int read_greeting(struct kc_tools *tools, size_t *ret_bytes, struct cc_err *err) {
    char line[GREETING_BYTES_MAX] = "";

    for (*ret_bytes = 0; *ret_bytes == 0 || line[*ret_bytes - 1] != '\n'; ++*ret_bytes) {
        int rc = *ret_bytes < sizeof line ? read_exactly(tools, line + *ret_bytes, 1, err)
                                          : malformed("the greeting is too long", err);

        if (rc != 0)
            return rc;
    }
    json_t *facts cc_cleanup(cc_json_decref_p) = json_loadb(line, *ret_bytes, 0, nullptr);
    const char *run = json_string_value(json_object_get(facts, "run"));

    if (!run)
        return malformed("the greeting is malformed", err);
    if (!tools->run)
        tools->run = cc_xstrdup(run);
    return cc_text_equal(tools->run, run)
               ? 0
               : cc_err_set(err, CC_OUTCOME_UNKNOWN, "the guest was stopped or restored meanwhile");
}

CC_YIELDS static int explain_end(struct kc_tools *tools, bool was_silent, struct cc_err *err) {
    int exit_code = 0;
    int rc = kc_pipe_wait(tools->pipe, &exit_code, err);

    if (rc != 0)
        return rc;
    if (exit_code == 0 && was_silent && tools->session == 1)
        return cc_err_set(err, CC_UNSUPPORTED, "the guest has no command service");
    return cc_err_set(err, CC_OUTCOME_UNKNOWN, "the session with the guest has ended with exit code %d", exit_code);
}

CC_YIELDS static int open_session(struct kc_tools *tools, struct cc_err *err) {
    static const char *const command[] = {"sh", "-c", ":", "cocoon-guest-session", nullptr};
    struct cc_buf hello cc_cleanup(cc_buf_done);
    struct header response = {0};
    size_t greeted = 0;

    kc_pipe_free(tools->pipe);
    tools->pipe = kc_pipe_new(tools->app, tools->pod, command, true, nullptr);
    tools->session++;
    tools->has_served = false;
    tools->unread = 0;
    cc_buf_init(&hello, REQUEST_BYTES_MAX);
    cc_buf_printf(&hello, "owner=%s%cclient=%s%csession=%" PRIu64 "%cprevious=%" PRIu64 "%c", tools->set_uid, 0,
                  tools->client, 0, tools->session, 0, tools->session - 1, 0);
    int rc = send_frame(tools, HELLO, VERSION, hello.data, hello.len, err);

    if (rc == 0)
        rc = read_greeting(tools, &greeted, err);
    if (rc == 0)
        rc = read_frame(tools, &response, err);
    if (rc == 0 && (response.type != HELLO || response.value != VERSION))
        return malformed("expected version 1", err);
    return rc == CC_GONE ? explain_end(tools, greeted == 0, err) : rc;
}

int kc_tools_open(struct kc_app *app, const char *pod, const char *set_uid, struct cc_buf *messages,
                  struct kc_tools **ret, struct cc_err *err) {
    struct kc_tools *tools = cc_xcalloc(1, sizeof *tools);

    tools->app = app;
    tools->pod = pod;
    tools->set_uid = set_uid;
    tools->messages = messages;
    cc_uuid_random(app->loop, tools->client);
    cc_buf_init(&tools->request, REQUEST_BYTES_MAX);
    int rc = open_session(tools, err);

    if (rc == 0)
        *ret = tools;
    else
        kc_tools_free(tools);
    return rc;
}

/* The response to a ping shows that the guest has read what came before it. */
CC_YIELDS static void stop_tool(struct kc_tools *tools) {
    CC_SHIELD_MS(STOP_MS);
    struct header frame = {.type = STDOUT, .bytes = (uint32_t)tools->unread};
    int rc = send_frame(tools, CLOSE, 1, nullptr, 0, nullptr);

    if (rc == 0)
        rc = send_frame(tools, PING, 0, nullptr, 0, nullptr);
    while (rc == 0 && frame.type != PING) {
        rc = frame.type == STDOUT ? read_exactly(tools, tools->payload, frame.bytes, nullptr) : 0;
        if (rc == 0)
            rc = read_frame(tools, &frame, nullptr);
    }
}

void kc_tools_free(struct kc_tools *tools) {
    if (!tools)
        return;
    if (tools->call.is_running)
        stop_tool(tools);
    kc_pipe_free(tools->pipe);
    cc_buf_done(&tools->request);
    free(tools->run);
    free(tools);
}

/* --- calls -------------------------------------------------------------------------------------------------------- */

CC_YIELDS static int send_input(struct kc_tools *tools, struct cc_err *err) {
    struct call *call = &tools->call;
    int rc = 0;

    while (rc == 0 && call->sent < call->written) {
        size_t at = call->sent % WINDOW_BYTES;
        size_t bytes = MIN(MIN(call->written - call->sent, PAYLOAD_BYTES_MAX), WINDOW_BYTES - at);

        rc = send_frame(tools, STDIN, call->sent, tools->input + at, bytes, err);
        call->sent += bytes;
    }
    return rc == 0 && call->has_input_ended ? send_frame(tools, STDIN_END, call->sent, nullptr, 0, err) : rc;
}

/* The guest ignores the input that it already has. */
CC_YIELDS static int open_channel(struct kc_tools *tools, struct cc_err *err) {
    struct call *call = &tools->call;
    struct cc_buf records cc_cleanup(cc_buf_done);

    cc_buf_init(&records, 2 * REQUEST_BYTES_MAX);
    cc_buf_printf(&records, "id=%s%ccall=%s%cread=1%cstdout=%" PRIu64 "%cstderr=%" PRIu64 "%c", call->id, 0, call->id,
                  0, 0, call->received[STDOUT], 0, call->received[STDERR], 0);
    if (call->origin) {
        cc_buf_printf(&records, "origin=%" PRIu64 "%c", call->origin, 0);
        cc_buf_append(&records, tools->request.data, tools->request.len);
    }
    tools->channel++;
    call->sent = call->consumed;
    memcpy(call->acknowledged, call->received, sizeof call->received);
    int rc = send_frame(tools, OPEN, 0, records.data, records.len, err);

    return rc != 0 ? rc : send_input(tools, err);
}

int kc_tools_start(struct kc_tools *tools, const char *const *words, struct cc_err *err) {
    cc_buf_clear(&tools->request);
    cc_buf_printf(&tools->request, "tool=1%cpatience=%d%c", 0, PATIENCE_MS, 0);
    /* Otherwise the guest would create a deleted working directory again. */
    if (words[1][0] == '/')
        cc_buf_printf(&tools->request, "cwd=/%c", 0);
    for (; *words; words++)
        cc_buf_printf(&tools->request, "arg=%s%c", *words, 0);
    int rc = cc_buf_check(&tools->request, "the guest's path", err);

    if (rc != 0)
        return rc;
    tools->call = (struct call){.origin = tools->session, .is_running = true};
    cc_uuid_random(tools->app->loop, tools->call.id);
    return open_channel(tools, err);
}

CC_YIELDS static int reconnect(struct kc_tools *tools, struct cc_err *err) {
    int rc = tools->has_served ? cc_sleep_ms(RECONNECT_MS, err) : explain_end(tools, false, err);

    if (rc == 0)
        rc = open_session(tools, err);
    if (rc != 0 && rc != CC_CANCELED)
        cc_err_wrap(err, "the connection to the guest was lost, so the copy is incomplete");
    return rc != 0 ? rc : open_channel(tools, err);
}

CC_YIELDS static int note_received(struct kc_tools *tools, enum frame_type stream, size_t bytes, struct cc_err *err) {
    struct call *call = &tools->call;

    call->received[stream] += bytes;
    if (call->received[stream] - call->acknowledged[stream] < WINDOW_BYTES / 4)
        return 0;
    call->acknowledged[stream] = call->received[stream];
    return send_frame(tools, stream, call->received[stream], nullptr, 0, err);
}

static int note_consumed(struct call *call, uint64_t position, struct cc_err *err) {
    if (position < call->consumed || position > call->sent)
        return malformed("it acknowledges other input than it has got", err);
    call->consumed = position;
    return 0;
}

CC_YIELDS static int handle_frame(struct kc_tools *tools, const struct header *frame, struct cc_err *err) {
    struct call *call = &tools->call;
    uint64_t input_begin;

    if (frame->type != PING && frame->channel != tools->channel)
        return malformed("a frame is for an unknown channel", err);
    switch ((enum frame_type)frame->type) {
    case STDOUT:
    case STDERR:
        if (frame->value != call->received[frame->type])
            return malformed("output is out of order", err);
        if (frame->type == STDOUT) {
            tools->unread = frame->bytes;
            return 0;
        }
        cc_buf_append(tools->messages, tools->payload, frame->bytes);
        return note_received(tools, STDERR, frame->bytes, err);
    case STDIN:
    case STDIN_END:
        return note_consumed(call, frame->value, err);
    case OPEN:
        if (frame->bytes < sizeof input_begin)
            break;
        memcpy(&input_begin, tools->payload, sizeof input_begin);
        call->origin = 0;
        tools->has_served = true;
        return note_consumed(call, be64toh(input_begin), err);
    case EXIT:
        if (frame->value > UINT8_MAX)
            break;
        call->exit_code = (int)frame->value;
        call->is_running = false;
        return send_frame(tools, CLOSE, 1, nullptr, 0, err);
    case LOST:
        return cc_err_set(err, CC_OUTCOME_UNKNOWN, "the guest has lost the transfer, so the copy is incomplete");
    case PING:
        return 0;
    case HELLO:
    case CLOSE:
        break;
    }
    return malformed("a frame is malformed", err);
}

/* Reads some of the tool's output, or else handles one frame. */
CC_YIELDS static int step(struct kc_tools *tools, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    struct header frame = {0};
    int rc;

    *ret_count = 0;
    if (tools->unread == 0) {
        if ((rc = read_frame(tools, &frame, err)) == 0)
            rc = handle_frame(tools, &frame, err);
    } else if ((rc = read_some(tools, bytes, MIN(capacity, tools->unread), ret_count, err)) == 0) {
        tools->unread -= *ret_count;
        rc = note_received(tools, STDOUT, *ret_count, err);
    }
    return rc == CC_GONE ? reconnect(tools, err) : rc;
}

CC_YIELDS static int step_discarding(struct kc_tools *tools, struct cc_err *err) {
    return step(tools, tools->payload, sizeof tools->payload, &(size_t){0}, err);
}

int kc_tools_read(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    struct kc_tools *tools = ctx;
    int rc = 0;

    for (*ret_count = 0; rc == 0 && *ret_count == 0 && tools->call.is_running;)
        rc = step(tools, bytes, capacity, ret_count, err);
    return rc;
}

int kc_tools_write(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct kc_tools *tools = ctx;
    struct call *call = &tools->call;
    int rc = 0;

    for (size_t done = 0; rc == 0 && done < count;) {
        size_t at = call->written % WINDOW_BYTES, space = WINDOW_BYTES - (call->written - call->consumed);
        size_t part = MIN(MIN(count - done, space), WINDOW_BYTES - at);

        if (!call->is_running)
            return cc_err_set(err, CC_GONE, "the guest has stopped reading");
        memcpy(tools->input + at, (const char *)bytes + done, part);
        call->written += part;
        done += part;
        if (space == 0 || call->written - call->sent >= PAYLOAD_BYTES_MAX)
            rc = send_input(tools, err);
        if (rc == 0 && space == 0)
            rc = step_discarding(tools, err);
    }
    return rc;
}

int kc_tools_wait(struct kc_tools *tools, int *ret_exit_code, struct cc_err *err) {
    struct call *call = &tools->call;

    call->has_input_ended = true;
    int rc = call->is_running ? send_input(tools, err) : 0;

    while (rc == 0 && call->is_running)
        rc = step_discarding(tools, err);
    if (rc == 0)
        *ret_exit_code = call->exit_code;
    return rc;
}

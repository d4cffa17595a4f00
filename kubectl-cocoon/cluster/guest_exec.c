#include "cluster/guest_exec.h"

#include "api/pod.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "http/url.h"
#include "kube/channels.h"

#define STATUS_BYTES_MAX ((size_t)64 * 1024)

enum channel : uint8_t { STDIN, STDOUT, STDERR, STATUS, RESIZE };

struct stream {
    const struct kc_guest_command *command;
    struct cc_channels *channels;
    struct cc_fiber *receiver;
    bool is_send_broken;
    struct cc_err input_error; /* code 0 = none */
};

/* --- the request -------------------------------------------------------------------------------------------------- */

static int build_query(const struct kc_guest_command *command, struct cc_buf *query, struct cc_err *err) {
    bool is_first = true;

    cc_buf_init(query, KC_COMMAND_BYTES_MAX);
    /* Admission may have added containers. */
    cc_url_add_query(query, &is_first, "container", CC_AGENT_CONTAINER);
    cc_url_add_query(query, &is_first, "stdin", command->input.produce ? "true" : nullptr);
    cc_url_add_query(query, &is_first, "stdout", "true");
    cc_url_add_query(query, &is_first, command->terminal.next ? "tty" : "stderr", "true");
    for (const char *const *word = command->argv; *word; word++)
        cc_url_add_query(query, &is_first, "command", *word);
    if (query->overflown)
        return cc_err_set(
            err, CC_LIMIT,
            "the command line has more than %zu bytes in a URL's encoding; pass long text on standard input",
            KC_COMMAND_BYTES_MAX);
    return 0;
}

CC_YIELDS static int open_channels(struct kc_app *app, const struct kc_guest_command *command, const char *protocols,
                                   struct cc_channels **ret, struct cc_err *err) {
    struct cc_kube_ref ref = kc_ref(app, &cc_pod_resource, command->pod);
    struct cc_buf query cc_cleanup(cc_buf_done);
    int rc = build_query(command, &query, err);

    CC_DEADLINE_MS(KC_CALL_MS);
    ref.subresource = "exec";
    return rc != 0 ? rc : cc_channels_open(&app->kube, &ref, query.data, protocols, ret, err);
}

/* The refusals of the API server itself have a reason. */
static bool is_protocol_refused(const struct cc_err *failure) {
    return (failure->status == 400 || failure->status == 403) && !*failure->reason;
}

/* Only standard input without a terminal needs an end. A node of 0.8.0 gets that only through the API server's
 * translation. */
CC_YIELDS static int open_stream(struct kc_app *app, struct stream *stream, bool *ret_is_translated,
                                 struct cc_err *err) {
    const struct kc_guest_command *command = stream->command;
    bool needs_end = command->input.produce && !command->terminal.next;
    struct cc_err failure = {0};
    int rc = open_channels(app, command, needs_end ? CC_CHANNELS_OWN : CC_CHANNELS_V4, &stream->channels, &failure);

    *ret_is_translated = rc != 0 && needs_end && is_protocol_refused(&failure);
    if (*ret_is_translated)
        rc = open_channels(app, command, CC_CHANNELS_V5, &stream->channels, &failure);
    if (rc == CC_DENIED && cc_text_equal(failure.reason, "Forbidden"))
        return cc_err_set(err, CC_DENIED, "you may not run commands in pod %s; that needs the role `edit`: %s",
                          command->pod, failure.msg);
    if (rc == 0)
        return 0;
    cc_err_wrap(&failure, "exec in pod %s", command->pod);
    if (err)
        *err = failure;
    return rc;
}

/* The translation also reports a success if the node agent has crashed. Then no agent is there to refuse a request. */
CC_YIELDS static int confirm_success(struct kc_app *app, const char *pod, struct cc_err *err) {
    const struct kc_guest_command probe = {.pod = pod, .argv = (const char *[]){"true", nullptr}};
    struct cc_channels *channels = nullptr;
    struct cc_err failure = {0};
    int rc = open_channels(app, &probe, CC_CHANNELS_OWN, &channels, &failure);

    cc_channels_close(channels);
    if (rc != 0 && is_protocol_refused(&failure))
        return 0;
    return cc_err_set(err, rc == CC_CANCELED ? CC_CANCELED : CC_OUTCOME_UNKNOWN,
                      "the node agent of pod %s has stopped, so the command's exit code is unknown", pod);
}

/* --- sending ------------------------------------------------------------------------------------------------------ */

CC_YIELDS static int write_input(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct stream *stream = ctx;
    int rc = cc_channels_send(stream->channels, STDIN, bytes, count, err);

    stream->is_send_broken |= rc != 0;
    return rc;
}

/* If the connection breaks, the receiver may still find an exit code, and otherwise reports the loss. */
CC_YIELDS static void send_input(void *arg) {
    struct stream *stream = arg;
    const struct kc_input *input = &stream->command->input;
    struct cc_err failure = {0};
    int rc = input->produce(input->ctx, &(struct cc_writer){write_input, stream}, &failure);

    if (rc == 0 && cc_channels_can_end(stream->channels))
        cc_ignore(cc_channels_send(stream->channels, CC_CHANNEL_END, &(uint8_t){STDIN}, 1, nullptr), "see above");
    if (rc != 0 && rc != CC_CANCELED && !stream->is_send_broken) {
        stream->input_error = failure;
        stream->input_error.code = rc;
        cc_fiber_interrupt(stream->receiver);
    }
}

CC_YIELDS static void send_sizes(void *arg) {
    struct stream *stream = arg;
    const struct kc_terminal_sizes *terminal = &stream->command->terminal;
    struct kc_terminal_size size;

    for (int rc = 0; rc == 0 && terminal->next(terminal->ctx, &size, nullptr) == 0;) {
        char text[sizeof "{'Width':65535,'Height':65535}"];
        int bytes = snprintf(text, sizeof text, "{\"Width\":%u,\"Height\":%u}", size.columns, size.rows);

        rc = cc_channels_send(stream->channels, RESIZE, text, (size_t)bytes, nullptr);
    }
}

/* --- receiving ---------------------------------------------------------------------------------------------------- */

static int parse_status(const char *pod, const struct cc_buf *text, int *ret_exit_code, struct cc_err *err) {
    json_t *status cc_cleanup(cc_json_decref_p) = nullptr;
    json_t *cause;
    size_t i;

    if (cc_json_parse(text->data, text->len, STATUS_BYTES_MAX, &status, nullptr) != 0)
        return cc_err_set(err, CC_PROTOCOL, "exec in pod %s: the stream's status is not JSON", pod);
    if (cc_text_equal(cc_json_text(status, "status"), "Success")) {
        *ret_exit_code = 0;
        return 0;
    }
    json_array_foreach (cc_json_path(status, "details", "causes", NULL), i, cause) {
        if (cc_text_equal(cc_json_text(cause, "reason"), "ExitCode") &&
            cc_parse_int32(cc_text_or(cc_json_text(cause, "message"), ""), 1, UINT8_MAX, ret_exit_code))
            return 0;
    }
    return cc_err_set(err,
                      cc_text_equal(cc_json_text(status, "reason"), "Conflict") ? CC_UNAVAILABLE : CC_OUTCOME_UNKNOWN,
                      "%s", cc_text_or(cc_json_text(status, "message"), "the node has reported no exit code"));
}

/* The status comes after all output. */
CC_YIELDS static int receive(struct stream *stream, int *ret_exit_code, struct cc_err *err) {
    const struct kc_guest_command *command = stream->command;
    struct cc_buf status cc_cleanup(cc_buf_done);

    cc_buf_init(&status, STATUS_BYTES_MAX);
    for (;;) {
        struct cc_channel_data data;
        int rc = cc_channels_receive(stream->channels, &data, err);

        if (rc == CC_GONE || rc == CC_UNAVAILABLE)
            return cc_err_set(err, CC_OUTCOME_UNKNOWN,
                              "the connection to pod %s ended before the command's exit code; its output may be "
                              "incomplete, and it may still be running",
                              command->pod);
        if (rc != 0)
            return rc;
        const struct cc_writer *writer = data.channel == STDOUT ? &command->output : &command->error;

        if ((data.channel == STDOUT || data.channel == STDERR) && writer->write && data.count > 0)
            rc = writer->write(writer->ctx, data.bytes, data.count, err);
        if (rc != 0)
            return rc;
        if (data.channel == STATUS && cc_buf_append(&status, data.bytes, data.count) != 0)
            return cc_err_set(err, CC_PROTOCOL, "exec in pod %s: the stream's status is too long", command->pod);
        if (data.channel == STATUS && data.is_last && status.len > 0)
            return parse_status(command->pod, &status, ret_exit_code, err);
    }
}

CC_YIELDS static int communicate(struct kc_app *app, struct stream *stream, int *ret_exit_code, struct cc_err *err) {
    const struct kc_guest_command *command = stream->command;
    struct cc_fiber *sizes = command->terminal.next ? cc_fiber_start(app->loop, "sizes", send_sizes, stream) : nullptr;
    struct cc_fiber *input = command->input.produce ? cc_fiber_start(app->loop, "input", send_input, stream) : nullptr;
    int rc = receive(stream, ret_exit_code, err);

    cc_fiber_join_p(&sizes);
    cc_fiber_join_p(&input);
    if (stream->input_error.code == 0)
        return rc;
    cc_fiber_clear_interrupt();
    if (err)
        *err = stream->input_error;
    return stream->input_error.code;
}

int kc_guest_exec(struct kc_app *app, const struct kc_guest_command *command, int *ret_exit_code, struct cc_err *err) {
    struct stream stream = {.command = command, .receiver = cc_fiber_current()};
    bool is_translated = false;
    int exit_code = 0;
    int rc = open_stream(app, &stream, &is_translated, err);

    if (rc == 0)
        rc = communicate(app, &stream, &exit_code, err);
    cc_channels_close(stream.channels);
    if (rc == 0 && exit_code == 0 && is_translated)
        rc = confirm_success(app, command->pod, err);
    if (rc == 0)
        *ret_exit_code = exit_code;
    return rc;
}

/* The event stream.
 *
 * Each line is a JSON object, `{"event":"ADDED|MODIFIED|DELETED","vm":{...}}`. A new stream announces every VM as
 * ADDED, and never reports those that went away before it. A listing that fails inside cocoon looks like DELETED for
 * all VMs. So vk-cocoon follows these rules:
 * 1. A line of more than 1 MiB ends the stream. Malformed lines, and records without an id and a name, are skipped and
 *    logged.
 * 2. `DELETED`, and `MODIFIED` that is not running, prompt an inspect. Everything else is ignored.
 * 3. A stream that ends is restarted after 2 s. One that cannot start is retried after 1 s, doubling to 60 s.
 * 4. Events are handled one at a time, in order.
 * 5. No event applies to a macOS guest. */
#include <string.h>

#include "base/assert.h"
#include "obs/log.h"
#include "runtime/cli_internal.h"
#include "runtime/cli_records.h"

#define READ_BYTES ((size_t)65536)
#define LAST_WORDS_MS 1000 /* for the exit of a child that has closed its pipe */

struct stream {
    void (*handler)(void *handler_ctx, const struct vk_event *event);
    void *handler_ctx;
    struct cc_buf pending; /* an unfinished line */
    bool has_events;
};

static bool is_blank(const char *line, size_t bytes) {
    for (size_t i = 0; i < bytes; i++)
        if (!strchr(" \t\r", line[i]))
            return false;
    return true;
}

/* One bad line fails only itself. */
static void handle_line(struct stream *stream, const char *line, size_t bytes) {
    struct vk_event event;
    struct cc_err err;

    if (is_blank(line, bytes))
        return;
    if (vk_event_parse(line, bytes, &event.type, &event.vm, &err) != 0) {
        cc_log_warn("skipped a line of cocoon vm status", CC_KV("error", err.msg));
        return;
    }
    stream->has_events = true;
    stream->handler(stream->handler_ctx, &event);
    vk_vm_unref(event.vm);
}

/* False at a line that is longer than the bound, finished or not: the stream cannot be trusted any more. */
static bool handle_lines(struct stream *stream) {
    size_t start = 0;

    for (;;) {
        const char *line = stream->pending.data + start;
        const char *end = memchr(line, '\n', stream->pending.len - start);

        if (!end)
            break;
        if ((size_t)(end - line) > VK_EVENT_LINE_BYTES_MAX)
            return false;
        handle_line(stream, line, (size_t)(end - line));
        start += (size_t)(end - line) + 1;
    }
    cc_buf_consume(&stream->pending, start);
    return stream->pending.len <= VK_EVENT_LINE_BYTES_MAX;
}

static int follow(struct stream *stream, int fd, struct cc_err *err) {
    for (;;) {
        size_t count;
        char *room = cc_buf_reserve(&stream->pending, READ_BYTES);

        cc_assert(room != NULL);
        int rc = cc_io_read(fd, room, READ_BYTES, &count, err);
        if (rc != 0)
            return rc;
        if (count == 0) {
            handle_line(stream, stream->pending.data, stream->pending.len);
            return 0;
        }
        cc_buf_commit(&stream->pending, count);
        if (!handle_lines(stream)) {
            cc_log_warn("a line of cocoon vm status is longer than 1048576 bytes, the stream ends");
            return 0;
        }
    }
}

/* It is opened again at once: without a word nobody would learn of a cocoon that has no such stream. One after the
 * other that ends without an event is told once. */
static void tell_end(struct vk_cocoon_cli *cli, const struct stream *stream, struct cc_process *process,
                     struct cc_arena *arena) {
    struct cc_exit exit;
    bool is_known = cli->is_watch_broken && !stream->has_events;
    CC_DEADLINE_MS(LAST_WORDS_MS);

    cli->is_watch_broken = !stream->has_events;
    if (!is_known && cc_process_wait(process, &exit, NULL) == 0)
        cc_log_warn("the event stream of cocoon has ended and is opened again",
                    CC_KV("exit", vk_cli_exit_text(&exit, arena)), CC_KV("call", "cocoon vm status --event"));
}

int vk_cli_watch(void *ctx, CC_YIELDS void (*handler)(void *handler_ctx, const struct vk_event *event),
                 void (*started)(void *handler_ctx), void *handler_ctx, struct cc_err *err) {
    struct vk_cocoon_cli *cli = ctx;
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);
    struct cc_process_options options;
    struct cc_process *process = NULL;

    vk_cli_call_init(&call, "vm status", "");
    if (cli->features.missing & VK_FEATURE_EVENTS) {
        /* The caller lists the VMs whenever a stream opens, so a stream that ends at once makes it poll. */
        if (started)
            started(handler_ctx);
        return 0;
    }
    vk_arguments_events(&call.arguments);
    int rc = vk_cli_options(cli, &call, &options, err);
    if (rc != 0)
        return rc;
    cc_log_debug("cocoon call", CC_KV("arguments", vk_arguments_text(&call.arguments)));
    options.out = CC_STDIO_PIPE;
    vk_cli_end_with_us(cli, &options);
    rc = cc_process_start(&options, &process, err);
    if (rc != 0)
        return vk_cli_start_failed(cli, call.verb, rc, err);
    if (started)
        started(handler_ctx);

    struct stream stream = {.handler = handler, .handler_ctx = handler_ctx};
    cc_buf_init(&stream.pending, VK_EVENT_LINE_BYTES_MAX + READ_BYTES);
    rc = follow(&stream, cc_process_out(process), err);
    cc_buf_done(&stream.pending);
    if (rc == 0)
        tell_end(cli, &stream, process, &call.arena);
    cc_process_free(process);
    return rc;
}

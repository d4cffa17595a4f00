#include "kubelet/logs.h"

#include <string.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "base/text.h"
#include "base/time.h"
#include "kubelet/command_log.h"
#include "kubelet/no_vm.h"
#include "kubelet/respond.h"
#include "meta/env_report.h"
#include "meta/keys.h"
#include "pods/pod_status.h"

#define NO_TIMES "the lines of this log have no times, so --since and --since-time cannot work; use --tail"

/* --- the query ------------------------------------------------------------------------------------------------------
 */

static int read_number(const struct cc_http_server_request *request, const char *name, int64_t min, int64_t *ret,
                       struct cc_err *err) {
    char *text cc_cleanup(cc_free_p) = cc_http_server_query(request, name);
    *ret = -1;
    if (!cc_text_is_empty(text) && !cc_parse_int64(text, min, INT64_MAX, ret))
        return cc_err_set(err, CC_INVALID, "%s=\"%s\": not a whole number of at least %lld", name, text,
                          (long long)min);
    return 0;
}

static int read_bool(const struct cc_http_server_request *request, const char *name, bool *ret, struct cc_err *err) {
    char *text cc_cleanup(cc_free_p) = cc_http_server_query(request, name);
    *ret = false;
    if (!cc_text_is_empty(text) && !cc_parse_bool(text, ret))
        return cc_err_set(err, CC_INVALID, "%s=\"%s\": neither true nor false", name, text);
    return 0;
}

static int read_since_time(const struct cc_http_server_request *request, struct vk_log_query *ret, struct cc_err *err) {
    char *text cc_cleanup(cc_free_p) = cc_http_server_query(request, "sinceTime");
    ret->has_since_time = !cc_text_is_empty(text);
    if (ret->has_since_time && !cc_rfc3339_parse(text, &ret->since_time))
        return cc_err_set(err, CC_INVALID, "sinceTime=\"%s\": not an RFC 3339 time", text);
    return 0;
}

int vk_log_query_parse(const struct cc_http_server_request *request, struct vk_log_query *ret, struct cc_err *err) {
    *ret = (struct vk_log_query){0};
    int rc = read_number(request, "tailLines", 0, &ret->tail_lines, err);
    if (!rc)
        rc = read_number(request, "limitBytes", 1, &ret->limit_bytes, err);
    if (!rc)
        rc = read_number(request, "sinceSeconds", 1, &ret->since_seconds, err);
    if (!rc)
        rc = read_bool(request, "follow", &ret->follow, err);
    if (!rc)
        rc = read_bool(request, "previous", &ret->previous, err);
    if (!rc)
        rc = read_bool(request, "timestamps", &ret->timestamps, err);
    if (!rc)
        rc = read_since_time(request, ret, err);
    if (!rc && ret->since_seconds > 0 && ret->has_since_time)
        rc = cc_err_set(err, CC_INVALID, "sinceSeconds and sinceTime: at most one of them");
    return rc;
}

/* --- following ------------------------------------------------------------------------------------------------------
 */

size_t vk_log_overlap(const char *before, size_t before_bytes, const char *now, size_t now_bytes) {
    /* The longest first: start at the oldest line of `before` that may be the first line of `now`. */
    for (size_t at = before_bytes > now_bytes ? before_bytes - now_bytes : 0; at < before_bytes; at++) {
        if (at > 0 && before[at - 1] != '\n')
            continue;
        if (memcmp(before + at, now, before_bytes - at) == 0)
            return before_bytes - at;
    }
    return 0;
}

size_t vk_log_tail(const char *text, size_t bytes, int64_t lines) {
    size_t at = bytes;
    if (at > 0 && text[at - 1] == '\n') /* the end of the last line begins none */
        at--;
    for (; at > 0; at--)
        if (text[at - 1] == '\n' && --lines == 0)
            break;
    return at;
}

struct log_stream {
    const struct vk_kubelet_host *host;
    const char *namespace, *name;
    struct cc_http_server_response *response;
    int64_t left; /* of limitBytes; -1 = no limit */
};

static int send_bytes(struct log_stream *stream, const char *bytes, size_t count, struct cc_err *err) {
    if (stream->left >= 0 && (uint64_t)count > (uint64_t)stream->left)
        count = (size_t)stream->left;
    if (stream->left >= 0)
        stream->left -= (int64_t)count;
    return cc_http_server_write(stream->response, bytes, count, err);
}

static int read_logs(const struct log_stream *stream, const struct vk_vm *vm, int64_t lines, struct cc_buf *into,
                     struct cc_err *err) {
    CC_DEADLINE_MS(VK_LOG_CALL_MS);
    return stream->host->ops->vm_logs(stream->host->ctx, vm->id, lines, into, err);
}

/* What is new since the last look, which is `now` then. */
static int send_news(struct log_stream *stream, struct cc_buf *seen, struct cc_buf *now) {
    /* A line that is still being written waits for its end. */
    const char *last = memrchr(now->data, '\n', now->len);
    size_t whole = last ? (size_t)(last - now->data) + 1 : 0;
    size_t old = vk_log_overlap(seen->data, seen->len, now->data, whole);
    int rc = whole > old ? send_bytes(stream, now->data + old, whole - old, NULL) : 0;
    now->len = whole;
    cc_buf_done(seen);
    *seen = *now;
    return rc;
}

/* False when the response is to end: at its limit, without a client, or when the pod no longer has this VM. */
static bool await_next_read(const struct log_stream *stream, const char *vm_id) {
    if (stream->left == 0 || cc_sleep_ms(VK_LOG_FOLLOW_MS, NULL) != 0 ||
        cc_http_server_client_has_gone(stream->response))
        return false;
    const struct vk_vm *vm = stream->host->ops->vm(stream->host->ctx, stream->namespace, stream->name);
    bool same = vm && cc_text_equal(vm->id, vm_id);
    vk_vm_unref(vm);
    return same;
}

/* Best effort: a read that fails says nothing of the log. */
static void follow(struct log_stream *stream, const struct vk_vm *vm, struct cc_buf *seen) {
    while (await_next_read(stream, vm->id)) {
        struct cc_buf now;
        cc_buf_init(&now, VK_LOG_BYTES_MAX);
        if (read_logs(stream, vm, VK_LOG_FOLLOW_LINES, &now, NULL) != 0)
            cc_buf_done(&now);
        else if (send_news(stream, seen, &now) != 0)
            return;
    }
}

static void serve_hypervisor_log(struct log_stream *stream, const struct vk_vm *vm, const struct vk_log_query *query) {
    struct cc_err err = {0};
    struct cc_buf text;
    cc_buf_init(&text, VK_LOG_BYTES_MAX);
    bool has_since = query->since_seconds > 0 || query->has_since_time;
    int64_t lines = query->tail_lines > 0 ? query->tail_lines : has_since ? VK_LOG_SINCE_LINES : VK_LOG_LINES_DEFAULT;
    if (lines > VK_LOG_LINES_MAX)
        lines = VK_LOG_LINES_MAX;
    /* What the next look gives must be known by then, or it would be sent as new. */
    int64_t read = query->follow && lines < VK_LOG_FOLLOW_LINES ? VK_LOG_FOLLOW_LINES : lines;
    size_t since = 0;
    if (read_logs(stream, vm, read, &text, &err)) {
        vk_respond_text(stream->response, 500, err.msg);
    } else if (!vk_log_start(query, vm, text.data, &since)) {
        vk_respond_text(stream->response, 400, NO_TIMES);
    } else {
        size_t start = query->tail_lines == 0 ? text.len : vk_log_tail(text.data, text.len, lines);
        start = since > start ? since : start;
        if (cc_http_server_stream(stream->response, -1, NULL) == 0 &&
            send_bytes(stream, text.data + start, text.len - start, NULL) == 0 && query->follow)
            follow(stream, vm, &text);
    }
    cc_buf_done(&text);
}

static int read_command_log(const struct log_stream *stream, const struct vk_vm *vm, struct vk_log_cursor *cursor,
                            struct cc_buf *ret, struct cc_err *err) {
    CC_DEADLINE_MS(VK_LOG_CALL_MS);
    return vk_command_log_read(stream->host, vm, cursor, ret, err);
}

static void serve_command_log(struct log_stream *stream, const struct vk_vm *vm, const struct vk_log_query *query) {
    struct vk_log_cursor cursor = {0};
    struct cc_buf text cc_cleanup(cc_buf_done) = {0};
    struct cc_err err = {0};
    if (query->since_seconds > 0 || query->has_since_time)
        return vk_respond_text(stream->response, 400, NO_TIMES);
    if (read_command_log(stream, vm, &cursor, &text, &err) != 0)
        return vk_respond_text(stream->response, 500, err.msg);
    size_t start = query->tail_lines > 0    ? vk_log_tail(text.data, text.len, query->tail_lines)
                   : query->tail_lines == 0 ? text.len
                                            : 0;
    int rc = cc_http_server_stream(stream->response, -1, NULL);
    if (rc == 0)
        rc = send_bytes(stream, text.data + start, text.len - start, NULL);
    while (rc == 0 && query->follow && await_next_read(stream, vm->id)) {
        cc_buf_done(&text);
        if (read_command_log(stream, vm, &cursor, &text, &err) == 0 && text.len > 0)
            rc = send_bytes(stream, text.data, text.len, NULL);
    }
}

static void say_no_vm(const struct cc_pod *pod, struct cc_http_server_response *response) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *state = cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), *hint = vk_no_vm_wake_hint(pod, &arena);
    if (cc_text_equal(state, CC_STATE_HIBERNATED))
        cc_buf_puts(&response->body, "vk-cocoon: pod is hibernated: it has no VM, and so no log, until it wakes\n");
    else
        cc_buf_puts(&response->body, "vk-cocoon: pod has no live VM\n");
    if (hint)
        cc_buf_puts(&response->body, cc_arena_printf(&arena, "vk-cocoon: %s\n", hint));
}

void vk_logs_serve(const struct vk_kubelet_host *host, const char *namespace, const char *name, const char *container,
                   const struct cc_http_server_request *request, struct cc_http_server_response *response) {
    struct vk_log_query query;
    struct cc_err err = {0};
    if (vk_log_query_parse(request, &query, &err))
        return vk_respond_text(response, 400, err.msg);
    if (query.previous)
        return vk_respond_text(response, 400, "a guest has one log, and no previous one; leave out --previous");
    if (query.timestamps)
        return vk_respond_text(response, 400, "a guest's log has no timestamps; leave out --timestamps");
    const struct cc_pod *pod = host->ops->pod(host->ctx, namespace, name);
    if (!pod)
        return vk_respond_format(response, 404, "pod %s/%s is not on this node", namespace, name);
    /* `kubectl debug` prints this when it finds its container terminated. */
    if (cc_strmap_has(&pod->ephemeral_images, container)) {
        cc_buf_puts(&response->body, "vk-cocoon: " VK_MESSAGE_NO_EPHEMERAL_CONTAINERS "\n");
        cc_pod_unref(pod);
        return;
    }
    const struct vk_vm *vm = host->ops->vm(host->ctx, namespace, name);
    if (!vm) {
        say_no_vm(pod, response);
        cc_pod_unref(pod);
        return;
    }
    bool has_command = (*cc_pod_annotation(pod, CC_KEY_COMMAND) || vk_guest_calls_of(vm)->runs_entrypoint) &&
                       cc_env_is_deliverable(pod);
    cc_pod_unref(pod);
    if (vk_vm_is_macos(vm)) {
        cc_buf_puts(&response->body, "vk-cocoon: cocoon keeps no log of macOS guests\n");
        vk_vm_unref(vm);
        return;
    }
    struct log_stream stream = {
        .host = host, .namespace = namespace, .name = name, .response = response, .left = query.limit_bytes};
    if (has_command)
        serve_command_log(&stream, vm, &query);
    else
        serve_hypervisor_log(&stream, vm, &query);
    vk_vm_unref(vm);
}

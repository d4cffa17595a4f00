#include "cluster/requests.h"

#include <inttypes.h>
#include <stdlib.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "base/text.h"
#include "cluster/notice.h"
#include "http/url.h"

/* The API server would take the name from the User-Agent, and Flux reverts what a manager named kubectl... wrote. */
#define FIELD_MANAGER "cocoon-plugin"
#define PATH_BYTES_MAX 8192

struct stream {
    void *inner;
    struct cc_mono deadline; /* one for the head and the body together */
    bool is_websocket;       /* which has no deadline once it is open */
};

static int64_t remaining_ms(struct cc_mono deadline) {
    int64_t ms = cc_mono_diff_ms(deadline, cc_now_mono());

    return ms > 0 ? ms : 1;
}

static int build_write_path(const struct kc_arguments *arguments, const struct cc_kube_exchange *exchange,
                            struct cc_buf *path, struct cc_err *err) {
    bool is_first = !strchr(exchange->path, '?');

    cc_buf_init(path, PATH_BYTES_MAX);
    cc_buf_puts(path, exchange->path);
    if (arguments->dry_run)
        cc_url_add_query(path, &is_first, "dryRun", "All");
    if (!cc_text_equal(exchange->method, "DELETE"))
        cc_url_add_query(path, &is_first, "fieldManager", cc_text_or(arguments->field_manager, FIELD_MANAGER));
    return cc_buf_check(path, "the request's path with --field-manager", err);
}

CC_YIELDS static int request_open(void *ctx, const struct cc_kube_exchange *exchange, struct cc_kube_answer *ret,
                                  struct cc_err *err) {
    struct kc_requests *requests = (struct kc_requests *)ctx;
    const struct kc_arguments *arguments = requests->arguments;
    /* `status --watch` ends its watches itself; a timeout here would be logged as their failure. */
    bool is_limited = arguments->request_timeout_ms > 0 && !cc_text_contains(exchange->path, "watch=1");
    int64_t limit_ms = is_limited ? arguments->request_timeout_ms : KC_TIMEOUT_MAX_MS;
    struct cc_mono start = cc_now_mono();
    struct cc_kube_exchange sent = *exchange;
    struct cc_buf path cc_cleanup(cc_buf_done) = {0};

    if (!cc_text_equal(sent.method, "GET")) {
        if (build_write_path(arguments, exchange, &path, err) != 0)
            return CC_LIMIT;
        sent.path = path.data;
    }
    CC_DEADLINE_MS(limit_ms);
    struct kc_notice notice;

    kc_notice_begin(&notice, requests->log, "the API server to respond to %s %.*s", sent.method,
                    (int)strcspn(sent.path, "?"), sent.path);
    int rc = requests->inner.ops->open(requests->inner.ctx, &sent, ret, err);

    kc_notice_end(&notice);
    int64_t took_ms = cc_mono_diff_ms(cc_now_mono(), start);

    if (arguments->verbosity >= KC_VERBOSITY_REQUESTS && rc == 0)
        fprintf(requests->log, "%s %s %d in %" PRId64 " ms\n", sent.method, sent.path, ret->status, took_ms);
    else if (arguments->verbosity >= KC_VERBOSITY_REQUESTS)
        fprintf(requests->log, "%s %s %s in %" PRId64 " ms\n", sent.method, sent.path, cc_code_name(rc), took_ms);
    if (rc == CC_TIMEOUT && took_ms >= limit_ms)
        cc_err_wrap(err, "no response within --request-timeout");
    if (rc != 0)
        return rc;
    struct stream *stream = CC_NEW(struct stream);
    *stream = (struct stream){
        .inner = ret->stream, .deadline = cc_mono_add_ms(start, limit_ms), .is_websocket = ret->status == 101};
    ret->stream = stream;
    return 0;
}

CC_YIELDS static int request_read(void *ctx, void *handle, void *bytes, size_t capacity, size_t *ret_count,
                                  struct cc_err *err) {
    struct kc_requests *requests = (struct kc_requests *)ctx;
    struct stream *stream = (struct stream *)handle;

    if (stream->is_websocket)
        return requests->inner.ops->read(requests->inner.ctx, stream->inner, bytes, capacity, ret_count, err);
    CC_DEADLINE_MS(remaining_ms(stream->deadline));
    return requests->inner.ops->read(requests->inner.ctx, stream->inner, bytes, capacity, ret_count, err);
}

CC_YIELDS static int request_write(void *ctx, void *handle, const void *bytes, size_t count, struct cc_err *err) {
    struct kc_requests *requests = ctx;

    return requests->inner.ops->write(requests->inner.ctx, ((struct stream *)handle)->inner, bytes, count, err);
}

static void request_close(void *ctx, void *handle) {
    struct kc_requests *requests = (struct kc_requests *)ctx;
    struct stream *stream = (struct stream *)handle;

    requests->inner.ops->close(requests->inner.ctx, stream->inner);
    free(stream);
}

struct cc_kube_transport kc_requests_port(struct kc_requests *requests) {
    static const struct cc_kube_transport_ops ops = {request_open, request_read, request_close, request_write};

    return (struct cc_kube_transport){&ops, requests};
}

/* A pull whose archive goes straight into a push. */
#include <string.h>

#include "aio/loop.h"
#include "oci/pages.h"

struct conversion {
    const struct cc_registry *registry;
    struct cc_snapshot_pull_options pull;
    struct cc_fiber *puller;
    const char *bytes; /* of the pull's present write */
    size_t count;
    bool has_ended;
    struct cc_event filled, emptied;
    struct cc_err failure;
};

static CC_YIELDS int give(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct conversion *conversion = ctx;
    int rc = 0;
    conversion->bytes = bytes;
    conversion->count = count;
    cc_event_set(&conversion->filled);
    while (rc == 0 && conversion->count > 0) {
        cc_event_clear(&conversion->emptied);
        rc = cc_event_wait(&conversion->emptied, err);
    }
    conversion->count = 0;
    if (conversion->pull.counts && conversion->pull.counts->on_fetch)
        conversion->pull.counts->on_fetch(conversion->pull.counts, count);
    return rc;
}

static CC_YIELDS int take(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    struct conversion *conversion = ctx;
    while (conversion->count == 0 && !conversion->has_ended) {
        cc_event_clear(&conversion->filled);
        int rc = cc_event_wait(&conversion->filled, err);
        if (rc)
            return rc;
    }
    *ret_count = conversion->count < capacity ? conversion->count : capacity;
    if (*ret_count == 0) {
        if (conversion->failure.code && err)
            *err = conversion->failure;
        return conversion->failure.code;
    }
    memcpy(bytes, conversion->bytes, *ret_count);
    conversion->bytes += *ret_count;
    conversion->count -= *ret_count;
    if (conversion->count == 0)
        cc_event_set(&conversion->emptied);
    return 0;
}

static CC_YIELDS void run_pull(void *arg) {
    struct conversion *conversion = arg;
    conversion->failure.code = cc_snapshot_pull_with(conversion->registry, &conversion->pull,
                                                     &(struct cc_writer){give, conversion}, &conversion->failure);
    conversion->has_ended = true;
    cc_event_set(&conversion->filled);
}

static int open_pull(void *ctx, struct cc_reader *ret, struct cc_err *err) {
    struct conversion *conversion = ctx;
    *conversion = (struct conversion){.registry = conversion->registry, .pull = conversion->pull};
    conversion->puller = cc_fiber_start(cc_loop_current(), "convert", run_pull, conversion);
    *ret = (struct cc_reader){take, conversion};
    return conversion->puller ? 0 : cc_err_set(err, CC_LIMIT, "too many fibers");
}

/* A push reads to the end of the stream, so rc has the pull's error. */
static CC_YIELDS int close_pull(void *ctx, int rc, struct cc_err *err CC_UNUSED) {
    struct conversion *conversion = ctx;
    cc_fiber_cancel(conversion->puller);
    cc_fiber_join(conversion->puller);
    return rc;
}

int cc_pages_convert(const struct cc_registry *registry, const struct cc_snapshot_pull_options *source,
                     const struct cc_pages_push_options *options, struct cc_page_table *take_base,
                     struct cc_snapshot_push_result *ret, struct cc_err *err) {
    struct conversion conversion = {.registry = registry, .pull = *source};
    return cc_pages_push(registry, options, &(struct cc_archive_source){open_pull, close_pull, &conversion}, take_base,
                         ret, err);
}

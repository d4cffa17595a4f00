#include "kube/work_queue.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "aio/fiber.h"
#include "aio/sync.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "kube/work_queue_internal.h"
#include "kube/lanes.h"
#include "kube/watch_cache.h"

#define ASKED_MS_MAX 300000
#define PRUNE_SLACK 64
#define BACKOFF_BASE_MS 5
#define BACKOFF_CAP_MS 300000

enum priority { NORMAL, LOW };

/* A key is in at most one of: ready (in a list), waiting (timer armed), idle; and it may be processed at the same time,
 * then `again` stands for ready. */
struct item {
    UT_hash_handle hh;
    struct cc_lane_entry entry;
    struct cc_work_queue *queue;
    struct cc_timer timer;
    enum priority priority; /* of the ready list, or of `again` */
    bool ready, processing, again;
    bool is_urgent;           /* cc_work_queue_add was called since a worker last took it */
    struct cc_mono batch_end; /* of the batch that began since then; 0 = none */
    size_t failures;
    struct cc_mono ready_at, started_at;
    char key[];
};

struct queue_metrics {
    struct cc_metrics *registry;
    struct cc_metric *depth, *adds, *retries, *wait_s, *work_s, *unfinished_s, *longest_s;
};

struct cc_work_queue {
    struct cc_loop *loop;
    const char *name;
    int64_t backoff_base_ms, backoff_cap_ms;
    struct item *items; /* by key */
    struct cc_lanes lanes;
    size_t ready_count[CC_LANE_PRIORITIES], processing_count;
    struct cc_event available; /* set while a key may start */
    struct queue_metrics metrics;
    const struct cc_cache *prune_by; /* NULL = keep all keys */
    size_t kept_count;               /* by the last pruning */
};

/* --- metrics ------------------------------------------------------------------------------------------------------ */

static const double duration_bounds[] = {1e-8, 1e-7, 1e-6, 1e-5, 1e-4, 1e-3, 1e-2, 1e-1, 1, 10, 100, 1000};

static double seconds_since(const struct cc_work_queue *queue, struct cc_mono start) {
    return (double)(cc_loop_now_mono(queue->loop).ns - start.ns) / 1e9;
}

static const char *const *labels_of(const struct cc_work_queue *queue, const char *labels[2]) {
    labels[0] = labels[1] = queue->name;
    return labels;
}

static void show_depth(const struct cc_work_queue *queue, enum priority priority) {
    cc_metric_set(queue->metrics.depth, (double)queue->ready_count[priority],
                  (const char *[]){queue->name, queue->name, priority == LOW ? "-100" : "0"});
}

static void collect_running(void *ctx) {
    struct cc_work_queue *queue = ctx;
    const char *labels[2];
    double sum = 0, longest = 0;

    for (const struct item *item = queue->items; item; item = item->hh.next) {
        double seconds = item->processing ? seconds_since(queue, item->started_at) : 0;

        sum += seconds;
        longest = seconds > longest ? seconds : longest;
    }
    cc_metric_set(queue->metrics.unfinished_s, sum, labels_of(queue, labels));
    cc_metric_set(queue->metrics.longest_s, longest, labels_of(queue, labels));
}

static void declare_metrics(struct cc_work_queue *queue, struct cc_metrics *registry) {
    static const char *const labels[] = {"name", "controller", NULL};
    static const char *const depth_labels[] = {"name", "controller", "priority", NULL};
    struct queue_metrics *metrics = &queue->metrics;
    const char *values[2];

    metrics->registry = registry;
    metrics->depth = cc_queue_gauge(registry, "workqueue_depth", "Keys that are ready.", depth_labels);
    metrics->adds = cc_queue_counter(registry, "workqueue_adds_total", "Keys added.", labels);
    metrics->retries = cc_queue_counter(registry, "workqueue_retries_total", "Keys added with a delay.", labels);
    metrics->wait_s = cc_queue_histogram(registry, "workqueue_queue_duration_seconds", "Time from ready to taken.",
                                         labels, duration_bounds, CC_ARRAY_LENGTH(duration_bounds));
    metrics->work_s = cc_queue_histogram(registry, "workqueue_work_duration_seconds", "Time of processing.", labels,
                                         duration_bounds, CC_ARRAY_LENGTH(duration_bounds));
    metrics->unfinished_s = cc_queue_gauge(registry, "workqueue_unfinished_work_seconds",
                                           "Time spent so far on keys being processed.", labels);
    metrics->longest_s = cc_queue_gauge(registry, "workqueue_longest_running_processor_seconds",
                                        "Time spent so far on the oldest key being processed.", labels);
    cc_metric_add(metrics->adds, 0, labels_of(queue, values));
    cc_metric_add(metrics->retries, 0, labels_of(queue, values));
    show_depth(queue, NORMAL);
    if (registry)
        cc_metrics_on_collect(registry, collect_running, queue);
}

/* --- construction
 * ----------------------------------------------------------------------------------------------------- */

struct cc_work_queue *cc_work_queue_new(struct cc_loop *loop, const struct cc_work_queue_options *options) {
    struct cc_work_queue *queue = CC_NEW(struct cc_work_queue);

    queue->loop = loop;
    queue->name = options->name;
    queue->backoff_base_ms = options->backoff_base_ms > 0 ? options->backoff_base_ms : BACKOFF_BASE_MS;
    queue->backoff_cap_ms = options->backoff_cap_ms > 0 ? options->backoff_cap_ms : BACKOFF_CAP_MS;
    declare_metrics(queue, options->metrics);
    return queue;
}

static void release(struct cc_work_queue *queue, struct item *item) {
    cc_timer_stop(queue->loop, &item->timer);
    if (item->ready)
        cc_lanes_remove_ready(&queue->lanes, &item->entry, item->priority);
    cc_lanes_detach(&queue->lanes, &item->entry);
    HASH_DELETE(hh, queue->items, item);
    free(item);
}

void cc_work_queue_free(struct cc_work_queue *queue) {
    struct item *item, *next;

    if (!queue)
        return;
    cc_assert(queue->processing_count == 0);
    if (queue->metrics.registry)
        cc_metrics_off_collect(queue->metrics.registry, collect_running, queue);
    HASH_ITER (hh, queue->items, item, next) {
        release(queue, item);
    }
    free(queue);
}

/* --- items
 * ------------------------------------------------------------------------------------------------------------ */

static struct item *find(const struct cc_work_queue *queue, const char *key) {
    struct item *item = NULL;

    HASH_FIND_STR(queue->items, key, item);
    return item;
}

static void update_available(struct cc_work_queue *queue) {
    if (cc_lanes_next(&queue->lanes))
        cc_event_set(&queue->available);
    else
        cc_event_clear(&queue->available);
}

static void push(struct cc_work_queue *queue, struct item *item, enum priority priority) {
    item->ready = true;
    item->priority = priority;
    item->ready_at = cc_loop_now_mono(queue->loop);
    cc_lanes_add_ready(&queue->lanes, &item->entry, priority);
    queue->ready_count[priority]++;
    show_depth(queue, priority);
    update_available(queue);
}

static void unlink_ready(struct cc_work_queue *queue, struct item *item) {
    cc_lanes_remove_ready(&queue->lanes, &item->entry, item->priority);
    queue->ready_count[item->priority]--;
    item->ready = false;
    show_depth(queue, item->priority);
    update_available(queue);
}

/* Runs as soon as a worker is free; a later due time is covered by that. */
static void make_ready(struct cc_work_queue *queue, struct item *item, enum priority priority) {
    const char *labels[2];
    bool is_new = !item->ready && !item->again;

    cc_timer_stop(queue->loop, &item->timer);
    if (is_new)
        cc_metric_add(queue->metrics.adds, 1, labels_of(queue, labels));
    if (item->processing) {
        item->priority = is_new || priority < item->priority ? priority : item->priority;
        item->again = true;
    } else if (is_new) {
        push(queue, item, priority);
    } else if (priority < item->priority) {
        struct cc_mono ready_at = item->ready_at;

        unlink_ready(queue, item);
        push(queue, item, priority);
        item->ready_at = ready_at;
    }
}

static void fire(struct cc_timer *timer) {
    struct item *item = cc_container_of(timer, struct item, timer);

    make_ready(item->queue, item, NORMAL);
}

void cc_work_queue_prune_by(struct cc_work_queue *queue, const struct cc_cache *cache) {
    queue->prune_by = cache;
}

static bool is_gone(const struct cc_cache *cache, const char *key) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *namespace, *name;

    cc_object_key_split(key, &arena, &namespace, &name);
    const struct cc_object *object = cc_cache_get(cache, namespace, name);
    bool is_missing = *namespace && !object;

    cc_object_unref(object);
    return is_missing;
}

static void prune(struct cc_work_queue *queue) {
    struct item *item, *next;

    HASH_ITER (hh, queue->items, item, next) {
        if (!is_gone(queue->prune_by, item->key))
            continue;
        if (item->ready)
            unlink_ready(queue, item);
        release(queue, item);
    }
    queue->kept_count = HASH_COUNT(queue->items);
}

static struct item *find_or_add(struct cc_work_queue *queue, const char *key) {
    struct item *item = find(queue, key);
    size_t length = strlen(key);

    if (item)
        return item;
    if (queue->prune_by && HASH_COUNT(queue->items) >= 2 * queue->kept_count + PRUNE_SLACK)
        prune(queue);
    item = cc_xcalloc(1, sizeof *item + length + 1);
    memcpy(item->key, key, length + 1);
    item->queue = queue;
    item->timer.fire = fire;
    cc_lanes_attach(&queue->lanes, &item->entry, key);
    HASH_ADD_KEYPTR(hh, queue->items, item->key, length, item);
    return item;
}

static bool is_waiting(const struct item *item) {
    return item->timer.slot != 0;
}

static void release_if_idle(struct cc_work_queue *queue, struct item *item) {
    if (!item->ready && !item->processing && item->failures == 0 && !is_waiting(item))
        release(queue, item);
}

void cc_work_queue_add(struct cc_work_queue *queue, const char *key, bool low_priority) {
    struct item *item = find_or_add(queue, key);

    item->is_urgent = true;
    make_ready(queue, item, low_priority ? LOW : NORMAL);
}

void cc_work_queue_add_batched(struct cc_work_queue *queue, const char *key, int64_t window_ms) {
    struct item *item = find_or_add(queue, key);

    if (item->is_urgent || item->batch_end.ns != 0)
        return;
    if (item->ready)
        unlink_ready(queue, item);
    item->again = false;
    item->batch_end = cc_mono_add_ms(cc_loop_now_mono(queue->loop), window_ms);
    cc_timer_start(queue->loop, &item->timer, item->batch_end);
}

bool cc_work_queue_is_processing(const struct cc_work_queue *queue, const char *key) {
    const struct item *item = find(queue, key);

    return item && item->processing;
}

static void make_due(struct cc_work_queue *queue, struct item *item, int64_t delay_ms) {
    struct cc_mono due = cc_mono_add_ms(cc_loop_now_mono(queue->loop), delay_ms);
    const char *labels[2];

    cc_metric_add(queue->metrics.retries, 1, labels_of(queue, labels));
    if (item->ready || item->again || item->batch_end.ns != 0 ||
        (is_waiting(item) && !cc_mono_is_before(due, item->timer.due)))
        return;
    cc_timer_start(queue->loop, &item->timer, due);
}

void cc_work_queue_add_after(struct cc_work_queue *queue, const char *key, int64_t delay_ms) {
    if (delay_ms <= 0)
        cc_work_queue_add(queue, key, false);
    else
        make_due(queue, find_or_add(queue, key), delay_ms);
}

static int64_t backoff_ms(const struct cc_work_queue *queue, size_t failures) {
    int64_t delay_ms = queue->backoff_base_ms;

    for (size_t i = 0; i < failures && delay_ms < queue->backoff_cap_ms; i++)
        delay_ms *= 2;
    return delay_ms < queue->backoff_cap_ms ? delay_ms : queue->backoff_cap_ms;
}

void cc_work_queue_add_failed(struct cc_work_queue *queue, const char *key, int64_t asked_ms) {
    struct item *item = find_or_add(queue, key);
    int64_t own_ms = backoff_ms(queue, item->failures++);

    if (asked_ms > 0) {
        asked_ms = asked_ms < ASKED_MS_MAX ? asked_ms : ASKED_MS_MAX;
        asked_ms += (int64_t)cc_random_below((uint64_t)asked_ms / 5 + 1);
    }
    make_due(queue, item, own_ms > asked_ms ? own_ms : asked_ms);
}

void cc_work_queue_add_rate_limited(struct cc_work_queue *queue, const char *key) {
    cc_work_queue_add_failed(queue, key, 0);
}

void cc_work_queue_forget(struct cc_work_queue *queue, const char *key) {
    struct item *item = find(queue, key);

    if (!item)
        return;
    item->failures = 0;
    release_if_idle(queue, item);
}

size_t cc_work_queue_failures(const struct cc_work_queue *queue, const char *key) {
    const struct item *item = find(queue, key);

    return item ? item->failures : 0;
}

size_t cc_work_queue_depth(const struct cc_work_queue *queue) {
    return queue->ready_count[NORMAL] + queue->ready_count[LOW] + queue->processing_count;
}

/* --- taking
 * ----------------------------------------------------------------------------------------------------------- */

void cc_work_queue_set_workers(struct cc_work_queue *queue, size_t workers) {
    queue->lanes.workers = workers;
    queue->prune_by = NULL;
    update_available(queue);
}

void cc_work_queue_move_to_background(struct cc_work_queue *queue, const char *key) {
    struct item *item = find(queue, key);

    if (item && item->processing)
        cc_lanes_move_to_background(&queue->lanes, &item->entry);
    update_available(queue);
}

void cc_work_queue_lift_background_limits(struct cc_work_queue *queue) {
    queue->lanes.has_few_keys = true;
}

int cc_work_queue_get(struct cc_work_queue *queue, const char **ret_key, struct cc_err *err) {
    const char *labels[2];
    struct cc_lane_entry *entry;

    /* Another worker may have been faster: look again after each wait. */
    while (!(entry = cc_lanes_next(&queue->lanes))) {
        int rc = cc_event_wait(&queue->available, err);

        if (rc)
            return rc;
    }
    if (cc_fiber_is_canceled())
        return cc_err_set(err, CC_CANCELED, "the worker is being stopped");
    struct item *item = cc_container_of(entry, struct item, entry);
    cc_lanes_start(&queue->lanes, entry, item->priority);
    unlink_ready(queue, item);
    item->processing = true;
    item->is_urgent = false;
    item->batch_end.ns = 0;
    item->started_at = cc_loop_now_mono(queue->loop);
    queue->processing_count++;
    cc_metric_observe(queue->metrics.wait_s, seconds_since(queue, item->ready_at), labels_of(queue, labels));
    *ret_key = item->key;
    return 0;
}

void cc_work_queue_done(struct cc_work_queue *queue, const char *key) {
    struct item *item = find(queue, key);
    const char *labels[2];

    cc_assert(item && item->processing);
    item->processing = false;
    queue->processing_count--;
    cc_lanes_finish(&queue->lanes, &item->entry);
    update_available(queue);
    cc_metric_observe(queue->metrics.work_s, seconds_since(queue, item->started_at), labels_of(queue, labels));
    if (item->again) {
        item->again = false;
        push(queue, item, item->priority);
    } else {
        release_if_idle(queue, item);
    }
}

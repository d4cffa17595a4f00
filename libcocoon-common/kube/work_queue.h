/* Work queue of keys with per-item exponential back-off and delayed adds, and the controller that
 * drains it with N workers. A key is never processed twice at once; adds during processing run it again afterwards.
 *
 * Namespaces take turns. One may use all N workers; N more are reserved, one each, for namespaces that have none. */
#ifndef CC_KUBE_WORK_QUEUE_H
#define CC_KUBE_WORK_QUEUE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "aio/loop.h"
#include "base/attributes.h"
#include "base/error.h"
#include "obs/metrics.h"

#define CC_BACKGROUND_MAX 256 /* keys of one queue; each has a fiber */
#define CC_BACKGROUND_PER_NAMESPACE_MAX 64

struct cc_work_queue;

struct cc_work_queue_options {
    const char *name;           /* label of the metrics; borrowed for ever */
    int64_t backoff_base_ms;    /* 0 = 5 */
    int64_t backoff_cap_ms;     /* 0 = 300000 */
    struct cc_metrics *metrics; /* workqueue_* families are declared once per registry; NULL = none */
};
struct cc_work_queue *cc_work_queue_new(struct cc_loop *loop, const struct cc_work_queue_options *options);
/* No worker may be running. NULL is fine. */
void cc_work_queue_free(struct cc_work_queue *queue);

/* Until the queue has workers, which on a standby may be never, it drops the keys "namespace/name" that the cache
 * lacks, each time that it has doubled. A process that started later would not have them either. The cache is borrowed.
 */
struct cc_cache;
void cc_work_queue_prune_by(struct cc_work_queue *queue, const struct cc_cache *cache);

/* Runs it as soon as a worker is free, even while it is backing off. low_priority: initial lists and resyncs. */
void cc_work_queue_add(struct cc_work_queue *queue, const char *key, bool low_priority);
/* For a change that others will follow: runs it window_ms after the first such call. Delayed adds wait for that time
 * too, and only cc_work_queue_add runs it sooner. */
void cc_work_queue_add_batched(struct cc_work_queue *queue, const char *key, int64_t window_ms);
/* Of several due times the earliest counts. */
void cc_work_queue_add_after(struct cc_work_queue *queue, const char *key, int64_t delay_ms);
/* After base * 2^failures, capped; counts one failure. */
void cc_work_queue_add_rate_limited(struct cc_work_queue *queue, const char *key);
/* Forgets the failures. */
void cc_work_queue_forget(struct cc_work_queue *queue, const char *key);
size_t cc_work_queue_failures(const struct cc_work_queue *queue, const char *key);
bool cc_work_queue_is_processing(const struct cc_work_queue *queue, const char *key);
/* For a reconcile that is about to do long work: from now on it does not count as a worker. Does nothing beyond the
 * limits above, or for a key that is not being processed. */
void cc_work_queue_move_to_background(struct cc_work_queue *queue, const char *key);
/* Lifts those limits, for a queue whose keys are bounded otherwise, as the pods of one node are. */
void cc_work_queue_lift_background_limits(struct cc_work_queue *queue);
/* Keys that are ready or being processed (not those that wait for a time). */
size_t cc_work_queue_depth(const struct cc_work_queue *queue);

/* What a pass asks for; an error beats it. */
struct cc_reconcile_result {
    bool requeue;             /* rate limited */
    int64_t requeue_after_ms; /* > 0: forget the failures and run again then */
};
typedef
    CC_YIELDS int (*cc_reconcile_fn)(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err);

struct cc_controller_options {
    const char *name; /* "cocoonset" */
    const char *kind; /* "CocoonSet", for the log */
    struct cc_work_queue *queue;
    size_t workers;
    cc_reconcile_fn reconcile;
    void *ctx;
    struct cc_metrics *metrics; /* controller_runtime_* families; NULL = none */
};
/* Runs workers until the calling fiber is cancelled, then waits for running passes (they see the cancellation). A
 * failed pass is logged once as "Reconciler error" and requeued with back-off; CANCELED passes are not. */
CC_YIELDS int cc_controller_run(struct cc_loop *loop, const struct cc_controller_options *options, struct cc_err *err);

#endif

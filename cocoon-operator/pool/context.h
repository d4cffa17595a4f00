/* What the reconciles of pools and claims share. */
#ifndef OP_POOL_CONTEXT_H
#define OP_POOL_CONTEXT_H

#include <uthash.h>

#include "aio/fiber.h"
#include "pool/health.h"
#include "pool/options.h"
#include "pool/stock.h"

#define OP_POOL_BATCH_MS 250 /* a pool's reconcile waits so long for further changes, and for further claims */

/* An unclaimed set is replaced when it is not ready for so long: after it was ready, and while its probe never passed.
 */
#define OP_POOL_RELAPSE_MS 30000
#define OP_POOL_FIRST_PROBE_MS 3600000

/* Event ClaimExpired (Normal, CocoonClaim): Its `shutdownTime` or its deadline has passed. */
#define OP_EVENT_CLAIM_EXPIRED "ClaimExpired"
/* Event ExpiryIgnored (Warning, CocoonPool, CocoonClaim): `maxClaimDuration` or `shutdownTime` cannot be read, so it
 * deletes nothing. */
#define OP_EVENT_EXPIRY_IGNORED "ExpiryIgnored"
/* Event TemplateHadVariables (Warning, CocoonPool): The guest of the template's snapshot had `env` or `envFrom`, so
 * every claim gets them in its memory. */
#define OP_EVENT_TEMPLATE_HAD_VARIABLES "TemplateHadVariables"
/* Event WarmSetFailed (Warning, CocoonPool): An unclaimed set failed, was not ready for too long, lost its memory or
 * was edited, and was deleted. */
#define OP_EVENT_WARM_SET_FAILED "WarmSetFailed"

/* Kept between the reconciles of a pool, which alone free it. Losing it costs only time, or a surplus set. */
struct op_pool_notes {
    UT_hash_handle hh;
    char *key, *uid, *revision;
    json_t *unseen; /* names of created sets that the cache has not shown -> when to ask the API server, in ns */
    struct cc_mono burst_ends;
    struct cc_mono postponed_until, replace_at; /* 0 = not set */
    int failed_rounds;                          /* since a set last became ready */
    char *failure;                              /* of the last set that failed */
};

struct op_pool {
    struct cc_loop *loop;
    struct op_pool_options options;
    bool is_running; /* else the handlers do nothing: a standby's queue would grow with every claim */
    struct cc_work_queue *pool_queue, *claim_queue, *waiter_queue;
    struct op_failures *claim_failures;
    struct op_stock stock;
    struct op_pool_notes *pool_notes;
    struct op_claim_notes *claim_notes;
    struct op_waiter *waiters;
    json_t
        *ready_by; /* UIDs of unclaimed sets whose guests run and are not ready -> when they count as failed, in ns */
    size_t sets_by_owner, unbound_by_pool, pools_by_snapshot, pools_by_namespace;
    struct cc_metric *desired, *ready, *waiting, *claimed;
};

static inline void op_object_unref_p(const struct cc_object **object) {
    cc_object_unref(*object);
    *object = NULL;
}

/* NULL before the pool's first reconcile. */
struct op_pool_notes *op_pool_notes_find(const struct op_pool *controller, const char *namespace, const char *name);
/* A hand-over from that pool has just made progress. Work that can wait should. */
void op_pool_mark_busy(struct op_pool *controller, const struct cc_cocoonclaim *claim);
bool op_pool_is_busy(const struct op_pool *controller, const char *namespace, const char *name);
/* Its status or its size may be out of date. */
void op_pool_touch(struct op_pool *controller, const char *namespace, const char *name);
/* A set may have become available to the claims that wait. */
void op_pool_offer(struct op_pool *controller, const char *namespace, const char *name);

/* From the caches. The caller releases objects and lists. */
const struct cc_object *op_pool_snapshot(const struct op_pool *controller, const struct cc_cocoonpool *pool);
struct op_template op_pool_template(const struct op_pool *controller, const struct cc_cocoonpool *pool,
                                    struct cc_arena *arena);
const struct cc_object *op_pool_main_pod(const struct op_pool *controller, const struct cc_object *set);
/* No claim gets a set on that Node. node may be NULL. */
bool op_pool_avoids_node(const struct cc_object *node);
/* op_warm_health, which also considers the set's host. */
struct op_health op_pool_health(const struct op_pool *controller, const struct cc_object *set, struct cc_arena *arena);
/* Of a pool or a claim, without those that are being deleted. */
void op_pool_sets_of(const struct op_pool *controller, const struct cc_object *owner, struct cc_object_list *ret);

struct cc_kube_ref op_ref_of(const struct cc_kube_resource *kind, const struct cc_object *object);
void op_pool_event(const struct op_pool *controller, const struct cc_kube_resource *kind,
                   const struct cc_object *object, enum cc_event_type type, const char *reason, const char *message);
/* The API server has refused the request, so it cannot take effect later. */
bool op_pool_is_refusal(const struct cc_err *err);
/* Deletes exactly that version, or returns CONFLICT. An object that is gone is no error. */
CC_YIELDS CC_MUST_USE int op_delete_version(const struct op_pool *controller, const struct cc_kube_resource *kind,
                                            const struct cc_object *object, struct cc_err *err);
/* The same for a set with an op_warm_owner. It stays reserved until the cache shows its deletion, so that it is neither
 * counted nor handed out. */
CC_YIELDS CC_MUST_USE int op_delete_warm_set(struct op_pool *controller, const struct cc_object *set,
                                             struct cc_err *err);
/* Takes both encoded statuses. A patch for that version of the object, or NULL if they are equal. New reference. */
json_t *op_status_change(const struct cc_object *object, json_t *take_present, json_t *take_wanted);
/* Keeps the earliest of several times. */
void op_requeue_at(struct cc_reconcile_result *result, struct cc_mono time);
/* Returns rc, but turns the error about an object that has changed or gone into a retry with backoff. */
int op_finish_reconcile(int rc, struct cc_reconcile_result *result, const struct cc_err *err);

#endif

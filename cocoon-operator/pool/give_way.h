/* Deletes unclaimed sets for a set that waits for quota or for a host.
 *
 * Only the pools of that set's namespace give way, since anybody can create a set that never fits. They keep sets whose
 * room could not be enough (pool/room.h). Beyond that, nothing tells whether a deletion will help. So an attempt
 * deletes running guests one by one, up to a limit, while the pools create none, and the pause before the next attempt
 * doubles, from a minute to an hour. */
#ifndef OP_POOL_GIVE_WAY_H
#define OP_POOL_GIVE_WAY_H

#include "pool/context.h"

/* Event GaveWay (Normal, CocoonPool): An unclaimed set was deleted for a set that waits for quota or a host. */
#define OP_EVENT_GAVE_WAY "GaveWay"
#define OP_GIVE_WAY_SETS_MAX 8
#define OP_GIVE_WAY_SETTLE_MS 15000 /* after a set has gone; longer than the scheduler's backoff */
#define OP_GIVE_WAY_PAUSE_FIRST_MS INT64_C(60000)
#define OP_GIVE_WAY_PAUSE_CAP_MS INT64_C(3600000)

/* Enqueues the set if its status shows that it may be waiting. */
void op_give_way_notice(struct op_pool *controller, const struct cc_object *set);
/* The "namespace/name" of a set for which an attempt is in progress, or NULL. Valid until the next yield. */
const char *op_gives_way_to(const struct op_pool *controller, const char *namespace);
/* A cc_reconcile_fn for the key of a set; ctx is the struct op_pool. */
CC_YIELDS int op_give_way_reconcile(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err);
void op_give_way_free_all(struct op_pool *controller);

#endif

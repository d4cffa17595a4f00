/* Whether a set that waits could start if the pools of its namespace had no unclaimed sets. Only CPU and memory are
 * compared, and what is unknown counts as enough. */
#ifndef OP_POOL_ROOM_H
#define OP_POOL_ROOM_H

#include "pool/context.h"

/* The nodes on which the pod that waits would still not fit or get its credentials, in the arena. It reads every cached
 * pod. */
struct cc_strlist op_hosts_without_room(const struct op_pool *controller, const struct cc_object *set,
                                        struct cc_arena *arena);
/* Whether it would then fit the namespace's ResourceQuotas. It lists them; true if that fails. */
CC_YIELDS bool op_quotas_have_room(const struct op_pool *controller, const struct cc_object *set);

#endif

/* The id that names this cluster as the owner of snapshots (decision 85). */
#ifndef OP_CLUSTER_ID_H
#define OP_CLUSTER_ID_H

#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"
#include "kube/client.h"

/* The UID of namespace kube-system, in the arena. Errors are retried until the scope ends: TIMEOUT with the last
 * cause, or CANCELED. */
CC_YIELDS CC_MUST_USE int op_cluster_id_read(const struct cc_kube *kube, struct cc_arena *arena, const char **ret,
                                             struct cc_err *err);

#endif

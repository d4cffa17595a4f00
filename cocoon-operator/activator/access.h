/* Which clients may reach which CocoonSet. A guest's node sees only the activator's address, so the activator applies
 * the NetworkPolicies and the baseline in its place. */
#ifndef OP_ACTIVATOR_ACCESS_H
#define OP_ACTIVATOR_ACCESS_H

#include "activator/options.h"
#include "activator/target.h"

/* The addresses of an accepted connection, in host byte order. */
struct op_client {
    uint32_t source, destination;
    bool is_unmarked; /* see op_socket_is_unmarked */
};

struct op_access;
/* Call it before the view's caches start; view is borrowed. Without --enforce-network-policy
 * it watches nothing and allows every client. */
struct op_access *op_access_new(struct cc_loop *loop, const struct op_cluster_view *view,
                                const struct op_activator_options *options);
/* After the view's caches have been freed. NULL is fine. */
CC_YIELDS void op_access_free(struct op_access *access);
/* 0, CANCELED or TIMEOUT. */
CC_YIELDS CC_MUST_USE int op_access_wait_synced(struct op_access *access, struct cc_err *err);
/* For readiness; see cc_cache_is_current. Meanwhile the last known objects apply, as they do on nodes. */
bool op_access_is_current(const struct op_access *access);

/* port: the guest's. A set without a pod is judged by the pod that it would get. DENIED gives the reason. */
CC_MUST_USE int op_access_check(const struct op_access *access, struct op_client client, const struct cc_cocoonset *set,
                                int32_t port, struct cc_err *err);

/* Called in the middle of a change, so check later. change is valid during the call. */
struct op_access_change;
typedef CC_NO_YIELD void (*op_access_change_fn)(void *ctx, const struct op_access_change *change);
/* Replaces the subscriber; NULL = none. */
void op_access_subscribe(struct op_access *access, op_access_change_fn on_change, void *ctx);
/* False when the verdict on that connection stays the same. */
bool op_access_is_affected(const struct op_access *access, const struct op_access_change *change,
                           struct op_client client, const struct cc_cocoonset *set);

#endif

/* The registry as one CocoonSet may use it: a call for a repository that is not of one of its VMs fails with DENIED
 * and sends no request. So no step of a reconcile has to check where a name came from. */
#ifndef OP_STORE_FENCE_H
#define OP_STORE_FENCE_H

#include "oci/registry.h"
#include "store/vm_names.h"

/* Borrows everything, and must not be moved after op_fence_init. */
struct op_fence {
    struct cc_registry port;
    struct op_tenant tenant;
    const char *source; /* one more repository that may be read, as for a fork; NULL = none */
    const struct cc_cocoonset *set;
    const struct cc_registry *registry;
    struct cc_registry_ops ops;
};
void op_fence_init(struct op_fence *fence, const struct cc_registry *registry, struct op_tenant tenant,
                   const struct cc_cocoonset *set);

#endif

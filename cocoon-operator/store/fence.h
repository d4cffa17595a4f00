/* The registry as one CocoonSet may use it: a call for a repository that is not of one of its VMs fails with DENIED
 * and sends no request. So no step of a reconcile has to check where a name came from. */
#ifndef OP_STORE_FENCE_H
#define OP_STORE_FENCE_H

#include "oci/registry.h"
#include "store/vm_names.h"

/* On a set or a CocoonHibernation: "true" while an unordered write may be on its way to the registry. */
#define OP_KEY_PENDING_TAG_WRITE "cocoonset.cocoonstack.io/pending-tag-write"

/* A write is unordered if no reader could tell that it has arrived late: the removal of :hibernate by its name, and
 * any change of :latest. */
struct op_write_guard {
    CC_YIELDS int (*before_unordered)(void *ctx, struct cc_err *err); /* its error refuses the write; may be NULL */
    void *ctx;
    bool has_late_write, has_late_unordered; /* results: a write to a tag has failed, and may still take effect */
    bool has_late_delete;                    /* the same of a DELETE */
};

/* Borrows everything, and must not be moved after op_fence_init. */
struct op_fence {
    struct cc_registry port;
    struct op_tenant tenant;
    const char *source;             /* one more repository that may be read, as for a fork; NULL = none */
    const struct cc_cocoonset *set; /* NULL = `source` is the only repository, and may be written */
    const struct cc_registry *registry;
    struct cc_registry_ops ops;
    struct op_write_guard guard;
};
void op_fence_init(struct op_fence *fence, const struct cc_registry *registry, struct op_tenant tenant,
                   const struct cc_cocoonset *set);

#endif

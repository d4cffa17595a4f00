/* What every operation gets. Operations run in the pod's worker, so the pod and its VM change only when they change
 * them. Each returns 0 or an error; the worker reports the failure of a hibernate or wake, and schedules its retry. */
#ifndef VK_PROVIDER_OPS_OP_H
#define VK_PROVIDER_OPS_OP_H

#include "meta/position.h"
#include "provider/guest/type.h"
#include "provider/host/space.h"
#include "provider/state/inbox.h"

#define VK_IP_WAIT_MS 45000 /* for the lease of a new VM */

struct vk_op {
    struct vk_provider *provider;
    struct vk_entry *entry;
    enum vk_pod_event event;
    const struct vk_request *request; /* of ADOPT, CREATE and DELETE */
    const struct cc_pod *pod;         /* of that request, else the tracked one as the operation began; a reference */
    struct cc_vm_spec spec;           /* strings of pod */
    const struct vk_guest_type *type;
    const char *vm_id;           /* of the VM that was bound as the operation began; "" = none */
    struct cc_arena arena;       /* freed after the operation */
    struct vk_space_claim space; /* of its save and push; released after the operation */
    bool is_nic_dropped;
    bool owns_tag;                        /* the :hibernate tag was found to be absent or the pod's own */
    bool may_be_published;                /* the manifest of the VM's last save may have reached the registry */
    const char *saved_id;                 /* of the local snapshot that it has saved; NULL = none */
    char pushed[CC_DIGEST_BYTES];         /* the manifest of its last push */
    struct cc_wall saved;                 /* when this operation began to save the guest; not set if it has not */
    struct cc_memory_id memory;           /* of its push to :hibernate; ops/commit.h */
    struct cc_position position;          /* of its capture */
    struct vk_cached *cached;             /* the cache entry into which it captures; NULL = none */
    struct vk_fork_capture *fork_capture; /* likewise the local capture */
    bool has_looked_for_base;
    struct cc_page_table *base; /* ops/push_base.h; freed after the operation */
    bool has_skipped_packs;     /* some of that base were not read back */
    bool reads_all_packs;       /* the read-back could not be deferred */
    bool is_held;               /* the error of a delete only says that it has to wait */

    const char *origin;            /* "create", "update" or "reconcile": begins the message of an event */
    const char *reason;            /* of the event for a failure */
    enum cc_pod_reason pod_reason; /* of a failed create; NONE = no specific one */
    bool is_final;                 /* a retry of the failure is useless */
};

/* Sets the reason and returns rc. */
static inline int vk_op_fail(struct vk_op *op, const char *reason, int rc) {
    op->reason = reason;
    return rc;
}

/* Sets pod_reason and returns rc. */
static inline int vk_op_fail_for(struct vk_op *op, enum cc_pod_reason reason, int rc) {
    op->pod_reason = reason;
    return rc;
}

#endif

/* The port through which the provider keeps guests' network rules ahead of their packets. Real adapter:
 * firewall/firewall.h. A guest is identified by its VM's name. Pods and VM records are borrowed. */
#ifndef VK_NETWORK_ISOLATION_H
#define VK_NETWORK_ISOLATION_H

#include "api/pod.h"
#include "runtime/runtime.h"

enum vk_enforcement_state {
    VK_ENFORCEMENT_UNKNOWN, /* the pod's condition stays as it is */
    VK_ENFORCEMENT_NOT_NEEDED,
    VK_ENFORCEMENT_ON,
    VK_ENFORCEMENT_AUDIT,
    VK_ENFORCEMENT_PENDING,
    VK_ENFORCEMENT_FAILED,
    VK_ENFORCEMENT_CUT_OFF, /* the node denies some of what the rules allow. The guest may run */
};
struct vk_enforcement {
    enum vk_enforcement_state state;
    const char *message; /* borrowed until the next yield; may be NULL */
};
typedef CC_NO_YIELD void (*vk_enforcement_fn)(void *ctx, const struct cc_pod *pod);

struct vk_isolation_ops {
    /* Once, when the VMs of all pods are attached. `others` are the host's remaining VMs; items may be NULL.
     * on_change is called when a pod's enforcement changes, until `stop`. */
    CC_YIELDS void (*start)(void *ctx, const struct vk_vm_list *others, vk_enforcement_fn on_change, void *change_ctx);
    CC_NO_YIELD void (*stop)(void *ctx);

    /* The pod has this VM; call it again when either changes. */
    CC_NO_YIELD void (*attach)(void *ctx, const struct cc_pod *pod, const struct vk_vm *vm);
    /* A VM that still exists keeps its rules. */
    CC_NO_YIELD void (*detach)(void *ctx, const char *name);

    /* A hint that `begin` follows soon, so that its work overlaps the caller's. */
    CC_NO_YIELD void (*expect)(void *ctx, const char *name, const struct cc_pod *pod);
    /* Before a call that lets the guest run or gives it a NIC. vm: its record, or NULL. After an error the call must
     * not be made. UNAVAILABLE: its rules cannot be enforced. CONFLICT: another pod has the VM. */
    CC_YIELDS int (*begin)(void *ctx, const char *name, const struct cc_pod *pod, const struct vk_vm *vm,
                           struct cc_err *err);
    /* After `begin`, for a clone whose pod names no network: the one to give it; "" = that of its snapshot. */
    CC_NO_YIELD const char *(*network_of_clone)(void *ctx, const char *name, struct cc_arena *arena);
    /* After that call, whatever its result. vm: the record that it returned, or NULL. */
    CC_YIELDS void (*end)(void *ctx, const char *name, const struct vk_vm *vm);
    /* Whether rules that let the guest use this address have yet to be installed. */
    CC_NO_YIELD bool (*is_address_pending)(void *ctx, const char *name, const char *ip);
    /* Waits for them, if so. A dropped ARP request costs a second. */
    CC_YIELDS void (*await_address)(void *ctx, const char *name, const char *ip);
    /* Waits until the rules for the attached pod are installed, as far as the node's mode has any. Needs a deadline. */
    CC_YIELDS int (*await_rules)(void *ctx, const char *name, struct cc_err *err);

    CC_NO_YIELD struct vk_enforcement (*enforcement)(void *ctx, const char *name, const struct cc_pod *pod);

    /* Drops all packets of a VM without a pod, as far as the node has rules, until a pod gets its name. It may precede
     * `start`. network: the one that its pod named, or "". */
    CC_NO_YIELD void (*disconnect)(void *ctx, const struct vk_vm *vm, const char *network);
    /* `disconnect` and `begin` in one. UNSUPPORTED: this node or network never has rules. */
    CC_YIELDS int (*begin_disconnected)(void *ctx, const struct vk_vm *vm, const char *network, struct cc_err *err);

    /* For a pod with CC_KEY_EGRESS_GENERATION. ON: its guest can send nothing that this version's list denies, also on
     * open connections; or it has no guest, and `begin` will install its rules. FAILED: the node cannot enforce the
     * list. Otherwise UNKNOWN, and on_change follows. */
    CC_NO_YIELD enum vk_enforcement_state (*confirmation)(void *ctx, const char *name, const struct cc_pod *pod);

    /* `disconnect` for the guest that was last attached or launched for that pod, if any. It also reaches a VM that
     * is still starting, or that a failed launch has left. */
    CC_NO_YIELD void (*disconnect_pod)(void *ctx, const char *pod_uid);

    /* The addresses that the guest's domain list had open at `when`, as a document for its snapshot. NULL = none. The
     * caller frees it. */
    CC_NO_YIELD char *(*save_addresses)(void *ctx, const char *name, struct cc_mono when);
    /* After `begin`: opens those that the present list allows, for the time that they had left. An error is about the
     * document. */
    CC_NO_YIELD int (*restore_addresses)(void *ctx, const char *name, const char *document, struct cc_err *err);
};
struct vk_isolation {
    const struct vk_isolation_ops *ops; /* NULL = guests have no rules */
    void *ctx;
};

#endif

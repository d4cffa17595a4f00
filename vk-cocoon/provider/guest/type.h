/* What differs between kinds of guests. A NULL member means that the kind has no such step. Members that take an entry
 * and yield run in its worker, on its tracked pod. */
#ifndef VK_PROVIDER_GUEST_TYPE_H
#define VK_PROVIDER_GUEST_TYPE_H

#include "provider/state/entry.h"

#define VK_NIC_ROLLBACK_MS 30000

struct vk_setup_command {
    const char *argv[5];
    size_t argc;
    const char *hint; /* the same for a person to paste */
};

struct vk_guest_type {
    enum vk_control control;

    /* Guests that the cocoon CLI does not run. A VM that is returned is a new reference. */
    /* Adopts, starts or makes the guest. *ret_adopted: it was running already. */
    CC_YIELDS int (*start)(struct vk_entry *entry, const struct vk_vm **ret, bool *ret_adopted, struct cc_err *err);
    /* At startup. NULL unless the guest is known to run; a create follows then. */
    CC_YIELDS const struct vk_vm *(*find)(struct vk_provider *provider, const struct cc_pod *pod, int *ret_vnc_port);
    /* 0: it is gone. The pod need not be tracked. */
    CC_YIELDS int (*remove)(struct vk_entry *entry, const struct cc_pod *pod, struct cc_err *err);
    /* What keeps the guest from being probed; NULL when nothing does. repair tries once to change that. */
    CC_NO_YIELD const char *(*unmet)(const struct vk_entry *entry);
    CC_YIELDS void (*repair)(struct vk_entry *entry);
    /* The probe of a pod that names no port, in place of a ping. */
    CC_YIELDS int (*probe)(const struct vk_network *network, const char *ip, struct cc_err *err);
    const char *probe_name, *no_address_message;

    /* Gives a clone its own name and network. Strings are in the arena. */
    void (*setup_command)(const struct cc_vm_spec *spec, const struct vk_vm *vm, bool is_cloud_image,
                          struct cc_arena *arena, struct vk_setup_command *ret);
    /* Sets static addresses from outside the guest. is_recheck: one try, and no warning. */
    CC_NO_YIELD bool (*needs_addresses)(const struct vk_entry *entry);
    CC_YIELDS int (*set_addresses)(struct vk_entry *entry, bool is_recheck, struct cc_err *err);
    CC_YIELDS int (*renew_lease)(struct vk_entry *entry, struct cc_err *err);

    /* A guest that is saved without its NIC. restore_nic also works in a cancelled fiber. ensure_nic is for a hibernate
     * that was interrupted; false: ask again. */
    CC_YIELDS int (*drop_nic)(struct vk_entry *entry, struct cc_err *err);
    CC_YIELDS void (*restore_nic)(struct vk_entry *entry);
    CC_YIELDS bool (*ensure_nic)(struct vk_entry *entry);
};

#endif

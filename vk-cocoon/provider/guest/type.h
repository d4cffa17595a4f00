/* What differs between kinds of guests. A NULL member means that the kind has no such step. Members that take an entry
 * and yield run in its worker, on its tracked pod. */
#ifndef VK_PROVIDER_GUEST_TYPE_H
#define VK_PROVIDER_GUEST_TYPE_H

#include "provider/state/entry.h"

#define VK_NIC_ROLLBACK_MS 30000

/* How a guest came into its VM, as far as the node knows. A guest that has been set up before knows better. */
enum vk_origin { VK_ORIGIN_RESUME, VK_ORIGIN_BOOT, VK_ORIGIN_FORK };

struct vk_setup_request {
    const struct cc_vm_spec *spec;
    const struct vk_vm *vm;
    enum vk_origin origin;
    bool sets_network, is_cloud_image, locks_root, confirms_identity;
    struct cc_wall now;
    uint64_t random[6]; /* a seed of 256 bits, and a machine id */
};

/* The bits of guest/setup.sh. */
enum vk_setup_part {
    VK_PART_CLOCK = 1,
    VK_PART_ENTROPY = 2,
    VK_PART_IDENTITY = 4,
    VK_PART_NETWORK = 8,
    VK_PART_PASSWORD = 16,
    VK_PARTS_ALL = 31,
};
#define VK_PARTS_EXIT_CODE 64

struct vk_setup_command {
    const char *const *argv;
    size_t argc;
    const char *input;  /* secret; NULL = none */
    const char *hint;   /* the same for a person to paste */
    bool reports_parts; /* it may exit with VK_PARTS_EXIT_CODE plus the parts that failed */
};

struct vk_guest_type {
    enum vk_control control;

    /* Guests that the cocoon CLI does not run. A VM that is returned is a new reference. */
    /* Adopts, starts or makes the guest. *ret_adopted: it was running already. */
    CC_YIELDS int (*start)(struct vk_entry *entry, const struct vk_vm **ret, bool *ret_adopted, struct cc_err *err);
    /* At startup. NULL unless the guest is known to run; a create follows then. */
    CC_YIELDS const struct vk_vm *(*find)(struct vk_provider *provider, const struct cc_pod *pod, int *ret_vnc_port);
    /* False only if the guest is known not to run. */
    CC_YIELDS bool (*may_run)(struct vk_provider *provider, const char *vm_name);
    /* 0: it is gone. The pod need not be tracked. */
    CC_YIELDS int (*remove)(struct vk_entry *entry, const struct cc_pod *pod, struct cc_err *err);
    /* What keeps the guest from being probed; NULL when nothing does. repair tries once to change that. */
    CC_NO_YIELD const char *(*unmet)(const struct vk_entry *entry);
    CC_YIELDS void (*repair)(struct vk_entry *entry);
    /* The probe of a pod that names no port, in place of a ping. */
    CC_YIELDS int (*probe)(const struct vk_network *network, const char *ip, struct cc_err *err);
    const char *probe_name, *no_address_message;

    /* Succeeds once the guest's agent runs commands. argc 0: the kind has no agent. */
    struct vk_setup_command agent_check;
    /* Gives a guest its network and, on Linux, its identity and the time. Strings are in the arena. */
    void (*setup_command)(const struct vk_setup_request *request, struct cc_arena *arena, struct vk_setup_command *ret);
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

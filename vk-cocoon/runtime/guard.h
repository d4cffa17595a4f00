/* The port for checking a VM's hypervisor from outside. Only cocoon-qemu has that: its verb `vm check`. */
#ifndef VK_RUNTIME_GUARD_H
#define VK_RUNTIME_GUARD_H

#include "runtime/runtime.h"

/* Why the host keeps a guest from running. */
enum vk_stop {
    VK_STOP_NONE,
    VK_STOP_DISK_FULL,
    VK_STOP_DISK_ERROR, /* a write or read of the host has failed */
    VK_STOP_FROZEN,     /* its hypervisor has allocated far more than the guest's size */
    VK_STOP_MEMORY,     /* the host is short of it */
};

struct vk_guard_result {
    enum vk_stop stop;
    bool is_limited; /* the limit that an older release has put on its files could not be lifted */
};

struct vk_guard_ops {
    /* These three start no process, so they can be polled. The second and third are for a VM that the first accepts. */
    CC_NO_YIELD bool (*applies)(void *ctx, const struct vk_vm *vm);
    CC_NO_YIELD bool (*has_excess)(void *ctx, const struct vk_vm *vm);
    CC_NO_YIELD bool (*is_limited)(void *ctx, const struct vk_vm *vm);
    /* Freezes or thaws the hypervisor, and lifts that limit. It continues no guest that an error has stopped: the
     * port of runtime/disk_space.h does. It waits for the hypervisor only after the rest, so it needs a deadline. */
    CC_YIELDS int (*check)(void *ctx, const char *vm_id, struct vk_guard_result *ret, struct cc_err *err);
};
struct vk_guard {
    const struct vk_guard_ops *ops; /* NULL: nothing is checked */
    void *ctx;
};

struct vk_cocoon_cli;
/* Borrows the argument. */
struct vk_guard vk_cli_guard_port(struct vk_cocoon_cli *cli);

#endif

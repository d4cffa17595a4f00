/* The port for the space on the VMs' file system, and for the means to keep a guest from using more. Sizes are in
 * bytes. */
#ifndef VK_RUNTIME_DISK_SPACE_H
#define VK_RUNTIME_DISK_SPACE_H

#include "runtime/runtime.h"

struct vk_guest_disk {
    int64_t bytes, memory_bytes; /* allocated, of the disk and of the RAM; the latter is 0 when unknown */
    bool is_paused;              /* by set_paused, also of an earlier process; it outlasts a restore in place */
};

struct vk_disk_space_ops {
    /* False when unknown. Free is what a process other than root can use. */
    CC_NO_YIELD bool (*measure)(void *ctx, int64_t *ret_size, int64_t *ret_free);
    /* False for a VM that cannot be paused, as all of the cocoon CLI. */
    CC_NO_YIELD bool (*describe)(void *ctx, const struct vk_vm *vm, struct vk_guest_disk *ret);
    /* Unpausing also continues a guest that its hypervisor has stopped at a failed write. It never boots a VM. */
    CC_YIELDS int (*set_paused)(void *ctx, const char *vm_id, bool is_paused, struct cc_err *err);
    /* Occupies that much space in a file that outlives this process; 0 frees it. Best effort. */
    CC_NO_YIELD void (*set_ballast)(void *ctx, int64_t bytes);
};
struct vk_disk_space {
    const struct vk_disk_space_ops *ops; /* NULL: space is not watched */
    void *ctx;
};

struct vk_cocoon_cli;
struct vk_host_disk {
    struct vk_cocoon_cli *cli;
    const char *root_directory;
};
/* Borrows the argument and its fields. */
struct vk_disk_space vk_host_disk_port(struct vk_host_disk *disk);

#endif

/* The port for the host's memory, and for what each guest takes of it. Sizes are in bytes. */
#ifndef VK_RUNTIME_HOST_MEMORY_H
#define VK_RUNTIME_HOST_MEMORY_H

#include "runtime/runtime.h"

#define VK_KILL_ORDER_DEFAULT (-1)
#define VK_KILL_ORDER_MAX 1000

struct vk_guest_memory {
    int64_t bytes;          /* that the kernel cannot reclaim without swap: a mapped base does not count */
    int64_t unmapped_bytes; /* the part that the kernel does not attribute to the hypervisor's process */
};

struct vk_host_memory_ops {
    /* False when unknown. Available memory includes the page cache, and neither figure has swap or hugetlbfs. */
    CC_NO_YIELD bool (*measure)(void *ctx, int64_t *ret_total, int64_t *ret_available);
    /* False for a VM without a process. */
    CC_NO_YIELD bool (*describe)(void *ctx, const struct vk_vm *vm, struct vk_guest_memory *ret);
    /* order: the hypervisor's oom_score_adj, from 0 to the maximum, or the default. Best effort. */
    CC_NO_YIELD void (*set_kill_order)(void *ctx, const struct vk_vm *vm, int order);
};
struct vk_host_memory {
    const struct vk_host_memory_ops *ops; /* NULL: memory is not watched */
    void *ctx;
};

struct vk_proc_memory {
    int default_order;
};
/* Also moves this process to the end of the kernel's order of killing, if it may. The default for guests is the
 * oom_score_adj that it had before, and at most 0. Borrows the argument. */
struct vk_host_memory vk_host_memory_port(struct vk_proc_memory *state);

/* MemAvailable; 0 if it cannot be read. Does not yield. */
int64_t vk_host_available_memory(void);
/* What a save of a guest of cocoon-qemu has to write. is_mapped: it has a base. Does not yield. */
int64_t vk_qemu_memory_to_save(const struct vk_vm *vm, bool is_mapped);
/* What the VM's process has written to files on disks since it started; 0 if unknown. Does not yield. */
int64_t vk_process_written_bytes(const struct vk_vm *vm);

#endif

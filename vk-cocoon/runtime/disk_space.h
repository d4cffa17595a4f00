/* The port for the space on the VMs' file system, and for the means to keep a guest from using more. Sizes are in
 * bytes. */
#ifndef VK_RUNTIME_DISK_SPACE_H
#define VK_RUNTIME_DISK_SPACE_H

#include "oci/snapshot_config.h"
#include "runtime/runtime.h"

#define VK_FILE_BYTES_MAX (INT64_C(1) << 44) /* a larger size from a registry counts as this */

struct vk_guest_disk {
    /* Allocated, of the disk and of the RAM, without the bases that they share. The latter is 0 when unknown. */
    int64_t bytes, memory_bytes;
    /* If the file system writes each change of the disk to new space, all that the VM has written; otherwise 0. */
    int64_t rewritten_bytes;
    bool is_paused;         /* by set_paused, also of an earlier process; it outlasts a restore in place */
    int64_t resume_bytes;   /* that a clone of its snapshot will have to write */
    uint64_t file;          /* changes when another file becomes the disk */
    int64_t base_bytes;     /* allocated, of the bases of both */
    uint64_t bases;         /* changes when another file becomes one of those */
    int64_t own_base_bytes; /* the part of base_bytes that no other guest or snapshot has */
};

/* What making a guest from a snapshot writes. For the cocoon CLI, which may use reflinks, these are lower bounds. */
struct vk_clone_cost {
    int64_t sharing_bytes, copying_bytes; /* with the snapshot's disk as a base, and with a copy of it */
    int64_t memory_bytes;                 /* the data of the snapshot's memory */
    int64_t own_memory_bytes;             /* the part of that which no guest or other snapshot has */
    int64_t released_bytes;               /* that removing the snapshot frees, if its guest has copied the memory */
    bool prefers_copy;                    /* it shares only where a copy does not fit */
    bool can_be_paused;                   /* the guest */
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
    /* directory: of the snapshot's files; "" = they are in the runtime's store. What cannot be read counts as 0. */
    CC_NO_YIELD struct vk_clone_cost (*clone_cost)(void *ctx, const struct vk_snapshot_record *snapshot,
                                                   const char *directory);
    /* The import of a snapshot with those files, of which only name and size are read, and its first clone. */
    CC_NO_YIELD struct vk_clone_cost (*download_cost)(void *ctx, const char *hypervisor,
                                                      const struct cc_snapshot_file *files, size_t count);
    /* Frees the parts of a running guest's bases that nothing uses. *ret_used_bytes: the data of its bases that the
     * guest still has; unchanged after an error. UNSUPPORTED: the runtime cannot. */
    CC_YIELDS int (*compact)(void *ctx, const char *vm_id, int64_t *ret_used_bytes, struct cc_err *err);
};
struct vk_disk_space {
    const struct vk_disk_space_ops *ops; /* NULL: space is not watched */
    void *ctx;
};

struct vk_cocoon_cli;
struct vk_host_disk {
    struct vk_cocoon_cli *cli;
    const char *root_directory;
    const char *snapshot_directory; /* has a directory for each snapshot id */
};
/* Borrows the argument and its fields. */
struct vk_disk_space vk_host_disk_port(struct vk_host_disk *disk);

/* What the writable disk of a VM has allocated, with its share of a hard-linked base. Blocks. */
int64_t vk_vm_disk_bytes(const char *root_directory, const char *vm_id);

#endif

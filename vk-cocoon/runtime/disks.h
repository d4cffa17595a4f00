/* The port to the read-only disks that a host has built from images. Other tools build other bytes from the same image,
 * and a guest's page cache fits only the bytes that it ran on. err must not be NULL. */
#ifndef VK_RUNTIME_DISKS_H
#define VK_RUNTIME_DISKS_H

#include "base/arena.h"
#include "base/error.h"

#define VK_DISKS_MAX 256 /* of one snapshot */

struct vk_disk {
    const char *id;     /* by which the snapshot refers to it */
    const char *digest; /* of the host's file; NULL if the host lacks it, and the following fields are then unset */
    const char *path;
    int64_t bytes;
};
struct vk_disks {
    struct vk_disk *items;
    size_t count;
    /* There is one disk, its id is the digest that the snapshot needs, and the runtime can import that disk beside its
     * own. Otherwise an id names a layer of the image, and the host has at most one disk for each. */
    bool is_portable;
};

/* Zeroed: the runtime builds no disks. */
struct vk_disk_port {
    /* The disks of a local snapshot, or of the exported one in `directory` unless that is "". In the arena. It does not
     * wait for a pull or import in progress. Errors: the runtime's, IO, PROTOCOL. */
    CC_YIELDS int (*list)(void *ctx, const char *snapshot, const char *directory, struct cc_arena *arena,
                          struct vk_disks *ret, struct cc_err *err);
    /* Reads exactly count bytes. IO. */
    CC_YIELDS int (*read)(void *ctx, const struct vk_disk *disk, int64_t offset, void *bytes, size_t count,
                          struct cc_err *err);
    void *ctx;
    /* The disk of a data image on this host (runtime/image_name.h), in the arena; its id is its digest. Errors: the
     * runtime's, PROTOCOL. */
    CC_YIELDS int (*find)(void *ctx, const char *image, struct cc_arena *arena, struct vk_disk *ret,
                          struct cc_err *err);
    /* Gives that image a second name. Errors: the runtime's. */
    CC_YIELDS int (*tag)(void *ctx, const char *image, const char *new_name, struct cc_err *err);
};

#endif

/* The ways to a new VM: restore, clone, fork and boot. */
#ifndef VK_PROVIDER_OPS_BRING_UP_H
#define VK_PROVIDER_OPS_BRING_UP_H

#include "provider/ops/bring_up_path.h"
#include "provider/ops/image_wait.h"
#include "provider/ops/op.h"

/* The caller sets is_restore and is_from_capture, and zeroes the rest. Strings are in the operation's arena. */
struct vk_bring_up {
    bool is_restore;
    bool is_from_capture; /* with is_restore: the local capture that the pod names takes the place of its tag */
    const char *label;    /* where a restored guest came from */
    bool pull_failed;     /* its snapshot could not be had */

    enum vk_path path;
    struct vk_image_wait wait;
    bool is_fork;                 /* a restore that makes a new guest from a CocoonSnapshot */
    bool boots;                   /* a restore that boots the disk of its snapshot (ops/reboot.h) */
    bool is_of_capture;           /* the snapshot was taken of a guest that kept running, and its NIC */
    const char *source_image;     /* of the snapshot, "" = unknown */
    const char *mounts;           /* that replace those of the snapshot in such a boot; NULL or "" = it keeps them */
    const char *open_addresses;   /* of a restore from a peer, which has no local snapshot */
    const struct vk_vm *leftover; /* down, made by an earlier attempt: gives way to the clone */
    const struct vk_vm *vm;
    struct vk_space_claim space; /* held until the reserve counts that VM */
    bool has_cache_failed;       /* the clone of a cached snapshot has, so the registry is tried next */
    bool was_found;              /* the VM is of an earlier attempt */
};
/* Makes the VM, binds and publishes it, and begins the steps towards ready. The phase is CREATING. */
CC_YIELDS CC_MUST_USE int vk_bring_up(struct vk_op *op, struct vk_bring_up *work, struct cc_err *err);

#endif

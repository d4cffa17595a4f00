/* A push with few words, for tests. */
#ifndef TEST_SUPPORT_NODE_PUSHES_H
#define TEST_SUPPORT_NODE_PUSHES_H

#include "snapshots/snapshots.h"

/* Pushes the local snapshot <vm_name> to the repository of that name. annotations: NULL = none. */
CC_YIELDS static inline int push_annotated(struct vk_snapshots *snapshots, const char *vm_name, const char *tag,
                                           const char *base_image, const struct cc_strmap *annotations,
                                           struct cc_err *err) {
    const struct vk_push_target target = {
        .snapshot = vm_name, .vm_name = vm_name, .tag = tag, .base_image = base_image, .annotations = annotations};

    return vk_snapshots_push(snapshots, &target, err);
}

/* The same in one of the node's push slots. */
CC_YIELDS static inline int push_in_slot(struct vk_snapshots *snapshots, const char *vm_name, const char *tag,
                                         const char *base_image, struct cc_err *err) {
    int rc = vk_snapshots_slot_acquire(snapshots, "", err);

    if (rc != 0)
        return rc;
    rc = push_annotated(snapshots, vm_name, tag, base_image, NULL, err);
    vk_snapshots_slot_release(snapshots, "");
    return rc;
}

#endif

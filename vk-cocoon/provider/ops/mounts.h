/* Which data a new VM mounts. A boot from an image gets the pod's mounts, and a clone those of its snapshot. Only a
 * reboot that applies an edit changes them. The results are JSON lists (runtime/mounts.h) in the op's arena. */
#ifndef VK_PROVIDER_OPS_MOUNTS_H
#define VK_PROVIDER_OPS_MOUNTS_H

#include "provider/ops/image_wait.h"

/* Call before any image is pulled for a boot. INVALID for a malformed annotation. UNSUPPORTED if the pod has mounts,
 * and this host or the type of its guest cannot attach them. */
CC_MUST_USE int vk_mounts_check_boot(struct vk_op *op, struct cc_err *err);
/* Call before a new guest is cloned from a golden snapshot or a directory. record: NULL = unknown. UNSUPPORTED unless
 * the snapshot has each of the pod's mounts. */
CC_MUST_USE int vk_mounts_check_clone(struct vk_op *op, const struct vk_snapshot_record *record, struct cc_err *err);

/* Prepares the pod's mounts with the rights of its namespace, during a wait that has begun. root: the name of the image
 * that the guest boots, on this host. *ret is "" without mounts. Errors: those of a root image. */
CC_YIELDS CC_MUST_USE int vk_mounts_for_run(struct vk_image_wait *wait, const char *root, const char **ret,
                                            struct cc_err *err);
/* Brings the images that a clone of the snapshot needs, during a wait that has begun. *ret is "" unless the clone boots
 * and its pod has CC_KEY_BOOT_MOUNTS. If such an edit cannot be applied, the pod's reason is NotBooted. */
CC_YIELDS CC_MUST_USE int vk_mounts_for_clone(struct vk_image_wait *wait, const struct vk_snapshot_record *record,
                                              bool boots, const char **ret, struct cc_err *err);
/* Prepares the images that such an edit to that list would need, while the VM still runs. The caller holds a reference
 * to the VM, and need not be the pod's worker. */
CC_YIELDS CC_MUST_USE int vk_mounts_prepare_edit(struct vk_op *op, const struct vk_vm *vm, const char *list,
                                                 struct cc_err *err);

#endif

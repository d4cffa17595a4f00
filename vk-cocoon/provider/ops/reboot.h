/* The node's two parts of a reboot (meta/reboot.h): the stop and the sync before the save, and the boot of that
 * snapshot. */
#ifndef VK_PROVIDER_OPS_REBOOT_H
#define VK_PROVIDER_OPS_REBOOT_H

#include "provider/ops/reboot_freeze.h"

#define VK_SYNC_RESPONSE_MS 20000 /* a guest that has run no command after this time counts as hung */
#define VK_SYNC_MS 120000
#define VK_SYNC_AGAIN_MS 20000
#define VK_SYNCED_SAVE_ATTEMPTS 3

/* If the pod asks for it, has the guest stop its command and write its files to its disk, and writes the result to the
 * pod. The guest may be hostile or hung, so only a failure of that write is an error, and the caller must not hold a
 * push slot yet. */
CC_YIELDS CC_MUST_USE int vk_reboot_sync(struct vk_op *op, struct cc_err *err);
/* Syncs again right before the save, to cover what the guest has written since vk_reboot_sync, and keeps a guest that
 * has frozen so. The caller calls vk_freeze_end. If the sync fails, the result is that of vk_reboot_report_unsynced. */
CC_YIELDS CC_MUST_USE int vk_reboot_sync_again(struct vk_op *op, const struct vk_vm *vm, struct vk_freeze *freeze,
                                               struct cc_err *err);
/* Writes CC_SYNC_FAILED to the pod. A failure of that write is an error, except in an eviction or a shutdown. */
CC_YIELDS CC_MUST_USE int vk_reboot_report_unsynced(struct vk_op *op, struct cc_err *err);
/* Adds CC_ANNOTATION_SYNCED_FOR if the pod and the VM's local snapshot prove it. The snapshot may be one that an
 * earlier process has saved. The value is in the operation's arena. */
CC_YIELDS void vk_reboot_annotate(struct vk_op *op, struct cc_strmap *annotations);

/* Whether the pod is to boot the manifest with this reference, which may be NULL. */
bool vk_reboot_is_ordered(const struct vk_op *op, const char *reference);
/* Tells the operator that the boot follows, and sets `boots` and the sizes of *options for that snapshot. */
CC_YIELDS CC_MUST_USE int vk_reboot_prepare(struct vk_op *op, const struct vk_snapshot_record *source,
                                            struct vk_clone_options *options, struct cc_err *err);

#endif

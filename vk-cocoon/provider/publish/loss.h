/* Reporting that a guest's memory was lost (decision 86): a Warning on the pod, and the annotation from which the
 * operator shows it on the set. The worker reports before the step that would hide the loss. */
#ifndef VK_PROVIDER_PUBLISH_LOSS_H
#define VK_PROVIDER_PUBLISH_LOSS_H

#include "meta/state_loss.h"
#include "provider/state/entry.h"

/* cause: a CC_LOSS_ name. vm_id: "" for the loss of a snapshot. The message must identify the loss: one that the pod
 * carries already is not reported again. An annotation that cannot be written is repeated by publish/refresh.h. */
CC_YIELDS void vk_loss_report(struct vk_entry *entry, const char *cause, const char *vm_id, const char *format, ...)
    CC_PRINTF(4, 5);
/* The VM stopped without a snapshot, and is about to be cold-booted. */
CC_YIELDS void vk_loss_report_stop(struct vk_entry *entry, const struct vk_vm *vm);
/* The VM went down, and the guest resumes from a snapshot that the VM may have run after. */
CC_YIELDS void vk_loss_report_older(struct vk_entry *entry, const char *vm_id);
/* The VM vanished without a snapshot. */
CC_YIELDS void vk_loss_report_gone(struct vk_entry *entry, const char *vm_id);
/* One attempt to write a report that is pending. */
CC_YIELDS void vk_loss_flush(struct vk_entry *entry);

#endif

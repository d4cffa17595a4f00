/* Reporting that a guest's memory was lost (decision 86): a Warning on the pod, and the annotation from which the
 * operator shows it on the set. */
#ifndef VK_PROVIDER_LOSS_H
#define VK_PROVIDER_LOSS_H

#include "meta/state_loss.h"
#include "provider/provider_internal.h"

/* cause: a CC_LOSS_ name. The message must identify the loss: one that the pod carries already is not reported again.
 * Call it before the step that hides the loss. An annotation that cannot be written is retried in the background. Does
 * nothing when the entry tracks no pod. */
CC_YIELDS void vk_loss_report(struct vk_provider *provider, struct vk_entry *entry, const char *cause,
                              const char *format, ...) CC_PRINTF(4, 5);
/* The VM stopped without a snapshot, and is about to be cold-booted. */
CC_YIELDS void vk_loss_report_stop(struct vk_provider *provider, struct vk_entry *entry, const struct vk_vm *vm);
/* The VM went down, and the guest resumes from a snapshot that the VM may have run after. */
CC_YIELDS void vk_loss_report_older(struct vk_provider *provider, struct vk_entry *entry, const char *vm_id);
/* The VM vanished without a snapshot. */
CC_YIELDS void vk_loss_report_gone(struct vk_provider *provider, struct vk_entry *entry, const char *vm_id);

#endif

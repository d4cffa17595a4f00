/* Keeps the API server's copy of a pod true, in a fiber of its own, so that this goes on while the worker pushes a
 * snapshot. It only reads the pod's state. */
#ifndef VK_PROVIDER_PUBLISH_REFRESH_H
#define VK_PROVIDER_PUBLISH_REFRESH_H

#include "provider/state/entry.h"

#define VK_FLUSH_PASS_MS 15000 /* repeats lifecycle and loss annotations that could not be written */
#define VK_DRIFT_FIRST_MS 10000
#define VK_DRIFT_PASS_MS 30000 /* compares every pod's status, address and annotations */

/* Writes endpoint and status in the background, where they differ. */
void vk_refresh(struct vk_entry *entry);
/* The same, and the annotations of publish/overwritten.h. */
void vk_repair_drift(struct vk_entry *entry);
/* While the pod stays `creating`, no refresh writes its status for a second; then one does. */
void vk_refresh_defer_status(struct vk_entry *entry);
/* For the worker: sets the phase, writes it, and starts a refresh. */
CC_YIELDS enum vk_write vk_phase_publish(struct vk_entry *entry, enum vk_phase phase, const char *message);
CC_YIELDS enum vk_write vk_phase_publish_for(struct vk_entry *entry, enum vk_phase phase, enum cc_pod_reason reason,
                                             const char *message);
/* A vk_transfer_report_fn, whose ctx is the provider: shows the text in the lifecycle message of the VM's pod. */
CC_NO_YIELD void vk_report_transfer(void *provider, const char *vm_name, const char *text);
/* Both run until cancelled. */
CC_YIELDS void vk_flush_loop(void *provider);
CC_YIELDS void vk_drift_loop(void *provider);

#endif

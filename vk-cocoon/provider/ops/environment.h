/* Gives a Linux guest the variables of its pod, all of them or none, and takes those of another pod away. A failure is
 * reported in the pod's annotation and retried in the background; it never fails the pod. A request for the pod or an
 * exit of its VM interrupts an attempt. Values are held in memory for one attempt only. For a claimed pod the report
 * also covers the network rules for its labels (meta/claim.h).
 *
 * An attempt begins with the pod's credentials (trust.h). They change the report's reason only for a claimed pod.
 *
 * If a source is deleted, or the node loses the right to read it, `/run/cocoon/env` is removed at the next wake. A
 * node cannot know of the file in a snapshot that was taken by hand, or in `clone-from-dir`. The node does not see a
 * guest reboot while its VM keeps running, so the file is then missing until the next wake. The node waits about 45
 * s for the guest's agent or the API server (5 s on a wake). It then tries again after 15 s, doubling up to 5
 * minutes. */
#ifndef VK_PROVIDER_OPS_ENVIRONMENT_H
#define VK_PROVIDER_OPS_ENVIRONMENT_H

#include "provider/ops/op.h"

/* How long `ready` waits for the guest's agent or the API server. The agent of a resumed guest runs already. */
#define VK_ENV_WAIT_MS 45000
#define VK_ENV_WAKE_WAIT_MS 5000

/* The tracked pod has a claim, a credential or variables for its guest, or the guest may hold another pod's. */
bool vk_environment_applies(const struct vk_entry *entry);
/* One attempt of the step towards ready. Returns the milliseconds until the next, or 0 when `ready` may follow. */
CC_YIELDS int64_t vk_environment_step(struct vk_op *op);
/* One attempt for a pod that is ready. Always 0. */
CC_YIELDS CC_MUST_USE int vk_op_deliver_environment(struct vk_op *op, struct cc_err *err);
/* For the worker, after any action: schedules VK_ON_ENVIRONMENT if this run of the VM still needs an attempt. */
void vk_environment_notice(struct vk_entry *entry);

/* What the description of a snapshot of this guest ends with: VK_DESCRIPTION_HAS_ENV or "". entry may be NULL. */
const char *vk_environment_mark(const struct vk_entry *entry);
/* Before the pod's VM is cloned from a snapshot with this description (may be NULL). */
CC_YIELDS void vk_environment_inherit(struct vk_op *op, const char *description);

#endif

/* Keeps a guest's file system frozen while a reboot saves it. The freeze ends by itself, so that a guest is not stuck
 * when its node fails, and each further sync extends it. */
#ifndef VK_PROVIDER_OPS_REBOOT_FREEZE_H
#define VK_PROVIDER_OPS_REBOOT_FREEZE_H

#include "provider/ops/op.h"

#define VK_FREEZE_MS 30000 /* CG_FROZEN_MS of the oldest guest that freezes, which is that of 0.7.0 */
#define VK_FREEZE_PERIOD_MS 5000
#define VK_FREEZE_CALL_MS 20000

/* Zeroed = the guest is not frozen. It must not move while it is kept. */
struct vk_freeze {
    struct vk_op *op;
    struct cc_fiber *fiber;
    bool has_failed; /* a sync has reported an error, so a later freeze would prove nothing */
};

/* Call it right after the sync that has frozen the guest op->vm_id. */
void vk_freeze_keep(struct vk_op *op, struct vk_freeze *freeze);
/* Stops extending the freeze, and does not thaw the guest. A zeroed one is fine. */
CC_YIELDS void vk_freeze_end(struct vk_freeze *freeze);

#endif

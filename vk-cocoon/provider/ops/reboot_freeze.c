/* Each sync freezes the guest's file system for 30 seconds. The node syncs again once the save is admitted, also in
 * an eviction or a shutdown, and then every 5 seconds until the save ends. If that second sync fails or takes 20
 * seconds, the pod's result becomes `false`.
 *
 * ext4 clears its superblock's flag `needs_recovery` only while it is frozen, so `vm hibernate` reads from the saved
 * disk whether the freeze held. If it did not, the node restores the guest and saves it again, up to three times in
 * all, unless the guest has to leave its host. Only the manifest of a frozen disk gets
 * `cocoonstack.snapshot.synced-for`, with the reboot's id. No clock takes part, and a node that restarts before the
 * push reaches the same result. Guests of 0.6.0 and images with cocoon-agent do not freeze, so their reboots are
 * never `synced`. */
#include "provider/ops/reboot_freeze.h"

#include "provider/host/vms.h"
#include "provider/ops/reboot_calls.h"
#include "runtime/guest_calls.h"

#define EXIT_NOT_SYNCED 1

static_assert(VK_FREEZE_PERIOD_MS + VK_FREEZE_CALL_MS < VK_FREEZE_MS, "a sync in time must arrive within the freeze");

/* The runtime has the same exit code for a VM that the save has stopped meanwhile. */
CC_YIELDS static bool sync_fails(struct vk_op *op) {
    bool is_running = false;
    CC_DEADLINE_MS(VK_FREEZE_CALL_MS);

    return vk_reboot_exec(op, op->vm_id, VK_GUEST_PROGRAM, "sync") == EXIT_NOT_SYNCED &&
           (vk_vm_runs(op->provider, op->vm_id, &is_running, &(struct cc_err){0}) != 0 || is_running);
}

CC_YIELDS static void extend(void *argument) {
    struct vk_freeze *freeze = argument;

    while (!freeze->has_failed && cc_sleep_ms(VK_FREEZE_PERIOD_MS, NULL) == 0)
        freeze->has_failed = sync_fails(freeze->op);
}

/* Without a fiber the freeze may end early, which the saved disk then shows. */
void vk_freeze_keep(struct vk_op *op, struct vk_freeze *freeze) {
    *freeze = (struct vk_freeze){.op = op};
    freeze->fiber = cc_fiber_start(cc_loop_current(), "keep frozen", extend, freeze);
}

void vk_freeze_end(struct vk_freeze *freeze) {
    cc_fiber_join_p(&freeze->fiber);
}

/* Starts the command of a pod after its variables, and checks it from then on. Only the guest records that the command
 * runs, so a check may be repeated or interrupted at any point. The result shows in the pod's Ready condition and never
 * in its lifecycle. */
#ifndef VK_PROVIDER_OPS_COMMAND_H
#define VK_PROVIDER_OPS_COMMAND_H

#include "provider/ops/op.h"

#define VK_COMMAND_CHECK_MS 10000 /* between two checks, once nothing changes */
#define VK_COMMAND_STOP_MS 45000

/* One check, if the guest is ready and has a command. A request for the pod interrupts it. Always 0. */
CC_YIELDS CC_MUST_USE int vk_op_check_command(struct vk_op *op, struct cc_err *err);
/* The same if the last result no longer counts, as after a delivery of the variables. */
CC_YIELDS void vk_command_check_if_changed(struct vk_op *op);
/* Stops the command as an edit does: with its stop signal, and with SIGKILL after 10 seconds. Returns whether the guest
 * has confirmed within VK_COMMAND_STOP_MS that none runs. The next check starts what the pod names then. So a command
 * that has left the spec does not return after a cancelled reboot: the image's program takes its place, as it would
 * after the boot, and as in a container that Kubernetes restarts. */
CC_YIELDS bool vk_command_stop(struct vk_op *op);
/* For the worker, after any action: schedules VK_ON_COMMAND. */
void vk_command_notice(struct vk_entry *entry);

#endif

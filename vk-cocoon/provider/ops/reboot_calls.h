/* The commands that a reboot runs in a guest. The node reads nothing from the guest but their exit codes. */
#ifndef VK_PROVIDER_OPS_REBOOT_CALLS_H
#define VK_PROVIDER_OPS_REBOOT_CALLS_H

#include "provider/ops/op.h"

/* Runs a program with at most one argument in the guest. Returns its exit code, or -1 if it did not run to its end. */
CC_YIELDS int vk_reboot_exec(struct vk_op *op, const char *vm_id, const char *program, const char *verb);
/* Whether the guest has run a command that does nothing. */
CC_YIELDS bool vk_reboot_ping(struct vk_op *op, const struct vk_vm *vm);

#endif

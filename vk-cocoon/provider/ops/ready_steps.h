/* The steps between a running VM and `ready`. One call is one attempt, so that the worker is
 * free between attempts; what a step must remember is in entry->readiness. */
#ifndef VK_PROVIDER_OPS_READY_STEPS_H
#define VK_PROVIDER_OPS_READY_STEPS_H

#include "provider/ops/op.h"

enum {
    VK_STEP_DONE = 0, /* or not needed */
    VK_STEP_FAILED = -1,
    VK_STEP_BLOCKED = -2, /* until VK_ON_STEP is posted */
};
/* Returns one of those, or the milliseconds until the next attempt. A step that runs out of time warns, counts and
 * publishes VK_PHASE_FAILED_SETUP. In that phase it reports no failure, and has no time limit. */
CC_YIELDS int64_t vk_step_try(struct vk_op *op);
/* A probe has reached the guest at its own address, so its network configuration is right. */
bool vk_guest_answers(const struct vk_entry *entry);

#endif

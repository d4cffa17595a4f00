/* What needs the guest's agent before `ready`: the wait for it, and the setup command. The node reads nothing from the
 * guest but that command's exit code. */
#ifndef VK_PROVIDER_OPS_READY_AGENT_H
#define VK_PROVIDER_OPS_READY_AGENT_H

#include "provider/ops/op.h"

#define VK_AGENT_WAIT_DEFAULT_S 60
#define VK_AGENT_WAIT_MAX_S 3600

/* What the pod asks for; the default if its annotation is absent or invalid. In seconds; vm may be NULL. */
int64_t vk_agent_timeout_of(const struct cc_pod *pod, const struct vk_vm *vm);
/* The same for the operation's pod and its bound VM. */
int64_t vk_agent_timeout_s(const struct vk_op *op);
/* Runs the setup of a clone that needs its network configured. Where that does all the work of vk_agent_await, that
 * has nothing left to do. Errors: those of the runtime, and IO for a command that failed. */
CC_YIELDS CC_MUST_USE int vk_agent_set_up_network(struct vk_op *op, struct cc_err *err);
/* The same command for a person to paste, in the operation's arena. */
const char *vk_agent_network_hint(struct vk_op *op);
/* One attempt to reach the agent and to set up the rest. *ret_pause_ms: until the next attempt; 0 when `ready` may
 * follow, with or without an agent. The only error is UNAVAILABLE: the root password was not locked in time, or the
 * identity of a pool's guest is not confirmed; op->reason says which. */
CC_YIELDS CC_MUST_USE int vk_agent_await(struct vk_op *op, int64_t *ret_pause_ms, struct cc_err *err);

#endif

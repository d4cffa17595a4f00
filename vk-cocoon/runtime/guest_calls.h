/* The calls to cocoon-guest, which does in a plain image what the shell scripts of env_file.h and command_calls.h do
 * elsewhere, with the same input, output and exit codes. A guest keeps the cocoon-guest that it booted with, so these
 * words never change. Each function sets argv and argc of *into, in the arena. Pure. */
#ifndef VK_RUNTIME_GUEST_CALLS_H
#define VK_RUNTIME_GUEST_CALLS_H

#include "runtime/command_calls.h"

#define VK_GUEST_PROGRAM "/.cocoon/cocoon-guest"

/* Its process 1 is cocoon-guest, which also gives every exec the pod's variables. vm may be NULL. */
bool vk_vm_is_plain(const struct vk_vm *vm);

void vk_guest_env_write_call(struct cc_arena *arena, struct vk_exec_options *into);
void vk_guest_env_remove_call(struct cc_arena *arena, struct vk_exec_options *into);
void vk_guest_ensure_call(const struct vk_command_request *request, struct cc_arena *arena,
                          struct vk_exec_options *into);
void vk_guest_logs_call(struct vk_log_cursor from, struct cc_arena *arena, struct vk_exec_options *into);
void vk_guest_probe_call(const struct cc_readiness_probe *probe, struct cc_arena *arena, struct vk_exec_options *into);

#endif

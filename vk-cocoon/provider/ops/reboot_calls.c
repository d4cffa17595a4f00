#include "provider/ops/reboot_calls.h"

#include "runtime/guest_calls.h"

int vk_reboot_exec(struct vk_op *op, const char *vm_id, const char *program, const char *verb) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    const char *argv[] = {program, verb, NULL};
    struct vk_exec_options options = {.vm_id = vm_id, .argv = argv, .argc = verb ? 2 : 1};
    int code = 0;

    return runtime->ops->exec(runtime->ctx, &options, NULL, &code, &(struct cc_err){0}) == 0 ? code : -1;
}

bool vk_reboot_ping(struct vk_op *op, const struct vk_vm *vm) {
    const char *id = cc_arena_strdup(&op->arena, vm->id);

    return (vk_guest_calls_of(vm)->has_guest_program ? vk_reboot_exec(op, id, VK_GUEST_PROGRAM, "version")
                                                     : vk_reboot_exec(op, id, "true", NULL)) == 0;
}

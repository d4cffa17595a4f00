#include "runtime/guest_calls.h"

#include <inttypes.h>

#include "base/alloc.h"
#include "runtime/image_name.h"

static void call(const char *const *head, size_t head_count, struct cc_words rest, struct cc_arena *arena,
                 struct vk_exec_options *into) {
    const char **argv = CC_ARENA_ARRAY(arena, const char *, head_count + rest.count + 2);

    argv[0] = VK_GUEST_PROGRAM;
    into->argv = argv;
    into->argc = 1;
    for (size_t i = 0; i < head_count; i++)
        argv[into->argc++] = head[i];
    for (size_t i = 0; i < rest.count; i++)
        argv[into->argc++] = rest.items[i];
}

bool vk_vm_is_plain(const struct vk_vm *vm) {
    return vm && vk_image_is_plain(vm->image);
}

void vk_guest_env_write_call(struct cc_arena *arena, struct vk_exec_options *into) {
    call((const char *[]){"env-write"}, 1, (struct cc_words){0}, arena, into);
}

void vk_guest_env_remove_call(struct cc_arena *arena, struct vk_exec_options *into) {
    call((const char *[]){"env-remove"}, 1, (struct cc_words){0}, arena, into);
}

static const char *mode_of(const struct cc_command *command) {
    if (!command->uses_entrypoint)
        return command->words.count > 0 ? "own" : "none";
    return command->words.count > 0 || command->has_working_dir ? "image" : "default";
}

void vk_guest_ensure_call(const struct vk_command_request *request, struct cc_arena *arena,
                          struct vk_exec_options *into) {
    const char *mode = mode_of(&request->command);
    const char *directory = request->command.has_working_dir ? request->command.working_dir : "";
    struct vk_command_request identity = *request;

    /* The same words are another command behind an ENTRYPOINT. */
    identity.command.working_dir = cc_arena_printf(arena, "%s%s", mode, directory);
    const char *head[] = {"ensure", vk_command_id(&identity, arena), request->needs_variables ? "required" : "optional",
                          directory, mode};

    call(head, CC_ARRAY_LENGTH(head), request->command.words, arena, into);
}

void vk_guest_logs_call(struct vk_log_cursor from, struct cc_arena *arena, struct vk_exec_options *into) {
    const char *head[] = {"logs", cc_arena_printf(arena, "%" PRId64, from.supervisor),
                          cc_arena_printf(arena, "%" PRId64, from.offset)};

    call(head, CC_ARRAY_LENGTH(head), (struct cc_words){0}, arena, into);
}

void vk_guest_probe_call(const struct cc_readiness_probe *probe, struct cc_arena *arena, struct vk_exec_options *into) {
    const char *head[] = {"probe", cc_arena_printf(arena, "%d", probe->timeout_s)};

    call(head, CC_ARRAY_LENGTH(head), probe->words, arena, into);
}

#include "provider/ops/trim.h"

#include "base/alloc.h"
#include "provider/state/guest_facts.h"
#include "provider/state/tasks.h"
#include "runtime/guest_calls.h"

void vk_trim_guest(struct vk_entry *entry) {
    const struct vk_runtime *runtime = &entry->provider->options.runtime;
    const struct vk_guest_calls *calls = vk_guest_calls_of(entry->vm);

    if (!calls->trim || entry->state.vm != VK_VM_UP || entry->space.stop != VK_STOP_NONE || vk_guest_lacks_agent(entry))
        return;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_exec_options options = {.vm_id = cc_arena_strdup(&arena, entry->vm->id)};
    struct cc_err err = {0};
    int code = 0;
    CC_DEADLINE_MS(VK_TRIM_MS);

    calls->trim(&arena, &options);
    cc_ignore(runtime->ops->exec(runtime->ctx, &options, NULL, &code, &err), "the snapshot is only larger");
}

#include "provider/ops/reboot.h"

#include <sys/param.h>

#include "base/json.h"
#include "base/text.h"
#include "kube/patch.h"
#include "meta/guest_size.h"
#include "meta/reboot.h"
#include "provider/publish/patch.h"
#include "provider/state/transition.h"
#include "runtime/guest_calls.h"
#include "runtime/resources.h"

CC_YIELDS static int write_patch(struct vk_entry *entry, const void *patch, struct cc_err *err) {
    return vk_patch_pod(entry, NULL, patch, NULL, err);
}

CC_YIELDS static int report(struct vk_op *op, const char *key, const char *value, struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(op->pod->base.meta.uid);

    cc_patch_annotation(patch, key, value);
    int rc = vk_publish(op->entry, key, VK_WRITE_ATTEMPTS, write_patch, patch);

    return rc == 0
               ? 0
               : cc_err_set(err, rc == CC_CANCELED ? CC_CANCELED : CC_UNAVAILABLE,
                            "write %s to pod %s: the API server did not accept it; it is retried", key, op->entry->key);
}

/* --- the sync ----------------------------------------------------------------------------------------------------- */

/* The exit code, or -1 if the command did not end in time. */
CC_YIELDS static int exit_code_of(struct vk_op *op, int64_t limit_ms, const char *program, const char *verb) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    const char *argv[] = {program, verb, NULL};
    struct vk_exec_options options = {.vm_id = op->vm_id, .argv = argv, .argc = verb ? 2 : 1};
    int code = 0;
    CC_DEADLINE_MS(limit_ms);

    return runtime->ops->exec(runtime->ctx, &options, NULL, &code, &(struct cc_err){0}) == 0 ? code : -1;
}

/* A sync may take minutes, so a quick command first shows whether the guest responds. One that has just been resumed
 * may refuse it. */
CC_YIELDS static bool responds(struct vk_op *op, bool is_plain) {
    CC_DEADLINE_MS(VK_SYNC_RESPONSE_MS);

    while (exit_code_of(op, VK_SYNC_RESPONSE_MS, is_plain ? VK_GUEST_PROGRAM : "true", is_plain ? "version" : NULL) !=
           0)
        if (cc_sleep_ms(VK_SYNC_RESPONSE_MS / 20, NULL) != 0)
            return false;
    return true;
}

/* A guest keeps the cocoon-guest that it booted with, and that lacks the verb up to 0.6.0. */
CC_YIELDS static bool sync_files(struct vk_op *op) {
    bool is_plain = vk_guest_calls_of(op->entry->vm)->has_guest_program;

    if (op->entry->state.vm != VK_VM_UP || !responds(op, is_plain))
        return false;
    int code = is_plain ? exit_code_of(op, VK_SYNC_MS, VK_GUEST_PROGRAM, "sync") : VK_GUEST_EXIT_USAGE;

    return (code == VK_GUEST_EXIT_USAGE ? exit_code_of(op, VK_SYNC_MS, "sync", NULL) : code) == 0;
}

/* An earlier attempt's sync has covered all that the guest wrote before the request, so its result stands. */
int vk_reboot_sync(struct vk_op *op, struct cc_err *err) {
    const struct cc_pod *pod = vk_entry_newest(op->entry, op->pod);
    const char *id = cc_pod_annotation(pod, CC_KEY_SYNC_REQUEST);

    if (!*id)
        return 0;
    const char *synced = cc_arena_printf(&op->arena, "%s true", id),
               *unsynced = cc_arena_printf(&op->arena, "%s false", id);
    bool was_synced = cc_text_equal(cc_pod_annotation(pod, CC_KEY_SYNC_RESULT), synced), is_synced = sync_files(op);

    if (cc_fiber_is_canceled())
        return cc_err_set(err, CC_CANCELED, "the sync of vm %s was cancelled", op->spec.vm_name);
    return was_synced ? 0 : report(op, CC_KEY_SYNC_RESULT, is_synced ? synced : unsynced, err);
}

/* --- the boot ----------------------------------------------------------------------------------------------------- */

bool vk_reboot_is_ordered(const struct vk_op *op, const char *reference) {
    return reference && cc_text_equal(cc_pod_annotation(op->pod, CC_KEY_BOOT_FROM), reference);
}

/* A fresh boot gets the pod's request. A guest that is overcommitted keeps its memory up to the pod's limit. */
static int64_t memory_of(struct vk_op *op, const struct vk_snapshot_record *source) {
    const struct cc_container *container = cc_pod_agent_container(op->pod);
    int64_t request = cc_resource_units(vk_memory_flag_of(op->pod, &op->arena));

    return MAX(request, MIN(source->memory_bytes, container ? cc_stated_memory(&container->resources) : 0));
}

int vk_reboot_prepare(struct vk_op *op, const struct vk_snapshot_record *source, struct vk_clone_options *options,
                      struct cc_err *err) {
    int64_t storage_bytes = cc_resource_units(op->spec.storage);

    options->boots = true;
    options->cpus = vk_cpus_of(op->pod);
    options->memory_bytes = memory_of(op, source);
    /* A fork, or a guest whose spec was edited while it was hibernated, may have a larger disk than its pod says. */
    options->storage_bytes = storage_bytes > source->storage_bytes ? storage_bytes : 0;
    return report(op, CC_KEY_BOOTED_FROM, cc_pod_annotation(op->pod, CC_KEY_BOOT_FROM), err);
}

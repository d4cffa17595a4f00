/* The stop and the sync precede the wait for a push slot, so that they delay no other guest. */
#include "provider/ops/reboot.h"

#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/guest_size.h"
#include "meta/reboot.h"
#include "meta/synced.h"
#include "provider/host/vms.h"
#include "provider/ops/command.h"
#include "provider/ops/reboot_calls.h"
#include "provider/ops/reboot_report.h"
#include "provider/state/transition.h"
#include "runtime/guest_calls.h"
#include "runtime/resources.h"

#define PAUSE_MS 1000
#define SYNC_ATTEMPTS 3

static_assert(VK_SYNC_AGAIN_MS + VK_FREEZE_PERIOD_MS < VK_FREEZE_MS, "the first extension must begin in time");

/* --- the sync ----------------------------------------------------------------------------------------------------- */

static bool is_plain(const struct vk_vm *vm) {
    return vk_guest_calls_of(vm)->has_guest_program;
}

/* A sync may take minutes, so a quick command first shows whether the guest responds. The command is retried, because a
 * guest that has just been resumed may refuse it. */
CC_YIELDS static bool responds(struct vk_op *op) {
    CC_DEADLINE_MS(VK_SYNC_RESPONSE_MS);

    while (!vk_reboot_ping(op, op->entry->vm))
        if (cc_sleep_ms(PAUSE_MS, NULL) != 0)
            return false;
    return true;
}

/* Returns the word for CC_KEY_SYNC_RESULT. A guest keeps the cocoon-guest that it booted with, and up to 0.6.0 that has
 * no verb `sync`, so the image's own sync runs instead. */
CC_YIELDS static const char *sync_files(struct vk_op *op, const struct vk_vm *vm, int64_t limit_ms) {
    bool has_program = is_plain(vm);
    CC_DEADLINE_MS(limit_ms);

    for (int attempt = 1;; attempt++) {
        int code = has_program ? vk_reboot_exec(op, op->vm_id, VK_GUEST_PROGRAM, "sync") : VK_GUEST_EXIT_USAGE;
        const char *done = has_program && code == VK_GUEST_EXIT_USAGE ? CC_SYNC_OLD : CC_SYNC_DONE;

        /* The guest's kernel reports a failed write only once, so only a call without an exit code is repeated. */
        code = code == VK_GUEST_EXIT_USAGE ? vk_reboot_exec(op, op->vm_id, "sync", NULL) : code;
        if (code >= 0 || attempt == SYNC_ATTEMPTS || cc_sleep_ms(PAUSE_MS, NULL) != 0)
            return code == 0 ? done : CC_SYNC_FAILED;
    }
}

/* Returns the id of the pod's sync request and a space, in the arena, or NULL if the pod asks for no sync. */
static const char *prefix_of_result(struct vk_op *op) {
    const char *id = cc_pod_annotation(vk_entry_newest(op->entry, op->pod), CC_KEY_SYNC_REQUEST);

    return *id ? cc_arena_printf(&op->arena, "%s ", id) : NULL;
}

static bool has_result(const struct vk_op *op, const char *prefix) {
    return cc_text_starts_with(cc_pod_annotation(vk_entry_newest(op->entry, op->pod), CC_KEY_SYNC_RESULT), prefix);
}

CC_YIELDS static int report_sync(struct vk_op *op, const char *prefix, const char *word, struct cc_err *err) {
    if (cc_fiber_is_canceled())
        return cc_err_set(err, CC_CANCELED, "the sync of vm %s was cancelled", op->spec.vm_name);
    const struct cc_pair result = {CC_KEY_SYNC_RESULT, cc_arena_printf(&op->arena, "%s%s", prefix, word)};

    return vk_reboot_report(op, &result, 1, NULL, err);
}

/* The command writes as it ends, and a sync freezes the file system, so the stop comes first. A command that may still
 * run has not written its last data. The freeze of a reboot that has just been cancelled would hold those writes until
 * the command is killed, so it is waited out. */
CC_YIELDS static const char *stop_and_sync(struct vk_op *op) {
    bool may_be_frozen = is_plain(op->entry->vm) && *cc_pod_annotation(op->pod, CC_KEY_SYNC_RESULT);

    if ((may_be_frozen && cc_sleep_ms(VK_FREEZE_MS, NULL) != 0) || !prefix_of_result(op))
        return CC_SYNC_FAILED;
    bool has_stopped = vk_command_stop(op);
    const char *word = sync_files(op, op->entry->vm, VK_SYNC_MS);

    return has_stopped ? word : CC_SYNC_FAILED;
}

/* A result that is on the pod also holds for later attempts of the hibernate, which each call vk_reboot_sync_again. */
int vk_reboot_sync(struct vk_op *op, struct cc_err *err) {
    const char *prefix = prefix_of_result(op);

    if (!prefix || has_result(op, prefix) || op->event == VK_ON_DELETE || op->event == VK_ON_SHUTDOWN)
        return 0;
    return report_sync(op, prefix, responds(op) ? stop_and_sync(op) : CC_SYNC_FAILED, err);
}

/* An evicted pod may be gone, and a shutdown has no time to wait for the API server. The manifest of such a save still
 * tells the operator, since it lacks CC_ANNOTATION_SYNCED_FOR. */
int vk_reboot_report_unsynced(struct vk_op *op, struct cc_err *err) {
    const char *prefix = prefix_of_result(op);

    if (!prefix || op->event == VK_ON_SHUTDOWN)
        return 0;
    if (op->event != VK_ON_DELETE)
        return report_sync(op, prefix, CC_SYNC_FAILED, err);
    cc_ignore(report_sync(op, prefix, CC_SYNC_FAILED, &(struct cc_err){0}), "the save matters more");
    return 0;
}

/* This also runs for an eviction and a shutdown, since the disk of that snapshot is booted too. */
int vk_reboot_sync_again(struct vk_op *op, const struct vk_vm *vm, struct vk_freeze *freeze, struct cc_err *err) {
    const char *prefix = prefix_of_result(op);

    if (!prefix || !has_result(op, prefix) || has_result(op, cc_arena_printf(&op->arena, "%s" CC_SYNC_FAILED, prefix)))
        return 0;
    const char *word = sync_files(op, vm, VK_SYNC_AGAIN_MS);

    if (is_plain(vm) && cc_text_equal(word, CC_SYNC_DONE))
        vk_freeze_keep(op, freeze);
    return cc_text_equal(word, CC_SYNC_FAILED) ? vk_reboot_report_unsynced(op, err) : 0;
}

void vk_reboot_annotate(struct vk_op *op, struct cc_strmap *annotations) {
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    const char *prefix = prefix_of_result(op);

    if (!prefix || !has_result(op, cc_arena_printf(&op->arena, "%s" CC_SYNC_DONE, prefix)))
        return;
    if (vk_snapshot_inspect(op->provider, op->spec.vm_name, &record, &(struct cc_err){0}) == 0 && record &&
        record->is_disk_frozen)
        cc_strmap_set(annotations, &op->arena, CC_ANNOTATION_SYNCED_FOR,
                      cc_arena_strndup(&op->arena, prefix, strlen(prefix) - 1));
}

/* --- the boot ----------------------------------------------------------------------------------------------------- */

bool vk_reboot_is_ordered(const struct vk_op *op, const char *reference) {
    return reference && cc_text_equal(cc_pod_annotation(op->pod, CC_KEY_BOOT_FROM), reference);
}

/* The guest gets at least the pod's request, as in a fresh boot. An overcommitted guest keeps its larger memory size,
 * up to the pod's limit. */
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
    const struct cc_pair notice[] = {{CC_KEY_BOOTED_FROM, cc_pod_annotation(op->pod, CC_KEY_BOOT_FROM)},
                                     {CC_KEY_BOOT_PENDING, "true"}};

    return vk_reboot_report(op, notice, CC_ARRAY_LENGTH(notice), NULL, err);
}

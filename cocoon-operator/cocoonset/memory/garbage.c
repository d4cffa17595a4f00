#include "cocoonset/memory/garbage.h"

#include "base/text.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/memory/undo.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/snapshots.h"
#include "kube/work_queue.h"
#include "meta/keys.h"
#include "pods/live.h"
#include "pods/pending_copies.h"

struct op_collection op_garbage_of(struct op_pass *pass, const char *vm_name) {
    return (struct op_collection){.registry = op_pass_registry(pass),
                                  .user = op_pass_owner(pass),
                                  .vm_name = vm_name,
                                  .kube = pass->controller->options.kube};
}

void op_garbage_report(struct op_pass *pass, const struct op_collection *done) {
    pass->controller->cannot_pin |= done->deletion.is_unsupported;
    if (done->deletion.storage_kept)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_STORAGE_NOT_FREED, "%s", done->deletion.message);
}

CC_YIELDS static int is_copying_displaced_pin(struct op_pass *pass, const char *vm_name, bool *ret,
                                              struct cc_err *err) {
    const struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    struct cc_strlist names = {0};

    *ret = false;
    if (!notes || !notes->has_displaced_pin || !op_pass_registry(pass))
        return 0;
    cc_strlist_add(&names, &pass->arena, vm_name);
    return op_has_pending_copy(pass->controller->options.kube, op_pass_namespace(pass), &names, ret, err);
}

int op_collect_resumed(struct op_pass *pass, const struct cc_pod *pod, bool *ret_is_gone, struct cc_err *err) {
    struct op_collection of = op_garbage_of(pass, cc_pod_annotation(pod, CC_KEY_VM_NAME));
    struct cc_mutex *lock = op_vm_lock_of(pass->controller->options.vm_locks, of.vm_name);

    *ret_is_gone = false;
    if (!of.registry)
        return op_confirm_awake(of.kube, pod, ret_is_gone, err);
    /* So that no other set waits for this clean-up. */
    cc_work_queue_move_to_background(pass->controller->queue, cc_object_key(&pass->set->base.meta, &pass->arena));
    bool is_copying;
    int rc = is_copying_displaced_pin(pass, of.vm_name, &is_copying, err);
    if (rc != 0 || is_copying)
        return rc;
    rc = cc_mutex_lock(lock, err);
    if (rc != 0)
        return rc;
    of.pod = pod;
    of.pods = pass->controller->options.pods;
    of.sets = cc_object_is_deleting(&pass->set->base.meta) ? NULL : pass->controller->options.sets;
    of.known_pin = op_notes_take_pin(&pass->controller->notes, pass->set, of.vm_name);
    of.has_read_set = pass->has_collector_read_set;
    rc = op_collect_guest(&of, err);
    pass->has_collector_read_set = of.has_read_set;
    cc_mutex_unlock(lock);
    op_garbage_report(pass, &of);
    struct op_set_notes *notes =
        pass->fence.guard.has_late_delete ? op_notes_put(&pass->controller->notes, pass->set) : NULL;
    if (notes)
        notes->delete_timed_out = cc_now_mono();
    *ret_is_gone = rc == 0 && !of.is_needed;
    return rc == 0 ? 0 : cc_err_wrap(err, "drop the snapshot of %s", of.vm_name);
}

int op_collect_earlier_pins(struct op_pass *pass, const char *pod_name, const char *vm_name, const char *digest,
                            struct cc_err *err) {
    struct cc_object_list copies cc_cleanup(cc_object_list_done) = {0};
    struct op_collection of = op_garbage_of(pass, vm_name);
    struct cc_strlist pins;
    int rc = op_list_pins(&of, &pass->arena, &pins, err);
    cc_strlist_remove(&pins, cc_text_or(cc_pin_tag(digest, &pass->arena), ""));
    if (pins.count == 0)
        return rc;
    rc = op_pass_confirm_set(pass, err);
    if (rc == 0 && op_pass_registry(pass))
        rc = op_snapshots_list_live(pass, CC_KIND_DISCARDED, &copies, err);
    if (rc == 0 && op_undo_is_pending(&copies, pod_name, ""))
        return cc_err_set(err, CC_UNAVAILABLE, "a CocoonSnapshot is still copying an earlier pin");
    if (rc == 0)
        rc = op_collect_listed_pins(&of, &pins, err);
    op_garbage_report(pass, &of);
    return rc;
}

/* The decision is in the set, and a pod that the cache lacks may be hibernated on that very tag, so both are read live.
 * A tag that was found absent is not deleted: the registry may have failed to show it. */
int op_collect_discarded(struct op_pass *pass, const char *pod_name, const char *image, const struct op_choice *choice,
                         bool *ret_is_gone, struct cc_err *err) {
    struct op_collection of = op_garbage_of(pass, op_pass_vm_name(pass, pod_name));
    const struct cc_pod *pod = NULL;
    const char *note = NULL;
    int rc = op_pass_confirm_set(pass, err);
    if (rc == 0)
        rc = op_pass_find_pod(pass, pod_name, false, &pod, err);
    if (rc == 0 && !pod)
        rc = op_undo_keep(pass, pod_name, of.vm_name, choice->stored, &note, err);
    bool is_copying =
        op_undo_is_pending(&pass->snapshots, pod_name, op_keep_name(pass, pod_name, choice->stored->id.digest));
    if (rc == 0 && note && !is_copying)
        rc = is_copying_displaced_pin(pass, of.vm_name, &is_copying, err);
    if (is_copying)
        note = NULL; /* a displaced pin is still being copied */
    if (rc == 0 && note)
        rc = choice->found == OP_SOURCE_TAG_DELETED || !choice->stored->is_present ? op_collect_pins(&of, err)
                                                                                   : op_collect_guest(&of, err);
    op_garbage_report(pass, &of);
    *ret_is_gone = rc == 0 && note;
    if (!*ret_is_gone)
        return rc == 0 ? 0 : cc_err_wrap(err, "drop the stale snapshot of %s", of.vm_name);
    if (choice->source == OP_SOURCE_OTHER_IMAGE)
        op_loss_record(pass, pod_name, of.vm_name, OP_LOSS_IMAGE_CHANGED,
                       "its snapshot was of image %s and was deleted, because the spec names %s%s",
                       choice->stored->image, image, note);
    else if (choice->source == OP_SOURCE_DISCARDED)
        op_loss_record(pass, pod_name, of.vm_name, OP_LOSS_SNAPSHOT_DISCARDED,
                       "its snapshot was deleted on request: by annotation %s, or by an earlier scale-down%s",
                       CC_KEY_DISCARD_SNAPSHOT, note);
    else
        op_loss_record_tag_gone(pass, pod_name, of.vm_name, note);
    return 0;
}

#include "cocoonset/requests/reboot_undo.h"

#include "base/text.h"
#include "cocoonset/memory/undo.h"
#include "cocoonset/pass/snapshots.h"
#include "store/copies.h"

#define SAVING_UNDO "SavingUndo"

/* Returns a reference, or NULL. */
static const struct cc_cocoonsnapshot *find(const struct op_reboot_step *step) {
    const struct cc_cocoonsnapshot *undo =
        cc_text_is_empty(step->next.undo) ? NULL : op_snapshots_get(step->pass, step->next.undo);

    if (undo && cc_object_is_deleting(&undo->base.meta))
        op_snapshot_unref_p(&undo);
    return undo;
}

bool op_reboot_has_undo(const struct op_reboot_step *step) {
    const struct cc_cocoonsnapshot *undo cc_cleanup(op_snapshot_unref_p) = find(step);

    return undo && cc_cocoonsnapshot_is_ready(undo);
}

static bool is_saving(const struct op_reboot_step *step) {
    return cc_text_equal(step->next.reason, SAVING_UNDO);
}

CC_YIELDS static void drop_unless_ready(struct op_reboot_step *step) {
    const struct cc_cocoonsnapshot *undo cc_cleanup(op_snapshot_unref_p) = find(step);

    if (undo && !cc_cocoonsnapshot_is_ready(undo))
        cc_ignore(op_snapshots_delete(step->pass, undo, &(struct cc_err){}), "it fails with its VM, and then expires");
}

void op_reboot_drop_unfinished_undo(struct op_reboot_step *step) {
    if (!is_saving(step))
        drop_unless_ready(step);
}

/* The name is stored first, so that no crash leads to a second snapshot. The set's version makes it unique. */
CC_YIELDS static int begin(struct op_reboot_step *step, const char *vm_id, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    const struct cc_object_meta *set = &pass->set->base.meta;
    struct op_reboot_obstacle why = {SAVING_UNDO, "the guest keeps running while a snapshot is taken for the undo"};

    step->next.undo_vm = cc_arena_strdup(&pass->arena, vm_id);
    drop_unless_ready(step);
    step->next.undo =
        op_keep_name(pass, step->pod_name, cc_arena_printf(&pass->arena, "%s/%s", set->uid, set->resource_version));
    return op_reboot_store(step, OP_REBOOT_SYNCING, why, NULL, err);
}

CC_YIELDS static int create(struct op_reboot_step *step, bool *ret_is_refused, struct cc_err *err) {
    struct cc_snapshot_member member = op_member_of_pod(step->main->pod);
    struct op_kept kept;

    member.vm_id = step->next.undo_vm;
    int rc = op_keep(step->pass, (struct op_keep){OP_KEEP_REBOOTED, &member, 1, .name = step->next.undo}, &kept, err);

    *ret_is_refused = kept.state == OP_KEPT_REFUSED;
    return rc;
}

CC_YIELDS static int follow(struct op_reboot_step *step, struct cc_err *err) {
    const struct cc_cocoonsnapshot *undo cc_cleanup(op_snapshot_unref_p) = find(step);
    bool has_ended = cc_pod_is_terminal(step->main->pod) || (undo && cc_cocoonsnapshot_is_finished(undo));
    int rc = undo || has_ended ? 0 : create(step, &has_ended, err);
    bool is_failing = rc != 0 || (undo && cc_text_equal(cc_cocoonsnapshot_reason(undo), "CaptureFailed"));
    struct op_reboot_obstacle why = {"Syncing", "the guest is stopping its command and syncing its files"};

    if (rc == CC_CANCELED ||
        (!has_ended && op_reboot_stalled_ms(step, true) < (is_failing ? OP_REBOOT_UNDO_FAILING_MS : OP_REBOOT_UNDO_MS)))
        return rc;
    return op_reboot_store(step, OP_REBOOT_SYNCING, why, NULL, err);
}

/* A guest that has been evicted meanwhile has worked on in its new VM, and so gets another undo. */
int op_reboot_take_undo(struct op_reboot_step *step, bool *ret_is_pending, struct cc_err *err) {
    const char *vm_id = cc_pod_annotation(step->main->pod, CC_KEY_VM_ID);
    bool has_begun = cc_text_equal(step->next.undo_vm, vm_id);

    *ret_is_pending = has_begun ? is_saving(step) : step->pass->controller->options.discard_retention_s > 0;
    if (!*ret_is_pending)
        return 0;
    return has_begun ? follow(step, err) : begin(step, vm_id, err);
}

int op_reboot_renew_undo(struct op_reboot_step *step, const char **ret_note, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    const char *name = step->next.undo, *note = "";
    int rc =
        op_undo_renew(pass, step->pod_name, op_keep_name(pass, step->pod_name, step->next.snapshot), ret_note, err);

    if (rc == 0 && op_reboot_has_undo(step))
        rc = op_undo_renew(pass, step->pod_name, name, &note, err);
    if (*note)
        *ret_note = **ret_note ? cc_arena_printf(&pass->arena, "; CocoonSnapshot %s has it with its command running%s",
                                                 name, *ret_note)
                               : note;
    return rc;
}

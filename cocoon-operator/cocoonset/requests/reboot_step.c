#include "cocoonset/requests/reboot_step.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/deferred_read.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/status_writes.h"

#define MESSAGE_BYTES_MAX 1024

CC_YIELDS static int write_status(struct op_pass *pass, struct cc_reboot_status wanted, struct cc_err *err) {
    const struct cc_reboot_status *shown = &pass->set->reboot_status;

    if (cc_text_equal(shown->id, wanted.id) && cc_text_equal(shown->phase, wanted.phase) &&
        cc_text_equal(shown->message, wanted.message) && shown->is_synced == wanted.is_synced)
        return 0;
    return op_pass_write_fields(pass,
                                json_pack("{s:{s:s, s:s, s:s, s:s, s:b}}", "reboot", "id", wanted.id, "phase",
                                          wanted.phase, "reason", wanted.reason, "message", wanted.message, "synced",
                                          wanted.is_synced),
                                err);
}

int op_reboot_show(struct op_pass *pass, struct cc_err *err) {
    const struct op_reboot *reboot = &pass->reboot;
    const struct cc_reboot_status *shown = &pass->set->reboot_status;
    const char *phase = op_reboot_is_active(reboot)            ? CC_REBOOT_REBOOTING
                        : reboot->stage == OP_REBOOT_COMPLETED ? CC_REBOOT_COMPLETED
                        : reboot->stage == OP_REBOOT_REFUSED   ? CC_REBOOT_REFUSED
                                                               : CC_REBOOT_FAILED;
    bool has_disk = reboot->stage == OP_REBOOT_BOOTING || reboot->stage == OP_REBOOT_COMPLETED;
    struct cc_reboot_status wanted = {reboot->id, phase, reboot->reason, reboot->message,
                                      reboot->is_synced && has_disk};

    if (op_reboot_is_active(reboot))
        wanted.message = cc_text_or(op_pass_awaited_repair(pass), wanted.message);
    if (reboot->stage == OP_REBOOT_NONE && !cc_text_equal(shown->phase, CC_REBOOT_REBOOTING))
        return 0;
    if (reboot->stage == OP_REBOOT_NONE)
        wanted = (struct cc_reboot_status){shown->id, phase, "Interrupted",
                                           "annotation " CC_KEY_REBOOT " was removed during the reboot", false};
    return write_status(pass, wanted, err);
}

static void announce(struct op_pass *pass, const struct op_reboot *reboot) {
    static const char *const reasons[] = {[OP_REBOOT_SYNCING] = OP_EVENT_REBOOTING,
                                          [OP_REBOOT_COMPLETED] = OP_EVENT_REBOOTED,
                                          [OP_REBOOT_REFUSED] = OP_EVENT_REBOOT_REFUSED,
                                          [OP_REBOOT_FAILED] = OP_EVENT_REBOOT_FAILED};

    if (reasons[reboot->stage])
        op_pass_event(pass, reboot->stage >= OP_REBOOT_REFUSED ? CC_EVENT_WARNING : CC_EVENT_NORMAL,
                      reasons[reboot->stage], "reboot %s: %s", reboot->id, reboot->message);
}

static const char *bounded(struct op_pass *pass, const char *message) {
    char *text cc_cleanup(cc_free_p) = cc_utf8_publishable(message, MESSAGE_BYTES_MAX);

    return cc_arena_strdup(&pass->arena, text);
}

/* *ret_is_stored may be true after an error, if the response has brought a new spec. */
CC_YIELDS static int write_record(struct op_reboot_step *step, json_t *take_patch, bool *ret_is_stored,
                                  struct cc_err *err) {
    struct op_pass *pass = step->pass;
    const struct cc_cocoonset *before = pass->set;
    json_t *more cc_cleanup(cc_json_decref_p) = take_patch;
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s, s:{s:s}}}", "metadata", "resourceVersion", before->base.meta.resource_version,
                  "annotations", CC_KEY_REBOOT, op_reboot_encode(&step->next, before->base.meta.uid, &pass->arena));

    if (more)
        json_object_update_recursive(patch, more);
    int rc = op_pass_patch_set(pass, NULL, patch, err);

    *ret_is_stored = pass->set != before;
    if (*ret_is_stored)
        pass->reboot = step->next;
    else if (rc == CC_CONFLICT)
        pass->written.refused_version = before->base.meta.resource_version;
    return rc;
}

int op_reboot_store(struct op_reboot_step *step, enum op_reboot_stage stage, struct op_reboot_obstacle why,
                    json_t *take_patch, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    bool is_stored, is_further_step = stage == OP_REBOOT_SYNCING && pass->reboot.stage == stage;

    step->next.stage = stage;
    step->next.generation = pass->generation;
    step->next.reason = why.reason;
    step->next.message = bounded(pass, why.message);
    int rc = write_record(step, take_patch, &is_stored, err);

    if (!is_stored)
        return rc;
    struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);

    if (notes)
        notes->reboot_stalled = (struct cc_mono){0};
    step->ends = true;
    if (!is_further_step)
        announce(pass, &step->next);
    op_pass_recheck_after(pass, 0);
    return op_reboot_show(pass, err);
}

int op_reboot_store_history(struct op_reboot_step *step, struct cc_err *err) {
    return write_record(step, NULL, &(bool){false}, err);
}

int64_t op_reboot_stalled_ms(const struct op_reboot_step *step, bool is_stalled) {
    struct op_set_notes *notes = op_notes_put(&step->pass->controller->notes, step->pass->set);

    if (notes && is_stalled && notes->reboot_stalled.ns == 0)
        notes->reboot_stalled = cc_now_mono();
    return notes && notes->reboot_stalled.ns != 0 ? cc_mono_diff_ms(cc_now_mono(), notes->reboot_stalled) : 0;
}

void op_reboot_decline_sizes(struct op_reboot_step *step, struct op_reboot_obstacle why) {
    struct op_reboot_history *history = &step->next.history;

    history->decided_sizes = op_sizes_encode(op_sizes_of_spec(step->pass->set), &step->pass->arena);
    history->obstacle = bounded(step->pass, cc_text_or(why.message, why.reason));
    history->is_unsupported = cc_text_equal(why.reason, OP_REBOOT_UNSUPPORTED);
}

const char *op_reboot_find_hold(const struct op_reboot_step *step) {
    const struct cc_cocoonset *set = step->pass->set;

    if (cc_cocoonset_is_restoring(set))
        return "the set is being rolled back";
    if (cc_text_equal(set->activity.suspend_reason, CC_SUSPEND_EXPIRED))
        return "spec.lifecycle.shutdownTime has passed";
    return op_pass_hold(step->pass, step->pod_name).hibernates ? "a CocoonHibernation keeps the guest hibernated"
                                                               : NULL;
}

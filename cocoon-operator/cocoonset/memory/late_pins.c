#include "cocoonset/memory/late_pins.h"

#include "base/text.h"
#include "cocoonset/memory/garbage.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/undo.h"
#include "cocoonset/pass/late_creates.h"
#include "guest/reclaim.h"
#include "kube/work_queue.h"
#include "obs/log.h"
#include "pods/live.h"
#include "store/copies.h"

#define RETRY_MS 300000

static void postpone(struct op_pass *pass, struct cc_mono due) {
    struct op_set_notes *notes = op_notes_put(&pass->controller->notes, pass->set);
    if (notes && cc_mono_is_before(notes->pin_sweep_due, due))
        notes->pin_sweep_due = due;
}

void op_late_pins_expect(struct op_pass *pass) {
    postpone(pass, cc_mono_add_ms(cc_now_mono(), pass->controller->options.late_write_ms));
}

void op_late_pins_schedule(struct op_pass *pass) {
    const struct op_cocoonset *controller = pass->controller;
    struct cc_mono now = cc_now_mono();

    if (!op_memory_is_on(pass) || json_object_size(pass->memories.entries) == 0)
        return;
    if (pass->fence.guard.has_late_write)
        op_late_pins_expect(pass);
    else if (op_is_in_takeover(pass))
        postpone(pass, controller->takeover_ends);
    const struct op_set_notes *notes = op_notes_find(&controller->notes, pass->set);
    if (notes && cc_mono_is_before(now, notes->pin_sweep_due))
        op_pass_recheck_after(pass, cc_mono_diff_ms(notes->pin_sweep_due, now) + 1);
}

/* Users can write the record, so the registry must agree that the guest would resume from that snapshot. */
CC_YIELDS static int sweep_hibernated(struct op_pass *pass, const char *pod_name, const struct op_collection *of,
                                      const char *digest, struct cc_err *err) {
    struct cc_strlist pins;
    struct op_choice choice;
    int rc = op_list_pins(of, &pass->arena, &pins, err);

    if (rc != 0 || pins.count < 2)
        return rc;
    rc = op_memory_look_up(pass, pod_name, of->vm_name, (struct op_source_facts){0}, &choice, err);
    if (rc != 0 || (choice.found != OP_SOURCE_RECORDED && !cc_text_equal(choice.stored->id.digest, digest)))
        return rc;
    return op_collect_earlier_pins(pass, pod_name, of->vm_name, digest, err);
}

/* In the other states, the next pin or the clean-up after the resume lists the pins. */
CC_YIELDS static int sweep(struct op_pass *pass, const char *pod_name, struct cc_err *err) {
    const struct op_owned_pod *owned = op_pods_find(&pass->pods, pod_name);
    struct op_memory memory = op_record_get(&pass->memories, pod_name);
    struct op_collection of = op_garbage_of(pass, op_pass_vm_name(pass, pod_name));
    struct cc_mutex *lock = op_vm_lock_of(pass->controller->options.vm_locks, of.vm_name);

    if (memory.id.epoch.pod > 0 && owned && op_pod_is_awake(owned->pod) && !op_reclaim_has(&pass->record, of.vm_name) &&
        !op_undo_is_pending(&pass->snapshots, pod_name, ""))
        of.pod = owned->pod;
    else if (memory.stage != OP_MEMORY_PINNED)
        return 0;
    int rc = cc_mutex_lock(lock, err);
    if (rc != 0)
        return rc;
    rc = of.pod ? op_collect_pins(&of, err) : sweep_hibernated(pass, pod_name, &of, memory.id.digest, err);
    cc_mutex_unlock(lock);
    op_garbage_report(pass, &of);
    return rc;
}

void op_late_pins_sweep(struct op_pass *pass) {
    struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    struct cc_strlist slots;
    struct cc_err failure = {0};

    if (!notes || notes->pin_sweep_due.ns == 0 || cc_mono_is_before(cc_now_mono(), notes->pin_sweep_due) ||
        op_memory_is_restored(pass))
        return;
    notes->pin_sweep_due = (struct cc_mono){0};
    cc_work_queue_move_to_background(pass->controller->queue, cc_object_key(&pass->set->base.meta, &pass->arena));
    op_managed_slots(pass->set, &pass->arena, &slots);
    for (size_t i = 0; i < slots.count; i++) {
        int rc = sweep(pass, slots.items[i], &failure);
        if (rc == 0)
            continue;
        if (rc != CC_CANCELED)
            cc_log_warn("leftover pins not deleted", CC_KV("pod", slots.items[i]), CC_KV("error", failure.msg));
        postpone(pass, cc_mono_add_ms(cc_now_mono(), RETRY_MS));
        return;
    }
}

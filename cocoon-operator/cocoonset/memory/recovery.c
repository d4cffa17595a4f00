#include "cocoonset/memory/recovery.h"

#include <string.h>

#include "base/text.h"
#include "cocoonset/memory/garbage.h"
#include "cocoonset/memory/late_pins.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/undo.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/status_writes.h"
#include "meta/keys.h"
#include "meta/state_loss.h"
#include "meta/vm_name.h"
#include "oci/reference.h"
#include "store/copies.h"
#include "store/newest_pin.h"
#include "store/pins.h"
#include "store/tags.h"

/* --- records of other operators ----------------------------------------------------------------------------------- */

/* The Go operator v0.3.3 keeps no reclaim record, and its VM names have no hash. Of a main that it has released, only
 * the node and delete-vm-names are left. If another namespace claims that name, the fence keeps the set waiting. */
CC_YIELDS static int import_released_main(struct op_pass *pass, struct cc_err *err) {
    struct cc_strlist names;
    if (pass->pods.main || !*op_pass_set_annotation(pass, CC_KEY_HIBERNATED_ON_NODE))
        return 0;
    const char *pod_name = cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena);
    const char *vm_name = op_pass_vm_name(pass, pod_name), *older = NULL;
    if (op_reclaim_has(&pass->record, vm_name))
        return 0;
    cc_delete_names_parse(op_pass_set_annotation(pass, CC_KEY_DELETE_VM_NAMES), &pass->arena, &names);
    for (size_t i = 0; i < names.count; i++)
        if (cc_is_older_vm_name(op_pass_namespace(pass), pod_name, names.items[i]))
            older = names.items[i];
    bool has_newer = false;
    int rc = older && cc_strlist_has(&names, vm_name)
                 ? op_has_snapshot(op_pass_registry(pass), vm_name, &has_newer, err)
                 : 0;
    if (rc != 0 || !older || has_newer)
        return rc;
    rc = op_pass_confirm_set(pass, err);
    if (rc != 0)
        return rc;
    op_pass_record(pass, older, OP_VM_ON_SUSPEND);
    return op_pass_store(pass, err);
}

/* A new set's pod may be evicted, and so recorded, before the first status is written. */
static bool is_first_seen(struct op_pass *pass) {
    if (pass->memories.uid || !cc_text_is_empty(pass->set->status.phase) ||
        !cc_text_is_empty(pass->set->origin_status.phase))
        return false;
    struct op_pods pods cc_cleanup(op_pods_done);

    op_pass_all_pods(pass, &pods);
    return pods.count == 0 && pass->set->status.guest_count == 0;
}

/* A backup from before the first guest looks like a new set. If that is released, no pod would find the snapshot of
 * the set that it replaces, and its own backups would not know of it. */
CC_YIELDS static int import_unrecorded_main(struct op_pass *pass, struct cc_err *err) {
    struct op_view view = op_pass_view(pass);
    struct cc_snapshot_owner user = op_pass_owner(pass);
    enum op_tag_state state = OP_TAG_ABSENT;
    if (pass->record.vms.count > 0 || !pass->was_suspended || !op_view_releases(&view))
        return 0;
    const char *vm_name = op_pass_vm_name(pass, cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena));
    int rc = op_tag_probe(op_pass_registry(pass), &user, vm_name, CC_TAG_HIBERNATE, &state, err);
    if (rc == 0 && state == OP_TAG_OWN)
        op_pass_record(pass, vm_name, OP_VM_ON_SUSPEND);
    return rc;
}

/* A backup without a record of snapshots shows only until the first status is written. */
int op_recovery_import(struct op_pass *pass, struct cc_err *err) {
    int rc = op_pass_registry(pass) ? import_released_main(pass, err) : 0;
    if (rc != 0 || !op_memory_is_on(pass) || !is_first_seen(pass))
        return rc;
    rc = import_unrecorded_main(pass, err);
    if (rc != 0 || pass->record.vms.count == 0)
        return rc;
    pass->memories.uid = "";
    return op_pass_annotate_set(pass, CC_KEY_SNAPSHOTS, OP_RECORD_OF_UNKNOWN_SET, err);
}

/* --- a set from a backup ------------------------------------------------------------------------------------------ */

CC_YIELDS static int report(struct op_pass *pass, const char *pod_name, const char *vm_name,
                            const struct op_choice *found, struct cc_err *err) {
    struct op_memory memory = op_record_get(&pass->memories, pod_name);
    if (found->source == OP_SOURCE_GONE) {
        op_loss_record(pass, pod_name, vm_name, CC_LOSS_SNAPSHOT_GONE,
                       "the set was restored from a backup, and the registry has neither :hibernate nor :latest of its "
                       "guest; the new pod boots fresh");
        op_guests_remove(&pass->guests, pod_name);
        return 0; /* no tag changes, so one write after the last slot stores all such losses */
    }
    /* A backup has no status, and only a guest that is listed there is missed later. */
    if (found->stored->is_present && !found->stored->refusal && !op_guests_find(&pass->guests, pod_name))
        op_guests_put_hibernated(&pass->guests, pod_name, NULL, &pass->arena);
    if (found->source == OP_SOURCE_OLDER_TAG || found->source == OP_SOURCE_OTHER_LATEST) {
        const struct cc_cocoonset_status *history = &pass->set->status;
        const struct cc_loss_status *stored = op_loss_find(history->losses, history->loss_count, pod_name);
        const char *message = cc_arena_printf(
            &pass->arena,
            "the set was restored from a backup that records %s; the guest resumes from :%s (%s), which may "
            "be older or newer",
            cc_text_or(memory.id.digest, "no digest"),
            found->source == OP_SOURCE_OLDER_TAG ? CC_TAG_HIBERNATE : CC_TAG_LATEST, found->stored->id.digest);
        /* The write of the tag that follows may fail many times. */
        if (!stored || !cc_text_equal(stored->message, message))
            op_loss_record(pass, pod_name, vm_name, CC_LOSS_OLDER_SNAPSHOT, "%s", message);
        return op_losses_store(pass, err);
    }
    return 0;
}

/* A set that was lost, and not deleted, has left its pins. They tell what it has recorded since the backup. */
CC_YIELDS static int record_pins(struct op_pass *pass, const char *pod_name, const char *vm_name, struct cc_err *err) {
    struct cc_memory_id newest;
    int rc = op_newest_pinned(op_garbage_of(pass, vm_name), &pass->arena, &newest, err);
    if (rc == 0 && *newest.digest)
        op_record_put(&pass->memories, pod_name, (struct op_memory){.id = newest});
    return rc;
}

/* A tag that the backup records was restored with it on purpose, or a late write has brought it back. The guest resumes
 * from it, and what the lost set had pinned since is kept. */
CC_YIELDS static int keep_newer_pin(struct op_pass *pass, const char *pod_name, const char *vm_name,
                                    const struct cc_memory_id *recorded, struct cc_err *err) {
    struct op_collection of = op_garbage_of(pass, vm_name);
    struct cc_memory_id newest;
    struct op_tag pin;
    int rc = op_newest_pinned(of, &pass->arena, &newest, err);
    if (rc != 0 || cc_epoch_compare(newest.epoch, recorded->epoch) <= 0)
        return rc;
    rc = op_tag_read(of.registry, &of.user, vm_name, cc_pin_tag(newest.digest, &pass->arena), &pass->arena, &pin, err);
    return rc != 0 || !pin.is_present ? rc : op_undo_keep_displaced(pass, pod_name, vm_name, &pin, err);
}

/* Writes :latest to :hibernate, and sets *id to that tag. The save of a deleted pod has no epoch and is given one, or
 * a late arrival of this write would displace the guest's next snapshot. A damaged one is left for its node to report.
 */
CC_YIELDS static int tag_latest(struct op_pass *pass, const char *vm_name, const struct op_choice *found,
                                struct cc_epoch recorded, struct cc_memory_id *id, struct cc_err *err) {
    const struct cc_registry *registry = op_pass_registry(pass);
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    struct cc_memory_id copy = {.epoch = cc_epoch_max(recorded, found->stored->position.epoch)};
    int rc = op_pass_confirm_set(pass, err);

    copy.epoch.save++;
    if (rc == 0 && found->source == OP_SOURCE_OTHER_LATEST && id->epoch.pod == 0 &&
        found->stored->position.epoch.pod > 0)
        rc = op_stored_read(registry, vm_name, id->digest, &stored, err);
    if (rc == 0 && stored.manifest)
        rc = op_stored_copy(registry, vm_name, &stored, vm_name, CC_TAG_HIBERNATE,
                            (struct cc_pair){CC_ANNOTATION_EPOCH, cc_memory_id_encode(&copy, &pass->arena)}, err);
    if (rc == 0 ? !stored.manifest : cc_snapshot_is_unusable(rc, err))
        return op_point_tag_at(registry, vm_name, CC_TAG_HIBERNATE, id->digest, id->digest, err);
    memcpy(copy.digest, stored.digest, sizeof copy.digest);
    *id = copy;
    return rc;
}

/* The loss is stored first: once the tag is back, nothing shows where it came from. */
CC_YIELDS static int recover(struct op_pass *pass, const char *pod_name, struct cc_err *err) {
    const char *vm_name = op_pass_vm_name(pass, pod_name);
    struct op_memory memory = op_record_get(&pass->memories, pod_name);
    enum op_vm_state state = op_reclaim_state(&pass->record, vm_name);
    struct op_choice found = {0};
    bool is_known = state != OP_VM_UNRECORDED || *memory.id.digest;
    bool is_sought = !op_pods_find(&pass->pods, pod_name) && state != OP_VM_DISCARD;
    int rc = is_sought ? op_memory_look_up(pass, pod_name, vm_name, (struct op_source_facts){0}, &found, err) : 0;
    /* A guest that the backup does not know may have been hibernated since. */
    if (rc == 0 && (!is_sought || (!is_known && (found.source != OP_SOURCE_TAG || !found.stored->has_owner)))) {
        op_record_put(&pass->memories, pod_name, (struct op_memory){.id.epoch.pod = memory.id.epoch.pod});
        return 0;
    }
    bool has_tag = rc == 0 && (found.source == OP_SOURCE_TAG || found.source == OP_SOURCE_OLDER_TAG);
    if (has_tag && cc_text_equal(found.stored->id.digest, memory.id.digest)) {
        rc = keep_newer_pin(pass, pod_name, vm_name, &memory.id, err);
    } else if (has_tag) {
        rc = record_pins(pass, pod_name, vm_name, err);
        if (rc == 0)
            rc = op_memory_look_up(pass, pod_name, vm_name, (struct op_source_facts){0}, &found, err);
    }
    if (rc == 0)
        rc = report(pass, pod_name, vm_name, &found, err);
    struct cc_memory_id id = rc == 0 ? op_as_recorded(found.stored->id) : memory.id;
    if (rc == 0 && (found.source == OP_SOURCE_LATEST || found.source == OP_SOURCE_OTHER_LATEST))
        rc = tag_latest(pass, vm_name, &found, memory.id.epoch, &id, err);
    if (rc == 0 && found.source != OP_SOURCE_RECORDED)
        op_record_put(&pass->memories, pod_name,
                      found.stored->refusal ? (struct op_memory){0} : (struct op_memory){.id = id});
    return rc == 0 ? 0 : cc_err_wrap(err, "find the snapshot of restored pod %s", pod_name);
}

/* The backup's entry may be out of date, and no pod is to resume such a guest. Only its pins count. */
CC_YIELDS static int recover_former_slots(struct op_pass *pass, struct cc_strlist *slots, struct cc_err *err) {
    size_t first = slots->count;
    int rc = 0;
    op_record_add_former_slots(&pass->memories, &pass->arena, slots);
    for (size_t i = first; i < slots->count && rc == 0; i++) {
        const char *vm_name = op_pass_vm_name(pass, slots->items[i]);
        op_record_put(&pass->memories, slots->items[i], (struct op_memory){0});
        if (op_reclaim_has(&pass->record, vm_name) && op_is_vm_of_set(&pass->fence.tenant, pass->set, vm_name))
            rc = record_pins(pass, slots->items[i], vm_name, err);
    }
    return rc;
}

/* --- a resume that no operator saw end ---------------------------------------------------------------------------- */

/* Without the mark `resuming` the pod may never have existed or resumed, so that is a Warning and no recorded loss. */
CC_YIELDS static int check_resume(struct op_pass *pass, const char *pod_name, struct cc_err *err) {
    struct op_memory memory = op_record_get(&pass->memories, pod_name);
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, pod_name);
    const struct cc_pod *pod;
    struct op_choice found = {0};

    if (!*memory.id.digest || op_pods_find(&pass->pods, pod_name) || cc_strlist_has(&pass->postponed_pods, pod_name) ||
        (memory.stage < OP_MEMORY_CREATING && (pass->was_suspended || !op_pass_hold(pass, pod_name).is_waking)))
        return 0;
    const char *vm_name = op_pass_vm_name(pass, pod_name);
    int rc = op_pass_find_pod(pass, pod_name, true, &pod, err);
    /* The loss of a guest that the status shows running is reported with its next pod. */
    if (rc == 0 && !pod && (!guest || guest->hibernated))
        rc = op_memory_look_up(pass, pod_name, vm_name, (struct op_source_facts){0}, &found, err);
    if (rc != 0 || pod)
        return rc;
    bool repeats =
        found.found == OP_SOURCE_RECORDED || (found.stored && cc_text_equal(found.stored->id.digest, memory.id.digest));
    if (repeats && memory.stage == OP_MEMORY_RESUMING) {
        op_loss_record(pass, pod_name, vm_name, CC_LOSS_OLDER_SNAPSHOT,
                       "its pod went away during or after a resume; the new pod resumes from the same snapshot, "
                       "without what the guest may have done since");
        rc = op_losses_store(pass, err);
    } else if (repeats && !(memory.stage == OP_MEMORY_CREATING &&
                            op_notes_is_uncreated(&pass->controller->notes, pass->set, pod_name))) {
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_RESUME_REPEATED,
                      "a resume of pod %s had begun, and the pod is missing; if its guest ran in between, the new pod "
                      "resumes without what it did",
                      pod_name);
    }
    if (rc == 0)
        op_record_set_stage(&pass->memories, pod_name, OP_MEMORY_SAVED);
    return rc;
}

int op_step_recovery(struct op_pass *pass, struct cc_err *err) {
    bool is_restored = op_memory_is_restored(pass);
    struct cc_strlist slots;
    int rc = 0;
    if (!op_memory_is_on(pass) || (!is_restored && json_object_size(pass->memories.entries) == 0))
        return 0;
    op_managed_slots(pass->set, &pass->arena, &slots);
    for (size_t i = 0; i < slots.count && rc == 0; i++)
        rc = is_restored ? recover(pass, slots.items[i], err) : check_resume(pass, slots.items[i], err);
    if (rc == 0 && is_restored)
        rc = recover_former_slots(pass, &slots, err);
    if (rc == 0 && is_restored)
        rc = op_losses_store(pass, err);
    if (rc != 0 || !is_restored)
        return rc;
    /* No pod of this set may ever reach the generation of the earlier one. */
    if (pass->record.generation > pass->generation)
        op_pass_record_resume(pass, false);
    op_late_pins_expect(pass); /* of the earlier set */
    pass->memories.uid = pass->set->base.meta.uid;
    pass->memories.is_changed = true;
    rc = op_memory_observe(pass, err);
    return rc != 0 ? rc : op_pass_store(pass, err);
}

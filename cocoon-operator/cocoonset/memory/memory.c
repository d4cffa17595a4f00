#include "cocoonset/memory/memory.h"

#include "base/text.h"
#include "cocoonset/memory/garbage.h"
#include "cocoonset/memory/undo.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/status_writes.h"
#include "meta/pod_metadata.h"
#include "meta/pod_origin.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "plan/status.h"
#include "pods/live.h"
#include "store/copies.h"
#include "store/newest_pin.h"
#include "store/pins.h"
#include "store/tags.h"

/* --- pods --------------------------------------------------------------------------------------------------------- */

static enum op_pod_activity activity_of(const struct cc_pod *pod, const struct op_guests *stored) {
    if (!op_pod_may_have_run(pod))
        return cc_object_is_deleting(&pod->base.meta) || cc_pod_is_hibernating(pod) ? OP_POD_AT_REST : OP_POD_MAY_RUN;
    const struct cc_guest_status *guest = stored->count > 0 ? op_guests_find(stored, pod->base.meta.name) : NULL;
    bool is_listed = guest && !guest->hibernated && cc_text_equal(guest->vm_id, cc_pod_annotation(pod, CC_KEY_VM_ID));
    return is_listed && op_pod_is_awake(pod) ? OP_POD_RUNS : OP_POD_MAY_RUN;
}

CC_YIELDS static int observe_pod(struct op_pass *pass, struct op_owned_pod *owned, const struct op_guests *stored,
                                 struct cc_err *err) {
    const char *pod_name = owned->pod->base.meta.name;
    struct op_memory memory = op_record_get(&pass->memories, pod_name);
    bool is_present = true;
    int rc = op_pod_is_behind(owned->pod, memory.id.epoch) ? op_pass_read_pod(pass, owned, &is_present, err) : 0;
    if (rc != 0 || !is_present)
        return rc;
    /* A user has applied a record from another history. It would outrank the next saves of this pod. */
    if (op_pod_is_behind(owned->pod, memory.id.epoch))
        memory = (struct op_memory){0};
    memory = op_memory_after(memory, owned->pod, activity_of(owned->pod, stored));
    op_record_put(&pass->memories, pod_name, memory);
    return 0;
}

static bool observe_departed(struct op_pass *pass) {
    const struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    for (size_t i = 0; notes && i < notes->departed_count; i++) {
        const struct cc_pod *pod = notes->departed[i].pod;
        struct op_memory memory = op_record_get(&pass->memories, pod->base.meta.name);
        if (op_pod_left_without_running(pod) && !op_pod_is_behind(pod, memory.id.epoch))
            op_record_put(&pass->memories, pod->base.meta.name, op_memory_after(memory, pod, OP_POD_AT_REST));
    }
    return notes && notes->departed_count > 0;
}

int op_memory_observe(struct op_pass *pass, struct cc_err *err) {
    struct op_pods pods;
    int rc = 0;
    if (!op_memory_is_on(pass) || op_memory_is_restored(pass))
        return 0;
    const struct cc_cocoonset_status *history = &pass->set->status;
    const struct op_guests stored = {history->guests, history->guest_count, 0};
    bool has_departed = observe_departed(pass);
    op_pass_all_pods(pass, &pods);
    for (size_t i = 0; i < pods.count && rc == 0; i++)
        if (cc_pod_is_managed(pods.items[i].pod))
            rc = observe_pod(pass, &pods.items[i], &stored, err);
    op_pods_done(&pods);
    return rc != 0 || !has_departed ? rc : op_pass_store(pass, err);
}

int32_t op_memory_next_number(struct op_pass *pass, const char *pod_name) {
    int32_t last = op_record_get(&pass->memories, pod_name).id.epoch.pod;
    const struct cc_cocoonset_status *history = &pass->set->status;
    /* A first pod has no entry before its first commit. */
    bool had_pod = (pass->guests.items && op_guests_find(&pass->guests, pod_name)) ||
                   op_loss_find(history->losses, history->loss_count, pod_name);
    return (last == 0 && had_pod ? 1 : last) + 1;
}

static void put_number(struct op_pass *pass, int32_t number, json_t *metadata) {
    cc_pod_metadata_put(metadata, NULL, "annotations", CC_KEY_EPOCH, cc_arena_printf(&pass->arena, "%d", (int)number));
}

static void put_snapshot(struct op_pass *pass, const struct cc_memory_id *id, json_t *metadata) {
    cc_pod_metadata_put(metadata, NULL, "annotations", CC_KEY_RESUME_FROM, cc_memory_id_encode(id, &pass->arena));
}

void op_memory_annotate_new(struct op_pass *pass, const char *pod_name, const struct op_tag *snapshot,
                            json_t *metadata) {
    if (!op_memory_is_on(pass))
        return;
    struct cc_memory_id id = op_record_get(&pass->memories, pod_name).id;
    put_number(pass, op_memory_next_number(pass, pod_name), metadata);
    cc_pod_metadata_put(metadata, NULL, "annotations", CC_KEY_FAILS_OVER, "true");
    if (pass->generation > 1)
        cc_pod_metadata_put(metadata, NULL, "annotations", CC_KEY_CREATED_FOR,
                            cc_arena_printf(&pass->arena, "%lld", (long long)pass->generation));
    /* The guest has run since that snapshot. A failover of the new VM must still know what it has started from. */
    if (snapshot && !*id.digest && cc_tag_is_outdated(&snapshot->id, &id))
        id = op_as_recorded(snapshot->id);
    if (snapshot && *id.digest)
        put_snapshot(pass, &id, metadata);
}

void op_memory_annotate(struct op_pass *pass, const struct cc_pod *pod, json_t *metadata) {
    if (!op_memory_is_on(pass))
        return;
    struct cc_memory_id id = op_record_get(&pass->memories, pod->base.meta.name).id, shown = cc_pod_memory(pod);
    if (!*cc_pod_annotation(pod, CC_KEY_EPOCH))
        put_number(pass, id.epoch.pod + 1, metadata);
    cc_pod_metadata_put(metadata, &pod->base.meta, "annotations", CC_KEY_FAILS_OVER, "true");
    /* A rollback has replaced the snapshot of that epoch. */
    if (*id.digest && *shown.digest && !op_pod_has_vm(pod) && cc_epoch_compare(id.epoch, shown.epoch) == 0 &&
        !cc_text_equal(id.digest, shown.digest))
        put_snapshot(pass, &id, metadata);
}

/* --- the tag ------------------------------------------------------------------------------------------------------ */

/* Beyond this many guests the record may have no space to say that one is pinned. */
#define PINNED_GUESTS_MAX 500
#define PIN_REFUSED_RETRY_MS 600000

static bool needs_pin(const struct op_pass *pass, const char *pod_name) {
    struct op_memory memory = op_record_get(&pass->memories, pod_name);
    return *memory.id.digest && memory.stage == OP_MEMORY_SAVED && !pass->controller->cannot_pin &&
           pass->set->agent.replicas < PINNED_GUESTS_MAX && !cc_object_is_deleting(&pass->set->base.meta);
}

static bool is_first_save(const struct op_owned_pod *owned, const struct cc_memory_id *id) {
    return owned && cc_epoch_compare(id->epoch, (struct cc_epoch){1, 1}) == 0 &&
           !*cc_pod_annotation(owned->pod, CC_KEY_RESUME_FROM) &&
           cc_text_equal(cc_pod_memory(owned->pod).digest, id->digest);
}

/* A pin is optional, so its failure stops nothing. False: the registry has failed. The lock keeps it from following the
 * deletion of its snapshot. */
CC_YIELDS static bool pin(struct op_pass *pass, const char *pod_name, const char *vm_name) {
    struct cc_mutex *lock = op_vm_lock_of(pass->controller->options.vm_locks, vm_name);
    struct cc_memory_id id = op_record_get(&pass->memories, pod_name).id;
    struct cc_snapshot_owner user = op_pass_owner(pass);
    struct cc_err failure = {0};

    if (cc_mutex_lock(lock, NULL) != 0)
        return false;
    struct op_pin written;
    int rc = op_pin(op_pass_registry(pass), &user, vm_name, id.digest, &written, &failure);
    if (rc == 0)
        op_notes_put_pin(&pass->controller->notes, pass->set, vm_name, &written);
    if (rc == 0 && !is_first_save(op_pods_find(&pass->pods, pod_name), &id))
        rc = op_collect_earlier_pins(pass, pod_name, vm_name, id.digest, &failure);
    cc_mutex_unlock(lock);
    if (rc == 0)
        op_record_set_stage(&pass->memories, pod_name, OP_MEMORY_PINNED);
    if (rc == 0 || rc == CC_NOT_FOUND)
        return true;
    cc_log_warn("snapshot not pinned", CC_KV("vm", vm_name), CC_KV("error", failure.msg));
    op_pass_recheck_after(pass, cc_code_is_transient(rc) ? OP_REQUEUE_WAIT_MS : PIN_REFUSED_RETRY_MS);
    return false;
}

/* Only the tag shows whether the recorded snapshot is the last one of an older node, which names no digest on its pod,
 * or of a pod that has gone unseen. A slot that left the spec meanwhile has lost its entry. */
static bool may_be_stale(struct op_pass *pass, const char *pod_name, const struct cc_memory_id *id) {
    if (id->epoch.pod > 0)
        return !*id->digest || !op_pass_phase_is(pass, OP_PHASE_SUSPENDED);
    return !*id->digest && pass->set->agent.replicas < PINNED_GUESTS_MAX &&
           op_reclaim_needs_restore(&pass->record, op_pass_vm_name(pass, pod_name));
}

/* False: the registry has failed. */
CC_YIELDS static bool record_and_pin(struct op_pass *pass, const char *pod_name) {
    const struct op_owned_pod *owned = op_pods_find(&pass->pods, pod_name);
    struct cc_memory_id id = op_record_get(&pass->memories, pod_name).id;
    if (!needs_pin(pass, pod_name) && (owned || !pass->was_suspended || !may_be_stale(pass, pod_name, &id)))
        return true;
    const char *vm_name = owned ? cc_pod_annotation(owned->pod, CC_KEY_VM_NAME) : op_pass_vm_name(pass, pod_name);
    /* A discarded snapshot stays recorded until the next pod runs, and nothing would delete its pin. */
    bool has_tag = owned || pass->was_suspended || op_reclaim_has(&pass->record, vm_name);
    if (!has_tag && op_has_snapshot(op_pass_registry(pass), vm_name, &has_tag, &(struct cc_err){0}) != 0) {
        op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
        return false;
    }
    if (!has_tag)
        return true;
    if (owned ? *cc_pod_annotation(owned->pod, CC_KEY_SNAPSHOT) : id.epoch.save > 0 && !pass->was_suspended)
        return pin(pass, pod_name, vm_name);
    bool is_at_rest = owned ? op_pod_reports_hibernated(owned->pod)
                            : pass->was_suspended && !op_pass_is_pod_terminating(pass, pod_name);
    if (!is_at_rest || op_memory_has_tag(pass, pod_name, vm_name, &(bool){0}, &(struct cc_err){0}) == 0)
        return true;
    op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    return false;
}

/* A guest that left the spec before its pin was written may return, or become :latest. False: the registry has failed.
 */
CC_YIELDS static bool pin_former(struct op_pass *pass, const char *pod_name) {
    const char *vm_name = op_pass_vm_name(pass, pod_name);
    bool has_tag = false;
    if (!needs_pin(pass, pod_name) || op_record_get(&pass->memories, pod_name).id.epoch.save == 0 ||
        !op_is_vm_of_set(&pass->fence.tenant, pass->set, vm_name))
        return true;
    if (op_has_snapshot(op_pass_registry(pass), vm_name, &has_tag, &(struct cc_err){0}) == 0)
        return !has_tag || pin(pass, pod_name, vm_name);
    op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    return false;
}

void op_memory_pin(struct op_pass *pass) {
    struct cc_strlist slots;
    if (!op_memory_is_on(pass) || op_memory_is_restored(pass) || json_object_size(pass->memories.entries) == 0)
        return;
    op_managed_slots(pass->set, &pass->arena, &slots);
    size_t in_spec = slots.count;
    op_record_add_former_slots(&pass->memories, &pass->arena, &slots);
    for (size_t i = 0; i < slots.count; i++)
        if (!(i < in_spec ? record_and_pin(pass, slots.items[i]) : pin_former(pass, slots.items[i])))
            return;
}

int op_memory_look_up(struct op_pass *pass, const char *pod_name, const char *vm_name, struct op_source_facts facts,
                      struct op_choice *ret, struct cc_err *err) {
    struct cc_snapshot_owner user = op_pass_owner(pass);
    struct op_memory memory = op_memory_is_on(pass) ? op_record_get(&pass->memories, pod_name) : (struct op_memory){0};

    facts.recorded = memory.id;
    facts.is_pinned = memory.stage == OP_MEMORY_PINNED;
    facts.is_restored = op_memory_is_on(pass) && op_memory_is_restored(pass);
    facts.is_expected = op_reclaim_has(&pass->record, vm_name);
    /* The list lacks a guest that a CocoonHibernation has hibernated. */
    if (facts.is_restored && *memory.id.digest && !facts.is_expected)
        facts.is_expected = cc_text_equal(pass->memories.key, cc_object_key(&pass->set->base.meta, &pass->arena));
    facts.is_discarded = op_reclaim_state(&pass->record, vm_name) == OP_VM_DISCARD;
    return op_look_up_source(op_pass_registry(pass), &user, vm_name, &facts, &pass->arena, ret, err);
}

/* An older node or a rollback wrote it, or a pod whose commit no operator has seen. The record is never ahead of the
 * pod, so that gets the epoch of a rollback first. */
CC_YIELDS static int note_tag(struct op_pass *pass, const char *pod_name, const struct cc_memory_id *tagged,
                              struct cc_err *err) {
    struct cc_memory_id recorded = op_record_get(&pass->memories, pod_name).id, id = op_as_recorded(*tagged);
    struct op_owned_pod *owned = op_pods_find(&pass->pods, pod_name);
    int rc = 0;
    if (cc_text_equal(tagged->digest, recorded.digest) || cc_tag_is_outdated(tagged, &recorded) ||
        (owned && op_pod_is_behind(owned->pod, tagged->epoch)))
        return 0;
    id.epoch = cc_epoch_max(id.epoch, recorded.epoch);
    if (owned && op_pod_is_behind(owned->pod, id.epoch))
        rc = op_pass_annotate_pod(
            pass, owned, (struct cc_pair){CC_KEY_RESUME_FROM, cc_memory_id_encode(&id, &pass->arena)}, true, err);
    if (rc == 0)
        op_record_put(&pass->memories, pod_name, (struct op_memory){.id = id});
    return rc;
}

CC_YIELDS static int repair(struct op_pass *pass, const char *vm_name, const char *from, const char *digest,
                            struct cc_err *err) {
    int rc = op_pass_confirm_set(pass, err);
    if (rc == 0)
        rc = op_point_tag_at(op_pass_registry(pass), vm_name, CC_TAG_HIBERNATE, from, digest, err);
    if (rc == 0)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_TAG_OUTDATED,
                      "%s:hibernate named an older snapshot%s, and was set back to %s", vm_name,
                      *op_pass_set_annotation(pass, OP_KEY_PENDING_TAG_WRITE) ? " or none" : "", digest);
    return rc;
}

int op_memory_choose(struct op_pass *pass, const char *pod_name, const char *vm_name, struct op_source_facts facts,
                     struct op_choice *ret, struct cc_err *err) {
    int rc = op_memory_look_up(pass, pod_name, vm_name, facts, ret, err);
    struct cc_memory_id id = op_record_get(&pass->memories, pod_name).id;
    /* The guest has run since, and is lost. The snapshot that it had resumed from may still be pinned. */
    bool is_unrecorded =
        rc == 0 && ret->found == OP_SOURCE_TAG && !*id.digest && cc_tag_is_outdated(&ret->stored->id, &id);
    if (is_unrecorded)
        rc = op_newest_pinned(op_garbage_of(pass, vm_name), &pass->arena, &id, err);
    if (rc == 0 && (is_unrecorded ? cc_tag_is_outdated(&ret->stored->id, &id) : ret->found == OP_SOURCE_RECORDED)) {
        rc = repair(pass, vm_name, is_unrecorded ? cc_pin_tag(id.digest, &pass->arena) : ret->stored->id.digest,
                    id.digest, err);
        if (rc == 0)
            rc = op_memory_look_up(pass, pod_name, vm_name, facts, ret, err);
    }
    /* No next pin and no resume would remove them while the set stays suspended. */
    if (rc == 0 && is_unrecorded && pass->was_suspended && *id.digest &&
        op_collect_earlier_pins(pass, pod_name, vm_name, id.digest, &(struct cc_err){0}) != 0)
        op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    if (rc == 0 && ret->displaced)
        rc = op_undo_keep_displaced(pass, pod_name, vm_name, ret->displaced, err);
    if (rc != 0 || !op_memory_is_on(pass))
        return rc;
    if (ret->found == OP_SOURCE_TAG)
        rc = note_tag(pass, pod_name, &ret->stored->id, err);
    /* A fork has had no node that could write late, and its CocoonSnapshot has its memory. */
    bool is_fork = *ret->stored->copied_from && op_record_get(&pass->memories, pod_name).id.epoch.pod == 0;
    if (rc == 0 && ret->source == OP_SOURCE_TAG && !is_fork && needs_pin(pass, pod_name))
        pin(pass, pod_name, vm_name);
    /* A discarded snapshot gets no pin, whose write would have removed the earlier ones. */
    if (rc == 0 && ret->source == OP_SOURCE_DISCARDED && ret->found == OP_SOURCE_TAG && pass->was_suspended &&
        needs_pin(pass, pod_name) &&
        op_collect_earlier_pins(pass, pod_name, vm_name, ret->stored->id.digest, &(struct cc_err){0}) != 0)
        op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    /* The node reports the loss, since only it knows whether it has a copy. */
    if (ret->found == OP_SOURCE_OLDER_TAG)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_TAG_OUTDATED,
                      "%s:hibernate names the older snapshot %s, and the registry has lost the recorded one; only the "
                      "node that hibernated pod %s may still have a copy",
                      vm_name, ret->stored->id.digest, pod_name);
    return rc;
}

/* Only that pod resumes from its host's copy of a snapshot that the registry has lost. */
static bool would_release_only_copy(struct op_pass *pass, const char *pod_name, const struct op_choice *choice) {
    const struct op_owned_pod *owned = op_pods_find(&pass->pods, pod_name);
    return choice->found == OP_SOURCE_OLDER_TAG && owned && cc_text_equal(pass->set->hibernate_policy, "release") &&
           *cc_pod_annotation(owned->pod, CC_KEY_SNAPSHOT);
}

int op_memory_has_tag(struct op_pass *pass, const char *pod_name, const char *vm_name, bool *ret, struct cc_err *err) {
    const struct cc_registry *registry = op_pass_registry(pass);
    struct cc_memory_id recorded = op_record_get(&pass->memories, pod_name).id;
    char digest[CC_DIGEST_BYTES] = "";
    struct op_choice choice;

    if (!op_memory_is_on(pass) || op_memory_is_restored(pass))
        return op_has_snapshot(registry, vm_name, ret, err);
    if (*recorded.digest && !needs_pin(pass, pod_name)) {
        int rc = registry->ops->has_manifest(registry->ctx, vm_name, CC_TAG_HIBERNATE, ret, digest, NULL, err);
        if (rc != 0 || !*ret || cc_text_equal(digest, recorded.digest))
            return rc;
    }
    int rc = op_memory_choose(pass, pod_name, vm_name, (struct op_source_facts){0}, &choice, err);
    *ret = rc == 0 && choice.stored->is_present && choice.found != OP_SOURCE_TAG_DELETED &&
           !would_release_only_copy(pass, pod_name, &choice);
    if (!*ret || !needs_pin(pass, pod_name))
        return rc;
    /* A pin that failed may have taken until its timeout, and the caller deletes pods on this result. */
    rc = op_has_snapshot(registry, vm_name, ret, err);
    *ret &= rc == 0;
    return rc;
}

/* No epoch orders the removal of `:hibernate` by its name (a DELETE by tag, or a tombstone), nor a change of `:latest`.
 * Before such a request the operator sets `cocoonset.cocoonstack.io/pending-tag-write` on the set, and it removes that
 * annotation after the response. If it stays, after a timeout or a crash, the set and its CocoonHibernations wait 60
 * seconds (`LATE_WRITE_WAIT`). The operator then puts back the tag of each guest that is hibernated on a recorded
 * snapshot. A CocoonHibernation gets the same annotation for its own removal; if that stays, it waits, and the set of
 * its VM is annotated too. Users can set the annotation only when they create an object, which delays that object.
 *
 * For 60 seconds after the clean-up of a resume has timed out, the operator puts back a missing tag, without waiting.
 * After a restart, it takes a missing tag for a user's discard.
 *
 * After any other write of a manifest has timed out, only three steps wait: the clean-up after a resume, the fresh boot
 * of a guest that was to have a snapshot, and the end of the set's deletion. A running pod that has left the spec is
 * deleted after its clean-up. These waits also last for a new leader's first 60 seconds, if the set has `fromSnapshot`,
 * a rollback or checkpoints.
 *
 * 60 seconds after such a timeout, and after it has become the leader, the operator lists the tags of each guest that
 * has a record. It deletes the pins of a running guest, and the other pins of one that is hibernated on a pinned
 * snapshot. */
#include "cocoonset/memory/late_writes.h"

#include "api/cocoonhibernation.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/pass/late_creates.h"
#include "cocoonset/pass/set_writes.h"
#include "kube/patch.h"
#include "meta/state_loss.h"
#include "store/copies.h"

static bool is_marked(const struct op_pass *pass) {
    return *op_pass_set_annotation(pass, OP_KEY_PENDING_TAG_WRITE);
}

/* With a precondition, or it would remove the mark of a later write if it arrived late itself. */
CC_YIELDS static int write_mark(struct op_pass *pass, const char *value, struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(pass->set->base.meta.uid);
    cc_patch_annotation(patch, OP_KEY_PENDING_TAG_WRITE, value);
    if (!value)
        cc_json_set_text(json_object_get(patch, "metadata"), "resourceVersion", pass->set->base.meta.resource_version);
    return op_pass_patch_set(pass, NULL, patch, err);
}

CC_YIELDS static int mark(void *ctx, struct cc_err *err) {
    struct op_pass *pass = ctx;
    if (is_marked(pass) && (!pass->written.has_marked_set || pass->fence.guard.has_late_unordered))
        return cc_err_set(err, CC_UNAVAILABLE, "an earlier write to a tag may still reach the registry");
    pass->written.has_marked_set = true;
    return is_marked(pass) ? 0 : write_mark(pass, "true", err);
}

void op_late_writes_begin(struct op_pass *pass) {
    if (op_memory_is_on(pass))
        pass->fence.guard = (struct op_write_guard){mark, .ctx = pass};
}

void op_late_writes_end(struct op_pass *pass) {
    const struct op_write_guard *guard = &pass->fence.guard;
    const struct cc_cocoonset *live = NULL;
    struct op_set_notes *notes = guard->has_late_write ? op_notes_put(&pass->controller->notes, pass->set) : NULL;
    struct cc_err unused;

    if (notes)
        notes->write_timed_out = cc_now_mono();
    if (!pass->written.has_marked_set || guard->has_late_unordered || !is_marked(pass) ||
        write_mark(pass, NULL, &unused) != CC_CONFLICT || op_pass_read_set(pass, &live, &unused) != 0 || !live)
        return;
    op_pass_replace_set(pass, live);
    cc_ignore(write_mark(pass, NULL, &unused), "a mark that stays only delays the set");
}

static bool is_recent(struct op_pass *pass, struct cc_mono time) {
    int64_t left_ms = time.ns == 0 ? 0 : pass->controller->options.late_write_ms - cc_mono_diff_ms(cc_now_mono(), time);
    if (left_ms > 0)
        op_pass_recheck_after(pass, left_ms);
    return left_ms > 0;
}

bool op_late_writes_are_pending(struct op_pass *pass) {
    const struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    return op_memory_is_on(pass) &&
           (pass->fence.guard.has_late_write ? is_recent(pass, cc_now_mono())
                                             : notes && is_recent(pass, notes->write_timed_out));
}

bool op_late_copies_are_pending(struct op_pass *pass) {
    const struct cc_cocoonset *set = pass->set;
    bool uses_snapshots = !cc_text_is_empty(set->from_snapshot) || !cc_text_is_empty(set->restore_status.phase) ||
                          set->checkpoints.interval_s > 0 || pass->snapshots.count > 0 || op_memory_is_restored(pass);

    for (size_t i = 0; i < set->status.loss_count; i++) /* a failover may have copied a base */
        uses_snapshots |= cc_text_equal(set->status.losses[i].cause, CC_LOSS_OLDER_SNAPSHOT);
    if (!op_memory_is_on(pass) || !uses_snapshots || !op_is_in_takeover(pass))
        return op_late_writes_are_pending(pass);
    op_pass_recheck_after(pass, cc_mono_diff_ms(pass->controller->takeover_ends, cc_now_mono()) + 1);
    return true;
}

/* A discarded snapshot stays recorded until the next pod runs. Its tag would block that pod, or be resumed by it. */
static bool was_created_without(const struct cc_pod *pod, const struct cc_memory_id *recorded) {
    return cc_pod_number(pod) > recorded->epoch.pod && !*cc_pod_memory(pod).digest &&
           !op_pod_is_marked_for_restore(pod) && !op_pod_reports_hibernated(pod);
}

/* An eviction, or an annotation of its pod, hibernates a guest whatever the set waits for. The tag is needed from
 * the commit on, which clears the VM id and may come long before the report `hibernated`. */
CC_YIELDS static int put_back(struct op_pass *pass, const char *pod_name, struct cc_err *err) {
    const struct op_owned_pod *owned = op_pods_find(&pass->pods, pod_name);
    const char *vm_name = op_pass_vm_name(pass, pod_name);
    enum op_vm_state state = op_reclaim_state(&pass->record, vm_name);
    struct cc_memory_id recorded = op_record_get(&pass->memories, pod_name).id;
    if (!*recorded.digest || state == OP_VM_DISCARD ||
        (owned ? op_pod_may_have_run(owned->pod) || was_created_without(owned->pod, &recorded)
               : state == OP_VM_UNRECORDED))
        return 0;
    int rc = op_memory_choose(pass, pod_name, vm_name, (struct op_source_facts){.may_be_removed_late = true},
                              &(struct op_choice){0}, err);
    /* One that lacks a blob cannot be tagged again, and would block the set for ever. Its loss is reported at a resume.
     */
    return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
}

CC_YIELDS static int put_back_all(struct op_pass *pass, struct cc_err *err) {
    struct cc_strlist slots = {0};
    int rc = 0;
    if (op_memory_is_on(pass) && !op_memory_is_restored(pass))
        op_managed_slots(pass->set, &pass->arena, &slots);
    for (size_t i = 0; i < slots.count && rc == 0; i++)
        rc = put_back(pass, slots.items[i], err);
    return rc;
}

/* A DELETE by digest spares the next snapshot, so nothing waits for it. It does take :hibernate with it if a late write
 * has pointed that at the old manifest again, which must not pass for a user's discard. */
CC_YIELDS static void check_late_delete(struct op_pass *pass) {
    struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    if (!notes || notes->delete_timed_out.ns == 0)
        return;
    bool may_arrive = is_recent(pass, notes->delete_timed_out);
    int rc = put_back_all(pass, &(struct cc_err){0});

    notes = op_notes_find(&pass->controller->notes, pass->set);
    if (rc != 0)
        op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    else if (notes && !may_arrive)
        notes->delete_timed_out = (struct cc_mono){0};
}

const char *op_index_marked_by_namespace(const struct cc_object *object, struct cc_arena *arena) {
    return *cc_strmap_text(&object->meta.annotations, OP_KEY_PENDING_TAG_WRITE)
               ? cc_arena_strdup(arena, object->meta.namespace)
               : NULL;
}

/* A CocoonHibernation holds the VM's lock during its request, so a mark that outlasts the lock got no response. The set
 * then waits as for a write of its own. */
CC_YIELDS static int take_over_marks(struct op_pass *pass, struct cc_err *err) {
    const struct op_cocoonset_options *options = &pass->controller->options;
    struct cc_object_list marked cc_cleanup(cc_object_list_done) = {0};
    bool is_late = false;

    cc_cache_by_index(options->hibernations, pass->controller->marked_hibernations, op_pass_namespace(pass), &marked);
    for (size_t i = 0; i < marked.count && !is_late; i++) {
        const char *vm_name = cc_cocoonhibernation_of(marked.items[i])->vm_name;
        struct cc_mutex *lock = op_vm_lock_of(options->vm_locks, vm_name);
        if (!op_pass_registry(pass) || !op_is_vm_of_set(&pass->fence.tenant, pass->set, vm_name))
            continue;
        int rc = cc_mutex_lock(lock, err);
        if (rc != 0)
            return rc;
        const struct cc_object *newest =
            cc_cache_get(options->hibernations, op_pass_namespace(pass), marked.items[i]->meta.name);
        is_late = newest && *cc_strmap_text(&newest->meta.annotations, OP_KEY_PENDING_TAG_WRITE);
        cc_object_unref(newest);
        cc_mutex_unlock(lock);
    }
    return is_late ? write_mark(pass, "true", err) : 0;
}

CC_YIELDS static int await_mark(struct op_pass *pass, struct cc_err *err) {
    struct op_notes *all = &pass->controller->notes;
    struct op_set_notes *notes = is_marked(pass) ? op_notes_put(all, pass->set) : op_notes_find(all, pass->set);

    if (notes && (!is_marked(pass) || notes->marked_since.ns == 0))
        notes->marked_since = is_marked(pass) ? cc_now_mono() : (struct cc_mono){0};
    if (!notes || !is_marked(pass))
        return 0;
    if (is_recent(pass, notes->marked_since) || is_recent(pass, notes->write_timed_out)) {
        op_memory_pin(pass);
        return cc_err_set(err, CC_UNAVAILABLE,
                          "a write to a tag got no response and may still reach the registry; the set continues %d "
                          "seconds later",
                          (int)(pass->controller->options.late_write_ms / 1000));
    }
    int rc = put_back_all(pass, err);
    if (rc == 0)
        rc = write_mark(pass, NULL, err);
    notes = rc == 0 ? op_notes_find(all, pass->set) : NULL;
    if (notes)
        notes->marked_since = (struct cc_mono){0};
    return rc;
}

int op_late_writes_await(struct op_pass *pass, struct cc_err *err) {
    int rc = await_mark(pass, err);
    if (rc == 0)
        rc = take_over_marks(pass, err);
    if (rc == 0 && !is_marked(pass))
        check_late_delete(pass);
    return rc == 0 && is_marked(pass) ? await_mark(pass, err) : rc;
}

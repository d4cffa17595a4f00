#include "cocoonset/requests/restore.h"

#include "api/cocoonclaim.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "base/quantity.h"
#include "base/text.h"
#include "cocoonset/memory/keep.h"
#include "cocoonset/memory/late_writes.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/memory/seed.h"
#include "cocoonset/pass/late_creates.h"
#include "cocoonset/pass/new_guests.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/snapshots.h"
#include "cocoonset/pass/status_writes.h"
#include "cocoonset/requests/copy.h"
#include "cocoonset/requests/fork_policies.h"
#include "cocoonset/requests/local_fork.h"
#include "meta/disk_pressure.h"
#include "meta/pod_metadata.h"
#include "meta/vm_spec.h"
#include "oci/reference.h"
#include "oci/snapshot.h"
#include "plan/status.h"
#include "store/copies.h"
#include "store/repairs.h"
#include "store/tags.h"

#define MESSAGE_BYTES_MAX 1024
#define DAMAGE_RECHECK_MS 30000 /* the bytes may have been damaged on their way */
#define POLICY_RECHECK_MS 10000 /* neither NetworkPolicies nor admission policies are watched */
/* Reason Cancelled (Restored): `spec.restore` was removed or changed before a guest was replaced. */
#define REASON_CANCELLED "Cancelled"
#define REPLACED_TTL_SLACK_S 60 /* so that a new snapshot needs no renewal */

/* --- the status --------------------------------------------------------------------------------------------------- */

struct progress {
    const char *field;
    struct cc_restore_status status; /* as stored, but for the request, which is the one at hand */
    bool is_stored;                  /* for that request */
};

static bool is_in(const struct progress *progress, const char *phase) {
    return progress->is_stored && cc_text_equal(progress->status.phase, phase);
}

static bool is_over(const struct progress *progress) {
    return is_in(progress, CC_RESTORE_COMPLETED) || is_in(progress, CC_RESTORE_SKIPPED) ||
           is_in(progress, CC_RESTORE_FAILED);
}

static const char *key_of(struct op_pass *pass, struct cc_restore_request request) {
    return cc_arena_printf(&pass->arena, "%s/%s", request.snapshot_name, request.request_id);
}

/* A phase of which the tags may be half written is finished, whatever the spec says by now. A request that was
 * cancelled can be made again. */
static struct progress progress_of(struct op_pass *pass, const char *field, const struct cc_restore_status *stored,
                                   struct cc_restore_request request) {
    struct progress progress = {field, *stored, true};
    if (!cc_text_equal(stored->phase, CC_RESTORE_REPLACING) &&
        (cc_text_equal(stored->reason, REASON_CANCELLED) ||
         !cc_text_equal(key_of(pass, stored->request), key_of(pass, request))))
        progress = (struct progress){field, {.request = request, .done = stored->done}, false};
    return progress;
}

CC_YIELDS static int advance(struct op_pass *pass, struct progress *progress, const char *phase, const char *reason,
                             const char *whole, struct cc_err *err) {
    struct cc_restore_status *status = &progress->status;
    char *message cc_cleanup(cc_free_p) = cc_utf8_publishable(whole, MESSAGE_BYTES_MAX);
    if (is_in(progress, phase) && cc_text_equal(status->message, message))
        return 0;
    status->phase = phase;
    status->reason = reason;
    status->message = cc_arena_strdup(&pass->arena, message);
    progress->is_stored = true;
    int rc = op_pass_write_fields(pass, json_pack("{s:o}", progress->field, cc_restore_status_encode(status)), err);
    if (rc == 0 && is_in(progress, CC_RESTORE_COMPLETED))
        op_pass_event(pass, CC_EVENT_NORMAL, OP_EVENT_RESTORED, "%s", message);
    if (rc == 0 && is_in(progress, CC_RESTORE_SKIPPED))
        op_pass_event(pass, CC_EVENT_NORMAL, OP_EVENT_RESTORE_SKIPPED, "%s", message);
    if (rc == 0 && (is_in(progress, CC_RESTORE_PENDING) || is_in(progress, CC_RESTORE_FAILED)))
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_RESTORE_REFUSED, "%s", message);
    return rc;
}

/* The request is gone from the spec before it has changed anything. */
CC_YIELDS static int cancel(struct op_pass *pass, struct progress *progress, struct cc_err *err) {
    const char *message = cc_arena_printf(
        &pass->arena,
        "the rollback to CocoonSnapshot %s was cancelled by an edit of spec.restore; no guest was replaced",
        progress->status.request.snapshot_name);
    int rc = advance(pass, progress, CC_RESTORE_SKIPPED, REASON_CANCELLED, message, err);
    if (rc == 0)
        op_pass_recheck_after(pass, 0); /* for a request that has taken its place */
    return rc;
}

/* --- spec.fromSnapshot -------------------------------------------------------------------------------------------- */

/* Of a set that was orphaned and created again, or restored from a backup. */
CC_YIELDS static int has_guests(struct op_pass *pass, bool *ret, struct cc_err *err) {
    const char *main = op_pass_vm_name(pass, cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena));
    struct cc_snapshot_owner owner = op_pass_owner(pass);
    enum op_tag_state state = OP_TAG_ABSENT;
    *ret = pass->pods.count > 0 || pass->guests.count > 0;
    int rc = *ret || !op_pass_registry(pass)
                 ? 0
                 : op_tag_probe(op_pass_registry(pass), &owner, main, CC_TAG_HIBERNATE, &state, err);
    *ret = *ret || state == OP_TAG_OWN;
    return rc;
}

CC_YIELDS static int seed_if_new(struct op_pass *pass, const struct op_seeds *seeds, const struct op_seed *seed,
                                 struct cc_err *err) {
    struct op_source_facts facts = {.offer = {OP_OFFER_FORK, .mark = op_seed_mark(pass, seeds->snapshot, "")}};
    const struct cc_pod *pod;
    struct op_choice choice;
    int rc = op_pass_find_pod(pass, seed->pod_name, false, &pod, err);
    if (pod)
        return cc_err_set(err, CC_UNAVAILABLE, "pod %s exists and is not the set's; delete it to continue",
                          seed->pod_name);
    if (rc == 0)
        rc = op_memory_look_up(pass, seed->pod_name, seed->vm_name, facts, &choice, err);
    return rc != 0 || (choice.source != OP_SOURCE_OFFER && choice.source != OP_SOURCE_OFFER_COPIED)
               ? rc
               : op_seed_ensure(pass, seeds->snapshot, seed, &facts.offer, choice.source != OP_SOURCE_OFFER, err);
}

CC_YIELDS static int complete_start(struct op_pass *pass, struct progress *progress, struct cc_err *err) {
    /* Reason Restored (Restored): The rollback or fork is complete. */
    return advance(
        pass, progress, CC_RESTORE_COMPLETED, "Restored",
        cc_arena_printf(&pass->arena, "the set starts from CocoonSnapshot %s", progress->status.request.snapshot_name),
        err);
}

static bool has_reason(const struct progress *progress, const char *reason) {
    return is_in(progress, CC_RESTORE_REPLACING) && cc_text_equal(progress->status.reason, reason);
}

CC_YIELDS static int await_upload(struct op_pass *pass, struct progress *progress, struct cc_err *err) {
    return advance(pass, progress, CC_RESTORE_REPLACING, OP_REASON_UPLOADING,
                   "the guest cannot start on the node that has its capture, so that is uploaded first", err);
}

/* *ret_has_pod: the pod that clones a local capture is there, may arrive, or has done its work. Uploading is stored
 * before a refused pod is deleted, so that no other goes to that node. */
CC_YIELDS static int follow_clone(struct op_pass *pass, struct progress *progress, bool *ret_has_pod,
                                  struct cc_err *err) {
    enum op_local_fork state = OP_LOCAL_FORK_ABSENT;
    const struct cc_pod *pod = NULL;
    int rc = op_local_fork_observe(pass, &state, &pod, err);
    *ret_has_pod = state != OP_LOCAL_FORK_ABSENT;
    if (rc != 0 || !*ret_has_pod)
        return rc;
    if (state == OP_LOCAL_FORK_STARTED)
        return complete_start(pass, progress, err);
    op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    if (state == OP_LOCAL_FORK_STARTING)
        return 0;
    rc = await_upload(pass, progress, err);
    return rc != 0 ? rc : op_pass_delete_pod(pass, pod, true, err);
}

/* Replacing is stored first, so that the snapshot outlasts its deletion. */
CC_YIELDS static int start_locally(struct op_pass *pass, struct progress *progress, const struct op_seeds *seeds,
                                   struct cc_err *err) {
    if (has_reason(progress, OP_REASON_UPLOADING))
        return await_upload(pass, progress, err);
    bool is_possible = false;
    int rc = op_local_fork_is_possible(pass, seeds, &is_possible, err);
    if (rc != 0 || !is_possible)
        return rc != 0 ? rc : await_upload(pass, progress, err);
    rc = advance(
        pass, progress, CC_RESTORE_REPLACING, OP_REASON_CLONING,
        cc_arena_printf(&pass->arena, "the guest is cloned on node %s", seeds->snapshot->status.local.node_name), err);
    return rc != 0 ? rc : op_local_fork_create(pass, seeds, err);
}

CC_YIELDS static int hold(struct op_pass *pass, struct progress *progress, const char *reason, const char *message,
                          struct cc_err *err) {
    op_pass_recheck_after(pass, POLICY_RECHECK_MS);
    return advance(pass, progress, CC_RESTORE_PENDING, reason, message, err);
}

CC_YIELDS static int complete_spec(struct op_pass *pass, struct progress *progress, struct cc_err *err) {
    struct op_seeds seeds cc_cleanup(op_seeds_done) = {0};
    op_seeds_find(pass, progress->status.request.snapshot_name, false, &seeds);
    if (!seeds.snapshot || seeds.snapshot->status.member_count == 0)
        return advance(pass, progress, CC_RESTORE_PENDING, seeds.reason, seeds.message, err);
    int rc = op_copy_complete(pass, seeds.snapshot, err);
    /* Reason InvalidCopy (Restored): The spec for `copyOf` cannot be derived, or admission refuses it. */
    return rc == CC_INVALID || rc == CC_DENIED ? hold(pass, progress, "InvalidCopy", err->msg, err) : rc;
}

CC_YIELDS static int start_from(struct op_pass *pass, struct progress *progress, struct cc_err *err) {
    const char *name = progress->status.request.snapshot_name;
    struct op_seeds seeds cc_cleanup(op_seeds_done) = {0};
    bool has_begun = is_in(progress, CC_RESTORE_REPLACING), is_old = false;
    int rc = has_begun ? 0 : has_guests(pass, &is_old, err);
    if (rc != 0)
        return rc;
    /* Reason GuestsExist (Restored): `fromSnapshot` was skipped, because the set has guests. */
    if (is_old)
        return advance(pass, progress, CC_RESTORE_SKIPPED, "GuestsExist",
                       "spec.fromSnapshot applies to a new set, and this one has guests; use spec.restore", err);
    op_seeds_find_for_fork(pass, name, has_begun, &seeds);
    bool is_local = seeds.snapshot && cc_snapshot_has_local_capture(&seeds.snapshot->status), has_pod = false;
    /* A create that arrives late can bring that pod back while the snapshot is copied. */
    if (has_reason(progress, OP_REASON_CLONING) || has_reason(progress, OP_REASON_UPLOADING) ||
        (has_begun && is_local && pass->pods.count > 0))
        rc = follow_clone(pass, progress, &has_pod, err);
    if (rc != 0 || has_pod)
        return rc;
    bool is_lost = is_local && cc_text_equal(seeds.snapshot->status.phase, CC_SNAPSHOT_FAILED);
    if (seeds.message)
        return advance(pass, progress, has_begun || is_lost ? CC_RESTORE_FAILED : CC_RESTORE_PENDING, seeds.reason,
                       seeds.message, err);
    cc_assert(seeds.snapshot || has_begun);
    /* A set that starts from a snapshot of its own name brings a stored guest back. */
    if (!has_begun && !cc_text_equal(seeds.snapshot->status.set_name, op_pass_set_name(pass)) &&
        op_new_guest_is_refused(pass))
        return advance(pass, progress, CC_RESTORE_PENDING, CC_REASON_REGISTRY_OPEN, OP_GATE_MESSAGE, err);
    const char *missed = NULL;
    rc = has_begun ? 0 : op_fork_check_policies(pass, &seeds, &missed, err);
    /* Reason NetworkPolicyNotInherited (Restored): A NetworkPolicy selects the snapshot's source and not the new set.
     */
    if (rc != 0 || missed)
        return rc != 0 ? rc : hold(pass, progress, "NetworkPolicyNotInherited", missed, err);
    if (is_local && !cc_cocoonsnapshot_is_ready(seeds.snapshot))
        return start_locally(pass, progress, &seeds, err);
    /* Reason Copying, Hibernating, Replacing (Restored): It is in progress. */
    rc = advance(pass, progress, CC_RESTORE_REPLACING, "Copying", "the snapshot is being copied", err);
    for (size_t i = 0; i < seeds.count && rc == 0; i++) {
        rc = seed_if_new(pass, &seeds, &seeds.items[i], err);
        /* Reason SnapshotDamaged (Restored): The registry lacks the snapshot's tag or a blob. */
        if (cc_snapshot_is_unusable(rc, err))
            return advance(pass, progress, CC_RESTORE_FAILED, "SnapshotDamaged", err->msg, err);
    }
    return rc != 0 ? rc : complete_start(pass, progress, err);
}

static void explain_start(struct op_pass *pass, const struct progress *progress) {
    const struct cc_cocoonsnapshot *snapshot cc_cleanup(op_snapshot_unref_p) =
        op_snapshots_get(pass, progress->status.request.snapshot_name);

    if (has_reason(progress, OP_REASON_UPLOADING) && op_snapshot_lacks_space(snapshot))
        op_pass_wait_for(pass, CC_REASON_DISK_FULL, "%s", cc_cocoonsnapshot_message(snapshot));
    else if (!has_reason(progress, OP_REASON_CLONING) || !op_local_fork_shows_its_pod(pass))
        op_pass_wait_for(pass, progress->status.reason, "%s", progress->status.message);
}

int op_step_from_snapshot(struct op_pass *pass, bool *ret_ends, struct cc_err *err) {
    const struct cc_restore_status *stored = &pass->set->origin_status;
    struct cc_restore_request request = {cc_text_or(pass->set->from_snapshot, ""), ""};
    *ret_ends = false;
    if ((!*request.snapshot_name && cc_text_is_empty(stored->phase)) ||
        cc_text_equal(stored->phase, CC_RESTORE_COMPLETED) || cc_text_equal(stored->phase, CC_RESTORE_SKIPPED))
        return 0;
    struct progress progress = progress_of(pass, "fromSnapshot", stored, request);
    if (!*progress.status.request.snapshot_name)
        return op_pass_write_fields(pass, json_pack("{s:n}", progress.field), err);
    int rc = is_over(&progress)    ? 0
             : pass->set->has_spec ? start_from(pass, &progress, err)
                                   : complete_spec(pass, &progress, err);
    *ret_ends = !is_in(&progress, CC_RESTORE_COMPLETED) && !is_in(&progress, CC_RESTORE_SKIPPED);
    if (rc != 0 || !*ret_ends)
        return rc;
    explain_start(pass, &progress);
    return op_pass_write_status(pass, OP_PHASE_PENDING, err);
}

/* --- spec.restore ------------------------------------------------------------------------------------------------- */

static bool is_at_rest(const struct op_pass *pass, const struct cc_pod *pod) {
    struct op_view view = op_pass_view(pass);
    if (!pod)
        return true;
    if (cc_object_is_deleting(&pod->base.meta))
        return false;
    return cc_pod_is_failed(pod) || (cc_pod_is_hibernating(pod) && op_save_state_of(&view, pod) == OP_SAVE_REPORTED) ||
           (cc_pod_defers_boot(pod) && op_vm_was_never_created(&view, pod));
}

/* For a pod that is gone while its guest is still listed as running, as when the cache lags. Only the present tag can
 * tell whether that guest was saved. */
static bool is_end_unjudged(const struct op_pass *pass, const char *pod_name) {
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, pod_name);
    return guest && !guest->hibernated;
}

/* A pod whose create arrives late would run the guest while its tag is replaced. That is ruled out before the pods are
 * read. */
CC_YIELDS static int are_hibernated(struct op_pass *pass, const struct op_seeds *seeds, bool *ret, struct cc_err *err) {
    bool is_in_takeover = op_is_in_takeover(pass);
    int rc = 0;
    *ret = true;
    for (size_t i = 0; i < seeds->count && *ret; i++) {
        const struct op_owned_pod *cached = op_pods_find(&pass->pods, seeds->items[i].pod_name);
        *ret = is_at_rest(pass, cached ? cached->pod : NULL) &&
               !op_late_create_is_pending(pass, seeds->items[i].pod_name, seeds->items[i].vm_name);
    }
    for (size_t i = 0; i < seeds->count && *ret; i++) {
        const struct cc_pod *live = NULL;
        rc = op_pass_find_pod(pass, seeds->items[i].pod_name, false, &live, err);
        *ret = rc == 0 &&
               (live ? is_at_rest(pass, live) : !is_in_takeover && !is_end_unjudged(pass, seeds->items[i].pod_name));
    }
    return rc;
}

/* A snapshot that was requested before the rollback must not get the state after it. */
static bool is_being_captured(const struct op_pass *pass, const char *pod_name) {
    for (size_t i = 0; i < pass->snapshots.count; i++) {
        const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(pass->snapshots.items[i]);
        if (cc_cocoonsnapshot_is_finished(snapshot) || cc_object_is_deleting(&snapshot->base.meta) ||
            cc_snapshot_has_local_capture(&snapshot->status))
            continue;
        if (cc_text_is_empty(snapshot->status.phase))
            return true;
        for (size_t k = 0; k < snapshot->status.member_count; k++)
            if (cc_text_equal(snapshot->status.members[k].pod_name, pod_name) &&
                !cc_text_equal(snapshot->status.members[k].state, CC_SNAPSHOT_READY))
                return true;
    }
    return false;
}

/* What is left to do, by the tags as they are now. */
struct work {
    bool *is_replaced; /* for each seed */
    struct cc_snapshot_member *old;
    size_t old_count;
    bool is_being_captured;
};

CC_YIELDS static int read_tags(struct op_pass *pass, const struct op_seeds *seeds, const struct op_offer *offer,
                               struct work *ret, struct cc_err *err) {
    struct op_source_facts facts = {.offer = *offer};
    *ret = (struct work){.is_replaced = CC_ARENA_ARRAY(&pass->arena, bool, seeds->count),
                         .old = CC_ARENA_ARRAY(&pass->arena, struct cc_snapshot_member, seeds->count)};
    for (size_t i = 0; i < seeds->count; i++) {
        const struct op_seed *seed = &seeds->items[i];
        const struct op_owned_pod *owned = op_pods_find(&pass->pods, seed->pod_name);
        struct op_choice choice;
        int rc = op_memory_choose(pass, seed->pod_name, seed->vm_name, facts, &choice, err);
        if (rc != 0)
            return rc;
        if (choice.source == OP_SOURCE_BLOCKED)
            return cc_err_set(err, CC_INVALID, "snapshot %s:hibernate %s", seed->vm_name, choice.stored->refusal);
        /* The node would give its local copy up for the new tag, and that copy may be all there is. */
        if (!choice.stored->is_present && owned && op_pod_save_state(owned->pod, 0) == OP_SAVE_REPORTED)
            return cc_err_set(err, CC_UNAVAILABLE,
                              "the hibernated guest of pod %s is not in the registry, so it cannot be kept; to give it "
                              "up, annotate the pod with " CC_KEY_DISCARD_SNAPSHOT "=true",
                              seed->pod_name);
        ret->is_replaced[i] = choice.source == OP_SOURCE_OFFER_COPIED;
        if (!choice.stored->is_present || ret->is_replaced[i])
            continue;
        ret->old[ret->old_count++] = op_snapshots_member_of_tag(pass, seed->pod_name, choice.stored->id.digest);
        ret->is_being_captured |= is_being_captured(pass, seed->pod_name);
    }
    return 0;
}

static bool has_copies(struct op_pass *pass, const char *name, const struct work *work) {
    const struct cc_cocoonsnapshot *kept cc_cleanup(op_snapshot_unref_p) = op_snapshots_get(pass, cc_text_or(name, ""));
    for (size_t i = 0; i < work->old_count; i++)
        if (!op_snapshot_has_copy(kept, work->old[i].source_digest))
            return false;
    return true;
}

/* A quota or a policy that refuses the snapshot ends the rollback, so that the guests run. */
CC_YIELDS static int fail_unless_kept(struct op_pass *pass, struct progress *progress, const struct op_kept *kept,
                                      struct cc_err *err) {
    bool has_begun = is_in(progress, CC_RESTORE_REPLACING);
    if (kept->state == OP_KEPT_PENDING || (has_begun && op_late_copies_are_pending(pass)))
        return 0;
    const char *message = cc_arena_printf(&pass->arena,
                                          "the present state cannot be kept as CocoonSnapshot %s, so %s replaced; "
                                          "correct the cause and change spec.restore.requestID: %s",
                                          kept->name, has_begun ? "no further guest is" : "nothing was", kept->cause);
    /* Reason StateNotKept (Restored): The present state could not be kept, so no further guest was replaced. */
    return advance(pass, progress, CC_RESTORE_FAILED, "StateNotKept", message, err);
}

/* *ret_is_kept: status->replaced names a snapshot that has every tag which is still to be overwritten. */
CC_YIELDS static int keep_old(struct op_pass *pass, struct progress *progress, const struct work *work,
                              bool *ret_is_kept, struct cc_err *err) {
    *ret_is_kept = has_copies(pass, progress->status.replaced, work);
    if (*ret_is_kept)
        return 0;
    struct op_kept kept;
    int rc = op_keep(pass, (struct op_keep){OP_KEEP_REPLACED, work->old, .count = work->old_count}, &kept, err);
    *ret_is_kept = rc == 0 && kept.state == OP_KEPT;
    if (kept.snapshot && op_snapshot_awaits_repair(kept.snapshot))
        return advance(pass, progress, progress->status.phase, OP_REASON_REPAIRING,
                       cc_cocoonsnapshot_message(kept.snapshot), err);
    if (!*ret_is_kept)
        return rc != 0 ? rc : fail_unless_kept(pass, progress, &kept, err);
    progress->status.replaced = kept.name;
    /* A rollback that was cancelled may have made this snapshot long ago. */
    int64_t left_s = kept.ttl_s - REPLACED_TTL_SLACK_S;
    return op_snapshots_keep_until(pass, kept.snapshot, (struct cc_wall){cc_now_wall().ns + left_s * CC_NS_PER_S}, err);
}

static const char *describe_kept(struct op_pass *pass, const struct progress *progress, const char *message) {
    return cc_text_is_empty(progress->status.replaced)
               ? message
               : cc_arena_printf(&pass->arena, "%s; the state from before is CocoonSnapshot %s", message,
                                 progress->status.replaced);
}

static void remember(struct op_pass *pass, struct cc_restore_status *status) {
    struct cc_strlist done = {0};
    cc_strlist_copy(&done, &pass->arena, &status->done);
    cc_strlist_add_unique(&done, &pass->arena, key_of(pass, status->request));
    status->done = done;
}

/* If the registry fails the download of a blob that the copy has lost, the node cannot tell that from an outage. Its
 * pod is then not hibernated until the copy is repaired. */
CC_YIELDS static int repair_copies(struct op_pass *pass, const struct op_seeds *seeds, const struct op_offer *offer,
                                   struct cc_err *err) {
    int rc = 0;
    for (const struct op_seed *seed = seeds->items; seed < seeds->items + seeds->count && rc == 0; seed++) {
        const struct op_owned_pod *owned = op_pods_find(&pass->pods, seed->pod_name);
        struct op_choice choice;
        if (!owned || op_last_vm_of(owned->pod, NULL) == OP_LAST_VM_PRESENT || !cc_pod_is_lifecycle_failed(owned->pod))
            continue;
        rc = op_memory_look_up(pass, seed->pod_name, seed->vm_name, (struct op_source_facts){.offer = *offer}, &choice,
                               err);
        if (rc == 0 && choice.source == OP_SOURCE_OFFER_COPIED)
            rc = op_seed_ensure(pass, seeds->snapshot, seed, offer, true, err);
    }
    return rc;
}

CC_YIELDS static int replace(struct op_pass *pass, struct progress *progress, const struct op_seeds *seeds,
                             struct cc_err *err) {
    struct op_offer offer = {OP_OFFER_ROLLBACK,
                             .mark = op_seed_mark(pass, seeds->snapshot, progress->status.request.request_id)};
    struct work work;
    bool may_go_on = false;
    int rc = is_in(progress, CC_RESTORE_REPLACING) ? repair_copies(pass, seeds, &offer, err) : 0;
    if (cc_snapshot_is_unusable(rc, err))
        return advance(pass, progress, CC_RESTORE_FAILED, "SnapshotDamaged", describe_kept(pass, progress, err->msg),
                       err);
    if (rc == 0)
        rc = are_hibernated(pass, seeds, &may_go_on, err);
    if (rc == 0 && may_go_on)
        rc = read_tags(pass, seeds, &offer, &work, err);
    if (rc == 0 && may_go_on)
        rc = keep_old(pass, progress, &work, &may_go_on, err);
    if (rc != 0 || !may_go_on || work.is_being_captured)
        return rc;
    rc = advance(pass, progress, CC_RESTORE_REPLACING, "Replacing",
                 describe_kept(pass, progress, "the guests are being replaced"), err);
    for (size_t i = 0; i < seeds->count && rc == 0; i++) {
        rc = op_seed_ensure(pass, seeds->snapshot, &seeds->items[i], &offer, work.is_replaced[i], err);
        if (cc_snapshot_is_unusable(rc, err))
            return advance(pass, progress, CC_RESTORE_FAILED, "SnapshotDamaged",
                           describe_kept(pass, progress, err->msg), err);
    }
    if (rc == 0)
        rc = op_pass_store(pass, err);
    if (rc != 0)
        return rc;
    remember(pass, &progress->status);
    const char *message =
        cc_arena_printf(&pass->arena, "the set was rolled back to CocoonSnapshot %s", seeds->snapshot->base.meta.name);
    return advance(pass, progress, CC_RESTORE_COMPLETED, "Restored", describe_kept(pass, progress, message), err);
}

/* What passes this can be kept by the next rollback, even if no node can resume it. */
CC_YIELDS static int examine(struct op_pass *pass, const struct cc_cocoonsnapshot *snapshot, const struct op_seed *seed,
                             struct cc_guest_size *ret, struct cc_err *err) {
    const char *vm_name = seed->member->vm_name, *tag = snapshot->status.tag;
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    struct cc_snapshot_facts facts;
    int rc = op_stored_read(op_pass_registry(pass), vm_name, tag, &stored, err);
    if (rc == 0 && !stored.manifest)
        return cc_err_set(err, CC_NOT_FOUND, "the registry does not have it");
    if (rc == 0)
        rc = cc_snapshot_examine(op_pass_registry(pass), vm_name, stored.manifest, &facts, err);
    return rc != 0 ? rc : op_seed_size(pass, snapshot, seed, false, &stored, ret, err);
}

/* A rollback keeps the pod, whose resources cannot change. */
static void check_size(struct op_pass *pass, const char *pod_name, struct cc_guest_size size, struct op_seeds *seeds) {
    const struct op_owned_pod *owned = op_pods_find(&pass->pods, pod_name);
    if (!owned || !cc_pod_is_too_small(owned->pod, size.memory_bytes))
        return;
    /* Reason SizeMismatch (Restored): A rollback's snapshot has more memory than the pod. */
    seeds->reason = "SizeMismatch";
    seeds->message = cc_arena_printf(&pass->arena,
                                     "CocoonSnapshot %s cannot be used: its guest has %s of memory, and pod %s has "
                                     "less; fork the snapshot, or raise "
                                     "the memory in the spec, which reboots the running guest",
                                     seeds->snapshot->base.meta.name,
                                     cc_quantity_format_bytes(size.memory_bytes, &pass->arena), pod_name);
}

/* Before any guest is touched. */
CC_YIELDS static int check_stored(struct op_pass *pass, struct op_seeds *seeds, struct cc_err *err) {
    for (size_t i = 0; i < pass->pods.count && !seeds->message; i++) {
        const struct cc_pod *pod = pass->pods.items[i].pod;
        if (!cc_pod_is_managed(pod) || cc_os_can_hibernate(cc_pod_annotation(pod, CC_KEY_OS)))
            continue;
        /* Reason Unsupported (Restored): The set has a macOS guest. */
        seeds->reason = "Unsupported";
        seeds->message = cc_arena_printf(&pass->arena, "a rollback hibernates the set, and pod %s is a macOS guest",
                                         pod->base.meta.name);
    }
    for (size_t i = 0; i < seeds->count && !seeds->message; i++) {
        const char *vm_name = seeds->items[i].member->vm_name, *tag = seeds->snapshot->status.tag;
        op_seed_allow_source(pass, &seeds->items[i]);
        struct cc_guest_size size = {0};
        int rc = examine(pass, seeds->snapshot, &seeds->items[i], &size, err);
        if (rc != 0 && rc != CC_NOT_FOUND && rc != CC_PROTOCOL && !cc_snapshot_is_unusable(rc, err))
            return rc;
        if (rc == 0) {
            check_size(pass, seeds->items[i].pod_name, size, seeds);
            continue;
        }
        if (rc == CC_PROTOCOL && !cc_snapshot_is_unusable(rc, err))
            op_pass_recheck_after(pass, DAMAGE_RECHECK_MS);
        seeds->reason = "SnapshotDamaged";
        seeds->message = cc_arena_printf(&pass->arena, "snapshot %s:%s cannot be used: %s", vm_name, tag, err->msg);
    }
    return 0;
}

CC_YIELDS static int begin(struct op_pass *pass, struct progress *progress, const struct op_seeds *seeds,
                           struct cc_err *err) {
    const struct op_keep trial = {OP_KEEP_TRIAL, seeds->items[0].member, .count = 1};
    struct op_kept kept = {.state = OP_KEPT_PENDING};
    int rc = pass->guests.count > 0 ? op_keep(pass, trial, &kept, err) : 0;
    rc = rc != 0 ? rc : fail_unless_kept(pass, progress, &kept, err);
    if (rc != 0 || is_over(progress))
        return rc;
    return advance(pass, progress, CC_RESTORE_HIBERNATING, "Hibernating",
                   "the set is hibernated, so that its present state can be kept", err);
}

CC_YIELDS static int roll_back(struct op_pass *pass, struct progress *progress, struct cc_err *err) {
    struct op_seeds seeds cc_cleanup(op_seeds_done) = {0};
    bool has_begun = is_in(progress, CC_RESTORE_REPLACING);
    bool is_held = has_begun || is_in(progress, CC_RESTORE_HIBERNATING);
    op_seeds_find(pass, progress->status.request.snapshot_name, has_begun, &seeds);
    int rc = is_held ? 0 : check_stored(pass, &seeds, err);
    if (rc != 0)
        return rc;
    if (seeds.message)
        return advance(pass, progress, has_begun ? CC_RESTORE_FAILED : CC_RESTORE_PENDING, seeds.reason,
                       describe_kept(pass, progress, seeds.message), err);
    op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
    if (!is_held)
        return begin(pass, progress, &seeds, err);
    return replace(pass, progress, &seeds, err);
}

static bool has_no_status(const struct cc_cocoonset *set) {
    return cc_text_is_empty(set->status.phase) && cc_text_is_empty(set->restore_status.phase);
}

/* A request that a set is created with was carried out by the set that this one is a backup of. */
static const char *why_skipped(struct op_pass *pass, const struct progress *progress) {
    if (cc_strlist_has(&progress->status.done, key_of(pass, progress->status.request)))
        return "this request was carried out before; to repeat it, change spec.restore.requestID";
    return pass->generation == 1 || has_no_status(pass->set)
               ? "the set was created with this request, which applies to an existing set only"
               : NULL;
}

int op_step_restore(struct op_pass *pass, bool *ret_ends, struct cc_err *err) {
    const struct cc_restore_status *stored = &pass->set->restore_status;
    *ret_ends = false;
    if (cc_text_is_empty(pass->set->restore.snapshot_name) && cc_text_is_empty(stored->phase))
        return 0;
    struct progress progress = progress_of(pass, "restore", stored, pass->set->restore);
    const char *skipped = progress.is_stored ? NULL : why_skipped(pass, &progress);
    int rc = 0;
    bool is_cancelled = !progress.is_stored && (cc_text_equal(stored->phase, CC_RESTORE_PENDING) ||
                                                cc_text_equal(stored->phase, CC_RESTORE_HIBERNATING));
    if (is_cancelled) {
        progress.status = *stored;
        rc = cancel(pass, &progress, err);
    } else if (!*progress.status.request.snapshot_name) {
        return 0;
    } else if (skipped) {
        remember(pass, &progress.status);
        /* Reason NothingToDo (Restored): The request was carried out before, or the set was created with it. */
        rc = advance(pass, &progress, CC_RESTORE_SKIPPED, "NothingToDo", skipped, err);
    } else if (!is_over(&progress)) {
        rc = roll_back(pass, &progress, err);
    }
    *ret_ends = op_pass_is_overtaken(pass);
    return rc == 0 ? 0 : cc_err_wrap(err, "roll back to CocoonSnapshot %s", progress.status.request.snapshot_name);
}

int op_skip_inherited_restore(struct op_pass *pass, struct cc_err *err) {
    bool ends = false;
    return has_no_status(pass->set) ? op_step_restore(pass, &ends, err) : 0;
}

/* A write of a member's tag that has timed out can still take effect for 60 s, and may hold other memory than the next
 * attempt does. So a member becomes `Ready` only when no earlier write can still arrive.
 *
 * A node waits 60 s before it captures a pod again, if its own write has timed out or if it finds a request at its
 * start. If its upload only completes a tag that lacked a blob, it keeps that tag's manifest and writes no other.
 *
 * The operator *abandons* a write if a `Requested` member loses its VM before the tag exists, or if the outcome of a
 * copy is unknown. It removes the request, stores the member as `Pending` and sets `status.withdrawalTime`. For 60 s it
 * then asks no node for a capture and completes no member, although it still makes its own copies. The wait is 105 s if
 * the write may only just have begun, and for a new leader that finds `status.withdrawalTime`, by that leader's own
 * clock. Afterwards the operator accepts the snapshot that the tag has.
 *
 * A member with a `sourceDigest` does not wait, since all of its writes are equal. */
#include "snapshot/capture.h"

#include <string.h>

#include "base/text.h"
#include "guest/record.h"
#include "meta/disk_pressure.h"
#include "meta/runtime.h"
#include "meta/vm_spec.h"
#include "oci/encryption.h"
#include "oci/reference.h"
#include "pods/failures.h"
#include "pods/live.h"
#include "pods/node_support.h"
#include "snapshot/local_capture.h"
#include "snapshot/members.h"
#include "snapshot/read_back.h"
#include "store/copies.h"
#include "store/namespaces.h"
#include "store/newest_pin.h"
#include "store/tags.h"

/* Reason Capturing (CocoonSnapshot, Pending): The pod in the message is being saved. */
#define REASON_CAPTURING "Capturing"
/* Reason CaptureFailed (CocoonSnapshot, Pending or Failed): The node retries, and the message has its error. It fails
 * if a hibernated guest's snapshot is damaged or another owner's, or the registry refuses the copy. */
#define REASON_CAPTURE_FAILED "CaptureFailed"
/* Reason SourceGone (CocoonSnapshot, Failed): A guest was deleted or replaced first, or the manifest of a snapshot from
 * a backup is gone. */
#define REASON_SOURCE_GONE "SourceGone"

#define PATIENCE_S 60 /* with a cache that lags, and a node that says nothing */
#define REFUSAL_PATIENCE_S 600

struct step {
    struct op_snapshot_reconcile *reconcile;
    struct cc_snapshot_member *member;
    const struct cc_pod *pod; /* a reference; NULL = there is none */
    bool is_first;            /* no earlier member is incomplete */
    bool is_outwaiting;       /* an abandoned write may still change its tag */
};

static bool is_requested(const struct cc_snapshot_member *member) {
    return cc_text_equal(member->state, CC_MEMBER_REQUESTED);
}

static bool is_same_pod(const struct step *step) {
    return step->pod && (!*step->member->pod_uid || cc_text_equal(step->member->pod_uid, step->pod->base.meta.uid));
}

static const char *vm_id_of(const struct step *step) {
    return step->pod ? cc_pod_annotation(step->pod, CC_KEY_VM_ID) : "";
}

static bool can_be_captured(const struct step *step) {
    return is_same_pod(step) && !cc_object_is_deleting(&step->pod->base.meta) && cc_pod_is_woken_at(step->pod, 0) &&
           cc_text_equal(cc_pod_annotation(step->pod, CC_KEY_VM_NAME), step->member->vm_name);
}

/* A node that is bringing a guest up, or retries that after a failure, may have it running before it can say so, and
 * the hibernate tag is then behind. That does not matter once the guest was seen running: the tag was written after the
 * snapshot was asked for. */
static bool is_at_rest(const struct step *step) {
    if (!step->pod || *vm_id_of(step))
        return !step->pod;
    const char *state = cc_pod_annotation(step->pod, CC_KEY_LIFECYCLE_STATE);
    return *step->member->vm_id || cc_text_is_empty(step->pod->node_name) ||
           (cc_text_equal(state, CC_STATE_HIBERNATED) && cc_pod_is_hibernating(step->pod));
}

static bool has_request(const struct step *step) {
    const char *key = cc_arena_printf(&step->reconcile->arena, CC_KEY_CAPTURE_PREFIX "%s", step->reconcile->status.tag);
    return is_requested(step->member) && can_be_captured(step) && cc_text_equal(vm_id_of(step), step->member->vm_id) &&
           cc_text_equal(cc_pod_annotation(step->pod, key), step->member->vm_id);
}

/* Anything but waiting and requesting rests on a live read. */
CC_YIELDS static int read_pod(struct step *step, struct cc_err *err) {
    const char *namespace = op_snapshot_namespace(step->reconcile);
    step->pod = cc_pod_of(cc_cache_get(step->reconcile->options->pods, namespace, step->member->pod_name));
    if (can_be_captured(step) && (!*step->member->vm_id || cc_text_equal(vm_id_of(step), step->member->vm_id)))
        return 0;
    cc_pod_unref(cc_take(step->pod));
    return op_read_live_pod(step->reconcile->options->kube, namespace, step->member->pod_name, &step->pod, err);
}

/* --- the tag ------------------------------------------------------------------------------------------------------ */

/* The error that the node is retrying; NULL = none. */
static const char *node_error(const struct step *step) {
    const char *result = cc_pod_annotation(step->pod, CC_KEY_CAPTURE_RESULT), *tag = step->reconcile->status.tag;
    return cc_text_starts_with(result, tag) && result[strlen(tag)] == ' ' ? result + strlen(tag) + 1 : NULL;
}

/* An abandoned write can have other memory than the one that follows it. So no member becomes ready, and no node is
 * asked, while one may arrive. */
static bool outwaits(struct step *step) {
    step->is_outwaiting =
        !op_snapshot_is_quiet(step->reconcile) && !is_requested(step->member) && !*step->member->source_digest;
    if (step->is_outwaiting)
        op_snapshot_conclude(step->reconcile, CC_SNAPSHOT_PENDING, REASON_CAPTURING,
                             "waiting up to %d seconds until an interrupted write can no longer reach the registry",
                             (int)(op_open_write_ms(step->reconcile) / 1000));
    return step->is_outwaiting;
}

/* The request goes first: one that outlived a Ready member would have the tag written again after its deletion. */
CC_YIELDS static int complete(struct step *step, const struct op_stored *stored, struct cc_err *err) {
    struct cc_snapshot_member *member = step->member;
    struct cc_arena *arena = &step->reconcile->arena;
    struct cc_snapshot_facts facts;
    int rc = cc_snapshot_examine(step->reconcile->options->registry, member->vm_name, stored->manifest, &facts, err);
    if (rc == 0 && is_requested(member))
        rc = op_snapshot_request(step->reconcile, member, NULL, err);
    if (rc != 0 || outwaits(step))
        return rc;
    if (step->reconcile->options->requires_encryption && !cc_manifest_key(stored->manifest))
        op_snapshot_event(step->reconcile, CC_EVENT_WARNING, OP_EVENT_SNAPSHOT_NOT_ENCRYPTED,
                          cc_arena_printf(arena,
                                          "the memory of pod %s is in plain text, because it was saved without "
                                          "encryption; run the set on a node that encrypts, and replace this snapshot",
                                          member->pod_name));
    member->state = CC_SNAPSHOT_READY;
    member->digest = cc_arena_strdup(arena, stored->digest);
    const char *image = cc_recorded_image(&stored->manifest->annotations);
    member->image = cc_arena_strdup(arena, !*image || cc_image_matches(image, member->image) ? member->image : image);
    member->backend = cc_arena_strdup(arena, cc_text_or(cc_backend_of_hypervisor(facts.hypervisor), member->backend));
    member->stored_bytes = facts.stored_bytes;
    member->uploaded_bytes = facts.uploaded_bytes;
    member->time = cc_wall_is_set(facts.created) ? facts.created : cc_now_wall();
    return 0;
}

/* A tag with a missing blob is not complete, and its node pushes it again. A copy that the status has as
 * sent, and that is not there, may be on its way. */
CC_YIELDS static int look_at_tag(struct step *step, struct cc_err *err) {
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    int rc = op_stored_read(step->reconcile->options->registry, step->member->vm_name, step->reconcile->status.tag,
                            &stored, err);
    if (rc == 0 && stored.manifest) {
        rc = complete(step, &stored, err);
        if (!cc_snapshot_is_unusable(rc, err))
            return rc;
        rc = 0;
    }
    return rc == 0 && *step->member->digest
               ? op_snapshot_abandon(step->reconcile, step->member, op_open_write_ms(step->reconcile), err)
               : rc;
}

static const char *namespace_uids_of(struct op_snapshot_reconcile *reconcile) {
    return op_namespace_uids(reconcile->options->namespaces, op_snapshot_namespace(reconcile), &reconcile->arena);
}

static struct cc_snapshot_owner user_of(struct step *step) {
    struct op_snapshot_reconcile *reconcile = step->reconcile;
    const struct cc_object *set =
        cc_cache_get(reconcile->options->sets, op_snapshot_namespace(reconcile), reconcile->status.set_name);
    const char *adopts = set ? cc_strmap_text(&set->meta.annotations, CC_KEY_ADOPT_SNAPSHOTS) : "";
    const char *tokens = set ? cc_strmap_text(&set->meta.annotations, CC_KEY_OWNER_TOKENS) : "";
    struct cc_snapshot_owner user = {
        /* The set's controller has judged the cluster of what it has planned, and a backup may be of another one. */
        .cluster = *step->member->source_digest ? "" : cc_text_or(reconcile->options->cluster_id, ""),
        .namespace = op_snapshot_namespace(reconcile),
        /* Only the owner can know a manifest's digest, so a member that names one needs no check of the UID. */
        .namespace_uids = *step->member->source_digest ? "" : namespace_uids_of(reconcile),
        .tokens = cc_arena_strdup(&reconcile->arena, tokens),
        .set = reconcile->status.set_name,
        .adopts = cc_arena_printf(&reconcile->arena, "%s,%s", adopts,
                                  step->pod ? cc_pod_annotation(step->pod, CC_KEY_ADOPT_SNAPSHOTS) : "")};
    cc_object_unref(set);
    return user;
}

/* Sets *reference to the digest of the hibernated guest, if it has a snapshot. A late write may have moved its tag. */
CC_YIELDS static int find_recorded(struct step *step, const char **reference, struct cc_err *err) {
    struct op_snapshot_reconcile *reconcile = step->reconcile;
    struct cc_kube_ref ref = {&cc_cocoonset_resource, op_snapshot_namespace(reconcile), reconcile->status.set_name,
                              NULL};
    const struct cc_object *set = NULL;
    struct op_record record cc_cleanup(op_record_done) = {0};
    struct cc_snapshot_owner user = user_of(step);
    struct op_source_facts facts = {0};
    struct op_choice found;
    int rc = !cc_text_is_empty(ref.name) ? op_read_live(reconcile->options->kube, &ref, &set, err) : 0;
    if (rc != 0)
        return rc;
    if (set)
        op_record_parse(cc_strmap_get(&set->meta.annotations, CC_KEY_SNAPSHOTS), reconcile->status.set_name,
                        &reconcile->arena, &record);
    struct cc_memory_id entry = set ? op_record_get(&record, step->member->pod_name).id : facts.recorded;
    if (set && cc_text_equal(record.uid, set->meta.uid))
        facts.recorded = entry;
    cc_object_unref(set);
    if (step->pod && cc_epoch_compare(cc_pod_memory(step->pod).epoch, facts.recorded.epoch) > 0)
        facts.recorded = cc_pod_memory(step->pod);
    rc = op_look_up_source(reconcile->options->registry, &user, step->member->vm_name, &facts, &reconcile->arena,
                           &found, err);
    /* The set is lost, or is back from a backup and not reconciled yet. Its pins tell what it had recorded. */
    if (rc == 0 && facts.recorded.epoch.pod == 0 && facts.tag->is_present && !step->pod &&
        !cc_text_equal(facts.tag->id.digest, entry.digest)) {
        struct op_collection of = {reconcile->options->registry, user, .vm_name = step->member->vm_name};
        rc = op_newest_pinned(of, &reconcile->arena, &facts.recorded, err);
        if (rc == 0)
            rc = op_look_up_source(of.registry, &user, of.vm_name, &facts, &reconcile->arena, &found, err);
    }
    /* A digest proves ownership, and the error of a failed read shows the reference to the user. So another owner's
     * snapshot is read by its tag. */
    if (rc == 0 && facts.tag->is_present)
        *reference = facts.tag->refusal ? CC_TAG_HIBERNATE : found.stored->id.digest;
    return rc;
}

/* While the outcome is unknown, the stored member is Pending with the digest of what is copied. */
CC_YIELDS static int send_copy(struct step *step, struct op_stored *stored, struct cc_err *err) {
    struct op_snapshot_reconcile *reconcile = step->reconcile;
    struct cc_snapshot_member *member = step->member;
    const char *tag = reconcile->status.tag;
    member->digest = cc_arena_strdup(&reconcile->arena, stored->digest);
    int rc = op_snapshot_write(reconcile, err);
    member->digest = "";
    if (rc != 0)
        return rc;
    rc = op_stored_copy(reconcile->options->registry, member->vm_name, stored, member->vm_name, tag,
                        (struct cc_pair){CC_ANNOTATION_KEPT_AS, tag}, err);
    if (rc == CC_CANCELED || (rc != 0 && cc_write_may_arrive_late(err)))
        cc_ignore(op_snapshot_abandon(reconcile, member, reconcile->options->late_write_ms, NULL),
                  "it has no request to withdraw");
    if (rc != 0)
        cc_ignore(op_snapshot_write(reconcile, &(struct cc_err){0}), "the copy then counts as on its way");
    return rc;
}

/* Leaves the member as it is when there is nothing to copy. Damage and a lasting refusal are final: a discard may be
 * waiting.
 */
CC_YIELDS static int copy(struct step *step, struct cc_err *err) {
    struct op_snapshot_reconcile *reconcile = step->reconcile;
    const struct cc_registry *registry = reconcile->options->registry;
    const char *vm_name = step->member->vm_name;
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    struct cc_snapshot_owner user = user_of(step);
    const char *reference = step->member->source_digest;
    /* The registry may be down for long. Until the members are stored, a later guest could take this one's place. */
    int rc = *reference || reconcile->snapshot->status.member_count > 0 ? 0 : op_snapshot_write(reconcile, err);
    if (rc != 0)
        return rc;
    /* Again: an older operator may have chosen the members, or another namespace begun to use the name. */
    if (op_snapshot_check_member(reconcile, step->member, step->pod, err) != 0) {
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_FAILED, REASON_CAPTURE_FAILED, "pod %s: %s", step->member->pod_name,
                             err->msg);
        return 0;
    }
    if (!*reference)
        rc = find_recorded(step, &reference, err);
    if (rc == 0 && *reference)
        rc = op_stored_read(registry, vm_name, reference, &stored, err);
    const char *refusal = op_stored_refusal(&stored, &user, &reconcile->arena);
    if (refusal)
        rc = cc_snapshot_unusable(err, cc_err_set(err, CC_INVALID, "snapshot of %s %s", vm_name, refusal));
    /* The copy of a restored snapshot belongs to the namespace that has it now. */
    const char *uid = cc_first_item(namespace_uids_of(reconcile), &reconcile->arena);
    if (*uid && *op_stored_annotation(&stored, CC_ANNOTATION_OWNER_NAMESPACE_UID))
        cc_strmap_set(&stored.manifest->annotations, &stored.manifest->arena, CC_ANNOTATION_OWNER_NAMESPACE_UID, uid);
    /* The copy drops the mark that says that the position is of another guest, or from before a rollback. */
    if (*op_stored_annotation(&stored, CC_ANNOTATION_COPIED_FROM))
        cc_strmap_remove(&stored.manifest->annotations, CC_ANNOTATION_POSITION);
    if (rc == 0 && stored.manifest)
        rc = op_snapshot_read_back(reconcile, step->member, &stored, err);
    if (rc == 0 && stored.manifest)
        rc = send_copy(step, &stored, err);
    if (rc == 0)
        return stored.manifest ? complete(step, &stored, err) : 0;
    if (!cc_snapshot_is_unusable(rc, err) &&
        !(err->status == 403 && op_snapshot_is_older_than(reconcile, REFUSAL_PATIENCE_S)))
        return rc;
    op_snapshot_conclude(reconcile, CC_SNAPSHOT_FAILED, REASON_CAPTURE_FAILED, "pod %s: %s", step->member->pod_name,
                         err->msg);
    return 0;
}

/* --- the pod ------------------------------------------------------------------------------------------------------ */

/* The status says Requested before the pod does, so that a deletion finds every request. */
CC_YIELDS static int request(struct step *step, struct cc_err *err) {
    struct op_snapshot_reconcile *reconcile = step->reconcile;
    struct cc_snapshot_member *member = step->member;
    const char *error = node_error(step);
    bool is_there = has_request(step);
    member->state = CC_MEMBER_REQUESTED;
    member->pod_uid = cc_arena_strdup(&reconcile->arena, step->pod->base.meta.uid);
    member->vm_id = cc_arena_strdup(&reconcile->arena, vm_id_of(step));
    bool lacks_space = error && cc_text_starts_with(error, CC_CAPTURE_LACKS_SPACE);
    error = lacks_space ? error + strlen(CC_CAPTURE_LACKS_SPACE) : error;
    if (error)
        op_snapshot_conclude(
            reconcile, CC_SNAPSHOT_PENDING,
            lacks_space && op_snapshot_is_for_fork(reconcile) ? CC_REASON_DISK_FULL : REASON_CAPTURE_FAILED,
            "node %s retries the capture of pod %s: %s", step->pod->node_name, member->pod_name, error);
    else
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_PENDING, REASON_CAPTURING, "waiting for node %s to capture pod %s",
                             step->pod->node_name, member->pod_name);
    int rc = op_snapshot_write(reconcile, err);
    if (rc == 0 && !is_there)
        rc = op_snapshot_confirm(reconcile, err);
    return rc != 0 || is_there ? rc
                               : op_snapshot_request(reconcile, member, step->pod->base.meta.resource_version, err);
}

/* After an error of a local capture, such as the node's limit on their number, the ordinary request follows. */
CC_YIELDS static int request_either(struct step *step, struct cc_err *err) {
    bool is_local = false;
    if (op_node_check_support(step->reconcile->options->virtual_nodes, step->pod->node_name, err) != 0)
        return err->code;
    int rc = node_error(step) ? 0 : op_local_capture_request(step->reconcile, step->pod, &is_local, err);
    return rc != 0 || is_local ? rc : request(step, err);
}

static void give_up(struct step *step) {
    op_snapshot_conclude(step->reconcile, CC_SNAPSHOT_FAILED, REASON_SOURCE_GONE,
                         "the guest of pod %s was replaced or deleted before it was captured; create a new snapshot",
                         step->member->pod_name);
}

/* For a member that has never had a guest. */
static bool is_still_wanted(struct step *step) {
    struct op_snapshot_reconcile *reconcile = step->reconcile;
    const struct cc_object *set =
        cc_cache_get(reconcile->options->sets, op_snapshot_namespace(reconcile), reconcile->status.set_name);
    struct cc_strlist slots = {0};
    if (set)
        op_managed_slots(cc_cocoonset_of(set), &reconcile->arena, &slots);
    /* The cache may not have a set that was created together with its snapshot. */
    bool is_young = !op_snapshot_is_older_than(reconcile, PATIENCE_S);
    cc_object_unref(set);
    return is_young || cc_strlist_has(&slots, step->member->pod_name);
}

static bool is_settled(const struct step *step) {
    return step->is_outwaiting || cc_text_equal(step->member->state, CC_SNAPSHOT_READY) ||
           cc_text_equal(step->reconcile->status.phase, CC_SNAPSHOT_FAILED);
}

/* The pod is read before the tag, so that a capture which ended just before its VM went is found. */
CC_YIELDS static int capture_guest(struct step *step, struct cc_err *err) {
    struct cc_snapshot_member *member = step->member;
    /* A checkpoint is of one VM: its place among the others says nothing about a later one. */
    bool is_of_one_vm = step->reconcile->first->planned_count > 0;
    int rc = read_pod(step, err);
    /* A pod that resumes the guest has the same guest. */
    if (rc == 0 && !is_of_one_vm && !*member->vm_id && step->pod && *member->pod_uid &&
        *cc_pod_annotation(step->pod, CC_KEY_RESTORE))
        member->pod_uid = cc_arena_strdup(&step->reconcile->arena, step->pod->base.meta.uid);
    if (rc == 0 && (is_requested(member) || *member->digest || cc_wall_is_set(step->reconcile->status.withdrawn)))
        rc = look_at_tag(step, err);
    /* A node that has changed the VM's id has ended its capture. One whose pod is gone may still be writing. */
    if (rc == 0 && is_requested(member) && !(is_same_pod(step) && cc_text_equal(vm_id_of(step), member->vm_id)))
        rc = op_snapshot_abandon(
            step->reconcile, member,
            is_same_pod(step) ? step->reconcile->options->late_write_ms : op_open_write_ms(step->reconcile), err);
    if (rc == 0 && !is_settled(step) && !is_of_one_vm && is_at_rest(step))
        rc = copy(step, err);
    if (rc != 0 || is_settled(step))
        return rc;
    if (is_of_one_vm ? !is_same_pod(step) || !cc_text_equal(vm_id_of(step), member->vm_id)
                     : !is_same_pod(step) && (*member->pod_uid || !is_still_wanted(step)))
        give_up(step);
    else if (step->is_first && can_be_captured(step))
        return outwaits(step) ? 0 : request_either(step, err);
    else if (step->is_first)
        op_snapshot_conclude(step->reconcile, CC_SNAPSHOT_PENDING, OP_REASON_SOURCE_NOT_READY,
                             "the guest of pod %s is neither ready nor hibernated; it is captured once it is",
                             member->pod_name);
    return 0;
}

CC_YIELDS static int capture_manifest(struct step *step, struct cc_err *err) {
    int rc = look_at_tag(step, err);
    if (rc == 0 && !is_settled(step))
        rc = copy(step, err);
    if (rc != 0 || is_settled(step))
        return rc;
    if (step->reconcile->first->planned_count > 0)
        give_up(step);
    else
        op_snapshot_conclude(
            step->reconcile, CC_SNAPSHOT_FAILED, REASON_SOURCE_GONE,
            "the registry no longer has %s@%s; to capture the source as it is now, create the snapshot "
            "without the annotation " CC_KEY_SNAPSHOT_CAPTURED,
            step->member->vm_name, step->member->source_digest);
    return 0;
}

CC_YIELDS static int follow_local_capture(struct step *step, struct cc_err *err) {
    const struct cc_local_capture *local = &step->reconcile->status.local;
    enum op_local_state state = OP_LOCAL_KEPT;
    const char *why = NULL;
    int rc = op_local_capture_follow(step->reconcile, &state, &why, err);
    if (rc == 0 && state != OP_LOCAL_KEPT && local->is_upload_requested)
        rc = look_at_tag(step, err);
    /* Reason CaptureLost (CocoonSnapshot, Failed): Its local capture was lost before it was uploaded. */
    if (rc == 0 && state == OP_LOCAL_LOST && !is_settled(step))
        op_snapshot_conclude(step->reconcile, CC_SNAPSHOT_FAILED, "CaptureLost",
                             "the capture on node %s was lost before it was uploaded: %s; fork the source again",
                             local->node_name, why);
    return rc;
}

int op_capture_members(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    struct cc_cocoonsnapshot_status *status = &reconcile->status;
    bool is_complete = true;
    if (cc_text_is_empty(status->phase))
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_PENDING, REASON_CAPTURING, "the capture has begun");
    for (size_t i = 0; i < status->member_count; i++) {
        struct step step = {.reconcile = reconcile, .member = &status->members[i], .is_first = is_complete};
        int rc = is_settled(&step)                       ? 0
                 : cc_snapshot_has_local_capture(status) ? follow_local_capture(&step, err)
                 : *step.member->source_digest           ? capture_manifest(&step, err)
                                                         : capture_guest(&step, err);
        cc_pod_unref(step.pod);
        if (rc != 0)
            return rc;
        is_complete = is_complete && cc_text_equal(step.member->state, CC_SNAPSHOT_READY);
    }
    if (cc_text_equal(status->phase, CC_SNAPSHOT_FAILED))
        return op_snapshot_withdraw(reconcile, err);
    /* Before it is ready, so that every backup of a ready snapshot can be restored. */
    int rc = is_complete ? op_members_record(reconcile, err) : 0;
    /* Reason Captured (CocoonSnapshot, Ready): Every VM is in the registry. */
    if (rc == 0 && is_complete)
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_READY, "Captured", "every VM is in the registry");
    return rc;
}

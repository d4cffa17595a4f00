#include "snapshot/members.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "guest/checkpoint.h"
#include "guest/kept_spec.h"
#include "meta/claim.h"
#include "meta/fork.h"
#include "meta/kept_program.h"
#include "meta/lost_vms.h"
#include "meta/pod_metadata.h"
#include "meta/reclaim_index.h"
#include "meta/records.h"
#include "meta/vm_spec.h"
#include "oci/reference.h"
#include "pods/live.h"
#include "snapshot/latest.h"
#include "store/copies.h"

/* Reason Unsupported (CocoonSnapshot, Failed): It has a macOS guest, a pod without a managed VM or more than 256 VMs,
 * or is a backup from another namespace. */
#define REASON_UNSUPPORTED "Unsupported"
/* A larger one is left out, since the status also has the spec and must fit into the API server's store. */
#define FORK_TEMPLATE_BYTES_MAX ((size_t)384 * 1024)

/* The strings are copied. A guest that cannot be saved fails the whole snapshot. */
static void add(struct op_snapshot_reconcile *reconcile, struct cc_snapshot_member member, const struct cc_pod *pod) {
    struct cc_err refusal;
    struct cc_cocoonsnapshot_status *status = &reconcile->status;
    const char **texts[] = {&member.pod_name, &member.vm_name, &member.pod_uid,       &member.image,
                            &member.backend,  &member.os,      &member.snapshot_class};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(texts); i++)
        *texts[i] = cc_arena_strdup(&reconcile->arena, *texts[i]);
    member.state = CC_SNAPSHOT_PENDING;
    if (!cc_os_can_hibernate(member.os))
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_FAILED, REASON_UNSUPPORTED,
                             "pod %s is a macOS guest, which cannot be saved; take snapshots of other pods one by one",
                             member.pod_name);
    else if (!cc_repository_is_valid(member.vm_name))
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_FAILED, REASON_UNSUPPORTED,
                             "pod %s has no VM that a node manages; the source must be such a pod, or a CocoonSet",
                             member.pod_name);
    else if (!cc_text_equal(status->phase, CC_SNAPSHOT_FAILED) &&
             op_snapshot_check_member(reconcile, &member, pod, &refusal) != 0)
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_FAILED, REASON_UNSUPPORTED, "pod %s: %s", member.pod_name,
                             refusal.msg);
    status->members[status->member_count++] = member;
}

static void reserve(struct op_snapshot_reconcile *reconcile, size_t count) {
    reconcile->status.members = CC_ARENA_ARRAY(&reconcile->arena, struct cc_snapshot_member, count + 1);
}

static void report_missing(struct op_snapshot_reconcile *reconcile) {
    op_snapshot_conclude(reconcile, CC_SNAPSHOT_PENDING, OP_REASON_SOURCE_NOT_FOUND,
                         "%s %s does not exist in namespace %s; the snapshot is taken once it does",
                         reconcile->first->source_kind, reconcile->first->source_name,
                         op_snapshot_namespace(reconcile));
}

/* *ret: a reference, or NULL. Keeps the spec for the status, so that a fork can be made when the set is gone. */
CC_YIELDS static int read_set(struct op_snapshot_reconcile *reconcile, const char *name, struct cc_object **ret,
                              struct cc_err *err) {
    struct cc_kube_ref ref = {&cc_cocoonset_resource, op_snapshot_namespace(reconcile), name, NULL};
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(reconcile->options->kube, &ref, &json, err);
    if (rc == 0)
        rc = cc_cocoonset_decode(json, ret, err);
    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : rc;
    reconcile->set_spec = json_deep_copy(cc_json_member(json, "spec"));
    op_spec_drop_unapplied_sizes(reconcile->set_spec, cc_cocoonset_of(*ret));
    reconcile->had_claim_variables = cc_claim_has_variables(&(*ret)->meta);
    return 0;
}

/* After read_set, once the members are chosen. set may be NULL. */
CC_YIELDS static int derive_fork(struct op_snapshot_reconcile *reconcile, const struct cc_object *set,
                                 struct cc_err *err) {
    const struct cc_object *claim = NULL;
    if (!set || !json_is_object(reconcile->set_spec) || reconcile->status.member_count == 0)
        return 0;
    const struct cc_owner_reference *owner = cc_object_controller(&set->meta);
    bool is_for_fork = op_snapshot_is_for_fork(reconcile);
    if (is_for_fork && owner && cc_text_equal(owner->kind, cc_cocoonclaim_resource.kind) &&
        op_read_live(reconcile->options->kube,
                     &(struct cc_kube_ref){&cc_cocoonclaim_resource, set->meta.namespace, owner->name, NULL}, &claim,
                     err) != 0)
        return err->code;
    struct cc_fork_source source = {&reconcile->status, reconcile->first->base.meta.name, reconcile->set_spec,
                                    cc_cocoonset_of(set), cc_cocoonclaim_of(claim)};
    reconcile->fork_template = cc_fork_template(&source, cc_now_wall());
    cc_object_unref(claim);
    if (!is_for_fork)
        cc_fork_template_of_copy(reconcile->fork_template);
    if (json_dumpb(reconcile->fork_template, NULL, 0, JSON_COMPACT) > FORK_TEMPLATE_BYTES_MAX)
        cc_json_decref_p(&reconcile->fork_template);
    return 0;
}

CC_YIELDS static int resolve_pod(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    const struct cc_pod *pod = NULL;
    struct cc_object *set = NULL;
    int rc = op_read_live_pod(reconcile->options->kube, op_snapshot_namespace(reconcile), reconcile->first->source_name,
                              &pod, err);
    const char *set_name = pod ? cc_owner_set(&pod->base.meta) : "";
    if (rc == 0 && *set_name)
        rc = read_set(reconcile, set_name, &set, err);
    if (rc == 0 && !pod)
        report_missing(reconcile);
    if (rc == 0 && pod) {
        struct cc_snapshot_member member = op_member_of_pod(pod);
        member.vm_name = cc_pod_is_managed(pod) ? member.vm_name : "";
        reserve(reconcile, 1);
        add(reconcile, member, pod);
        reconcile->status.set_name = cc_arena_strdup(&reconcile->arena, set_name);
        rc = derive_fork(reconcile, set, err);
    }
    cc_object_unref(set);
    cc_pod_unref(pod);
    return rc;
}

static const struct cc_guest_status *find_guest(const struct cc_cocoonset *set, const char *pod_name) {
    for (size_t i = 0; i < set->status.guest_count; i++)
        if (cc_text_equal(set->status.guests[i].pod_name, pod_name))
            return &set->status.guests[i];
    return NULL;
}

/* A suspended set creates no VM, so a slot without a guest would be waited for in vain. */
static void add_slot(struct op_snapshot_reconcile *reconcile, const struct cc_cocoonset *set,
                     const struct cc_reclaim_record *record, const char *pod_name) {
    const char *namespace = op_snapshot_namespace(reconcile);
    const struct cc_guest_status *guest = find_guest(set, pod_name);
    const struct cc_pod *pod = cc_pod_of(cc_cache_get(reconcile->options->pods, namespace, pod_name));
    const char *vm_name = cc_reclaim_vm_name(record, namespace, pod_name, &reconcile->arena);
    bool is_own = pod && cc_text_equal(cc_owner_set(&pod->base.meta), set->base.meta.name);
    struct cc_snapshot_member member = is_own ? op_member_of_pod(pod) : op_member_of_slot(set, pod_name, vm_name);
    member.pod_uid = guest ? guest->pod_uid : "";
    /* A set from a backup has no status yet. */
    bool is_restored = cc_text_is_empty(set->status.phase) && cc_strlist_has(&record->vms, vm_name);
    if (guest || is_restored || !cc_cocoonset_is_suspended(set) || cc_strlist_has(&record->restore, vm_name) ||
        (is_own && *cc_pod_annotation(pod, CC_KEY_VM_ID)))
        add(reconcile, member, pod);
    cc_pod_unref(pod);
}

static void add_slots(struct op_snapshot_reconcile *reconcile, const struct cc_cocoonset *set) {
    struct cc_reclaim_record record = {0};
    struct cc_strlist slots;
    op_managed_slots(set, &reconcile->arena, &slots);
    if (slots.count > CC_SNAPSHOT_MEMBERS_MAX) {
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_FAILED, REASON_UNSUPPORTED,
                             "the set has %zu VMs, and a snapshot holds at most %d; take snapshots of single pods",
                             slots.count, CC_SNAPSHOT_MEMBERS_MAX);
        return;
    }
    cc_ignore(cc_reclaim_parse(cc_strmap_get(&set->base.meta.annotations, CC_KEY_HIBERNATE_RECLAIM), &reconcile->arena,
                               &record),
              "the set's own reconciles report it");
    cc_reclaim_add_index(&record, &reconcile->arena);
    reserve(reconcile, slots.count);
    for (size_t i = 0; i < slots.count; i++)
        add_slot(reconcile, set, &record, slots.items[i]);
    if (reconcile->status.member_count == 0)
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_PENDING, OP_REASON_SOURCE_NOT_READY,
                             "the set is suspended and has never had a VM; the snapshot is taken once it is resumed");
}

CC_YIELDS static int resolve_set(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    struct cc_object *set = NULL;
    int rc = read_set(reconcile, reconcile->first->source_name, &set, err);
    if (rc == 0 && (!set || !cc_cocoonset_of(set)->has_spec))
        report_missing(reconcile);
    else if (rc == 0)
        add_slots(reconcile, cc_cocoonset_of(set));
    reconcile->status.set_name = reconcile->first->source_name;
    if (rc == 0)
        rc = derive_fork(reconcile, set, err);
    cc_object_unref(set);
    return rc;
}

/* Users can write that annotation too, and the registry holds the guests of every namespace. */
static void resolve_planned(struct op_snapshot_reconcile *reconcile) {
    const struct cc_cocoonsnapshot *snapshot = reconcile->first;
    const char *set_name = cc_strmap_text(&snapshot->base.meta.labels, CC_KEY_SET_NAME);
    reserve(reconcile, snapshot->planned_count);
    for (size_t i = 0; i < snapshot->planned_count; i++) {
        const struct cc_snapshot_member *member = &snapshot->planned[i];
        if (!cc_is_vm_name_of_set(op_snapshot_namespace(reconcile), set_name, member->vm_name) ||
            !cc_name_is_dns1123_subdomain(member->pod_name) ||
            (!cc_digest_is_valid(member->source_digest) && (*member->source_digest || !*member->pod_uid)))
            op_snapshot_conclude(reconcile, CC_SNAPSHOT_FAILED, REASON_UNSUPPORTED,
                                 "annotation " CC_KEY_SNAPSHOT_MEMBERS
                                 " is the operator's; create the snapshot without it");
        add(reconcile, *member, NULL);
    }
    reconcile->status.set_name = set_name;
}

/* A later set of that name may be another user's, whose command must not run in a fork of this guest. Both times are
 * the API server's. */
CC_YIELDS static int resolve_lost(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    const struct cc_cocoonsnapshot *snapshot = reconcile->first;
    struct cc_object *set = NULL;
    resolve_planned(reconcile);
    int rc = cc_text_equal(snapshot->source_kind, cc_cocoonset_resource.kind)
                 ? read_set(reconcile, snapshot->source_name, &set, err)
                 : 0;
    if (set && set->meta.creation.ns >= snapshot->base.meta.creation.ns)
        cc_json_decref_p(&reconcile->set_spec);
    if (rc == 0)
        rc = derive_fork(reconcile, set, err);
    cc_object_unref(set);
    return rc;
}

/* The snapshot of a deleted set or a discarded guest outlasts the set. The spec is recorded only if it is that of the
 * set whose guests the snapshot has. */
CC_YIELDS static int resolve_kept(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    const char *uid = cc_strmap_text(&reconcile->first->base.meta.annotations, CC_KEY_SET_UID);
    struct cc_object *set = NULL;
    resolve_planned(reconcile);
    const char *set_name = reconcile->status.set_name;
    int rc = *uid && cc_name_is_dns1123_subdomain(set_name) ? read_set(reconcile, set_name, &set, err) : 0;
    if (set && !cc_text_equal(set->meta.uid, uid))
        cc_json_decref_p(&reconcile->set_spec);
    cc_kept_program_apply(&reconcile->first->base.meta, reconcile->set_spec);
    if (set && reconcile->status.member_count == 1)
        op_spec_put_size(reconcile->set_spec, cc_cocoonset_of(set), reconcile->status.members[0].pod_name,
                         cc_strmap_text(&reconcile->first->base.meta.annotations, OP_KEY_KEPT_SIZE));
    if (rc == 0)
        rc = derive_fork(reconcile, set, err);
    cc_object_unref(set);
    return rc;
}

CC_YIELDS static int resolve_latest(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    struct cc_snapshot_member *found =
        CC_ARENA_ARRAY(&reconcile->arena, struct cc_snapshot_member, CC_SNAPSHOT_MEMBERS_MAX);
    size_t count = 0;
    int rc = op_latest_find(reconcile, found, &count, err);
    reserve(reconcile, count);
    for (size_t i = 0; i < count; i++)
        add(reconcile, found[i], NULL);
    reconcile->status.set_name = reconcile->first->source_name;
    return rc;
}

static bool is_own_manifest(struct op_snapshot_reconcile *reconcile, const struct cc_snapshot_member *member) {
    const char *namespace = op_snapshot_namespace(reconcile);
    return cc_name_is_dns1123_subdomain(member->pod_name) && cc_digest_is_valid(member->digest) &&
           (cc_text_equal(member->vm_name, cc_vm_name(namespace, member->pod_name, &reconcile->arena)) ||
            cc_is_older_vm_name(namespace, member->pod_name, member->vm_name));
}

/* The object was restored from a backup. Its manifests are copied, not taken over: the original may still exist in
 * another cluster. */
CC_YIELDS static int resolve_restored(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    const struct cc_snapshot_captured *captured = &reconcile->first->captured;
    struct cc_object *set = NULL;
    bool is_valid =
        captured->member_count > 0 && (!*captured->set_name || cc_name_is_dns1123_subdomain(captured->set_name));
    reserve(reconcile, captured->member_count);
    for (size_t i = 0; i < captured->member_count; i++) {
        struct cc_snapshot_member member = captured->members[i];
        is_valid = is_valid && is_own_manifest(reconcile, &member);
        member.source_digest = member.digest;
        member.digest = "";
        add(reconcile, member, NULL);
    }
    reconcile->status.set_name = captured->set_name;
    if (!is_valid)
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_FAILED, REASON_UNSUPPORTED,
                             "annotation " CC_KEY_SNAPSHOT_CAPTURED " is malformed or names VMs of another namespace; "
                             "restore the snapshot to its own namespace, or create it without the annotation");
    int rc = is_valid && *captured->set_name ? read_set(reconcile, captured->set_name, &set, err) : 0;
    if (rc == 0)
        rc = derive_fork(reconcile, set, err);
    cc_object_unref(set);
    return rc;
}

int op_members_record(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    const struct cc_object_meta *meta = &reconcile->snapshot->base.meta;
    if (reconcile->snapshot->planned_count > 0)
        return 0;
    char *text cc_cleanup(cc_free_p) = cc_snapshot_captured_encode(meta->name, &reconcile->status);
    int rc = op_snapshot_patch(reconcile,
                               json_pack("{s:{s:s, s:{s:s}}}", "metadata", "resourceVersion", meta->resource_version,
                                         "annotations", CC_KEY_SNAPSHOT_CAPTURED, text),
                               err);
    return rc == 0 ? 0 : cc_err_wrap(err, "record the members");
}

int op_members_resolve(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    const struct cc_cocoonsnapshot *snapshot = reconcile->first;
    struct cc_cocoonsnapshot_status *status = &reconcile->status;
    bool is_checkpoint =
        cc_text_equal(cc_strmap_text(&snapshot->base.meta.labels, CC_KEY_SNAPSHOT_KIND), CC_KIND_CHECKPOINT);
    int rc = 0;
    if (op_snapshot_is_kind(snapshot, CC_KIND_LOST))
        rc = resolve_lost(reconcile, err);
    else if (op_snapshot_is_kind(snapshot, CC_KIND_DELETED) || op_snapshot_is_kind(snapshot, CC_KIND_DISCARDED))
        rc = resolve_kept(reconcile, err);
    else if (snapshot->planned_count > 0)
        resolve_planned(reconcile);
    else if (snapshot->captured.is_present)
        rc = resolve_restored(reconcile, err);
    else if (!cc_name_is_dns1123_subdomain(snapshot->source_name))
        report_missing(reconcile);
    else if (cc_text_equal(snapshot->source_kind, cc_cocoonset_resource.kind))
        rc = resolve_set(reconcile, err);
    else if (cc_text_equal(snapshot->source_kind, CC_SOURCE_LATEST))
        rc = resolve_latest(reconcile, err);
    else
        rc = resolve_pod(reconcile, err);
    if (rc != 0 || cc_text_equal(status->phase, CC_SNAPSHOT_FAILED))
        status->member_count = 0;
    if (status->member_count == 0) {
        json_decref(cc_take(reconcile->set_spec));
        return rc;
    }
    status->tag =
        cc_arena_printf(&reconcile->arena, "%s%s", is_checkpoint ? CC_TAG_CHECKPOINT_PREFIX : CC_TAG_SNAPSHOT_PREFIX,
                        snapshot->base.meta.uid);
    return 0;
}

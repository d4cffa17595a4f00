#include "cocoonset/act/pod_sync.h"

#include "api/cocoonpool.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/pass/encryption_warning.h"
#include "cocoonset/pass/pod_writes.h"
#include "guest/reclaim.h"
#include "meta/built_from.h"
#include "meta/claim.h"
#include "meta/fork.h"
#include "meta/idle.h"
#include "meta/move.h"
#include "meta/pod_metadata.h"
#include "meta/pod_network.h"
#include "meta/program.h"

#define ANNOTATIONS "annotations"

void op_owner_metadata(struct op_pass *pass, const struct cc_object_meta *present, json_t *metadata) {
    struct cc_snapshot_owner owner = op_pass_owner(pass);
    /* An operator that cannot learn the cluster's id does not take it from the pods. */
    if (*owner.cluster)
        cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_CLUSTER, owner.cluster);
    if (*owner.namespace_uids)
        cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_NAMESPACE_UIDS, owner.namespace_uids);
    cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_OWNER_TOKENS, owner.tokens);
    cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_SHARED_UIDS, owner.shared_uids);
    op_warn_of_sharing(pass, present);
    cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_SHARE_SNAPSHOTS, owner.shared_with);
    cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_ADOPT_SNAPSHOTS, owner.adopts);
    cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_IDLE_POLICY,
                        cc_idle_policy_encode(&pass->set->idle, &pass->arena));
    cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_IDLE_CONNECTIONS,
                        pass->set->idle_counts_connections ? "true" : "");
}

/* A pod of an older operator gets the record while it still agrees with the spec. It may lack the spec's class. */
static void add_record(struct op_pass *pass, const struct op_owned_pod *owned, const struct cc_toolbox_spec *toolbox,
                       json_t *metadata) {
    struct cc_built_from built;
    if (*cc_pod_annotation(owned->pod, CC_KEY_BUILT_FROM) || op_drift_of(pass->set, owned, NULL) != CC_DRIFT_NONE ||
        cc_built_from_spec(pass->set, toolbox, &pass->arena, &built, NULL) != 0)
        return;
    built.snapshot_class = cc_strmap_text(&owned->pod->node_selector, CC_KEY_SNAPSHOT_CPU_CLASS);
    cc_pod_metadata_put(metadata, &owned->pod->base.meta, ANNOTATIONS, CC_KEY_BUILT_FROM,
                        cc_built_from_encode(&built, &pass->arena));
}

/* The program of an edit that rebuilds the pod is for the next guest. The present one is saved with its own running. */
static void keep_program_until_rebuild(const struct op_pass *pass, const struct op_owned_pod *owned, json_t *metadata) {
    json_t *annotations = json_object_get(metadata, ANNOTATIONS);
    if ((!json_object_get(annotations, CC_KEY_COMMAND) && !json_object_get(annotations, CC_KEY_READINESS_PROBE)) ||
        op_drift_of(pass->set, owned, NULL) != CC_DRIFT_VM)
        return;
    json_object_del(annotations, CC_KEY_COMMAND);
    json_object_del(annotations, CC_KEY_READINESS_PROBE);
    if (json_object_size(annotations) == 0)
        json_object_del(metadata, ANNOTATIONS);
}

/* A pod that has left the spec is still deleted by the set's present snapshotPolicy. That of a deletion which has begun
 * must not change under its node, so the patch holds only for the version that was read. */
static void add_settings(const struct op_pass *pass, const struct op_owned_pod *owned, json_t *metadata) {
    const struct cc_object_meta *meta = &owned->pod->base.meta;
    const struct cc_toolbox_spec *toolbox;
    if (op_is_in_spec(pass->set, owned, &toolbox))
        cc_pod_metadata_settings(pass->set, toolbox, meta, metadata);
    else if (pass->set->has_spec && !cc_text_is_empty(pass->set->snapshot_policy))
        cc_pod_metadata_put(metadata, meta, ANNOTATIONS, CC_KEY_SNAPSHOT_POLICY,
                            cc_pod_snapshot_policy(pass->set->snapshot_policy));
    keep_program_until_rebuild(pass, owned, metadata);
    if (json_object_get(json_object_get(metadata, ANNOTATIONS), CC_KEY_SNAPSHOT_POLICY))
        cc_json_set_text(metadata, "resourceVersion", meta->resource_version);
}

/* A cancelled move keeps its target until the request to hibernate is gone, or its node would stop the guest at once.
 */
static void update_move(const struct op_pass *pass, const struct cc_pod *pod, json_t *metadata) {
    bool has_ended = !cc_pod_is_hibernating(pod) || cc_cocoonset_is_suspended(pass->set);
    if (*cc_pod_annotation(pod, CC_KEY_MOVE_TO) && !cc_pod_is_drained(pod) &&
        (has_ended || op_is_off_target(pass->set, pod)))
        cc_pod_metadata_put(metadata, &pod->base.meta, ANNOTATIONS, CC_KEY_MOVE_TO,
                            has_ended ? CC_MOVE_ENDED : pass->set->node_name);
}

CC_YIELDS static int send(struct op_pass *pass, struct op_owned_pod *owned, json_t *take_metadata, const char *what,
                          struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:o}", "metadata", take_metadata);
    if (json_object_size(take_metadata) == 0)
        return 0;
    cc_json_set_text(take_metadata, "uid", owned->pod->base.meta.uid);
    return op_pass_patch_pod(pass, owned, patch, what, err);
}

/* A suspend or an unsuspend is about to patch it. */
static bool is_toggled(const struct op_pass *pass, const struct cc_pod *pod) {
    if (!pass->set->has_spec || cc_cocoonset_is_suspended(pass->set) == cc_pod_is_hibernating(pod))
        return false;
    return cc_cocoonset_is_suspended(pass->set) ||
           op_reclaim_is_suspended(&pass->record, cc_pod_annotation(pod, CC_KEY_VM_NAME));
}

/* Such a version of the set would give the pod the pool's network and credentials back. */
static bool predates_claim(const struct cc_cocoonset *set, const struct cc_pod *pod) {
    const struct cc_owner_reference *owner = cc_object_controller(&set->base.meta);
    return owner && cc_text_equal(owner->kind, cc_cocoonpool_resource.kind) &&
           *cc_pod_annotation(pod, CC_KEY_CLAIM_RECORD);
}

CC_YIELDS static int sync_own_keys(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    const struct cc_pod *pod = owned->pod;
    const struct cc_object_meta *meta = &pod->base.meta;
    const struct cc_toolbox_spec *toolbox;
    json_t *metadata = json_object();
    add_settings(pass, owned, metadata);
    if (op_is_in_spec(pass->set, owned, &toolbox)) {
        add_record(pass, owned, toolbox, metadata);
        if (!predates_claim(pass->set, pod))
            cc_pod_network_metadata(pass->set, toolbox, meta, metadata);
        cc_pod_metadata_put(metadata, meta, "labels", CC_KEY_FAMILY, cc_family_of(pass->set));
    } else if (pass->set->confirms_egress && cc_pod_is_managed(pod)) {
        /* A suspended set keeps this pod, and EgressConfirmed covers every pod, so it needs the current list too. */
        cc_pod_egress_metadata(pass->set, pass->set->egress, meta, metadata);
    }
    if (owned == pass->pods.main)
        cc_pool_pod_label(&pass->set->base.meta, meta, metadata);
    if (pass->set->has_spec && cc_pod_is_managed(pod)) {
        cc_pod_metadata_disruption(pass->set, cc_os_can_hibernate(cc_pod_annotation(pod, CC_KEY_OS)), meta, metadata);
        op_owner_metadata(pass, meta, metadata);
        op_memory_annotate(pass, pod, metadata);
        update_move(pass, pod, metadata);
    }
    /* The cache may not show an eviction that has saved the guest already. */
    if (cc_text_equal(cc_json_text(json_object_get(metadata, ANNOTATIONS), CC_KEY_DISRUPTION_POLICY),
                      CC_DISRUPTION_DISCARD))
        cc_json_set_text(metadata, "resourceVersion", meta->resource_version);
    if (cc_generation_of(&meta->annotations, CC_KEY_GENERATION) != pass->generation &&
        (json_object_size(metadata) > 0 || !is_toggled(pass, pod)))
        cc_pod_metadata_put(metadata, meta, ANNOTATIONS, CC_KEY_GENERATION,
                            cc_arena_printf(&pass->arena, "%lld", (long long)pass->generation));
    return send(pass, owned, metadata, ANNOTATIONS, err);
}

CC_YIELDS static int sync_custom_keys(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    json_t *metadata = json_object();
    struct cc_err failure = {0};
    cc_pod_metadata_custom(pass->set, &owned->pod->base.meta, metadata);
    cc_claim_keep_labels(&owned->pod->base.meta, metadata);
    if (owned == pass->pods.main)
        cc_claim_pod_metadata(&pass->set->base.meta, &owned->pod->base.meta, metadata);
    int rc = send(pass, owned, metadata, "spec.podMetadata", &failure);
    if (rc == CC_DENIED || (rc == CC_INVALID && !failure.uid_mismatch)) {
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_POD_METADATA_REFUSED, "%s", failure.msg);
        return 0;
    }
    if (rc != 0 && err)
        *err = failure;
    return rc;
}

int op_sync_pods(struct op_pass *pass, struct cc_err *err) {
    int rc = 0;
    for (size_t i = 0; i < pass->pods.count && rc == 0; i++) {
        rc = sync_own_keys(pass, &pass->pods.items[i], err);
        if (rc == 0 && pass->set->has_spec)
            rc = sync_custom_keys(pass, &pass->pods.items[i], err);
    }
    return rc;
}

int op_sync_remaining_generations(struct op_pass *pass, struct cc_err *err) {
    struct cc_pair generation = {CC_KEY_GENERATION, cc_arena_printf(&pass->arena, "%lld", (long long)pass->generation)};
    int rc = 0;
    for (size_t i = 0; i < pass->pods.count && rc == 0 && !pass->written.has_deleted_pod; i++)
        if (cc_generation_of(&pass->pods.items[i].pod->base.meta.annotations, CC_KEY_GENERATION) != pass->generation)
            rc = op_pass_annotate_pod(pass, &pass->pods.items[i], generation, false, err);
    return rc;
}

int op_sync_settings(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    json_t *metadata = json_object();
    add_settings(pass, owned, metadata);
    return send(pass, owned, metadata, ANNOTATIONS, err);
}

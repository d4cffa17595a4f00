#include "snapshot/latest.h"

#include "base/text.h"
#include "meta/keys.h"
#include "meta/vm_name.h"
#include "oci/reference.h"
#include "store/copies.h"
#include "store/namespaces.h"

/* A member that names a digest is not checked again, so this check includes the cluster and the namespace's UID. */
static struct cc_snapshot_owner user_of(struct op_snapshot_reconcile *reconcile, const struct cc_object *set) {
    const char *namespace = op_snapshot_namespace(reconcile);

    return (struct cc_snapshot_owner){
        .cluster = cc_text_or(reconcile->options->cluster_id, ""),
        .namespace = namespace,
        .namespace_uids = op_namespace_uids(reconcile->options->namespaces, namespace, &reconcile->arena),
        .set = reconcile->first->source_name,
        .tokens = set ? cc_strmap_text(&set->meta.annotations, CC_KEY_OWNER_TOKENS) : "",
        .adopts = set ? cc_strmap_text(&set->meta.annotations, CC_KEY_ADOPT_SNAPSHOTS) : ""};
}

/* *ret has no source digest if the pod's VM has no such tag, or if the snapshot has failed. */
CC_YIELDS static int read_member(struct op_snapshot_reconcile *reconcile, const struct cc_snapshot_owner *user,
                                 const char *pod_name, struct cc_snapshot_member *ret, struct cc_err *err) {
    struct op_stored stored cc_cleanup(op_stored_done) = {0};

    *ret = cc_snapshot_member_empty();
    ret->pod_name = pod_name;
    ret->vm_name = cc_vm_name(user->namespace, pod_name, &reconcile->arena);
    if (!cc_repository_is_valid(ret->vm_name) ||
        op_snapshot_check_member(reconcile, ret, NULL, &(struct cc_err){0}) != 0)
        return 0;
    int rc = op_stored_read(reconcile->options->registry, ret->vm_name, CC_TAG_LATEST, &stored, err);

    if (rc != 0 && !cc_snapshot_is_unusable(rc, err))
        return rc;
    const char *refusal = rc != 0 ? "is damaged" : op_stored_refusal(&stored, user, &reconcile->arena);

    if (refusal)
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_FAILED, OP_REASON_SOURCE_NOT_FOUND, "snapshot %s:latest %s",
                             ret->vm_name, refusal);
    else if (stored.manifest)
        ret->source_digest = cc_arena_strdup(&reconcile->arena, stored.digest);
    return 0;
}

static bool has_failed(const struct op_snapshot_reconcile *reconcile) {
    return cc_text_equal(reconcile->status.phase, CC_SNAPSHOT_FAILED);
}

int op_latest_find(struct op_snapshot_reconcile *reconcile, struct cc_snapshot_member *members, size_t *ret_count,
                   struct cc_err *err) {
    const char *name = reconcile->first->source_name;
    const struct cc_object *set = cc_cache_get(reconcile->options->sets, op_snapshot_namespace(reconcile), name);
    struct cc_snapshot_owner user = user_of(reconcile, set);
    struct cc_strlist slots = {0};
    size_t count = 0;
    int rc = 0;

    if (set && cc_cocoonset_of(set)->has_spec)
        op_managed_slots(cc_cocoonset_of(set), &reconcile->arena, &slots);
    /* Without a spec, the agents end at the first one that has no tag. */
    for (size_t i = 0; (slots.count > 0 ? i < slots.count : i == count) && count < CC_SNAPSHOT_MEMBERS_MAX && rc == 0 &&
                       !has_failed(reconcile);
         i++) {
        const char *pod_name =
            slots.count > 0 ? slots.items[i] : cc_agent_pod_name(name, (int32_t)i, &reconcile->arena);

        rc = read_member(reconcile, &user, pod_name, &members[count], err);
        count += *members[count].source_digest != '\0';
    }
    cc_object_unref(set);
    if (rc == 0 && count == 0 && !has_failed(reconcile))
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_FAILED, OP_REASON_SOURCE_NOT_FOUND,
                             "CocoonSet %s has no :latest; a deleted set leaves one only if its snapshotPolicy is "
                             "always or main-only",
                             name);
    *ret_count = rc != 0 || has_failed(reconcile) ? 0 : count;
    return rc;
}

#include "snapshot/read_back.h"

#include "api/node.h"
#include "base/json.h"
#include "base/text.h"
#include "guest/checkpoint.h"
#include "kube/work_queue.h"
#include "meta/deferred_check.h"
#include "oci/pack_check.h"
#include "oci/reference.h"
#include "store/slots.h"

#define REPAIR_PATIENCE_S 1800 /* a node begins its check ten minutes after the hibernate */

static bool keeps_a_dropped_guest(const struct op_snapshot_reconcile *reconcile) {
    return op_snapshot_is_kind(reconcile->first, CC_KIND_REPLACED) ||
           op_snapshot_is_kind(reconcile->first, CC_KIND_DISCARDED);
}

/* CC_PROTOCOL: a blob is damaged. */
CC_YIELDS static int read_blobs(struct op_snapshot_reconcile *reconcile, const char *vm_name, struct op_stored *stored,
                                struct cc_err *err) {
    struct op_slot slot cc_cleanup(op_slot_release) = {0};
    cc_work_queue_move_to_background(reconcile->queue, cc_object_key(&reconcile->first->base.meta, &reconcile->arena));
    int rc = op_slot_acquire(reconcile->read_backs, op_snapshot_namespace(reconcile), &slot, err);
    if (rc == 0)
        rc = cc_manifest_read_blobs(reconcile->options->registry, vm_name, stored->manifest, NULL, NULL, err);
    if (rc == 0)
        cc_strmap_remove(&stored->manifest->annotations, CC_ANNOTATION_DEFERRED_CHECK);
    return rc;
}

/* Unknown means yes. */
CC_YIELDS static bool may_have_checks(const struct op_snapshot_reconcile *reconcile, const char *node_name) {
    const struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = node_name};
    json_t *node cc_cleanup(cc_json_decref_p) = NULL;
    if (!cc_name_is_dns1123_subdomain(node_name))
        return false;
    int rc = cc_kube_get(reconcile->options->kube, &ref, &node, &(struct cc_err){0});
    return rc == 0 ? cc_json_path(node, "metadata", "annotations", CC_KEY_PENDING_CHECKS, NULL) != NULL
                   : rc != CC_NOT_FOUND;
}

static bool is_of_same_save(const struct op_stored *tag, const struct op_stored *stored) {
    return cc_text_equal(op_stored_annotation(tag, CC_ANNOTATION_DEFERRED_CHECK),
                         op_stored_annotation(stored, CC_ANNOTATION_DEFERRED_CHECK)) &&
           !*op_stored_annotation(tag, CC_ANNOTATION_COPIED_FROM);
}

/* The member names the damaged manifest by its digest, so its repair has to be looked up. A node ends its check after
 * the repair, so the Node is read before the tag. CC_PROTOCOL: *stored is damaged, and no repair will come. */
CC_YIELDS static int follow_repair(struct op_snapshot_reconcile *reconcile, const char *vm_name,
                                   struct op_stored *stored, struct cc_err *err) {
    struct op_stored tag cc_cleanup(op_stored_done) = {0};
    const char *node = op_stored_annotation(stored, CC_ANNOTATION_FROM_NODE);
    bool is_awaited = !op_snapshot_is_older_than(reconcile, REPAIR_PATIENCE_S) && may_have_checks(reconcile, node);
    struct cc_err failure = {0};
    int rc = op_stored_read(reconcile->options->registry, vm_name, CC_TAG_HIBERNATE, &tag, &failure);
    if (rc != 0)
        return cc_err_set(err, rc == CC_PROTOCOL ? CC_UNAVAILABLE : rc, "%s", failure.msg);
    if (!is_of_same_save(&tag, stored))
        return CC_PROTOCOL;
    rc = CC_PROTOCOL;
    if (!cc_text_equal(tag.digest, stored->digest)) {
        op_stored_done(stored);
        *stored = tag;
        tag.manifest = NULL;
        rc = read_blobs(reconcile, vm_name, stored, err);
    }
    return rc == CC_PROTOCOL && is_awaited
               ? cc_err_set(err, CC_UNAVAILABLE, "wait for its node to repair the damaged snapshot of %s", vm_name)
               : rc;
}

/* A backup of the registry may still have the blob. */
CC_YIELDS static int keep_even_if_damaged(struct op_snapshot_reconcile *reconcile,
                                          const struct cc_snapshot_member *member, struct op_stored *stored,
                                          struct cc_err *err) {
    int rc = follow_repair(reconcile, member->vm_name, stored, err);
    if (rc != CC_PROTOCOL)
        return rc;
    op_snapshot_event(reconcile, CC_EVENT_WARNING, "SnapshotDamaged",
                      cc_arena_printf(&reconcile->arena,
                                      "the guest of pod %s is damaged, and no node repairs it; restore the blob from a "
                                      "backup of the registry: %s",
                                      member->pod_name, err->msg));
    return 0;
}

int op_snapshot_read_back(struct op_snapshot_reconcile *reconcile, const struct cc_snapshot_member *member,
                          struct op_stored *stored, struct cc_err *err) {
    /* The guest of a first checkpoint or of a restored backup is no longer in :hibernate, so no repair would come. */
    if (!*op_stored_annotation(stored, CC_ANNOTATION_DEFERRED_CHECK) || op_snapshot_is_for_fork(reconcile) ||
        (*member->source_digest && !keeps_a_dropped_guest(reconcile)))
        return 0;
    int rc = read_blobs(reconcile, member->vm_name, stored, err);
    if (rc != CC_PROTOCOL)
        return rc;
    if (*member->source_digest)
        return keep_even_if_damaged(reconcile, member, stored, err);
    return op_snapshot_is_older_than(reconcile, REPAIR_PATIENCE_S)
               ? cc_snapshot_unusable(err, rc)
               : cc_err_wrap(err, "wait for its node to repair the snapshot of %s", member->vm_name);
}

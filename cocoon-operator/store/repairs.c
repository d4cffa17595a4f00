/* The operator treats a host whose Node has `cocoonstack.io/pending-checks` as one with guests. If the node has
 * deferred the read-back of a `:hibernate`, the operator does that read-back before it copies the tag to `:latest`, or
 * to a CocoonSnapshot that is not a fork's. If it finds damage, it asks the node for the repair, for which
 * such a CocoonSnapshot waits up to 30 minutes. A set's deletion, and a CocoonSnapshot that keeps a replaced or
 * discarded guest, also wait only while the pushing Node has the annotation, and then copy the damaged manifest, with
 * the Warning `SnapshotDamaged`. So does the tag that keeps a discarded guest whose CocoonSnapshot is refused, with
 * `SnapshotNotKept`. A first checkpoint is copied unread. `:latest` keeps the mark, which shows that it already holds a
 * damaged manifest's save. */
#include "store/repairs.h"

#include "api/node.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/deferred_check.h"
#include "obs/log.h"
#include "oci/pack_check.h"
#include "oci/reference.h"

bool op_stored_is_unread(const struct op_stored *stored) {
    return *op_stored_annotation(stored, CC_ANNOTATION_DEFERRED_CHECK) != '\0';
}

bool op_snapshot_awaits_repair(const struct cc_cocoonsnapshot *snapshot) {
    return cc_text_equal(cc_cocoonsnapshot_reason(snapshot), OP_REASON_REPAIRING);
}

CC_YIELDS static int read_blobs(const struct cc_registry *registry, const char *vm_name, struct op_stored *stored,
                                struct cc_err *err) {
    int rc = cc_manifest_read_blobs(registry, vm_name, stored->manifest, NULL, NULL, err);
    if (rc == 0)
        cc_strmap_remove(&stored->manifest->annotations, CC_ANNOTATION_DEFERRED_CHECK);
    return rc;
}

/* Two reconciles may overwrite each other's item, which the next attempt then adds again. */
CC_YIELDS static void add_urgent_check(const struct cc_kube *kube, const struct cc_kube_ref *ref, const char *earlier,
                                       const char *mark) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_err failure = {0};
    const char *marks =
        *earlier ? cc_arena_printf(&arena, "%s %.*s", mark, (CC_URGENT_CHECKS_MAX - 1) * CC_DIGEST_BYTES - 1, earlier)
                 : mark;
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:{s:s}}}", "metadata", "annotations", CC_KEY_URGENT_CHECKS, marks);

    /* json_pack fails if the cut has split a character of a value that an administrator wrote. */
    if (patch && cc_kube_patch(kube, ref, CC_PATCH_MERGE, patch, NULL, &failure) != 0)
        cc_log_warn("repair not requested", CC_KV("node", ref->name), CC_KV("error", failure.msg));
}

bool op_repair_request(const struct cc_kube *kube, const struct op_stored *stored) {
    const char *mark = op_stored_annotation(stored, CC_ANNOTATION_DEFERRED_CHECK);
    const struct cc_kube_ref ref = {.resource = &cc_node_resource,
                                    .name = op_stored_annotation(stored, CC_ANNOTATION_FROM_NODE)};
    json_t *node cc_cleanup(cc_json_decref_p) = NULL;

    if (!cc_name_is_dns1123_subdomain(ref.name) || !cc_digest_is_valid(mark))
        return false;
    int rc = cc_kube_get(kube, &ref, &node, &(struct cc_err){0});
    const json_t *annotations = cc_json_path(node, "metadata", "annotations", NULL);
    const char *urgent = cc_text_or(cc_json_text(annotations, CC_KEY_URGENT_CHECKS), "");

    if (!cc_json_member(annotations, CC_KEY_PENDING_CHECKS))
        return rc != 0 && rc != CC_NOT_FOUND;
    if (!cc_text_contains(urgent, mark))
        add_urgent_check(kube, &ref, urgent, mark);
    return true;
}

/* *err has the damage, and keeps its code. */
static void describe_wait(const struct op_deferred_read *read, const struct op_stored *stored, struct cc_err *err) {
    if (read->awaits_repair)
        *read->awaits_repair = true;
    cc_err_wrap(err, "the snapshot of %s is damaged in the registry, and waits for node %s to repair it", read->vm_name,
                op_stored_annotation(stored, CC_ANNOTATION_FROM_NODE));
}

static bool is_of_same_save(const struct op_stored *tag, const struct op_stored *stored) {
    return cc_text_equal(op_stored_annotation(tag, CC_ANNOTATION_DEFERRED_CHECK),
                         op_stored_annotation(stored, CC_ANNOTATION_DEFERRED_CHECK)) &&
           !*op_stored_annotation(tag, CC_ANNOTATION_COPIED_FROM);
}

/* CC_PROTOCOL, with *err naming the blob: no repair will come, or there is none yet and may_wait is false. A node ends
 * its check after the repair, so the Node is read before the tag. */
CC_YIELDS static int follow_repair(const struct op_deferred_read *read, bool may_wait, struct op_stored *stored,
                                   struct cc_err *err) {
    struct op_stored tag cc_cleanup(op_stored_done) = {0};
    bool is_awaited = may_wait && op_repair_request(read->kube, stored);
    struct cc_err failure = {0};
    int rc = op_stored_read(read->registry, read->vm_name, CC_TAG_HIBERNATE, &tag, &failure);
    if (rc != 0)
        return cc_err_set(err, rc == CC_PROTOCOL ? CC_UNAVAILABLE : rc, "%s", failure.msg);
    if (!is_of_same_save(&tag, stored))
        return CC_PROTOCOL;
    rc = CC_PROTOCOL;
    if (!cc_text_equal(tag.digest, stored->digest)) {
        op_stored_done(stored);
        *stored = tag;
        tag.manifest = NULL;
        rc = read_blobs(read->registry, read->vm_name, stored, err);
    }
    if (rc != CC_PROTOCOL || !is_awaited)
        return rc;
    describe_wait(read, stored, err);
    const struct cc_err damage = *err;
    return cc_err_set(err, CC_UNAVAILABLE, "%s", damage.msg);
}

int op_stored_read_back(const struct op_deferred_read *read, struct op_stored *stored, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct op_slot slot cc_cleanup(op_slot_release) = {0};
    cc_work_queue_move_to_background(read->queue, cc_object_key(read->object, &arena));
    int rc = op_slot_acquire(read->slots, read->object->namespace, &slot, err);
    if (rc == 0)
        rc = read_blobs(read->registry, read->vm_name, stored, err);
    if (rc == CC_PROTOCOL && read->may_wait)
        return follow_repair(read, read->may_wait(read->ctx), stored, err);
    if (rc == CC_PROTOCOL && op_repair_request(read->kube, stored))
        describe_wait(read, stored, err);
    return rc;
}

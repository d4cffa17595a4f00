/* To delete a CocoonSnapshot, the operator abandons its open requests and copies (capture.c), and deletes its tags. If
 * a write was ever abandoned, it deletes the tags again until that write can no longer arrive. Then it removes the
 * finalizer. A deletion also waits while a set is `Replacing` from that snapshot. A checkpoint whose create arrives
 * after its set was deleted is deleted before it begins. */
#include "snapshot/deletion.h"

#include "base/text.h"
#include "guest/checkpoint.h"
#include "kube/patch.h"
#include "meta/discarded.h"
#include "meta/kept.h"
#include "retention/uses.h"
#include "store/collect.h"
#include "store/copies.h"

int op_snapshot_expire(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    const struct cc_kept kept = cc_kept_of_snapshot(reconcile->snapshot);
    const struct cc_wall now = cc_now_wall();
    if (cc_kept_may_go(&kept, (struct cc_kept_event){.now = now}))
        return op_snapshot_discard(reconcile, err);
    if (!cc_wall_is_set(kept.expiry))
        return 0;
    int64_t wait_ms = ((kept.expiry.ns - now.ns - 1) / CC_NS_PER_MS) + 1;
    if (reconcile->requeue_after_ms == 0 || wait_ms < reconcile->requeue_after_ms)
        reconcile->requeue_after_ms = wait_ms;
    return 0;
}

bool op_snapshot_is_stray_checkpoint(const struct op_snapshot_reconcile *reconcile) {
    const struct cc_object_meta *meta = &reconcile->first->base.meta;
    if (!op_snapshot_is_kind(reconcile->first, CC_KIND_CHECKPOINT) || reconcile->status.member_count > 0)
        return false;
    const struct cc_object *set =
        cc_cache_get(reconcile->options->sets, meta->namespace, cc_strmap_text(&meta->labels, CC_KEY_SET_NAME));
    bool is_stray = !set || cc_object_is_deleting(&set->meta);
    cc_object_unref(set);
    return is_stray;
}

int op_snapshot_discard(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    const struct cc_object_meta *meta = &reconcile->snapshot->base.meta;
    struct cc_kube_ref ref = {&cc_cocoonsnapshot_resource, meta->namespace, meta->name, NULL};
    struct cc_kube_delete_options options = {meta->uid, -1, meta->resource_version};
    return cc_kube_delete(reconcile->options->kube, &ref, &options, err);
}

/* A member with both a pod and a source may be the copy of a guest that was removed while it ran. The digest proves
 * that the tag is that guest's. One that stays as an image gets its expiry from retention/base_sweeper.h. */
CC_YIELDS static int drop_source(struct op_snapshot_reconcile *reconcile, const struct cc_snapshot_member *member,
                                 struct cc_err *err) {
    const struct cc_registry *registry = reconcile->options->registry;
    const char *tag = cc_discarded_tag(member->pod_uid, &reconcile->arena);
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    /* A HEAD would not do, since some registries send no digest. */
    int rc =
        *member->pod_uid && *member->source_digest ? op_stored_read(registry, member->vm_name, tag, &stored, err) : 0;
    if (rc != 0 || !stored.manifest || !cc_text_equal(stored.digest, member->source_digest) ||
        op_is_image_of_a_set(reconcile->options->sets, member->vm_name, tag, &stored))
        return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
    return op_collect_template(registry, member->vm_name, tag, &(bool){0}, NULL, err);
}

CC_YIELDS static int drop_tag(struct op_snapshot_reconcile *reconcile, const struct cc_snapshot_member *member,
                              struct cc_err *err) {
    const struct cc_registry *registry = reconcile->options->registry;
    struct cc_tag_deletion deletion = {0};
    bool is_present = false;
    int rc = op_collect_template(registry, member->vm_name, reconcile->status.tag, &is_present, &deletion, err);
    if (deletion.storage_kept)
        op_snapshot_event(reconcile, CC_EVENT_WARNING, "SnapshotStorageNotFreed", deletion.message);
    return rc;
}

int op_snapshot_delete(struct op_snapshot_reconcile *reconcile, struct cc_err *err) {
    struct cc_cocoonsnapshot_status *status = &reconcile->status;
    if (!cc_strlist_has(&reconcile->snapshot->base.meta.finalizers, CC_FINALIZER_SNAPSHOT))
        return 0;
    int rc = op_snapshot_withdraw(reconcile, err);
    if (rc == 0)
        rc = op_snapshot_write(reconcile, err);
    for (size_t i = 0; i < status->member_count && rc == 0 && reconcile->options->registry; i++)
        rc = drop_tag(reconcile, &status->members[i], err);
    /* The status lacks that member until the copy begins. */
    const struct cc_snapshot_member *source = reconcile->first->planned_count > 0 ? reconcile->first->planned
                                              : status->member_count > 0          ? status->members
                                                                                  : NULL;
    if (rc == 0 && source && reconcile->options->registry &&
        op_snapshot_check_member(reconcile, source, NULL, &(struct cc_err){0}) == 0)
        rc = drop_source(reconcile, source, err);
    if (!op_snapshot_is_quiet(reconcile))
        reconcile->requeue_after_ms = OP_SNAPSHOT_POLL_MS;
    if (rc != 0 || reconcile->requeue_after_ms > 0)
        return rc;
    return op_snapshot_patch(reconcile,
                             cc_patch_remove_finalizer(&reconcile->snapshot->base.meta, CC_FINALIZER_SNAPSHOT), err);
}

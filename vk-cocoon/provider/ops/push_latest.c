/* The guest of a force-deleted pod goes to `:previous` if `:latest` or `:hibernate` is of a later pod. Where the
 * order is unknown, the pods' creation times decide; for a manifest without a position, the time of its push does.
 * When a set is deleted, `:hibernate` replaces a later `:latest` of another pod unless it is outdated, and that
 * `:latest` is kept as `:previous`. Whatever is written to `:previous`, or found there, also gets a kept tag before
 * its VM or its other tag goes. */
#include "provider/ops/push_latest.h"

#include "base/text.h"
#include "meta/pending_save.h"
#include "meta/pod_origin.h"
#include "meta/vm_name.h"
#include "obs/log.h"
#include "oci/kept_tags.h"
#include "oci/reference.h"
#include "provider/host/latest_guard.h"
#include "provider/host/superseded.h"
#include "provider/host/tag_writes.h"
#include "provider/ops/commit.h"
#include "provider/ops/live_pod.h"
#include "provider/ops/pod_set.h"
#include "provider/ops/tag.h"
#include "provider/publish/events.h"
#include "provider/publish/lifecycle.h"
#include "provider/publish/patch.h"
#include "provider/state/busy.h"

#define RECHECK_MS 10000

struct push {
    struct vk_op *op;
    struct vk_tag latest; /* right before the write */
    bool is_superseded;
};

CC_YIELDS static int is_unexpected(struct vk_op *op, const struct vk_tag *latest, bool *ret, struct cc_err *err) {
    struct cc_object *set = NULL;
    int rc = cc_text_is_empty(cc_owner_set(&op->pod->base.meta)) ? 0 : vk_set_read(op, &set, err);

    *ret = set && cc_save_is_unexpected(&cc_cocoonset_of(set)->status, &op->pod->base.meta, op->spec.vm_name, op->vm_id,
                                        latest->is_present ? &latest->annotations : NULL);
    cc_object_unref(set);
    return rc;
}

/* The pod is read first: a successor that has left the API server has written its tag by then. */
CC_YIELDS static int is_superseded(struct vk_op *op, struct vk_tag *latest, bool *ret, struct cc_err *err) {
    struct vk_tag hibernate;
    enum vk_pod_presence presence;
    int rc = vk_pod_read_presence(op, &presence, err);

    *ret = presence == VK_POD_SUCCESSOR_IS_BEING_SAVED;
    if (rc != 0 || *ret)
        return rc;
    rc = vk_tag_look_up(op, CC_TAG_HIBERNATE, &hibernate, err);
    if (rc == 0)
        rc = vk_tag_look_up(op, CC_TAG_LATEST, latest, err);
    if (rc == 0 && presence == VK_POD_IS_GONE)
        rc = is_unexpected(op, latest, ret, err);
    if (rc != 0 || *ret || !(latest->is_of_later_pod || hibernate.is_of_later_pod))
        return rc;
    rc = vk_pod_confirm(op, VK_WRITE_ATTEMPTS, err);
    *ret = rc == CC_CONFLICT;
    return *ret ? 0 : rc;
}

/* Its create may have taken effect late, or have come from a cache that lacked the set's deletion. No user asked for
 * such a guest to replace :latest. */
CC_YIELDS static bool may_be_late_pod(struct vk_op *op, const struct vk_tag *latest) {
    struct cc_position position = vk_commit_position(op, CC_TAG_LATEST);
    struct cc_strmap own = {0};

    cc_position_apply(&position, &own, &op->arena);
    cc_pod_origin_apply(op->pod, &own, &op->arena);
    enum cc_succession succession = cc_succession_of(&own, &latest->annotations);

    if (succession != CC_SUCCESSION_NEXT_POD)
        return succession == CC_SUCCESSION_LATE_POD;
    return !vk_set_has_wanted_pod(op);
}

CC_YIELDS static int keep(struct vk_op *op, const char *reference, const char *what, struct cc_err *err) {
    return vk_superseded_keep(op->provider, &op->pod->base.meta, op->spec.vm_name, reference, what, err);
}

/* Keeps the :latest of an earlier namespace under a new tag. No message names that tag, as it has part of the
 * digest. */
CC_YIELDS static int keep_for_namesake(struct vk_op *op, struct cc_err *err) {
    struct cc_err cause = {0};
    const char *tag;
    int rc = cc_snapshot_keep(vk_registry(op->provider), op->spec.vm_name, CC_TAG_LATEST, &op->arena, &tag, &cause);

    return rc == 0 ? 0 : cc_err_set(err, rc, "keep the :latest of an earlier namespace: %s", cc_code_name(rc));
}

/* A set's token is random, and comes back only with a backup of that set. */
static bool is_of_earlier_set(const struct vk_op *op, const struct vk_tag *latest) {
    struct cc_snapshot_owner own, saver;

    cc_snapshot_owner_of_pod(op->pod, &own);
    cc_snapshot_owner_parse(&latest->annotations, &saver);
    return cc_object_controller(&op->pod->base.meta) && *own.tokens && *saver.cluster &&
           !(*saver.tokens && cc_has_item(own.tokens, saver.tokens));
}

/* The deletion of this pod's set turns that tag into a CocoonSnapshot which expires, so such tags do not pile up. If a
 * late write has left a second earlier :latest, that one gets the tag of its digest. */
CC_YIELDS static int keep_for_earlier_set(struct vk_op *op, const struct vk_tag *latest, struct cc_err *err) {
    const char *tag = cc_earlier_latest_tag(cc_object_controller(&op->pod->base.meta)->uid, &op->arena);
    struct vk_tag kept;
    int rc = vk_tag_look_up(op, tag, &kept, err);
    bool is_taken = kept.is_present && !cc_strmap_equal(&kept.annotations, &latest->annotations);

    if (rc == 0)
        rc = cc_snapshot_keep_as(vk_registry(op->provider), op->spec.vm_name, CC_TAG_LATEST, is_taken ? NULL : tag,
                                 &op->arena, &tag, err);
    if (rc == 0 && tag)
        vk_event_normal(op->provider, op->pod, "SnapshotKept",
                        "the :latest of an earlier set is kept as %s:%s while this set exists; a set in mode clone can "
                        "start from that tag",
                        op->spec.vm_name, tag);
    return rc;
}

/* *ret_has_kept: :latest needed a tag of its own. */
CC_YIELDS static int keep_replaced(struct vk_op *op, const struct vk_tag *latest, bool *ret_has_kept,
                                   struct cc_err *err) {
    *ret_has_kept = true;
    if (latest->is_of_namesake)
        return keep_for_namesake(op, err);
    if (may_be_late_pod(op, latest))
        return keep(op, CC_TAG_LATEST, "this pod may have been created late, so the :latest that it replaces", err);
    if (is_of_earlier_set(op, latest))
        return keep_for_earlier_set(op, latest, err);
    *ret_has_kept = false;
    return 0;
}

CC_YIELDS static int refuse_if_superseded(void *ctx, struct cc_err *err) {
    struct push *push = ctx;
    int rc = is_superseded(push->op, &push->latest, &push->is_superseded, err);
    bool has_kept = false;

    if (rc == 0 && !push->is_superseded && push->latest.is_present)
        rc = keep_replaced(push->op, &push->latest, &has_kept, err);
    /* That took time, and the write has to follow the check at once. */
    if (has_kept && (rc == 0 || rc == CC_NOT_FOUND))
        rc = is_superseded(push->op, &push->latest, &push->is_superseded, err);
    if (rc != 0)
        return rc;
    if (push->is_superseded)
        return cc_err_set(err, CC_CONFLICT, ":latest belongs to a later pod");
    return 0;
}

CC_YIELDS static int before_manifest(void *ctx, struct cc_err *err) {
    struct push *push = ctx;
    const struct cc_push_fence fence = {refuse_if_superseded, push};

    return vk_tag_write_begin(push->op->provider, push->op->spec.vm_name, push->is_superseded ? NULL : &fence, err);
}

/* Another write can displace :previous at any time, so the VM stays until its snapshot has a tag of its own. What an
 * earlier release has left there has none yet. */
CC_YIELDS static int push_previous(struct push *push, struct cc_err *err) {
    struct vk_op *op = push->op;
    const char *tag = NULL;
    int rc = cc_snapshot_keep(vk_registry(op->provider), op->spec.vm_name, CC_TAG_PREVIOUS, &op->arena, &tag, err);

    if (rc == 0)
        rc = vk_tag_push_in_slot(op, CC_TAG_PREVIOUS, &(struct cc_push_fence){before_manifest, push}, err);
    if (rc == 0)
        rc = keep(op, op->pushed, ":latest belongs to a later pod, so the guest of this pod", err);
    return rc == CC_NOT_FOUND ? cc_err_set(err, CC_UNAVAILABLE, "the snapshot was gone before it had its own tag") : rc;
}

int vk_latest_push(struct vk_op *op, struct cc_err *err) {
    struct push push = {.op = op};
    struct cc_mono start = cc_now_mono();
    int rc = vk_tag_push_in_slot(op, CC_TAG_LATEST, &(struct cc_push_fence){before_manifest, &push}, err);

    if (rc == 0) {
        /* What this pod's earlier attempt has replaced is not known any more. */
        if (cc_text_equal(push.latest.position.pod_uid, op->pod->base.meta.uid))
            push.latest.position = (struct cc_position){0};
        vk_latest_guard_start(op->provider, &op->pod->base.meta, op->spec.vm_name, op->pushed, &push.latest.position);
    } else if (push.is_superseded) {
        rc = push_previous(&push, err);
    }
    vk_tag_write_end_push(op->provider, op->spec.vm_name, rc, err);
    vk_count1(op->provider->metrics.snapshot_push, rc == 0 ? "ok" : "failed");
    if (rc != 0)
        return cc_err_wrap(err, "push snapshot of vm %s before delete", op->spec.vm_name);
    vk_observe_since(op->provider->metrics.push_seconds, start, op->entry->namespace);
    return 0;
}

CC_YIELDS static int is_earlier_save_pending(struct vk_op *op, bool *ret, struct cc_err *err) {
    struct cc_object *set = NULL;
    struct vk_tag latest = {0};
    int rc = vk_set_read(op, &set, err);
    const struct cc_loss_status *abandoned =
        set ? cc_abandoned_vm(&cc_cocoonset_of(set)->status, op->spec.vm_name) : NULL;

    if (abandoned)
        rc = vk_tag_look_up(op, CC_TAG_LATEST, &latest, err);
    *ret = cc_save_may_be_pending(abandoned, latest.is_present ? &latest.annotations : NULL) &&
           !cc_text_equal(latest.position.pod_uid, op->pod->base.meta.uid);
    cc_object_unref(set);
    return rc;
}

/* This is no event, because a namespace that is being deleted takes none. */
CC_YIELDS static void show_wait(struct vk_op *op, const char *cause) {
    cc_log_info("the deletion waits", CC_KV("pod", op->entry->key), CC_KV("cause", cause));
    vk_lifecycle_set_progress(op->entry, cc_arena_printf(&op->arena, CC_MESSAGE_PROGRESS "%s", cause));
    vk_lifecycle_flush(op->entry);
}

int vk_latest_await_earlier_save(struct vk_op *op, struct cc_err *err) {
    struct vk_entry *entry = op->entry;
    int64_t wait_ms = cc_pending_save_ms(op->provider->options.late_write_ms);
    bool is_pending = false;

    /* A pod that is gone itself holds back no other node. */
    if (cc_pod_number(op->pod) <= 1 || cc_text_is_empty(cc_owner_set(&op->pod->base.meta)) || !entry->pod ||
        entry->has_left)
        return 0;
    bool is_first = entry->latest_free_at.ns == 0;

    if (is_first)
        entry->latest_free_at = cc_mono_add_ms(cc_now_mono(), wait_ms);
    int64_t left_ms = cc_mono_diff_ms(entry->latest_free_at, cc_now_mono());
    int rc = left_ms > 0 ? is_earlier_save_pending(op, &is_pending, err) : 0;

    if (rc != 0 || !is_pending)
        return rc;
    const char *cause = cc_arena_printf(
        &op->arena, "the node of an earlier pod may still be writing :latest; the deletion waits up to %d seconds",
        (int)(wait_ms / 1000));

    if (is_first)
        show_wait(op, cause);
    rc = vk_busy(err, cc_err_set(err, CC_UNAVAILABLE, "delete vm %s: %s", op->spec.vm_name, cause));
    err->retry_after_ms = (int)(left_ms < RECHECK_MS ? left_ms : RECHECK_MS);
    return rc;
}

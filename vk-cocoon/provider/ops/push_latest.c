#include "provider/ops/push_latest.h"

#include "obs/log.h"
#include "oci/late_write.h"
#include "oci/reference.h"
#include "provider/ops/live_pod.h"
#include "provider/ops/tag.h"
#include "provider/publish/patch.h"
#include "provider/state/busy.h"

struct push {
    struct vk_op *op;
    enum { UPLOADING, WRITING, SUPERSEDED } stage;
};

/* The pod is read first: a successor that has left the API server has written its tag by then. */
CC_YIELDS static int is_superseded(struct vk_op *op, bool *ret, struct cc_err *err) {
    struct vk_tag latest, hibernate;

    *ret = vk_successor_is_being_saved(op);
    if (*ret)
        return 0;
    int rc = vk_tag_look_up(op, CC_TAG_HIBERNATE, &hibernate, err);

    if (rc == 0)
        rc = vk_tag_look_up(op, CC_TAG_LATEST, &latest, err);
    if (rc != 0 || !(latest.is_of_later_pod || hibernate.is_of_later_pod))
        return rc;
    rc = vk_pod_confirm(op, VK_WRITE_ATTEMPTS, err);
    *ret = rc == CC_CONFLICT;
    return *ret ? 0 : rc;
}

CC_YIELDS static int before_manifest(void *ctx, struct cc_err *err) {
    struct push *push = ctx;
    bool is_old = false;
    int rc = is_superseded(push->op, &is_old, err);

    if (rc != 0)
        return rc;
    push->stage = is_old ? SUPERSEDED : WRITING;
    return push->stage == WRITING ? 0 : cc_err_set(err, CC_CONFLICT, "a later pod has saved its guest");
}

int vk_latest_check_due(const struct vk_op *op, struct cc_err *err) {
    if (!cc_mono_is_before(cc_now_mono(), op->entry->latest_in_flight))
        return 0;
    return vk_busy(err, cc_err_set(err, CC_UNAVAILABLE,
                                   "save vm %s: a push that timed out may still arrive; it is retried within a minute",
                                   op->spec.vm_name));
}

int vk_latest_push(struct vk_op *op, struct cc_err *err) {
    struct push push = {op, UPLOADING};
    struct cc_mono start = cc_now_mono();
    int rc = vk_tag_push_in_slot(op, CC_TAG_LATEST, &(struct cc_push_fence){before_manifest, &push}, err);

    if (push.stage == SUPERSEDED) {
        cc_log_warn("a later pod has saved its guest, this one is saved as :" CC_TAG_PREVIOUS,
                    CC_KV("vm", op->spec.vm_name));
        rc = vk_tag_push_in_slot(op, CC_TAG_PREVIOUS, NULL, err);
    }
    if (rc != 0 && push.stage != UPLOADING && cc_write_may_arrive_late(err))
        op->entry->latest_in_flight = cc_mono_add_ms(cc_now_mono(), CC_LATE_WRITE_MS);
    vk_count1(op->provider->metrics.snapshot_push, rc == 0 ? "ok" : "failed");
    if (rc != 0)
        return cc_err_wrap(err, "push snapshot of vm %s before delete", op->spec.vm_name);
    vk_observe_since(op->provider->metrics.push_seconds, start, op->entry->namespace);
    return 0;
}

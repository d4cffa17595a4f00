#include "provider/ops/push_latest.h"

#include "base/text.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "provider/host/latest_guard.h"
#include "provider/host/tag_writes.h"
#include "provider/ops/live_pod.h"
#include "provider/ops/tag.h"
#include "provider/publish/events.h"
#include "provider/publish/patch.h"

struct push {
    struct vk_op *op;
    struct vk_tag latest; /* right before the write */
    bool is_superseded;
};

/* The pod is read first: a successor that has left the API server has written its tag by then. */
CC_YIELDS static int is_superseded(struct vk_op *op, struct vk_tag *latest, bool *ret, struct cc_err *err) {
    struct vk_tag hibernate;

    *ret = vk_successor_is_being_saved(op);
    if (*ret)
        return 0;
    int rc = vk_tag_look_up(op, CC_TAG_HIBERNATE, &hibernate, err);

    if (rc == 0)
        rc = vk_tag_look_up(op, CC_TAG_LATEST, latest, err);
    if (rc != 0 || !(latest->is_of_later_pod || hibernate.is_of_later_pod))
        return rc;
    rc = vk_pod_confirm(op, VK_WRITE_ATTEMPTS, err);
    *ret = rc == CC_CONFLICT;
    return *ret ? 0 : rc;
}

CC_YIELDS static int refuse_if_superseded(void *ctx, struct cc_err *err) {
    struct push *push = ctx;
    int rc = is_superseded(push->op, &push->latest, &push->is_superseded, err);

    if (rc != 0)
        return rc;
    if (push->is_superseded)
        return cc_err_set(err, CC_CONFLICT, "a later pod has saved its guest");
    return 0;
}

CC_YIELDS static int before_manifest(void *ctx, struct cc_err *err) {
    struct push *push = ctx;
    const struct cc_push_fence fence = {refuse_if_superseded, push};

    return vk_tag_write_begin(push->op->provider, push->op->spec.vm_name, push->is_superseded ? NULL : &fence, err);
}

/* :previous ends up with the later of two superseded pods, in whichever order they are saved. */
CC_YIELDS static int push_previous(struct push *push, struct cc_err *err) {
    struct vk_op *op = push->op;
    struct vk_tag previous;

    if (vk_tag_look_up(op, CC_TAG_PREVIOUS, &previous, err) != 0)
        return err->code;
    if (previous.is_of_later_pod) {
        vk_event_warn(op->provider, op->pod, "SnapshotSkipped",
                      "the guest is not saved: later pods have replaced it, and :previous has one of them");
        return 0;
    }
    cc_log_warn("a later pod has saved its guest, this one is saved as :" CC_TAG_PREVIOUS,
                CC_KV("vm", op->spec.vm_name));
    return vk_tag_push_in_slot(op, CC_TAG_PREVIOUS, &(struct cc_push_fence){before_manifest, push}, err);
}

int vk_latest_push(struct vk_op *op, struct cc_err *err) {
    struct push push = {.op = op};
    struct cc_mono start = cc_now_mono();
    int rc = vk_tag_push_in_slot(op, CC_TAG_LATEST, &(struct cc_push_fence){before_manifest, &push}, err);

    if (rc == 0) {
        /* What this pod's earlier attempt has replaced is not known any more. */
        if (cc_text_equal(push.latest.position.pod_uid, op->pod->base.meta.uid))
            push.latest.position = (struct cc_position){0};
        vk_latest_guard_start(op->provider, op->spec.vm_name, op->pushed, &push.latest.position);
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

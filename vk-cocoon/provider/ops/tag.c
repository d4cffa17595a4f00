#include "provider/ops/tag.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "meta/discarded.h"
#include "meta/drain_target.h"
#include "meta/pending_save.h"
#include "meta/pod_origin.h"
#include "obs/log.h"
#include "oci/delete_tag.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "provider/host/tag_writes.h"
#include "provider/host/tenants.h"
#include "provider/monitor/push_queue.h"
#include "provider/ops/live_pod.h"
#include "provider/ops/push_base.h"
#include "provider/ops/push_image.h"
#include "provider/ops/push_key.h"
#include "provider/ops/reboot.h"
#include "provider/ops/save_time.h"
#include "provider/publish/patch.h"
#include "provider/state/guest_facts.h"
#include "provider/ops/commit.h"
#include "snapshots/loaded.h"

#define CLOCK_MARGIN_S 5 /* a pod is created right after its predecessor's push, by another clock, in whole seconds */

int vk_tag_judge_owner(struct vk_op *op, const char *tag, const struct cc_snapshot_owner *owner, struct vk_tag *ret,
                       struct cc_err *err) {
    const struct cc_pod *pod = cc_pod_ref(vk_entry_newest(op->entry, op->pod));
    struct cc_snapshot_owner user;
    int rc = vk_tenant_of_pod(op->provider, pod, owner, &op->arena, &user, err);
    const char *refusal = cc_snapshot_owner_refusal(owner, &user, &op->arena);

    if (cc_text_equal(tag, CC_TAG_HIBERNATE))
        op->owns_tag = rc == 0 && !refusal;
    ret->refusal = refusal ? cc_arena_printf(&op->arena, "snapshot %s:%s %s", op->spec.vm_name, tag, refusal) : NULL;
    ret->is_of_namesake = cc_snapshot_is_of_namesake(owner, &user);
    cc_pod_unref(pod);
    return rc;
}

static bool is_of_later_pod(const struct vk_op *op, const struct cc_strmap *annotations) {
    struct cc_position tagged = cc_position_of_manifest(annotations), own = vk_commit_position(op, CC_TAG_LATEST);
    enum cc_order order = cc_position_compare(&tagged, &own);
    struct cc_wall pushed;

    if (order != CC_ORDER_UNKNOWN)
        return order == CC_ORDER_NEWER && !cc_text_equal(tagged.pod_uid, own.pod_uid);
    if (tagged.stage != CC_STAGE_NONE)
        return tagged.pod_created_unix_s > own.pod_created_unix_s;
    /* Older nodes record nothing but their clock. */
    return !cc_text_equal(cc_strmap_get(annotations, CC_ANNOTATION_FROM_NODE), op->pod->node_name) &&
           cc_rfc3339_parse(cc_strmap_text(annotations, CC_ANNOTATION_CREATED), &pushed) &&
           pushed.ns - CLOCK_MARGIN_S * CC_NS_PER_S > op->pod->base.meta.creation.ns;
}

int vk_tag_look_up(struct vk_op *op, const char *tag, struct vk_tag *ret, struct cc_err *err) {
    struct cc_strmap annotations = {0};
    struct cc_snapshot_owner owner;

    *ret = (struct vk_tag){0};
    int rc = cc_registry_annotations(vk_registry(op->provider), op->spec.vm_name, tag, &op->arena, &ret->is_present,
                                     &annotations, err);

    if (rc != 0)
        return rc;
    cc_snapshot_owner_parse(&annotations, &owner);
    if (vk_tag_judge_owner(op, tag, &owner, ret, err) != 0)
        return err->code;
    if (!ret->refusal)
        vk_snapshots_note_loaded(op->provider->options.snapshots, op->entry->namespace, &annotations);
    ret->is_of_eviction = cc_text_equal(cc_strmap_get(&annotations, CC_ANNOTATION_EVICTED_POD), op->pod->base.meta.uid);
    ret->annotations = annotations;
    ret->position = cc_position_of_manifest(&annotations);
    ret->is_of_later_pod = ret->is_present && is_of_later_pod(op, &annotations);
    return 0;
}

int vk_tag_check_owner(struct vk_op *op, struct cc_err *err) {
    struct vk_tag tag;

    if (op->owns_tag || !vk_registry(op->provider))
        return 0;
    if (vk_tag_look_up(op, CC_TAG_HIBERNATE, &tag, err) != 0)
        return cc_err_wrap(err, "reach the registry for the owner of %s:%s", op->spec.vm_name, CC_TAG_HIBERNATE);
    return tag.refusal ? cc_err_set(err, CC_DENIED, "%s", tag.refusal) : 0;
}

static bool is_evicted(const struct vk_op *op) {
    return op->entry->is_evicted || vk_pod_is_evicted(vk_entry_newest(op->entry, op->pod));
}

bool vk_tag_may_end_eviction(struct vk_op *op) {
    struct vk_tag tag;
    struct cc_err err = {0};

    /* The tag still says so after disruptionPolicy has been changed to discard. */
    if (!vk_registry(op->provider) || !op->may_be_published ||
        !(is_evicted(op) || cc_pod_is_discarded_by_eviction(vk_entry_newest(op->entry, op->pod))))
        return false;
    return vk_tag_writes_pending_ms(op->provider, op->spec.vm_name) > 0 ||
           vk_tag_look_up(op, CC_TAG_HIBERNATE, &tag, &err) != 0 || tag.is_of_eviction;
}

struct repeat {
    struct vk_op *op;
    struct cc_strmap *annotations;
};

/* The operator may have recorded the first manifest from the tag. Under the same epoch it would take the second one for
 * outdated, and put the damaged one back. */
CC_YIELDS static int take_next_epoch(void *ctx, struct cc_err *err) {
    const struct repeat *repeat = ctx;
    struct vk_op *op = repeat->op;

    vk_commit_begin(op);
    struct cc_position position = vk_commit_position(op, CC_TAG_HIBERNATE);

    cc_position_apply(&position, repeat->annotations, &op->arena);
    cc_strmap_set(repeat->annotations, &op->arena, CC_ANNOTATION_EPOCH, cc_memory_id_encode(&op->memory, &op->arena));
    return vk_commit_reserve(op, err);
}

int vk_tag_push_in_slot(struct vk_op *op, const char *tag, const struct cc_push_fence *fence, struct cc_err *err) {
    const struct cc_pod *pod = vk_entry_newest(op->entry, op->pod);
    struct cc_strmap annotations = {0};
    struct cc_snapshot_owner owner;
    struct cc_position position = vk_commit_position(op, tag);

    if (vk_push_check_mode(op, err) != 0)
        return err->code;
    cc_position_apply(&position, &annotations, &op->arena);
    cc_pod_origin_apply(pod, &annotations, &op->arena);
    cc_discarded_annotate(pod, tag, &annotations, &op->arena);
    if (position.stage == CC_STAGE_DELETED)
        cc_strmap_set(&annotations, &op->arena, CC_ANNOTATION_VM_ID, op->vm_id);
    cc_snapshot_owner_of_pod(pod, &owner);
    cc_snapshot_owner_apply(&owner, &annotations, &op->arena);
    vk_guest_facts_export(op->entry, &annotations, &op->arena);
    if (cc_text_equal(tag, CC_TAG_HIBERNATE) && is_evicted(op)) {
        const char *loss = vk_entry_annotation(op->entry, CC_KEY_STATE_LOSS);

        cc_strmap_set(&annotations, &op->arena, CC_ANNOTATION_EVICTED_POD, pod->base.meta.uid);
        if (op->entry->capture.is_drafted)
            cc_strmap_set(&annotations, &op->arena, CC_ANNOTATION_DRAFTED_ON,
                          cc_pod_annotation(vk_entry_newest(op->entry, op->pod), CC_KEY_MOVE_TO));
        if (!cc_text_is_empty(loss))
            cc_strmap_set(&annotations, &op->arena, CC_ANNOTATION_STATE_LOSS, loss);
    }
    vk_save_time_annotate(op, op->spec.vm_name, &annotations);
    if (cc_text_equal(tag, CC_TAG_HIBERNATE))
        vk_reboot_annotate(op, &annotations);
    if (vk_push_confirm_image(op, op->spec.vm_name, &annotations, err) != 0)
        return err->code;
    struct vk_push_target target = {op->spec.vm_name, op->spec.vm_name,     tag,  op->spec.image, fence, &annotations,
                                    op->pushed,       op->entry->namespace, NULL, false};
    const struct cc_push_fence renewal = {take_next_epoch, &(struct repeat){op, &annotations}};

    /* The guest of a move or a drain is stopped, and its users wait for it to run again. */
    target.defers_repack = op->entry->is_evicted || cc_pod_move_target(vk_entry_newest(op->entry, op->pod));
    if (cc_text_equal(tag, CC_TAG_HIBERNATE) && op->memory.epoch.pod > 0) {
        cc_strmap_set(&annotations, &op->arena, CC_ANNOTATION_EPOCH, cc_memory_id_encode(&op->memory, &op->arena));
        target.before_repeat = &renewal;
    }
    if (cc_text_equal(tag, CC_TAG_HIBERNATE) && vk_push_is_incremental(op))
        return vk_push_incremental(op, &target, err);
    return vk_snapshots_push(op->provider->options.snapshots, &target, err);
}

/* The write of the manifest follows. If that were interrupted, it could still arrive after the tag's deletion. */
static int confirm_owner(void *ctx, struct cc_err *err) {
    struct vk_op *op = ctx;

    vk_interrupts_allow(op->entry, VK_INTERRUPT_NEVER);
    return vk_pod_confirm(op, VK_WRITE_ATTEMPTS, err);
}

CC_YIELDS static int begin_write(struct vk_op *op, struct cc_err *err) {
    return vk_tag_write_begin(op->provider, op->spec.vm_name, &(struct cc_push_fence){confirm_owner, op}, err);
}

static int before_manifest(void *ctx, struct cc_err *err) {
    struct vk_op *op = ctx;

    if (begin_write(op, err) != 0)
        return err->code;
    op->may_be_published = true;
    return 0;
}

CC_YIELDS static int push_once(struct vk_op *op, struct cc_err *err) {
    struct cc_push_fence fence = {before_manifest, op};
    int rc = vk_push_slot_wait(op->entry, err);

    if (rc == 0)
        rc = vk_tag_check_owner(op, err);
    if (rc == 0)
        rc = vk_commit_reserve(op, err);
    if (rc == 0)
        rc = vk_tag_push_in_slot(op, CC_TAG_HIBERNATE, &fence, err);
    vk_tag_write_end_push(op->provider, op->spec.vm_name, rc, err);
    vk_push_slot_release(op->entry);
    return rc;
}

/* The push comes before this wait, so that a host that is about to go down has saved its guest. */
CC_YIELDS static int outlast_earlier_writes(struct vk_op *op, enum vk_interrupt interrupt, struct cc_err *err) {
    const char *name = op->spec.vm_name;

    cc_log_info("snapshot pushed, waiting until an earlier request can no longer replace it", CC_KV("vm", name));
    vk_interrupts_allow(op->entry, interrupt);
    int rc = cc_sleep_ms(vk_tag_writes_pending_ms(op->provider, name), err);

    if (rc == 0)
        rc = cc_snapshot_read_back(vk_registry(op->provider), name, CC_TAG_HIBERNATE, op->pushed, err);
    if (rc != CC_NOT_FOUND && rc != CC_CONFLICT)
        return rc;
    op->owns_tag = false;
    vk_commit_begin(op);
    return push_once(op, err);
}

int vk_tag_push(struct vk_op *op, struct cc_err *err) {
    enum vk_interrupt interrupt = op->entry->inbox.interrupt;
    bool may_be_displaced = vk_tag_writes_pending_ms(op->provider, op->spec.vm_name) > 0;

    if (!vk_registry(op->provider))
        return 0;
    int rc = push_once(op, err);

    if (rc == 0 && may_be_displaced)
        rc = outlast_earlier_writes(op, interrupt, err);
    if (rc != 0)
        return rc;
    vk_text_replace(&op->entry->pushed_manifest, op->pushed);
    vk_text_replace(&op->entry->pushed_copy, op->saved_id);
    memcpy(op->memory.digest, op->pushed, sizeof op->pushed);
    vk_commit_stage(op);
    return 0;
}

int vk_tag_drop(struct vk_op *op, struct cc_err *err) {
    const struct cc_registry *registry = vk_registry(op->provider);
    struct vk_tag tag = {0};
    struct cc_tag_deletion deletion;

    if (!registry)
        return 0;
    if (!op->owns_tag && vk_tag_look_up(op, CC_TAG_HIBERNATE, &tag, err) != 0)
        return cc_err_wrap(err, "read the owner of %s:%s", op->spec.vm_name, CC_TAG_HIBERNATE);
    if (tag.refusal)
        return 0;
    int rc = begin_write(op, err);

    if (rc != 0)
        return rc;
    rc = cc_registry_delete_tag_reporting(registry, op->spec.vm_name, CC_TAG_HIBERNATE, &deletion, err);
    vk_tag_write_end(op->provider, op->spec.vm_name, deletion.may_arrive_late || rc == CC_CANCELED);
    return rc;
}

#include "provider/ops/push_deferral.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/deferred_check.h"
#include "meta/move.h"
#include "obs/log.h"
#include "provider/host/snapshot_cache.h"
#include "provider/host/vms.h"

bool vk_push_may_defer(const struct vk_op *op) {
    const struct vk_entry *entry = op->entry;
    const struct cc_pod *pod = vk_entry_newest(entry, op->pod);

    if (op->reads_all_packs || !op->provider->options.check_journal.store || op->provider->is_quiet ||
        entry->has_left || cc_object_is_deleting(&pod->base.meta) || !cc_object_controller(&op->pod->base.meta))
        return false;
    if (entry->capture.tag) {
        char *key cc_cleanup(cc_free_p) = cc_xasprintf(CC_KEY_FORK_CAPTURE_PREFIX "%s", entry->capture.tag);

        /* Only the cache keeps a capture after its push, and captures that outpace their checks would overfill it. */
        return op->cached && !vk_cache_awaits_check(op->provider) && cc_flag_is_set(&pod->base.meta.annotations, key);
    }
    /* Only an epoch orders a repair. The first checkpoint after a resume is a copy of this snapshot. */
    return cc_pod_is_hibernating(pod) && !cc_pod_move_target(pod) && cc_pod_number(pod) > 0 &&
           !cc_pod_is_checkpointed(pod);
}

/* The original's hook may change its annotations. A repeated push uploads all pages, so it needs no mark. */
CC_YIELDS static int before_repeat(void *ctx, struct cc_err *err) {
    struct vk_deferral *deferral = ctx;
    const struct cc_push_fence *hook = deferral->original->before_repeat;
    int rc = hook ? hook->check(hook->ctx, err) : 0;

    deferral->annotations = *deferral->original->annotations;
    return rc;
}

CC_YIELDS static int record(struct vk_op *op, const struct vk_push_target *target, struct vk_check **ret,
                            struct cc_err *err) {
    struct vk_snapshot_record *copy cc_cleanup(vk_snapshot_record_free_p) = NULL;
    int rc = op->saved_id ? 0 : vk_snapshot_inspect(op->provider, target->snapshot, &copy, err);
    const struct vk_check_subject subject = {.snapshot = target->snapshot,
                                             .snapshot_id = copy ? copy->id : op->saved_id,
                                             .vm_name = target->vm_name,
                                             .vm_id = cc_text_or(op->vm_id, cc_pod_annotation(op->pod, CC_KEY_VM_ID)),
                                             .tag = target->tag,
                                             .namespace = op->entry->namespace,
                                             .pod_name = op->entry->name,
                                             .pod_uid = op->pod->base.meta.uid};

    if (rc == 0 && cc_text_is_empty(subject.snapshot_id))
        rc = cc_err_set(err, CC_NOT_FOUND, "local snapshot %s is absent or has no id", target->snapshot);
    return rc != 0 ? rc : vk_check_begin(op->provider, &subject, ret, err);
}

bool vk_push_defer(struct vk_op *op, const struct vk_push_target *target, struct vk_deferral *ret) {
    struct cc_err err = {0};

    *ret = (struct vk_deferral){.target = *target, .original = target, .before_repeat = {before_repeat, ret}};
    /* A drain or a move may have begun since the base was opened. */
    if (!vk_push_may_defer(op))
        return false;
    if (record(op, target, &ret->check, &err) != 0) {
        cc_log_warn("pending check not recorded, the base is read back now", CC_KV("vm", target->vm_name),
                    CC_KV("error", err.msg));
        return false;
    }
    cc_strmap_copy(&ret->annotations, &op->arena, target->annotations);
    cc_strmap_set(&ret->annotations, &op->arena, CC_ANNOTATION_DEFERRED_CHECK, ret->check->mark);
    ret->target.annotations = &ret->annotations;
    ret->target.before_repeat = &ret->before_repeat;
    return true;
}

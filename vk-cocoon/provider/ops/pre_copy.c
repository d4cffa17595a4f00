/* The hibernate begins at the latest `VK_PRE_COPY_SECONDS` after the request, and an unfinished upload is then
 * discarded. The node reports `hibernating` only after its pre-copy. */
#include "provider/ops/pre_copy.h"

#include "meta/drain_target.h"
#include "meta/last_copy.h"
#include "obs/log.h"
#include "provider/monitor/push_queue.h"
#include "provider/ops/capture.h"
#include "provider/ops/live_pod.h"
#include "provider/ops/push_base.h"
#include "provider/ops/push_image.h"
#include "provider/ops/tag.h"
#include "provider/state/transition.h"
#include "snapshots/drafts.h"
#include "snapshots/prefetch.h"

#define DEFAULT_GRACE_S 1 /* of a set's pods, which is no deadline */

/* --- whether ------------------------------------------------------------------------------------------------------ */

/* The hibernate may take as long again as a pre-copy that has timed out. */
static bool has_short_deadline(const struct vk_entry *entry, const struct cc_pod *pod) {
    int64_t grace_s = pod->base.meta.deletion_grace_s;

    return grace_s != DEFAULT_GRACE_S && grace_s < 2 * entry->provider->options.pre_copy_ms / 1000;
}

/* A paused guest gets no pre-copy: it serves no requests anyway, and the host is waiting for its memory or space. */
static bool is_paused(const struct vk_entry *entry) {
    struct vk_guest_disk disk;

    return vk_space_inspect(entry, &disk) && disk.is_paused;
}

static bool is_wanted(const struct vk_entry *entry) {
    const struct cc_pod *pod = vk_entry_newest(entry, entry->pod);

    /* A host that is short of memory cannot wait, and a second save would need more of it. */
    if (entry->has_left || entry->provider->is_quiet || entry->provider->memory.is_short || is_paused(entry))
        return false;
    return cc_pod_move_target(pod) ||
           (cc_pod_is_drained(pod) && vk_pod_is_evicted(pod) && !has_short_deadline(entry, pod));
}

static bool is_possible(const struct vk_op *op) {
    return op->entry->state.vm == VK_VM_UP && op->entry->state.phase == VK_PHASE_READY &&
           op->type->control == VK_CONTROL_FULL && vk_push_is_incremental(op);
}

static int64_t left_ms(const struct vk_op *op) {
    return cc_mono_diff_ms(op->entry->capture.pre_copy_ends, cc_now_mono());
}

void vk_pre_copy_end_if_unwanted(struct vk_entry *entry) {
    if (entry->capture.is_pre_copying && !is_wanted(entry))
        vk_inbox_interrupt(entry, VK_INTERRUPT_PRE_COPY);
}

/* The operator leaves its annotation on the pod of a cancelled move. While periodic copies are on, their loop recovers
 * the guests that have them, one at a time. */
void vk_pre_copy_recover(struct vk_op *op) {
    bool had_copies = op->provider->options.copy_interval_ms == 0 && cc_wall_is_set(cc_pod_last_copy(op->pod));

    if (op->entry->capture.pause == VK_PAUSE_UNKNOWN && is_possible(op) &&
        (op->entry->is_evicted || *cc_pod_annotation(op->pod, CC_KEY_MOVE_TO) || (had_copies && !is_paused(op->entry))))
        cc_ignore(vk_capture_end_pause(op, &(struct cc_err){0}), "the pod's next update tries again");
}

/* --- the steps ---------------------------------------------------------------------------------------------------- */

typedef CC_YIELDS int (*step_fn)(struct vk_op *op, struct cc_err *err);

static int check_may_continue(const struct vk_op *op, struct cc_err *err) {
    if (!is_wanted(op->entry))
        return cc_err_set(err, CC_CANCELED, "it is no longer needed");
    return left_ms(op) > 0 ? 0 : cc_err_set(err, CC_TIMEOUT, "VK_PRE_COPY_SECONDS have passed");
}

CC_YIELDS static int run_bounded(struct vk_op *op, step_fn step, struct cc_err *err) {
    int rc = check_may_continue(op, err);

    if (rc != 0)
        return rc;
    CC_DEADLINE_MS(left_ms(op));

    vk_interrupts_allow(op->entry, VK_INTERRUPT_PRE_COPY);
    rc = step(op, err);
    vk_interrupts_end(op->entry);
    return check_may_continue(op, err) != 0 ? err->code : rc;
}

int vk_pre_copy_prepare(struct vk_op *op, struct cc_err *err) {
    const struct cc_pod *live = NULL;
    int rc = vk_tag_check_owner(op, err);

    op->owns_tag = false; /* the hibernate asks again, since this may be minutes old by then */
    if (rc == 0)
        rc = vk_capture_prepare(op, err);
    /* The pod is read from the API server, because an epoch that only this process knows could be assigned again to a
     * later hibernate. */
    if (rc == 0)
        rc = vk_pod_read(op, &live, err);
    if (rc == 0)
        op->position = cc_position_of_pod(live, CC_STAGE_RUNNING);
    cc_pod_unref(live);
    return rc;
}

/* The upload replaces the base from which a failover would resume the guest, so it needs all that a resume needs. */
int vk_pre_copy_upload(struct vk_op *op, const struct vk_background *background, struct cc_err *err) {
    const char *name = vk_capture_name(op);
    struct cc_strmap annotations = {0};

    vk_capture_describe(op, name, NULL, &annotations);
    int rc = vk_push_confirm_image(op, name, &annotations, err);

    return rc != 0 ? rc : vk_push_base_renew(op, name, &annotations, background, err);
}

CC_YIELDS static int upload(struct vk_op *op, struct cc_err *err) {
    return vk_pre_copy_upload(op, NULL, err);
}

CC_YIELDS static int ask_target(struct vk_op *op, struct cc_err *err) {
    struct vk_snapshots *snapshots = op->provider->options.snapshots;
    const struct cc_pod *pod = vk_entry_newest(op->entry, op->pod);
    const char *target = cc_pod_destination(pod);
    const struct vk_prefetch_request request = {op->entry->namespace, op->entry->name, left_ms(op)};
    bool is_drained = cc_pod_is_drained(pod);

    /* The target has the same runtime as this host, so it supports drafts only if this host does. */
    if (!target || (is_drained && !vk_drafts_are_supported(snapshots)))
        return 0;
    /* The slot is released so that other guests can push while the target imports. The claim on space is released too,
     * since those guests may wait for space while they hold their slots. */
    vk_space_release(&op->space);
    vk_push_slot_release(op->entry);
    int rc = vk_prefetch_ask(snapshots, cc_arena_strdup(&op->arena, target), &request, err);

    op->entry->capture.is_drafted = is_drained && rc == 0;
    if (!is_drained || rc == 0 || rc == CC_CANCELED)
        return rc;
    cc_log_info("the guest is drained without a draft", CC_KV("pod", op->entry->key), CC_KV("cause", err->msg));
    *err = (struct cc_err){0};
    return 0;
}

CC_YIELDS static int copy(struct vk_op *op, struct cc_err *err) {
    int rc = run_bounded(op, vk_pre_copy_prepare, err);

    if (rc != 0)
        return rc;
    rc = vk_capture_save(op, err);
    if (rc == 0)
        rc = run_bounded(op, upload, err);
    vk_capture_remove(op);
    return rc != 0 ? rc : run_bounded(op, ask_target, err);
}

/* The guest gets a slot ahead of the queued guests, because its changes grow while it waits. The pod stays Ready
 * meanwhile. */
CC_YIELDS static void regain_slot(struct vk_op *op) {
    if (op->entry->slot != VK_SLOT_NONE || !is_wanted(op->entry))
        return;
    vk_interrupts_allow(op->entry, VK_INTERRUPT_PRE_COPY);
    cc_ignore(vk_push_slot_wait(op->entry, &(struct cc_err){0}), "the hibernate then joins the queue");
    vk_interrupts_end(op->entry);
}

CC_YIELDS static void attempt(struct vk_op *op) {
    struct vk_capture *state = &op->entry->capture;
    struct cc_err err = {0};

    state->is_pre_copying = true;
    int rc = copy(op, &err);

    regain_slot(op);
    state->is_pre_copying = false;
    state->pre_copy_ends = cc_now_mono();
    op->has_looked_for_base = op->base != NULL;
    vk_count2(op->provider->metrics.captures, "pre-copy",
              rc == 0             ? "ok"
              : rc == CC_CANCELED ? "interrupted"
                                  : "failed");
    if (rc != 0 && rc != CC_CANCELED)
        cc_log_warn("pre-copy not completed, the guest is stopped for longer", CC_KV("pod", op->entry->key),
                    CC_KV("error", err.msg));
}

bool vk_pre_copy(struct vk_op *op) {
    struct vk_entry *entry = op->entry;

    /* A daemon that died of this work must not begin it again. */
    if (op->event == VK_ON_RESTART)
        return true;
    vk_pre_copy_recover(op);
    if (!is_possible(op) || !is_wanted(entry))
        return true;
    /* The wait for a slot counts, so that one limit holds for all pods of a drain together. */
    if (entry->capture.pre_copy_ends.ns == 0)
        entry->capture.pre_copy_ends = cc_mono_add_ms(cc_now_mono(), op->provider->options.pre_copy_ms);
    if (left_ms(op) <= 0)
        return true;
    if (!vk_push_slot_take_or_queue(entry))
        return false;
    attempt(op);
    if (!vk_entry_is_hibernate_cancelled(entry))
        return !op->provider->is_shutting_down;
    vk_entry_annotate(entry, CC_KEY_HIBERNATE, NULL);
    return false;
}

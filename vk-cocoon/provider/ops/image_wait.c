#include "provider/ops/image_wait.h"

#include "base/text.h"
#include "meta/outdated_pod.h"
#include "provider/ops/source_access.h"
#include "provider/publish/refresh.h"
#include "runtime/image_name.h"
#include "snapshots/images.h"

static void report(struct vk_image_wait *wait, const char *text) {
    const struct vk_op *op = wait->op;
    const struct vk_published *published = &op->entry->published;
    bool is_shown = published->progress_serial == op->entry->intent.serial && published->progress &&
                    cc_text_ends_with(published->progress, text);

    wait->has_reported = true;
    if (!is_shown)
        vk_report_transfer(op->provider, op->spec.vm_name, text);
}

/* A retry keeps the reason of the last failure on its pod, since the operator decides on that. */
static void report_progress(struct vk_image_wait *wait) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct vk_provider *provider = wait->op->provider;
    const struct vk_image_preparer *preparer = vk_snapshots_preparer(provider->options.snapshots);
    struct cc_mono now = cc_loop_now_mono(provider->loop);

    if (!preparer || !preparer->progress || cc_mono_is_before(now, wait->next_report) ||
        wait->op->entry->intent.reason != CC_POD_REASON_NONE)
        return;
    const char *stage = preparer->progress(preparer->ctx, wait->image, &arena);
    const char *name = vk_prepared_parse(wait->image, NULL) ? "of the snapshot" : wait->image;

    wait->next_report = cc_mono_add_ms(now, VK_TRANSFER_REPORT_MS);
    if (stage)
        report(wait, cc_arena_printf(&arena, "image %s: %s", name, stage));
}

static bool is_outdated(const struct vk_op *op) {
    return cc_flag_is_set(&vk_entry_newest(op->entry, op->pod)->base.meta.annotations, CC_KEY_OUTDATED);
}

static void check_later(struct vk_image_wait *wait) {
    struct cc_loop *loop = wait->op->provider->loop;

    cc_timer_start(loop, &wait->timer, cc_mono_add_ms(cc_loop_now_mono(loop), VK_IMAGE_WAIT_LONG_MS));
}

static void check(struct cc_timer *timer) {
    struct vk_image_wait *wait = cc_container_of(timer, struct vk_image_wait, timer);
    const struct vk_provider *provider = wait->op->provider;
    struct vk_entry *entry = wait->op->entry;

    wait->is_long = true;
    if (provider->on_long_wait)
        provider->on_long_wait(provider->long_wait_ctx, entry->key);
    vk_interrupts_allow(entry, VK_INTERRUPT_PULL);
    if (provider->is_quiet || entry->has_left || is_outdated(wait->op) ||
        cc_object_is_deleting(&vk_entry_newest(entry, wait->op->pod)->base.meta))
        vk_inbox_interrupt(entry, VK_INTERRUPT_PULL);
    report_progress(wait);
    check_later(wait);
}

void vk_image_wait_begin(struct vk_image_wait *wait, struct vk_op *op, const char *image) {
    *wait = (struct vk_image_wait){.timer.fire = check,
                                   .op = op,
                                   .image = image,
                                   .next_report =
                                       cc_mono_add_ms(cc_loop_now_mono(op->provider->loop), VK_TRANSFER_REPORT_MS)};
    vk_pull_begin(&wait->pull, op->provider, op->pod, image);
    check_later(wait);
}

void vk_image_wait_next(struct vk_image_wait *wait, const char *image) {
    cc_ignore(vk_pull_end(&wait->pull, 0), "it returns its argument");
    wait->image = image;
    vk_pull_begin(&wait->pull, wait->op->provider, wait->op->pod, image);
}

int vk_image_wait_for_disks(struct vk_image_wait *wait, const struct vk_clone_base *base, bool *ret_is_complete,
                            struct cc_err *err) {
    struct vk_op *op = wait->op;
    struct vk_snapshots *snapshots = op->provider->options.snapshots;
    const struct vk_image_preparer *preparer = vk_snapshots_preparer(snapshots);
    const char *namespace = op->entry->namespace, *prepared = base->record->image;
    int rc = vk_snapshots_ensure_disks(snapshots, namespace, base, ret_is_complete, err);

    if (rc != CC_NOT_FOUND || !preparer || !vk_prepared_parse(prepared, NULL))
        return rc;
    /* In mode clone the pod names a snapshot, which is no source. */
    bool names_source =
        cc_text_equal(op->spec.mode, "run") && vk_source_check_image(op, op->spec.image, &(struct cc_err){0}) == 0;

    rc = preparer->prepare_again(preparer->ctx, namespace, prepared, names_source ? op->spec.image : "", err);
    return rc != 0 ? rc : vk_snapshots_ensure_disks(snapshots, namespace, base, ret_is_complete, err);
}

int vk_image_wait_end(struct vk_image_wait *wait, int rc, struct cc_err *err) {
    struct vk_op *op = wait->op;

    if (vk_pull_end(&wait->pull, rc) == 0 && wait->is_long) {
        rc = vk_gate_enter(&op->provider->late_launches, op->entry->namespace, err);
        wait->holds_slot = rc == 0;
    }
    cc_timer_stop(op->provider->loop, &wait->timer);
    if (rc == 0 && wait->has_reported)
        report(wait, "starting the VM");
    if (wait->is_long)
        vk_interrupts_end(op->entry);
    if (rc == CC_CANCELED && !cc_fiber_is_canceled() && is_outdated(op))
        return cc_err_set(err, CC_UNAVAILABLE,
                          "the size was edited during the wait for the image, so a new pod follows");
    return rc;
}

void vk_image_wait_done(struct vk_image_wait *wait) {
    if (wait->holds_slot)
        vk_gate_leave(&wait->op->provider->late_launches, wait->op->entry->namespace);
    wait->holds_slot = false;
}

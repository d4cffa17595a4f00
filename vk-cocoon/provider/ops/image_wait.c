#include "provider/ops/image_wait.h"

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
    if (provider->is_quiet || entry->has_left ||
        cc_object_is_deleting(&vk_entry_newest(entry, wait->op->pod)->base.meta))
        vk_inbox_interrupt(entry, VK_INTERRUPT_PULL);
    check_later(wait);
}

void vk_image_wait_begin(struct vk_image_wait *wait, struct vk_op *op, const char *image) {
    *wait = (struct vk_image_wait){.timer.fire = check, .op = op};
    vk_pull_begin(&wait->pull, op->provider, op->pod, image);
    check_later(wait);
}

int vk_image_wait_end(struct vk_image_wait *wait, int rc, struct cc_err *err) {
    struct vk_op *op = wait->op;

    if (vk_pull_end(&wait->pull, rc) == 0 && wait->is_long) {
        rc = vk_gate_enter(&op->provider->late_launches, op->entry->namespace, err);
        wait->holds_slot = rc == 0;
    }
    cc_timer_stop(op->provider->loop, &wait->timer);
    if (wait->is_long)
        vk_interrupts_end(op->entry);
    return rc;
}

void vk_image_wait_done(struct vk_image_wait *wait) {
    if (wait->holds_slot)
        vk_gate_leave(&wait->op->provider->late_launches, wait->op->entry->namespace);
    wait->holds_slot = false;
}

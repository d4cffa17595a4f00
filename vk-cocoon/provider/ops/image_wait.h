/* The wait of a pod's worker for an image, whose registry can be as slow as it likes. Once the wait is long, the
 * worker's caller no longer holds up other pods, and the pod's deletion, CC_KEY_OUTDATED or a stop of the daemon
 * interrupts it. The pod's lifecycle message shows how far the image has come. */
#ifndef VK_PROVIDER_OPS_IMAGE_WAIT_H
#define VK_PROVIDER_OPS_IMAGE_WAIT_H

#include "provider/ops/op.h"
#include "provider/publish/pull_events.h"
#include "snapshots/disks.h"

#define VK_IMAGE_WAIT_LONG_MS 500
#define VK_LATE_LAUNCHES_AT_ONCE 16 /* after long waits, which the pod controller's limit no longer covers */

/* Private fields. */
struct vk_image_wait {
    struct cc_timer timer;
    struct vk_pull pull;
    struct vk_op *op;
    const char *image;
    struct cc_mono next_report;
    bool is_long, holds_slot, has_reported;
};
/* op and image are borrowed. */
void vk_image_wait_begin(struct vk_image_wait *wait, struct vk_op *op, const char *image);
/* The same wait continues for a further image, which is borrowed. */
void vk_image_wait_next(struct vk_image_wait *wait, const char *image);
/* vk_snapshots_ensure_disks, which also prepares a lost image again from the one that the pod names. */
CC_YIELDS CC_MUST_USE int vk_image_wait_for_disks(struct vk_image_wait *wait, const struct vk_clone_base *base,
                                                  bool *ret_is_complete, struct cc_err *err);
/* rc: the result of the work. Returns it, or CANCELED or TIMEOUT of the wait for a slot to launch the VM. */
CC_YIELDS CC_MUST_USE int vk_image_wait_end(struct vk_image_wait *wait, int rc, struct cc_err *err);
/* After the launch. Zeroed storage is fine. */
void vk_image_wait_done(struct vk_image_wait *wait);

#endif

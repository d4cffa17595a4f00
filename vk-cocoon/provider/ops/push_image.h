/* A snapshot is durable only together with the prepared image that its guest booted from. */
#ifndef VK_PROVIDER_OPS_PUSH_IMAGE_H
#define VK_PROVIDER_OPS_PUSH_IMAGE_H

#include "provider/ops/op.h"

/* Call before the local snapshot is pushed. If its image is a prepared one, fails unless the registry has that, and
 * adds CC_ANNOTATION_PREPARED_IMAGE, in the op's arena. Its disks and mounts are recorded likewise (snapshots/disks.h,
 * snapshots/mounts.h). */
CC_YIELDS CC_MUST_USE int vk_push_confirm_image(struct vk_op *op, const char *snapshot, struct cc_strmap *annotations,
                                                struct cc_err *err);

struct vk_pushed_image {
    const char *namespace, *snapshot;
    const char *name;   /* as the VM's record has it; "" = ask the snapshot */
    const char *source; /* the container image that it was prepared from; "" = unknown */
    const char *mounts; /* as the VM's record has them; unless that is NULL or "", the snapshot is asked for its own */
    const char *pod_image; /* in whichever mode */
};
/* The same for a VM without a pod. */
CC_YIELDS CC_MUST_USE int vk_pushed_image_confirm(struct vk_provider *provider, const struct vk_pushed_image *of,
                                                  struct cc_strmap *annotations, struct cc_arena *arena,
                                                  struct cc_err *err);

#endif

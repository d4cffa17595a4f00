/* A snapshot is durable only together with the prepared image that its guest booted from. */
#ifndef VK_PROVIDER_OPS_PUSH_IMAGE_H
#define VK_PROVIDER_OPS_PUSH_IMAGE_H

#include "provider/ops/op.h"

/* REPOSITORY:TAG of that image in the snapshot registry, for backups (contract/13). */
#define VK_ANNOTATION_PREPARED_IMAGE "cocoonstack.snapshot.prepared-image"

/* Call before the local snapshot is pushed. If its image is a prepared one, fails unless the registry has that, and
 * adds the annotation, in the op's arena. */
CC_YIELDS CC_MUST_USE int vk_push_confirm_image(struct vk_op *op, const char *snapshot, struct cc_strmap *annotations,
                                                struct cc_err *err);

#endif

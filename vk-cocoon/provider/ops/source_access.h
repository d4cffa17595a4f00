/* Whether a pod may use the network, directory, VM or image that its VM is about to be made from. The snapshot of mode
 * `clone` is judged where it is found, in ops/clone_source.h.
 *
 * A guest that is copied to a golden snapshot's repository keeps its owner, so the node reads the tag before each
 * clone. If the registry fails or the tag is gone, the node uses the owner that it last read, or else the pod waits.
 * A tag that is overwritten decides about the hosts' older copies too. */
#ifndef VK_PROVIDER_OPS_SOURCE_ACCESS_H
#define VK_PROVIDER_OPS_SOURCE_ACCESS_H

#include "provider/ops/bring_up_path.h"
#include "provider/ops/op.h"

/* Only what this path uses is checked, so a source that is no longer allowed does not keep a guest from resuming.
 * Nor does a network: it is taken out of op->spec, with a Warning.
 * DENIED, with the remedy; UNAVAILABLE when the API server cannot tell; LIMIT as in recovery/copy_limit.h.
 * Asks neither the host nor the registry. */
CC_YIELDS CC_MUST_USE int vk_source_check(struct vk_op *op, enum vk_path path, const char *directory,
                                          struct cc_err *err);
/* The part of it for the name of an image that a guest boots or mounts. DENIED, with the remedy. */
CC_MUST_USE int vk_source_check_image(struct vk_op *op, const char *image, struct cc_err *err);

#endif

/* A pod's part in local captures (host/fork_captures.h): as their source, and as a fork that is cloned from one. */
#ifndef VK_PROVIDER_OPS_FORK_CAPTURE_H
#define VK_PROVIDER_OPS_FORK_CAPTURE_H

#include "provider/ops/op.h"

/* Before the save, for the CocoonSnapshot `object` of the pod's namespace. Sets op->fork_capture, unless the node has
 * that capture already or the snapshot needs none. Checks the key and the disk, as vk_capture_prepare does. */
CC_YIELDS CC_MUST_USE int vk_fork_capture_prepare(struct vk_op *op, const char *object, const char *tag,
                                                  struct cc_err *err);
/* Ends op->fork_capture: keeps and lists it if rc, the result so far, is 0, and else removes it. Returns the result.
 * annotations: for its manifest. */
CC_YIELDS CC_MUST_USE int vk_fork_capture_finish(struct vk_op *op, int rc, const struct cc_strmap *annotations,
                                                 struct cc_err *err);

/* The pod names a capture, and has never had a guest. */
bool vk_pod_starts_from_capture(const struct cc_pod *pod);
/* *ret: the record of that capture, which the caller frees, also after an error. NOT_FOUND, in the same words, for one
 * that is absent and one of another namespace. */
CC_YIELDS CC_MUST_USE int vk_fork_capture_open(struct vk_op *op, struct vk_snapshot_record **ret, struct cc_err *err);

#endif

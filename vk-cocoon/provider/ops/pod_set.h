/* The CocoonSet that owns a pod. */
#ifndef VK_PROVIDER_OPS_POD_SET_H
#define VK_PROVIDER_OPS_POD_SET_H

#include "provider/ops/op.h"

/* Asks the API server. True: the set is gone, or is being deleted together with its pods. False also when the pod has
 * no set, and when that is unknown. */
CC_YIELDS bool vk_set_is_going(struct vk_op *op);
/* Asks the API server; the pod must have a set. True: another one has its name, so no operator writes to this pod any
 * more. False also when that is unknown. */
CC_YIELDS bool vk_set_is_replaced(struct vk_op *op);
/* Asks the API server. True: a pool owns the set, so nobody has used its guests. False also when that is unknown. */
CC_YIELDS bool vk_set_is_unclaimed(struct vk_op *op);
/* Asks the API server. *ret: the set stays, and its spec.disruptionPolicy is not `discard`. An error means unknown. */
CC_YIELDS CC_MUST_USE int vk_set_keeps_evicted_guests(struct vk_op *op, bool *ret, struct cc_err *err);
/* Asks the API server. *ret: the pod's own set stays, is no pool's, and its spec.snapshotPolicy protects this guest. An
 * error means unknown. */
CC_YIELDS CC_MUST_USE int vk_set_keeps_discarded_guest(struct vk_op *op, bool *ret, struct cc_err *err);
/* Asks the API server; the pod must have a set. *ret: its status lists the pod's guest, as hibernated and not
 * resuming if a hibernate was requested, or the set is gone. */
CC_YIELDS CC_MUST_USE int vk_set_knows_guest(struct vk_op *op, bool *ret, struct cc_err *err);
/* Asks the API server; the pod must have a set. *ret: its status lists this pod's guest as running, and not as lost. */
CC_YIELDS CC_MUST_USE int vk_set_expects_running_guest(struct vk_op *op, bool *ret, struct cc_err *err);
/* Asks the API server; the pod must have a set. True: that exists, and was not being deleted when the pod was created.
 * False also when that is unknown. */
CC_YIELDS bool vk_set_has_wanted_pod(struct vk_op *op);
/* Asks the API server; the pod must have a set. *ret: a reference; NULL if the set is gone or cannot be read for good.
 */
CC_YIELDS CC_MUST_USE int vk_set_read(struct vk_op *op, struct cc_object **ret, struct cc_err *err);

#endif

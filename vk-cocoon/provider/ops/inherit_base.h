/* Passes a guest's newest state in the registry on to its local forks (monitor/heritage.h). The state becomes the
 * fork's own :base, which a failover resumes like any periodic copy. Its blobs are mounted, so no guest is stopped and
 * nothing is uploaded. */
#ifndef VK_PROVIDER_OPS_INHERIT_BASE_H
#define VK_PROVIDER_OPS_INHERIT_BASE_H

#include "aio/fiber.h"
#include "provider/ops/op.h"

#define VK_INHERIT_MS_MAX 10000 /* for the mounts, and for the wait of a source's deletion */

/* On the source's worker: reads the heritage of op->fork_capture while the guest is saved. Join the fiber, which may be
 * NULL, before the capture is finished. A state that cannot be read within two seconds is left out. */
CC_MUST_USE struct cc_fiber *vk_heritage_start_read(struct vk_op *op);
/* On the fork's worker, in place of a periodic copy. After a failure the fork is copied at once. */
CC_YIELDS void vk_inherit_base(struct vk_op *op);
/* Before a deleted pod's base is replaced or dropped: waits until its forks have taken that over, for a limited time.
 * Errors: CANCELED, TIMEOUT. */
CC_YIELDS CC_MUST_USE int vk_await_heirs(struct vk_op *op, struct cc_err *err);

#endif

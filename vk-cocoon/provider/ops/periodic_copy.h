/* The pre-copy (ops/pre_copy.h) of a guest that stays on its host, when monitor/periodic_copies.h asks for one.
 *
 * It holds no push slot. A request for its pod interrupts it, and so does another operation that needs its space. Its
 * upload pauses while users wait for other guests of the host. The manifest is its last write, so the previous state
 * stays usable whenever it ends.
 *
 * Captures and edits of the guest interrupt it too. But they wait for a late copy that has been interrupted before, or
 * a guest that has many of them would never be copied. That wait ends if the copy makes no progress. The limit grows
 * with the copy's delay, so that a long step completes in the end. */
#ifndef VK_PROVIDER_OPS_PERIODIC_COPY_H
#define VK_PROVIDER_OPS_PERIODIC_COPY_H

#include "provider/ops/op.h"

#define VK_COPY_PAUSE_MS_MAX 20000 /* for one copy in all, so that it also completes on a host that is never idle */
/* They wait for one step of a late copy for an eighth of the time since it was due, within these bounds. */
#define VK_COPY_WAIT_MS_MIN 60000
#define VK_COPY_WAIT_MS_MAX 1800000

/* One attempt. It always returns 0; a failure is reported and retried by the schedule. */
CC_YIELDS CC_MUST_USE int vk_op_periodic_copy(struct vk_op *op, struct cc_err *err);
/* Interrupts the copy if the newest version of its pod needs the worker, or the daemon is stopping. */
void vk_periodic_copy_end_if_unwanted(struct vk_entry *entry);

#endif

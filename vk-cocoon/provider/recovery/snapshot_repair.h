/* Replaces a damaged snapshot with a new push of its local copy, also for a guest that has no pod on this node.
 *
 * A registry has no conditional write. So the manifest is written only while the guest has no VM and the tag still
 * names the damaged manifest, and it gets the very next epoch. No later save or rollback has a lower one, so the
 * operator undoes a repair that arrives late, like any late write (docs/internals/snapshot-record.md). */
#ifndef VK_PROVIDER_RECOVERY_SNAPSHOT_REPAIR_H
#define VK_PROVIDER_RECOVERY_SNAPSHOT_REPAIR_H

#include "provider/host/pending_checks.h"

/* Whether the host still has the local snapshot that was pushed. An error means unknown. */
CC_YIELDS CC_MUST_USE int vk_repair_has_copy(struct vk_provider *provider, const struct vk_check *check, bool *ret,
                                             struct cc_err *err);
/* After an error the tag may name either manifest, and the caller reads it back again. */
CC_YIELDS CC_MUST_USE int vk_repair(struct vk_provider *provider, const struct vk_check *check,
                                    const struct cc_base_tag *damaged, struct cc_err *err);

#endif

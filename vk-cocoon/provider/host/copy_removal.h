/* Removes a local copy that its tag still names. An interrupted `snapshot rm` leaves a record without files, which a
 * resume would prefer to the registry. So the removal is first noted in a file, and finished before that guest starts.
 * One removal runs at a time. */
#ifndef VK_PROVIDER_HOST_COPY_REMOVAL_H
#define VK_PROVIDER_HOST_COPY_REMOVAL_H

#include "provider/state/context.h"

/* Reads the note that the last process may have left. */
void vk_copy_removal_load(struct vk_provider *provider);
/* Removes a local copy and its fork baseline. UNAVAILABLE while another removal is pending. After any other error, this
 * removal may still be pending. */
CC_YIELDS CC_MUST_USE int vk_copy_remove(struct vk_provider *provider, const char *vm_name, const char *snapshot_id,
                                         struct cc_err *err);
/* Returns 0 when no removal is pending for that VM name; NULL = for any. */
CC_YIELDS CC_MUST_USE int vk_copy_removal_finish(struct vk_provider *provider, const char *vm_name, struct cc_err *err);

#endif

/* Writing the pod status. The status of a pod that is Succeeded or Failed is left alone. */
#ifndef VK_PROVIDER_PUBLISH_STATUS_WRITE_H
#define VK_PROVIDER_PUBLISH_STATUS_WRITE_H

#include "provider/state/entry.h"

/* A vk_write_fn: the status as it is now. With force NULL, only if the API server's differs. */
CC_YIELDS CC_MUST_USE int vk_status_write(struct vk_entry *entry, const void *force, struct cc_err *err);
/* The watch has delivered this version. NULL: it counts as current, because a restored etcd has lower versions. */
void vk_status_note_watched(struct vk_entry *entry, const struct cc_pod *pod);
/* Succeeded or Failed, in one attempt. The pod need not be tracked. A failure is logged. */
CC_YIELDS void vk_status_write_final(struct vk_entry *entry, const struct cc_pod *pod, const char *phase,
                                     const char *reason, const char *message, int exit_code);

#endif

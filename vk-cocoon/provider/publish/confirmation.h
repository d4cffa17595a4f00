/* The pod condition with which the node confirms an edit of the domain list (meta/guest_network.h). */
#ifndef VK_PROVIDER_PUBLISH_CONFIRMATION_H
#define VK_PROVIDER_PUBLISH_CONFIRMATION_H

#include <jansson.h>

#include "provider/state/entry.h"

/* Call this for each version of the tracked pod that the watch delivers. Returns whether the status needs a refresh. */
bool vk_confirmation_note_watched(struct vk_entry *entry, const struct cc_pod *pod);
/* As vk_enforcement_patch, for an entry that tracks a pod. */
json_t *vk_confirmation_patch(const struct vk_entry *entry, const struct cc_pod *server, struct cc_wall now);

#endif

/* Brings the model up to date with pods, policies and Nodes. Only during an update. */
#ifndef VK_FIREWALL_REFRESH_H
#define VK_FIREWALL_REFRESH_H

#include "firewall/context.h"

/* Also removes the guests that are gone. */
CC_YIELDS void vk_refresh_model(struct vk_firewall *firewall);
/* Whether the two versions of a pod, of which the first may be NULL, can have different rules. */
bool vk_refresh_is_needed(const struct cc_pod *before, const struct cc_pod *after);

#endif

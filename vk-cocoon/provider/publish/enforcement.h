/* The pod condition that says whether the guest's network rules are in force. Pure. server may be NULL. */
#ifndef VK_PROVIDER_PUBLISH_ENFORCEMENT_H
#define VK_PROVIDER_PUBLISH_ENFORCEMENT_H

#include <jansson.h>

#include "network/isolation.h"

/* The item for the conditions of a status patch; a new reference. NULL when the server's pod needs none. */
json_t *vk_enforcement_patch(struct vk_enforcement enforcement, const struct cc_pod *server, struct cc_wall now);

#endif

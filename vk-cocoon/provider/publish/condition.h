/* Patches for conditions that only some pods have. Pure. */
#ifndef VK_PROVIDER_PUBLISH_CONDITION_H
#define VK_PROVIDER_PUBLISH_CONDITION_H

#include <jansson.h>

#include "api/pod.h"

/* The item for the conditions of a status patch; a new reference. NULL when the server's pod, which may be NULL, needs
 * none. A NULL reason removes the condition. */
json_t *vk_condition_patch(const struct cc_condition *wanted, const struct cc_pod *server, struct cc_wall now);

#endif

/* Whether a guest's set may use and replace a base of its VM. */
#ifndef VK_PROVIDER_HOST_OWN_BASE_H
#define VK_PROVIDER_HOST_OWN_BASE_H

#include "api/pod.h"
#include "provider/state/context.h"

/* Reads the tag. Returns 0 if it is the set's own or absent. pod, tag: borrowed. ret_is_present: NULL if not wanted.
 * Errors: DENIED (it has another owner; the message names the remedy), UNAVAILABLE (it could not be read). */
CC_YIELDS CC_MUST_USE int vk_own_base_check(struct vk_provider *provider, const struct cc_pod *pod, const char *tag,
                                            bool *ret_is_present, struct cc_err *err);

#endif

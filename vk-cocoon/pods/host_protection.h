/* Keeps a guest from starting on a host that an autoscaler may still remove.
 *
 * An autoscaler taints a host, and then looks at its pods once more. So if one live read of the host's Node shows a
 * guard and no such taint, any later removal finds the guard, whether or not the operator is running by then. */
#ifndef VK_PODS_HOST_PROTECTION_H
#define VK_PODS_HOST_PROTECTION_H

#include "kube/client.h"

/* 0 if the guest of a pod that is already bound may start. Otherwise UNAVAILABLE with the cause, or the read's error.
 */
CC_YIELDS CC_MUST_USE int vk_host_protection_check(const struct cc_kube *kube, const char *host, struct cc_err *err);

#endif

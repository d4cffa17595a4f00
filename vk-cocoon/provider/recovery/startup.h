/* Matching the node's pods with the host's VMs when the daemon starts. */
#ifndef VK_PROVIDER_RECOVERY_STARTUP_H
#define VK_PROVIDER_RECOVERY_STARTUP_H

#include "kube/watch_cache.h"
#include "provider/state/context.h"

/* Hands each pod to its worker, and tells the workers to continue unfinished work. pods is borrowed. Nothing is undone
 * after an error: the daemon stops. */
CC_YIELDS CC_MUST_USE int vk_startup(struct vk_provider *provider, const struct cc_object_list *pods,
                                     struct cc_err *err);

#endif

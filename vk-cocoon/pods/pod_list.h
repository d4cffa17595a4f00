/* One live list of this node's pods, for startup reconcile. Decision 41. */
#ifndef VK_PODS_POD_LIST_H
#define VK_PODS_POD_LIST_H

#include <stddef.h>

#include "base/attributes.h"
#include "base/error.h"
#include "kube/client.h"
#include "kube/watch_cache.h"

#define VK_PODS_MAX 10000 /* beyond it, pods that have not started are left out */

/* *ret: references, caller cc_object_list_done. A pod that cannot be decoded is logged and left out. */
CC_YIELDS CC_MUST_USE int vk_pods_list(const struct cc_kube *kube, const char *node_name, struct cc_object_list *ret,
                                       struct cc_err *err);

#endif

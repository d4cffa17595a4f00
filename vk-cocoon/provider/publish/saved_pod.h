/* The node's side of meta/saved_pods.h. */
#ifndef VK_PROVIDER_PUBLISH_SAVED_POD_H
#define VK_PROVIDER_PUBLISH_SAVED_POD_H

#include "provider/state/context.h"

/* True for the evicted pod of a set on a node without a registry. */
bool vk_saved_pod_needs_listing(const struct vk_entry *entry);
/* Lists such a pod on the Node, once; its guest must be saved. False: that has failed, which is logged, and a later
 * call may succeed. A Node that is absent or may not be written is only logged, since waiting would not help. */
CC_YIELDS bool vk_saved_pod_publish(struct vk_entry *entry);

#endif

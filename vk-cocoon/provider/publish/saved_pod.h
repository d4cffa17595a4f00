/* The node's side of meta/saved_pods.h. */
#ifndef VK_PROVIDER_PUBLISH_SAVED_POD_H
#define VK_PROVIDER_PUBLISH_SAVED_POD_H

#include "kube/client.h"

/* Lists the pod on that Node. False: it has failed, which is logged, and may be called again. */
CC_YIELDS bool vk_saved_pod_publish(const struct cc_kube *kube, const char *node_name,
                                    const struct cc_object_meta *pod);

#endif

/* The pod condition CC_POD_CONDITION_CREDENTIALS, from the proxy's report and the guest's trust. None of these yields.
 */
#ifndef VK_PROVIDER_PUBLISH_CREDENTIALS_H
#define VK_PROVIDER_PUBLISH_CREDENTIALS_H

#include "provider/state/entry.h"

#define VK_MESSAGE_NO_CREDENTIALS                                                                                      \
    "this node adds no credentials; an administrator must set the chart value node.environmentNamespaces "             \
    "(VK_EGRESS_CA_SECRET), and enforce the guests' network rules"

bool vk_pod_names_credential(const struct cc_pod *pod);
/* As vk_enforcement_patch, for an entry that tracks a pod. */
json_t *vk_credentials_patch(const struct vk_entry *entry, const struct cc_pod *server, struct cc_wall now);

#endif

/* Connects an entry to network/isolation.h. Nothing yields. */
#ifndef VK_PROVIDER_STATE_NETWORK_RULES_H
#define VK_PROVIDER_STATE_NETWORK_RULES_H

#include "provider/state/entry.h"

/* NULL when the node installs no rules for this guest, as for an unmanaged one. */
const struct vk_isolation *vk_entry_isolation(const struct vk_entry *entry);
/* After a change of the pod or of its VM. */
void vk_entry_attach_rules(const struct vk_entry *entry);

#endif

/* Connects an entry to network/isolation.h. */
#ifndef VK_PROVIDER_STATE_NETWORK_RULES_H
#define VK_PROVIDER_STATE_NETWORK_RULES_H

#include "provider/state/entry.h"

/* NULL when the node installs no rules for this guest, as for an unmanaged one. */
const struct vk_isolation *vk_entry_isolation(const struct vk_entry *entry);
/* After a change of the pod or of its VM. The VM of a pod that has left the API server stays disconnected. */
void vk_entry_attach_rules(const struct vk_entry *entry);
/* For an entry with a VM: waits until the rules for the pod's present labels and domain list are installed. Every
 * error is UNAVAILABLE. */
CC_YIELDS CC_MUST_USE int vk_entry_await_rules(const struct vk_entry *entry, struct cc_err *err);

#endif

/* What a pod's annotations remember of its guest: that it has no agent, that its first setup is still to come,
 * and that it still has the identity of its source. They are written with the pod's VM id and with its lifecycle state,
 * so they need no request of their own. No function yields; those that change the entry are for its worker. */
#ifndef VK_PROVIDER_STATE_GUEST_FACTS_H
#define VK_PROVIDER_STATE_GUEST_FACTS_H

#include "provider/state/entry.h"

/* In a snapshot's manifest, "true": the next pod of this guest need not wait for an agent. */
#define VK_ANNOTATION_NO_AGENT "cocoonstack.snapshot.no-guest-agent"
/* There too, "true": the guest has not had its first setup. */
#define VK_ANNOTATION_NEW_GUEST "cocoonstack.snapshot.new-guest"

/* entry may be NULL. */
bool vk_guest_lacks_agent(const struct vk_entry *entry);
void vk_guest_set_lacks_agent(struct vk_entry *entry, bool lacks);
/* It has booted from its image and has not been set up since, so its root password is still the image's. A guest
 * without an agent is not new, since its user may come to rely on that password. */
bool vk_guest_is_new(const struct vk_entry *entry);
void vk_guest_set_new(struct vk_entry *entry);
/* Does nothing for a guest that is not new. */
void vk_guest_end_new(struct vk_entry *entry, bool has_responded);
/* It comes from a snapshot. Records that it is not new, unless the snapshot has said more. */
void vk_guest_set_restored(struct vk_entry *entry);
bool vk_guest_needs_identity(const struct vk_entry *entry);
/* Also withdraws a confirmation. */
void vk_guest_set_needs_identity(struct vk_entry *entry, bool needs);
/* For the guest of a pool: it has reported that it has a random state, machine id and host name of its own. */
bool vk_guest_is_confirmed(const struct vk_entry *entry);
void vk_guest_set_confirmed(struct vk_entry *entry, bool is_confirmed);

/* Adds the facts, and a loss that is not written yet, to a patch of the pod's annotations. */
void vk_guest_facts_patch(const struct vk_entry *entry, json_t *patch);
/* Adds them, the VM's id and the size of a counted guest to the annotations of a snapshot's manifest. */
void vk_guest_facts_export(const struct vk_entry *entry, struct cc_strmap *annotations, struct cc_arena *arena);

#endif

/* Decides when a guest gets a new ticket (firewall/proxied.h). Pure. */
#ifndef VK_FIREWALL_TICKET_H
#define VK_FIREWALL_TICKET_H

#include "api/pod.h"
#include "policy/rules.h"

/* Zeroed storage is that of a guest without a credential, and the setters other than the first leave it so. */
struct vk_ticket {
    const struct cc_pod *pod; /* a reference; NULL = it names no credential */
    uint64_t number;          /* 0 = revoked */
    bool is_admitted;
    const struct cc_addresses *addresses, *destinations; /* references, or NULL */
};

void vk_ticket_revoke(struct vk_ticket *ticket);
/* Revokes it for another pod, and when a name gains or loses its credential. */
void vk_ticket_set_pod(struct vk_ticket *ticket, const struct cc_pod *pod);
/* Revokes it when the policies take away port 443 of an address outside `private`. egress NULL: none is enforced. */
void vk_ticket_set_policy(struct vk_ticket *ticket, const struct cc_direction_rules *egress,
                          const struct cc_addresses *private);
/* Revokes it when the guest's addresses differ. */
void vk_ticket_set_addresses(struct vk_ticket *ticket, const struct cc_addresses *addresses);
void vk_ticket_done(struct vk_ticket *ticket);

#endif

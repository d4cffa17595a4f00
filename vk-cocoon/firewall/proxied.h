/* What the credential proxy needs of the firewall. Addresses are IPv4 in host byte order.
 *
 * A guest that names a credential has a ticket: a number that stands for its pod, its addresses and what it may reach.
 * Its public HTTPS packets are redirected while that ticket is admitted, and dropped otherwise. It gets a new ticket
 * whenever its open connections must end. */
#ifndef VK_FIREWALL_PROXIED_H
#define VK_FIREWALL_PROXIED_H

#include "api/pod.h"
#include "policy/addresses.h"

#define VK_PROXY_PORT 843 /* privileged, so that no user of the host can take it while the proxy is down */
/* A process with this id can signal the proxy and read its memory. Neither Debian nor systemd allocates it, whereas
 * DynamicUser takes ids from 61184 to 65519. */
#define VK_PROXY_UID 65523

struct vk_firewall;

struct vk_proxy_client {
    const char *name; /* of the VM */
    const struct cc_pod *pod;
    uint64_t ticket;
    const struct cc_addresses *addresses;
    const char *problem; /* why the firewall cannot vouch for the addresses or confine the proxy, or NULL */
};
/* All such guests, borrowed for the call. Unless they have a problem, the kernel admits no other ticket by now. */
typedef CC_NO_YIELD void (*vk_proxy_clients_fn)(void *ctx, const struct vk_proxy_client *clients, size_t count);

struct vk_admission {
    bool has_proxy; /* its port and its user need their rules, even without a guest */
    uint64_t *tickets;
    size_t count;
};
/* Replaces the last admission, and returns once the kernel has the rules. Outdated tickets are ignored. UNAVAILABLE:
 * the rules cannot be installed. */
CC_YIELDS CC_MUST_USE int vk_firewall_admit(struct vk_firewall *firewall, struct vk_admission admission,
                                            struct cc_err *err);

#endif

/* What the DNS forwarder needs of the firewall. Addresses are IPv4 in host byte order. */
#ifndef VK_FIREWALL_RESOLVED_H
#define VK_FIREWALL_RESOLVED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/pod.h"
#include "base/attributes.h"
#include "base/error.h"

#define VK_RESOLVED_TIMEOUT_S 300 /* for new connections, renewed in its last 2 minutes; open ones outlive it */
#define VK_RESOLVED_MAX 1024      /* addresses and ports of one guest; the oldest make room */

struct vk_firewall;

struct vk_firewall_client {
    const struct cc_pod *pod; /* borrowed until the next yield */
    const char *domains;      /* likewise: the list that the rules are made for; NULL = none */
    uint64_t serial;          /* changes with the guest's pod and with its domain list */
    bool may_reach_public;    /* false: enforced policies allow it no public address */
    bool may_use_dns;         /* false: enforced policies neither name UDP port 53 nor allow it to a public address */
};
/* False when no guest is bound to that source address. */
bool vk_firewall_find_client(const struct vk_firewall *firewall, uint32_t source, struct vk_firewall_client *ret);

struct vk_resolved {
    uint32_t address;
    uint16_t port; /* TCP and UDP */
};
/* Returns once the kernel lets the guest at `source` connect to these. Private addresses and those of hosts stay
 * closed. A domain list that loses an entry discards all of them. CONFLICT: the serial is outdated. LIMIT:
 * count is above VK_RESOLVED_MAX. Otherwise the error of nft. */
CC_YIELDS CC_MUST_USE int vk_firewall_allow_resolved(struct vk_firewall *firewall, uint32_t source, uint64_t serial,
                                                     const struct vk_resolved *items, size_t count, struct cc_err *err);

/* Whether a domain list can open the address: it is not private, link-local, multicast, metadata or a host's. */
bool vk_firewall_is_public(const struct vk_firewall *firewall, uint32_t address);

#endif

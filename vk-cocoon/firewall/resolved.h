/* What the DNS forwarder needs of the firewall. Addresses are IPv4 in host byte order. */
#ifndef VK_FIREWALL_RESOLVED_H
#define VK_FIREWALL_RESOLVED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/pod.h"
#include "base/attributes.h"
#include "base/error.h"
#include "policy/addresses.h"

#define VK_RESOLVED_TIMEOUT_S 300 /* for new connections, renewed in its last 2 minutes; open ones outlive it */
#define VK_RESOLVED_MAX 1024      /* addresses and ports of one guest; the oldest make room */

struct vk_firewall;

/* One address of a guest. The pointers are borrowed until the next yield. */
struct vk_firewall_client {
    uint32_t address;
    int port; /* the index of its bridge port */
    const char *vm_name;
    const struct cc_pod *pod; /* NULL = the VM has none, or the caller is the standby */
    const char *namespace;    /* NULL = the VM has no pod */
    const char *domains;      /* the list that the rules are made for; NULL = none */
    uint64_t serial;          /* changes with the guest's pod and with its domain list */
    bool may_reach_public;    /* false: enforced policies allow it no public address */
    bool may_use_dns;         /* false: enforced policies neither name UDP port 53 nor allow it to a public address */
    /* False: a domain list or its policies limit its names, and no policy allows it a private address. */
    bool may_resolve_services;
};
/* False when no guest is bound to that source address. */
bool vk_firewall_find_client(const struct vk_firewall *firewall, uint32_t source, struct vk_firewall_client *ret);
typedef CC_NO_YIELD void (*vk_firewall_client_fn)(void *ctx, const struct vk_firewall_client *client);
void vk_firewall_each_client(const struct vk_firewall *firewall, vk_firewall_client_fn on_client, void *ctx);

struct vk_resolved {
    uint32_t address;
    uint16_t port; /* TCP and UDP */
};
/* What one response opens. All is borrowed. */
struct vk_resolution {
    const char *name; /* one that the list allows */
    const struct vk_resolved *items;
    size_t count;
};
/* Returns once the kernel lets the guest at `source` connect to these. Private addresses and those of hosts stay
 * closed. They close early when the list no longer allows the name. CONFLICT: the serial is outdated. LIMIT:
 * count is above VK_RESOLVED_MAX. Otherwise the error of nft. */
CC_YIELDS CC_MUST_USE int vk_firewall_allow_resolved(struct vk_firewall *firewall, uint32_t source, uint64_t serial,
                                                     struct vk_resolution resolution, struct cc_err *err);

/* What no domain list opens: private, link-local, multicast and metadata addresses, and the hosts'. Borrowed until the
 * next yield. */
const struct cc_addresses *vk_firewall_private_addresses(const struct vk_firewall *firewall);

#endif

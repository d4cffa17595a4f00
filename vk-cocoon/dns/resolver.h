/* Resolves one query for one guest, and has the firewall open what its domain list allows. */
#ifndef VK_DNS_RESOLVER_H
#define VK_DNS_RESOLVER_H

#include "dns/clients.h"
#include "dns/servers.h"
#include "dns/upstream.h"

/* Short, because a guest's cache must not outlast the addresses that its response has opened. */
#define VK_DNS_TTL_S 10
#define VK_DNS_ADDRESSES_MAX 32 /* opened by one response; the guest is not told the others */

struct vk_dns_resolver {
    struct vk_dns_clients clients;
    const struct vk_dns_servers *servers;
    struct vk_dns_upstream cluster, others;
    /* A guest can make a query time out, so that only raises a suspicion, which a query of our own then checks. */
    bool is_cluster_suspect, is_cluster_probed, is_cluster_silent;
};

/* client: found since the last yield. When this returns, the guest can connect to the addresses of a listed name. A
 * denial gives NXDOMAIN and a failure SERVFAIL, each with a Warning. The response lives in the arena. */
CC_YIELDS struct vk_dns_response vk_dns_resolve(struct vk_dns_resolver *resolver, const struct vk_dns_client *client,
                                                const struct vk_dns_query *query, struct cc_arena *arena);

#endif

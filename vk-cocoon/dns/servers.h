/* The name servers that the node asks for its guests. All are the administrator's: those in the agent's settings, in
 * its pod's resolv.conf, or in the host's. Nothing yields. */
#ifndef VK_DNS_SERVERS_H
#define VK_DNS_SERVERS_H

#include "network/guest_options.h"

#define VK_DNS_RESOLV_CONF_BYTES_MAX 8192 /* the rest of the file is ignored */
#define VK_DNS_SEARCH_MAX 32              /* domains, as in a pod */

struct vk_dns_servers {
    struct vk_destinations cluster; /* empty = guests do not resolve Services */
    const char *cluster_domain;     /* NULL if `cluster` is empty */
    struct cc_strlist search;       /* the domains outside the cluster that a pod on this host searches */
    struct vk_destinations others;  /* VK_GUEST_DNS_UPSTREAMS, or else the host's */
    /* Names outside the cluster go to `cluster` too, and to `others` only while that does not respond. */
    bool asks_cluster_first;
};

/* The "/" of the host, and of the agent's pod; pod is NULL if the agent runs in none. */
struct vk_dns_roots {
    const char *host, *pod;
};
/* Only IPv4 servers count. The result borrows from the options and lives in the arena. */
struct vk_dns_servers vk_dns_servers_find(const struct vk_guest_network_options *options, struct vk_dns_roots roots,
                                          struct cc_arena *arena);

/* Reads the host's servers again, which DHCP may have changed. A file without any changes nothing. */
void vk_dns_servers_refresh(struct vk_dns_servers *servers, const struct vk_guest_network_options *options,
                            struct vk_dns_roots roots);

/* The servers that a guest can ask without the forwarder, as a value for COCOON_DNS, in the arena. If there is none,
 * it is the guest's own loopback address, because an empty value selects the runtime's public servers. */
const char *vk_dns_servers_for_guests(const struct vk_guest_network_options *options, struct vk_dns_roots roots,
                                      struct cc_arena *arena);

#endif

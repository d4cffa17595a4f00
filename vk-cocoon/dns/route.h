/* Decides where a guest's query may go. Pure. */
#ifndef VK_DNS_ROUTE_H
#define VK_DNS_ROUTE_H

#include "base/strmap.h"
#include "dns/message.h"
#include "meta/egress.h"

struct vk_dns_rights {
    const struct cc_egress *list; /* NULL = the guest has none */
    bool policies_allow;          /* names outside the cluster */
    bool may_resolve_services;
    const char *namespace;      /* NULL only without may_resolve_services */
    const char *cluster_domain; /* NULL = there is no cluster DNS */
    struct cc_strlist search;   /* further domains, outside the cluster */
};

enum vk_dns_action {
    VK_DNS_DENY_UNLISTED,
    VK_DNS_DENY_BY_POLICY,
    VK_DNS_NO_SUCH_NAME,
    VK_DNS_NO_RECORDS,
    VK_DNS_FORWARD,
    VK_DNS_FORWARD_AND_OPEN, /* the firewall opens the response's public addresses */
};

struct vk_dns_route {
    struct cc_strlist cluster_names; /* asked of the cluster's DNS in this order, until one exists */
    enum vk_dns_action otherwise;
};

/* The result lives in the arena. */
struct vk_dns_route vk_dns_route_of(const struct vk_dns_rights *rights, const struct vk_dns_query *query,
                                    struct cc_arena *arena);

#endif

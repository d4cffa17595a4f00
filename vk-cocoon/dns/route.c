#include "dns/route.h"

#include "base/text.h"

#define POD_NDOTS 5

/* AAAA and HTTPS records would lead a guest to addresses that the firewall does not open. */
static bool is_forwarded(uint16_t type) {
    return type == ns_t_a || type == ns_t_cname || type == ns_t_mx || type == ns_t_ptr || type == ns_t_srv ||
           type == ns_t_txt;
}

static bool is_reverse(const char *name) {
    return cc_text_ends_with(name, ".in-addr.arpa") || cc_text_ends_with(name, ".ip6.arpa");
}

static enum vk_dns_action action_of(const struct vk_dns_rights *rights, const struct vk_dns_query *query) {
    bool is_unlisted = rights->list && !cc_egress_allows(rights->list, query->name);

    /* Programs such as sshd make reverse queries unasked, which are not worth a Warning. */
    if ((is_unlisted || !rights->policies_allow) && is_reverse(query->name))
        return VK_DNS_NO_SUCH_NAME;
    if (is_unlisted)
        return VK_DNS_DENY_UNLISTED;
    if (!rights->policies_allow)
        return VK_DNS_DENY_BY_POLICY;
    if (!rights->list)
        return VK_DNS_FORWARD;
    return is_forwarded(query->type) ? VK_DNS_FORWARD_AND_OPEN : VK_DNS_NO_RECORDS;
}

/* Guests have no search domains, so those of a pod are applied here. */
static void add_search(const struct vk_dns_rights *rights, const char *name, struct cc_arena *arena,
                       struct vk_dns_route *route) {
    struct cc_strlist *into = &route->cluster_names;
    size_t dots = 0;

    for (const char *at = name; *at; at++)
        dots += *at == '.';
    if (dots >= POD_NDOTS)
        return;
    cc_strlist_add(into, arena,
                   cc_arena_printf(arena, "%s.%s.svc.%s", name, rights->namespace, rights->cluster_domain));
    if (dots > 0)
        cc_strlist_add(into, arena, cc_arena_printf(arena, "%s.svc.%s", name, rights->cluster_domain));
    /* These names leave the cluster. */
    for (size_t i = 0; route->otherwise == VK_DNS_FORWARD && i < rights->search.count; i++)
        cc_strlist_add(into, arena, cc_arena_printf(arena, "%s.%s", name, rights->search.items[i]));
}

struct vk_dns_route vk_dns_route_of(const struct vk_dns_rights *rights, const struct vk_dns_query *query,
                                    struct cc_arena *arena) {
    struct vk_dns_route route = {.otherwise = action_of(rights, query)};
    const char *name = query->name;

    /* An escaped dot could make a name outside the cluster's domain look like one inside it. */
    if (!rights->cluster_domain || !rights->may_resolve_services || !cc_egress_name_is_valid(name))
        return route;
    if (cc_text_ends_with(name, ".svc") || cc_text_ends_with(name, ".pod"))
        name = cc_arena_printf(arena, "%s.%s", name, rights->cluster_domain);
    if (cc_text_ends_with(name, cc_arena_printf(arena, ".%s", rights->cluster_domain))) {
        cc_strlist_add(&route.cluster_names, arena, name);
        route.otherwise = VK_DNS_NO_SUCH_NAME;
    } else if (is_reverse(name)) {
        /* The cluster's DNS forwards the reverse names that it does not know. */
        if (route.otherwise == VK_DNS_FORWARD)
            cc_strlist_add(&route.cluster_names, arena, name);
    } else if (!rights->list || route.otherwise == VK_DNS_DENY_UNLISTED) {
        /* A listed name is not searched, so a Service "example" in a namespace "com" cannot capture it. */
        add_search(rights, name, arena, &route);
    }
    return route;
}

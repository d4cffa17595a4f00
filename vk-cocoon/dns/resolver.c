#include "dns/resolver.h"

#include "base/text.h"
#include "dns/route.h"

struct lookup {
    struct vk_dns_resolver *resolver;
    uint32_t source;
    uint64_t serial;
    const struct vk_dns_query *query;
    struct cc_arena *arena;
    struct vk_dns_response response;
    struct cc_err cluster_failure; /* code 0 = there was none */
    bool has_other_types;          /* a search domain has the name, but no record of this type */
};

/* NULL when the guest has left, or its list has changed, since the query arrived. */
static struct vk_dns_client *client_of(const struct lookup *lookup) {
    struct vk_dns_client *client = vk_dns_clients_find(&lookup->resolver->clients, lookup->source);

    return client && client->guest.serial == lookup->serial ? client : NULL;
}

CC_YIELDS static int ask_cluster(struct lookup *lookup, const char *name, struct cc_err *err) {
    int rc = vk_dns_upstream_ask(&lookup->resolver->cluster, name, lookup->query->type, lookup->arena,
                                 &lookup->response, err);

    lookup->resolver->is_cluster_suspect |= rc == CC_TIMEOUT;
    return rc;
}

/* One lookup at a time waits for the check, so that a silent server does not hold up all others. */
CC_YIELDS static bool is_cluster_silent(struct lookup *lookup) {
    struct vk_dns_resolver *resolver = lookup->resolver;

    if (resolver->is_cluster_suspect && !resolver->is_cluster_probed) {
        const char *name =
            cc_arena_printf(lookup->arena, "kubernetes.default.svc.%s", resolver->servers->cluster_domain);

        resolver->is_cluster_probed = true;
        resolver->is_cluster_silent = vk_dns_upstream_ask(&resolver->cluster, name, ns_t_a, lookup->arena,
                                                          &lookup->response, &(struct cc_err){0}) == CC_TIMEOUT;
        resolver->is_cluster_suspect = resolver->is_cluster_silent;
        resolver->is_cluster_probed = false;
    }
    return resolver->is_cluster_silent;
}

/* NOT_FOUND when none of the names exists. Outside the cluster, a zone may have no record for any name that it lacks.
 */
CC_YIELDS static int search_cluster(struct lookup *lookup, const struct cc_strlist *names, struct cc_err *err) {
    for (size_t i = 0; i < names->count; i++) {
        int rc = ask_cluster(lookup, names->items[i], err);
        if (rc != 0)
            return rc;
        if (lookup->response.code != ns_r_noerror)
            continue;
        vk_dns_response_flatten(&lookup->response, lookup->query, VK_DNS_TTL_S);
        if (lookup->response.count > 0 || cc_text_ends_with(names->items[i], lookup->resolver->servers->cluster_domain))
            return 0;
        lookup->has_other_types = true;
    }
    return CC_NOT_FOUND;
}

/* Whoever controls a listed name must not be able to point it into the cluster. */
static void keep_public(struct vk_dns_guests guests, struct vk_dns_response *response) {
    size_t kept = 0;

    for (size_t i = 0; i < response->count && kept < VK_DNS_ADDRESSES_MAX; i++)
        if (guests.ops->is_public(guests.ctx, vk_dns_record_address(&response->records[i])))
            response->records[kept++] = response->records[i];
    response->count = kept;
}

static size_t ports_of(const struct cc_egress *list, const char *name, uint16_t *ret) {
    size_t count = 0;

    for (const struct cc_egress_domain *domain = list->domains; domain < list->domains + list->count; domain++) {
        if (!cc_egress_domain_matches(domain, name))
            continue;
        for (size_t i = 0; i < domain->port_count; i++) {
            size_t at = 0;
            while (at < count && ret[at] != domain->ports[i])
                at++;
            if (at == count)
                ret[count++] = domain->ports[i];
        }
    }
    return count;
}

CC_YIELDS static int open_addresses(struct lookup *lookup, struct cc_err *err) {
    struct vk_dns_guests guests = lookup->resolver->clients.guests;
    struct vk_dns_response *response = &lookup->response;
    const struct vk_dns_client *client = client_of(lookup);
    uint16_t ports[CC_EGRESS_DOMAINS_MAX * CC_EGRESS_PORTS_MAX];

    if (!client)
        return cc_err_set(err, CC_CONFLICT, "the domain list has changed");
    keep_public(guests, response);
    if (response->count == 0)
        return cc_err_set(err, CC_DENIED, "it has no public address, and spec.egress.domains opens no others");
    size_t port_count = ports_of(client->list, lookup->query->name, ports), count = 0;
    if (response->count * port_count > VK_RESOLVED_MAX)
        return cc_err_set(err, CC_LIMIT, "it has more than %d pairs of address and port", VK_RESOLVED_MAX);
    struct vk_resolved *items = CC_ARENA_ARRAY(lookup->arena, struct vk_resolved, response->count * port_count);
    for (size_t i = 0; i < response->count; i++)
        for (size_t j = 0; j < port_count; j++)
            items[count++] = (struct vk_resolved){vk_dns_record_address(&response->records[i]), ports[j]};
    return guests.ops->allow(guests.ctx, lookup->source, lookup->serial,
                             (struct vk_resolution){lookup->query->name, items, count}, err);
}

/* The cluster's DNS may know the name better than the host's servers do, or alone. So they stand in only while it does
 * not respond, and cannot prove that a name does not exist. */
CC_YIELDS static int forward(struct lookup *lookup, struct cc_err *err) {
    struct vk_dns_resolver *resolver = lookup->resolver;
    const struct vk_dns_query *query = lookup->query;
    struct cc_err *failure = &lookup->cluster_failure;
    int rc = CC_UNAVAILABLE;

    if (resolver->servers->asks_cluster_first && (failure->code == 0 || failure->code == CC_PROTOCOL)) {
        rc = ask_cluster(lookup, query->name, err);
        if (rc == CC_PROTOCOL || rc == CC_CANCELED)
            return rc;
        if (rc != 0)
            *failure = *err;
    }
    if (rc != 0)
        rc = vk_dns_upstream_ask(&resolver->others, query->name, query->type, lookup->arena, &lookup->response, err);
    if (rc == 0 && lookup->response.code == ns_r_nxdomain && failure->code != 0)
        rc = (*err = *failure).code;
    /* musl discards a name's addresses if its query for the other family gets NXDOMAIN. */
    if (rc == 0 && lookup->response.code == ns_r_nxdomain && lookup->has_other_types)
        lookup->response = (struct vk_dns_response){.code = ns_r_noerror};
    return rc;
}

CC_YIELDS static int act(struct lookup *lookup, enum vk_dns_action action, struct cc_err *err) {
    const struct vk_dns_query *query = lookup->query;

    switch (action) {
    case VK_DNS_DENY_UNLISTED:
        return cc_err_set(err, CC_DENIED, "it is not in spec.egress.domains; a Service needs an egress policy instead");
    case VK_DNS_DENY_BY_POLICY:
        return cc_err_set(err, CC_DENIED, "the pod's NetworkPolicies do not allow this egress");
    case VK_DNS_NO_SUCH_NAME:
    case VK_DNS_NO_RECORDS:
        lookup->response = (struct vk_dns_response){.code = action == VK_DNS_NO_RECORDS ? ns_r_noerror : ns_r_nxdomain};
        return 0;
    case VK_DNS_FORWARD:
    case VK_DNS_FORWARD_AND_OPEN:
        break;
    }
    int rc = forward(lookup, err);
    if (rc != 0 || action == VK_DNS_FORWARD)
        return rc;
    /* A caching resolver in the guest would ask for the target of a CNAME, which is not listed. */
    vk_dns_response_flatten(&lookup->response, query, VK_DNS_TTL_S);
    return query->type == ns_t_a && lookup->response.count > 0 ? open_addresses(lookup, err) : 0;
}

static void report(const struct lookup *lookup, int rc, const struct cc_err *err) {
    const struct vk_dns_clients *clients = &lookup->resolver->clients;
    struct vk_dns_client *client = client_of(lookup);
    const char *name = lookup->query->name;

    if (!client || rc == CC_CANCELED)
        return;
    /* Event DNSLookupFailed (Warning, Pod): The node cannot resolve a name for a guest, or cannot open its
     * addresses. */
    if (rc == CC_DENIED)
        vk_dns_client_warn(clients, client, "EgressDenied", "denied the name \"%.253s\": %s", name, err->msg);
    else
        vk_dns_client_warn(clients, client, "DNSLookupFailed", "cannot resolve \"%.253s\": %s", name, err->msg);
}

struct vk_dns_response vk_dns_resolve(struct vk_dns_resolver *resolver, const struct vk_dns_client *client,
                                      const struct vk_dns_query *query, struct cc_arena *arena) {
    struct lookup lookup = {
        .resolver = resolver, .source = client->source, .serial = client->guest.serial, .query = query, .arena = arena};
    struct vk_dns_rights rights = {
        .list = client->list,
        .policies_allow = client->list ? client->guest.may_reach_public : client->guest.may_use_dns,
        .may_resolve_services = client->guest.may_resolve_services,
        .namespace = client->guest.namespace,
        .cluster_domain = resolver->servers->cluster_domain,
        .search = resolver->servers->search,
    };
    struct vk_dns_route route = vk_dns_route_of(&rights, query, arena);
    struct cc_err err = {0};
    bool is_forwarded = route.otherwise == VK_DNS_FORWARD || route.otherwise == VK_DNS_FORWARD_AND_OPEN;
    bool needs_cluster = route.cluster_names.count > 0 || resolver->servers->asks_cluster_first;
    int rc = is_forwarded && needs_cluster && is_cluster_silent(&lookup)
                 ? cc_err_set(&err, CC_TIMEOUT, "the cluster's DNS does not respond")
                 : search_cluster(&lookup, &route.cluster_names, &err);

    if (rc != 0 && rc != CC_NOT_FOUND)
        lookup.cluster_failure = err;
    /* Public names still resolve while the cluster's DNS is down. */
    if (rc == CC_NOT_FOUND || (rc != 0 && is_forwarded))
        rc = act(&lookup, route.otherwise, &err);
    if (rc == 0)
        return lookup.response;
    report(&lookup, rc, &err);
    if (rc != CC_DENIED)
        return (struct vk_dns_response){.code = ns_r_servfail};
    /* musl ignores REFUSED, and waits for its timeout. */
    return (struct vk_dns_response){.code = ns_r_nxdomain};
}

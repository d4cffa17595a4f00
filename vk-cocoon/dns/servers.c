#include "dns/servers.h"

#include <arpa/nameser.h>
#include <ctype.h>
#include <netinet/in.h>
#include <resolv.h>
#include <string.h>

#include "base/text.h"
#include "firewall/script.h"
#include "meta/egress.h"
#include "policy/addresses.h"
#include "runtime/host_files.h"

#define RESOLV_CONF "/etc/resolv.conf"
#define RESOLVED_UPSTREAMS "/run/systemd/resolve/resolv.conf" /* the servers behind systemd's loopback address */
#define BLANKS " \t\r"
#define SERVICES "svc."

struct resolv_conf {
    struct vk_destinations servers;
    struct cc_strlist search;
};

static struct cc_strlist read_domains(char *words, struct cc_arena *arena) {
    struct cc_strlist domains = {0};

    while (words && domains.count < VK_DNS_SEARCH_MAX) {
        char *domain = strsep(&words, BLANKS);

        for (char *at = domain; *at; at++)
            *at = (char)tolower((unsigned char)*at);
        if (cc_text_ends_with(domain, "."))
            domain[strlen(domain) - 1] = '\0';
        if (cc_egress_name_is_valid(domain))
            cc_strlist_add_unique(&domains, arena, domain);
    }
    return domains;
}

static struct resolv_conf read_resolv_conf(const char *root, const char *path, struct cc_arena *arena) {
    struct resolv_conf conf = {.servers.items = CC_ARENA_ARRAY(arena, struct vk_destination, MAXNS)};
    char *rest = cc_arena_alloc(arena, VK_DNS_RESOLV_CONF_BYTES_MAX);

    if (!root || vk_host_read(root, path, rest, VK_DNS_RESOLV_CONF_BYTES_MAX) == 0)
        return conf;
    while (rest) {
        char *line = strsep(&rest, "\n");
        char *words = strsep(&line, "#;");
        const char *keyword = strsep(&words, BLANKS);

        if (!words)
            continue;
        words += strspn(words, BLANKS);
        if (cc_text_equal(keyword, "search")) {
            conf.search = read_domains(words, arena);
        } else if (cc_text_equal(keyword, "nameserver") && conf.servers.count < MAXNS) {
            uint32_t address = cc_address_parse(strsep(&words, BLANKS));

            if (address != 0)
                conf.servers.items[conf.servers.count++] = (struct vk_destination){address, address, NS_DEFAULTPORT};
        }
    }
    return conf;
}

/* A kubelet that knows the cluster's DNS begins the list with NAMESPACE.svc.DOMAIN, svc.DOMAIN and DOMAIN. Otherwise it
 * gives the pod the host's file. NULL in that case. */
static const char *cluster_domain_of(const struct cc_strlist *search) {
    bool is_kubelets = search->count >= 3 && cc_text_starts_with(search->items[1], SERVICES) &&
                       cc_text_equal(search->items[1] + strlen(SERVICES), search->items[2]);

    return is_kubelets ? search->items[2] : NULL;
}

struct vk_dns_servers vk_dns_servers_find(const struct vk_guest_network_options *options, struct vk_dns_roots roots,
                                          struct cc_arena *arena) {
    struct resolv_conf pod = read_resolv_conf(roots.pod, RESOLV_CONF, arena);
    const char *pod_domain = cluster_domain_of(&pod.search);
    struct vk_dns_servers servers = {.cluster = options->cluster_dns, .others = options->dns_upstreams};

    if (servers.cluster.count == 0 && pod_domain)
        servers.cluster = pod.servers;
    if (servers.cluster.count > 0)
        servers.cluster_domain = cc_text_or(options->cluster_domain, cc_text_or(pod_domain, "cluster.local"));
    for (size_t i = 3; pod_domain && i < pod.search.count; i++)
        cc_strlist_add(&servers.search, arena, pod.search.items[i]);
    if (servers.others.count > 0)
        return servers;
    servers.asks_cluster_first = servers.cluster.count > 0;
    servers.others = read_resolv_conf(roots.host, RESOLV_CONF, arena).servers;
    return servers;
}

void vk_dns_servers_refresh(struct vk_dns_servers *servers, const struct vk_guest_network_options *options,
                            struct vk_dns_roots roots) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (options->dns_upstreams.count > 0)
        return;
    struct vk_destinations found = read_resolv_conf(roots.host, RESOLV_CONF, &arena).servers;

    if (found.count == 0)
        return;
    memcpy(servers->others.items, found.items, found.count * sizeof *found.items); /* both have MAXNS places */
    servers->others.count = found.count;
}

static const char *list_reachable(struct vk_destinations servers, struct cc_arena *arena) {
    const char *list = NULL;

    for (size_t i = 0; i < servers.count; i++) {
        uint32_t address = servers.items[i].first;

        if (address >> IN_CLASSA_NSHIFT != IN_LOOPBACKNET && servers.items[i].port == NS_DEFAULTPORT)
            list = cc_arena_printf(arena, "%s%s" VK_DOTTED, cc_text_or(list, ""), list ? "," : "", VK_OCTETS(address));
    }
    return list;
}

const char *vk_dns_servers_for_guests(const struct vk_guest_network_options *options, struct vk_dns_roots roots,
                                      struct cc_arena *arena) {
    struct vk_dns_servers servers = vk_dns_servers_find(options, roots, arena);
    const char *list = servers.asks_cluster_first ? list_reachable(servers.cluster, arena) : NULL;

    if (!list)
        list = list_reachable(servers.others, arena);
    if (!list)
        list = list_reachable(read_resolv_conf(roots.host, RESOLVED_UPSTREAMS, arena).servers, arena);
    return cc_text_or(list, "127.0.0.1");
}

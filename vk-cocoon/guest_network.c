#include "guest_network.h"

#include "base/alloc.h"
#include "base/text.h"

CC_NO_YIELD static void set_condition(void *ctx, bool is_ready, const char *reason, const char *message) {
    struct vk_guest_network *network = ctx;

    network->condition = (struct vk_node_condition){is_ready ? "True" : "False", reason, message};
}

CC_NO_YIELD static void update_dns(void *ctx) {
    const struct vk_guest_network *network = ctx;

    vk_dns_service_update(network->dns);
}

CC_NO_YIELD static void resolve_names(void *ctx, uint32_t source) {
    const struct vk_guest_network *network = ctx;

    vk_dns_refresh(vk_dns_service_forwarder(network->dns), source);
}

CC_NO_YIELD static void report_denial(void *ctx, uint32_t source, const char *message) {
    const struct vk_guest_network *network = ctx;

    vk_dns_report_denial(vk_dns_service_forwarder(network->dns), source, message);
}

CC_NO_YIELD static void set_proxy_clients(void *ctx, const struct vk_proxy_client *clients, size_t count) {
    const struct vk_guest_network *network = ctx;

    if (network->credentials)
        vk_credentials_set_clients(network->credentials, clients, count);
}

CC_YIELDS static int admit(void *firewall, struct vk_admission admission, struct cc_err *err) {
    return vk_firewall_admit(firewall, admission, err);
}

CC_NO_YIELD static void notice_nodes(void *firewall) {
    vk_firewall_notice_nodes(firewall);
}

CC_YIELDS static bool open_dns(struct vk_guest_network *network) {
    struct cc_err err = {0};
    int rc = vk_dns_service_open(&network->dns_options, &network->dns, &err);

    if (rc != CC_CANCELED)
        vk_firewall_set_dns(network->firewall, rc == 0 ? NULL : &err);
    return rc == 0;
}

CC_YIELDS static void retry_dns(void *network) {
    for (bool is_open = false; !is_open && cc_sleep_ms(VK_DNS_OPEN_RETRY_MS, NULL) == 0;)
        is_open = open_dns(network);
}

void vk_guest_network_choose_dns(const struct vk_guest_network_options *options,
                                 const struct vk_host_namespaces_options *namespaces) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    char *host cc_cleanup(cc_free_p) = namespaces ? vk_host_path(namespaces, "/") : NULL;
    struct vk_dns_roots roots = {.host = cc_text_or(host, "/"), .pod = namespaces ? "/" : NULL};

    if (options->mode == VK_GUEST_NETWORK_OFF && cc_text_is_empty(getenv("COCOON_DNS")))
        setenv("COCOON_DNS", vk_dns_servers_for_guests(options, roots, &arena), true);
}

void vk_guest_network_open(struct vk_guest_network *network, struct cc_loop *loop, struct vk_peer_nodes *nodes,
                           struct vk_firewall_options firewall) {
    firewall.nodes = vk_peer_nodes_cache(nodes);
    firewall.on_status = set_condition;
    firewall.on_clients = update_dns;
    firewall.on_names = resolve_names;
    firewall.on_denied = report_denial;
    firewall.on_proxy_clients = set_proxy_clients;
    firewall.ctx = network;
    network->firewall = vk_firewall_new(loop, &firewall);
    network->credentials =
        vk_credentials_new(loop, &(struct vk_credentials_options){firewall.settings, firewall.kube, admit,
                                                                  network->firewall, network->namespaces});
    network->adds_credentials = !vk_credentials_why_unsupported(network->credentials);
    if (firewall.settings->mode == VK_GUEST_NETWORK_OFF)
        return;
    network->dns_options =
        (struct vk_dns_service_options){.loop = loop,
                                        .firewall = network->firewall,
                                        .events = firewall.events,
                                        .network = firewall.settings,
                                        .roots = {.host = network->host_root, .pod = network->namespaces ? "/" : NULL},
                                        .namespaces = network->namespaces};
    if (!open_dns(network))
        network->dns_opener = cc_fiber_start(loop, "dns retry", retry_dns, network);
    network->nodes = nodes;
    vk_peer_nodes_on_addresses(nodes, notice_nodes, network->firewall);
}

void vk_guest_network_close(struct vk_guest_network *network) {
    if (network->nodes)
        vk_peer_nodes_on_addresses(cc_take(network->nodes), NULL, NULL);
    vk_credentials_free(cc_take(network->credentials));
    cc_fiber_join_p(&network->dns_opener);
    vk_dns_service_stop(network->dns);
    vk_firewall_free(cc_take(network->firewall));
    vk_dns_service_free(cc_take(network->dns));
}

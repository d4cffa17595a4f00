/* The base chains of the inet table, and what holds for every guest. They run after kube-proxy's DNAT. Established
 * connections get no shortcut, so a change applies to them in the same transaction. */
#include "firewall/proxied.h"
#include "firewall/render.h"

#define ICMP_ERRORS "meta l4proto icmp ct state related accept"
#define FLOW "ip saddr . ip daddr . meta l4proto . th dport"
#define DENIAL_RATE "limit rate 1/second burst 10 packets"

static void chain(struct vk_render *render, const char *name, const char *hook) {
    vk_render_chain(render, VK_TABLE_INET, name, hook);
}

/* Guests send multicast of their own accord, and no setting allows it, so it is only counted. */
static void render_counters(struct vk_render *render) {
    const char *flows = cc_arena_printf(&render->arena, FLOW "; flags dynamic,timeout; timeout %ds", VK_DENIAL_KEPT_S);

    for (int i = 0; i < CC_DIRECTIONS; i++)
        vk_script_set(render->script, VK_TABLE_INET, vk_denial_rate_sets[i], "ip daddr; " DENIAL_RATE, 0);
    for (int i = 0; i < VK_FORGED; i++) {
        const char *guest = i % CC_DIRECTIONS == CC_EGRESS ? "saddr" : "daddr";

        vk_script_set(render->script, VK_TABLE_INET, vk_counter_sets[i], "ip daddr; counter", 0);
        vk_script_set(render->script, VK_TABLE_INET, vk_denial_sets[i], flows, 0);
        VK_RULE(render, "ip %s @%s", guest, vk_counter_sets[i]);
        VK_RULE(render, "ip daddr != 224.0.0.0-255.255.255.255 " FLOW " != @%s ip %s @%s add @%s { " FLOW " }",
                vk_denial_sets[i], guest, vk_denial_rate_sets[i % CC_DIRECTIONS], vk_denial_sets[i]);
        if (i < VK_AUDITED_INGRESS)
            VK_RULE(render, "drop");
        chain(render, vk_counter_sets[i], NULL);
    }
}

/* Checked before DNAT, which a metadata proxy uses, and after it, since users choose a Service's endpoints. */
static void render_metadata(struct vk_render *render) {
    const struct vk_destinations *metadata = &render->model->settings->metadata;

    VK_RULE(render, "ct direction reply return");
    for (size_t i = 0; i < metadata->count; i++)
        VK_RULE(render, "ip daddr %s goto closed_metadata",
                vk_render_range(render, metadata->items[i].first, metadata->items[i].last));
    chain(render, "metadata", NULL);
    VK_RULE(render, "ip saddr @guests goto metadata");
    chain(render, "before_dnat", "type filter hook prerouting priority -120");
}

static void render_input(struct vk_render *render, const char *hosts) {
    const struct vk_model *model = render->model;

    VK_RULE(render, "udp sport 68 udp dport 67 accept");
    VK_RULE(render, "%s %s", render->agent_ports, vk_render_denial(render, CC_EGRESS, true));
    VK_RULE(render, "jump metadata");
    VK_RULE(render, "jump closed_host");
    VK_RULE(render, "ip saddr vmap @egress");
    chain(render, "to_this_host", NULL);

    if (vk_model_needs_proxy_rules(model))
        VK_RULE(render, "tcp dport %d jump " VK_CHAIN_TO_PROXY, VK_PROXY_PORT);
    VK_STAMP(render, "ip saddr @guests", VK_STAMP_INET);
    VK_RULE(render, "iif lo accept");
    VK_RULE(render, "ct direction reply accept");
    VK_RULE(render, ICMP_ERRORS);
    if (model->dns_port != 0) {
        VK_RULE(render, VK_TCP_OR_UDP " th dport %u ip saddr @guests ct status dnat accept", model->dns_port);
        VK_RULE(render, VK_TCP_OR_UDP " th dport %u drop", model->dns_port);
    }
    VK_RULE(render, "ip saddr @guests goto to_this_host");
    /* Other hosts keep their guests from the Node's address, but do not know those of its bridges. */
    VK_RULE(render, "%s ip daddr %s ip daddr != %s fib daddr . iif type != local drop", render->agent_ports,
            vk_render_addresses(render, model->gateways), hosts);
    /* After IPVS, at 99, has taken a Service's packets, or has redirected them to a port of this host. */
    chain(render, "input", "type filter hook input priority 101");
}

static void render_to_others(struct vk_render *render, const char *hosts) {
    VK_RULE(render, "ip daddr 255.255.255.255 udp sport 68 udp dport 67 accept");
    VK_RULE(render, "ip daddr %s %s %s", hosts, render->agent_ports, vk_render_denial(render, CC_EGRESS, true));
    VK_RULE(render, "jump metadata");
    VK_RULE(render, "ip daddr %s jump closed_host", hosts);
    VK_RULE(render, "ip saddr vmap @egress_baseline");
    VK_RULE(render, "ip saddr vmap @egress");
    chain(render, "to_others", NULL);
}

static void write_egress(struct vk_render *render) {
    VK_RULE(render, ICMP_ERRORS);
    vk_render_listed_egress(render);
    VK_RULE(render, "ct direction reply ip daddr vmap @egress_replies");
    VK_RULE(render, "ct direction reply accept");
    VK_RULE(render, "ip saddr @guests goto to_others");
}

static void write_ingress(struct vk_render *render) {
    VK_STAMP(render, "ip saddr @guests", VK_STAMP_INET);
    VK_STAMP(render, "ip daddr @guests", VK_STAMP_INET);
    VK_RULE(render, ICMP_ERRORS);
    VK_RULE(render, "ct direction reply ip saddr vmap @ingress_replies");
    VK_RULE(render, "ct direction reply accept");
    vk_render_listed_ingress(render);
    VK_RULE(render, "ip daddr vmap @ingress_baseline");
    VK_RULE(render, "ip daddr vmap @ingress");
}

static void skip_own_packets(struct vk_render *render) {
    VK_RULE(render, "meta nfproto != ipv4 accept");
    VK_RULE(render, "ip saddr != @guests ip daddr != @guests accept");
    VK_RULE(render, "fib saddr type local accept");
}

/* Two base chains on each hook, because a packet between two guests needs the verdicts of both. IPVS and transparent
 * proxies send other machines' packets through the output hook. */
static void render_transit(struct vk_render *render) {
    write_egress(render);
    chain(render, "forward_egress", "type filter hook forward priority -10");
    write_ingress(render);
    chain(render, "forward_ingress", "type filter hook forward priority -9");

    skip_own_packets(render);
    write_egress(render);
    chain(render, "output_egress", "type filter hook output priority -10");
    skip_own_packets(render);
    write_ingress(render);
    chain(render, "output_ingress", "type filter hook output priority -9");

    VK_STAMP(render, "ip daddr @guests", VK_STAMP_TO_BRIDGE);
    chain(render, "postrouting", "type filter hook postrouting priority 199");
}

void vk_render_hooks(struct vk_render *render) {
    const char *hosts = vk_render_addresses(render, render->model->hosts);

    /* A bridge hands frames for these link-local MACs to the host without any of its hooks. IP never uses them. */
    VK_RULE(render, "meta pkttype multicast ether daddr 01:80:c2:00:00:00-01:80:c2:00:00:0f drop");
    VK_RULE(render, "goto gate_in");
    chain(render, VK_CHAIN_PREROUTING, "type filter hook prerouting priority -450");
    render_counters(render);
    render_metadata(render);
    vk_render_dns(render);
    vk_render_closed(render);
    render_input(render, hosts);
    render_to_others(render, hosts);
    render_transit(render);
}

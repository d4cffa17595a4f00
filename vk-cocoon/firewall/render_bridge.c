/* The bridge table ties each guest's port to its MAC and address, so that the inet table can trust addresses. */
#include <netinet/ether.h>

#include "firewall/render.h"

static void chain(struct vk_render *render, const char *name, const char *hook) {
    vk_render_chain(render, VK_TABLE_BRIDGE, name, hook);
}

static void element(struct vk_render *render, const char *set, const char *key) {
    vk_script_element(render->script, VK_TABLE_BRIDGE, set, key, NULL, 0);
}

/* Fragments would hide their ports and types from these rules. */
static void render_ipv6(struct vk_render *render) {
    VK_RULE(render, "iif @" VK_SET_SEALED " drop");
    VK_RULE(render, "exthdr frag exists goto forged");
    VK_RULE(render, "icmpv6 type { nd-router-advert, nd-redirect } goto forged");
    VK_RULE(render, "ip6 saddr :: meta l4proto != ipv6-icmp goto forged");
    VK_RULE(render, "udp dport 546 goto forged");
    VK_RULE(render, "%s goto forged", render->agent_ports);
    VK_RULE(render, "ip6 daddr { fd00:ec2::254, fd00:ec2::23, fd20:ce::254, fe80::a9fe:a9fe } goto forged");
    VK_RULE(render, "accept");
    chain(render, "from_ipv6", NULL);
}

static void render_hooks(struct vk_render *render) {
    VK_RULE(render, "iif @%s", vk_counter_sets[VK_FORGED]);
    VK_RULE(render, "drop");
    chain(render, "forged", NULL);

    VK_RULE(render, "iif vmap @ports");
    VK_RULE(render, "iif != @" VK_SET_ADMITTED " goto " VK_CHAIN_GATE);
    chain(render, VK_CHAIN_PREROUTING, "type filter hook prerouting priority -310");

    /* The inet table has judged the packet by its destination, so that must be where it is delivered. */
    VK_RULE(render, "oif . ip daddr @destinations accept");
    VK_RULE(render, "ether type arp accept");
    VK_RULE(render, VK_DHCP_REPLY " accept");
    VK_RULE(render, "drop");
    chain(render, "unicast", NULL);

    VK_RULE(render, "jump gate_between");
    VK_RULE(render, "iif @" VK_SET_SEALED " oif @" VK_SET_BOUND " goto unicast");
    chain(render, "forward", "type filter hook forward priority -310");

    VK_STAMP(render, "oif @" VK_SET_BOUND, VK_STAMP_TO_PORT);
    VK_RULE(render, "oif @" VK_SET_SEALED " goto unicast");
    VK_RULE(render, "oif != @" VK_SET_ADMITTED " goto gate_to");
    chain(render, "postrouting", "type filter hook postrouting priority -310");
}

/* An eBPF program can redirect a packet straight to the bridge. DHCP servers do the same with a packet socket. */
static void render_output(struct vk_render *render) {
    if (vk_model_enforces(render->model)) {
        VK_RULE(render, "meta priority %x:%x accept", VK_HALVES(VK_STAMP_TO_BRIDGE));
        VK_RULE(render, VK_DHCP_REPLY " accept");
        VK_RULE(render, "oif @" VK_SET_SEALED " oif . ip daddr @destinations oif @%s drop",
                vk_counter_sets[VK_BYPASSED]);
    }
    chain(render, "output", "type filter hook output priority -310");
}

/* Nothing assigns IPv6 addresses, so a guest owns those whose interface identifier derives from its MAC (EUI-64). Only
 * Audit leaves a guest IPv6. It lets identifiers of other forms pass, which running guests may depend on. */
static void write_ipv6_source_rules(struct vk_render *render, const char *mac) {
    static const struct {
        const char *match, *header; /* in either header, the identifier starts at bit 128 */
    } claims[] = {
        {"ip6 saddr != ::", "nh"},
        {"icmpv6 type nd-neighbor-advert", "th"},
        {"ip6 saddr :: icmpv6 type nd-neighbor-solicit", "th"}, /* duplicate address detection */
    };
    struct ether_addr bytes = {0};

    ether_aton_r(mac, &bytes);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(claims); i++)
        VK_RULE(render, "%s @%s,152,16 0xfffe @%s,128,64 != 0x%02x%.2s%.2sfffe%.2s%.2s%.2s goto forged",
                claims[i].match, claims[i].header, claims[i].header, bytes.ether_addr_octet[0] ^ 2U, mac + 3, mac + 6,
                mac + 9, mac + 12, mac + 15);
}

static void write_source_rules(struct vk_render *render, const char *mac, const char *address, bool is_sealed) {
    /* cocoon-net keys its leases on the chaddr field. */
    const char *own_lease =
        cc_arena_printf(&render->arena, "@th,288,48 0x%.2s%.2s%.2s%.2s%.2s%.2s limit rate 5/second burst 20 packets",
                        mac, mac + 3, mac + 6, mac + 9, mac + 12, mac + 15);

    VK_RULE(render, "ether saddr != %s goto forged", mac);
    if (address) /* the bulk of the traffic, which the rules below would accept too */
        VK_RULE(render, "ether type ip ip saddr %s ip protocol tcp accept", address);
    if (!is_sealed)
        write_ipv6_source_rules(render, mac);
    VK_RULE(render, "ether type ip6 goto from_ipv6");
    VK_RULE(render, "ether type ip " VK_DHCP_DISCOVERY " %s accept", own_lease);
    if (address) {
        VK_RULE(render, "ether type ip ip saddr %s " VK_DHCP_REQUEST " %s accept", address, own_lease);
        VK_RULE(render, "udp dport 67-68 goto forged");
        VK_RULE(render, "ether type ip ip saddr %s accept", address);
        VK_RULE(render, "ether type arp arp saddr ether %s arp saddr ip %s accept", mac, address);
    }
    VK_RULE(render, "ether type arp arp saddr ether %s arp saddr ip 0.0.0.0 accept", mac);
    VK_RULE(render, "goto forged");
}

static void render_port(struct vk_render *render, const struct vk_firewall_guest *guest,
                        const struct vk_binding *binding) {
    const struct vk_port *port = vk_model_port(render->model, binding->port);
    const char *index = cc_arena_printf(&render->arena, "%d", binding->port);
    const char *name = cc_arena_printf(&render->arena, "port_%d", binding->port);
    const char *address = binding->address && !guest->disconnected_from
                              ? vk_render_range(render, binding->address, binding->address)
                              : NULL;
    bool is_sealed = guest->disconnected_from || vk_model_is_sealed(render->model, guest) ||
                     (!guest->pod && port && port->was_closed);

    VK_STAMP(render, "", VK_STAMP_FROM_PORT);
    if (guest->disconnected_from)
        VK_RULE(render, "drop");
    /* All guests share the forwarder's socket. */
    VK_RULE(render, "udp dport 53 limit rate over 1000/second burst 100 packets goto forged");
    write_source_rules(render, binding->mac, address, is_sealed);
    chain(render, name, NULL);
    vk_script_element(render->script, VK_TABLE_BRIDGE, "ports", index, name, 0);
    element(render, VK_SET_BOUND, index);
    element(render, VK_SET_MACS, binding->mac);
    for (int i = VK_FORGED; i < VK_COUNTERS; i++)
        element(render, vk_counter_sets[i], index);
    if (is_sealed)
        element(render, VK_SET_SEALED, index);
    if (address)
        element(render, "destinations", cc_arena_printf(&render->arena, "%s . %s", index, address));
}

void vk_render_bridge(struct vk_render *render) {
    vk_script_map(render->script, VK_TABLE_BRIDGE, "ports", "iif");
    vk_script_set(render->script, VK_TABLE_BRIDGE, VK_SET_ADMITTED, "iif", 0);
    vk_script_set(render->script, VK_TABLE_BRIDGE, VK_SET_BOUND, "iif", 0);
    vk_script_set(render->script, VK_TABLE_BRIDGE, VK_SET_SEALED, "iif", 0);
    for (int i = VK_FORGED; i < VK_COUNTERS; i++)
        vk_script_set(render->script, VK_TABLE_BRIDGE, vk_counter_sets[i], "iif; counter", 0);
    vk_script_set(render->script, VK_TABLE_BRIDGE, "destinations", "oif . ip daddr", 0);
    vk_script_set(render->script, VK_TABLE_BRIDGE, VK_SET_MACS, "ether saddr", 0);
    vk_render_gate(render);
    render_ipv6(render);
    render_hooks(render);
    render_output(render);
    VK_EACH_GUEST (guest, render->model) {
        VK_EACH_BINDING (binding, guest) {
            if (binding->port != 0)
                render_port(render, guest, binding);
        }
    }
}

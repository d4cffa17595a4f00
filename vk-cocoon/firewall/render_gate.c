/* The gate: while it is closed, a port of a guests' bridge that is not admitted has only DHCP.
 *
 * The tables outlive the agent, so they must leave the ports of other bridges alone. But not every kernel lets a rule
 * ask for a port's bridge (nft_meta_bridge). A port that the agent has not seen yet is therefore stopped where it meets
 * something that is known: another port, an address, or the bridge itself, which the inet table sees by name. */
#include "firewall/render.h"

#define GUARDED "guarded" /* the known ports of the guests' bridges */
#define FROM_NEW "iif != @" VK_SET_ADMITTED
#define TO_NEW "oif != @" VK_SET_ADMITTED
#define HAS_STAMP "meta priority %x:%x"

CC_NO_YIELD static void write_from(struct vk_render *render) {
    const struct vk_model *model = render->model;

    VK_STAMP(render, "", VK_STAMP_FROM_PORT);
    VK_RULE(render, VK_DHCP_DISCOVERY " limit rate 100/second burst 100 packets accept");
    VK_RULE(render, "%sdrop", model->gated.is_all ? "" : "iif @" GUARDED " ");
    VK_RULE(render, "ether saddr @" VK_SET_MACS " drop");
    for (size_t i = 0; i < model->bridges.count; i++) {
        const struct vk_link *bridge = &model->bridges.items[i];

        if (bridge->address != 0 && vk_model_is_gated(model, bridge->index))
            VK_RULE(render, "ether type arp arp saddr ip %s drop",
                    vk_render_range(render, bridge->address & bridge->mask, bridge->address | ~bridge->mask));
    }
}

CC_NO_YIELD static void write_to(struct vk_render *render) {
    VK_RULE(render, "%sgoto only_dhcp", render->model->gated.is_all ? "" : "oif @" GUARDED " ");
    VK_RULE(render, HAS_STAMP " goto only_dhcp", VK_HALVES(VK_STAMP_TO_BRIDGE));
    VK_STAMP(render, "", VK_STAMP_TO_PORT);
}

CC_NO_YIELD static void write_only_dhcp(struct vk_render *render) {
    VK_STAMP(render, "", VK_STAMP_TO_PORT);
    VK_RULE(render, VK_DHCP_REPLY " accept");
    VK_RULE(render, "drop");
}

CC_NO_YIELD static void write_between_ports(struct vk_render *render) {
    VK_RULE(render, VK_DHCP_DISCOVERY " accept");
    VK_RULE(render, FROM_NEW " oif @" GUARDED " drop");
    VK_RULE(render, TO_NEW " iif @" GUARDED " goto only_dhcp");
}

CC_NO_YIELD static void write_mark(struct vk_render *render) {
    VK_STAMP(render, FROM_NEW, VK_STAMP_FROM_NEW_PORT);
}

/* With br_netfilter, this also sees the packets between two new ports. */
CC_NO_YIELD static void write_to_host(struct vk_render *render) {
    const struct cc_strlist *names = &render->model->gated.names;

    VK_RULE(render, VK_DHCP_DISCOVERY " accept");
    for (size_t i = 0; i < names->count; i++)
        VK_RULE(render, HAS_STAMP " iifname \"%s\" drop", VK_HALVES(VK_STAMP_FROM_NEW_PORT), names->items[i]);
}

CC_NO_YIELD static void write_from_host(struct vk_render *render) {
    const struct cc_strlist *names = &render->model->gated.names;

    for (size_t i = 0; i < names->count; i++) {
        cc_buf_printf(&render->rules, "oifname \"%s\"", names->items[i]);
        VK_STAMP(render, "", VK_STAMP_TO_BRIDGE);
    }
}

void vk_render_gate(struct vk_render *render) {
    static const struct {
        CC_NO_YIELD void (*write_rules)(struct vk_render *render);
        enum vk_table table;
        const char *name, *hook;
    } chains[] = {
        {write_from, VK_TABLE_BRIDGE, VK_CHAIN_GATE, NULL},
        {write_to, VK_TABLE_BRIDGE, "gate_to", NULL},
        {write_only_dhcp, VK_TABLE_BRIDGE, "only_dhcp", NULL},
        {write_between_ports, VK_TABLE_BRIDGE, "gate_between", NULL},
        /* After the failsafe has read the first stamp, and before br_netfilter. */
        {write_mark, VK_TABLE_BRIDGE, "gate_mark", "type filter hook prerouting priority -305"},
        {write_to_host, VK_TABLE_INET, "gate_in", NULL},
        {write_from_host, VK_TABLE_INET, "gate_out", "type filter hook postrouting priority 200"},
    };

    vk_script_set(render->script, VK_TABLE_BRIDGE, GUARDED, "iif", 0);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(chains); i++) {
        if (render->model->is_gate_closed)
            chains[i].write_rules(render);
        vk_render_chain(render, chains[i].table, chains[i].name, chains[i].hook);
    }
    for (const struct vk_port *port = render->model->ports; port; port = port->hh.next) {
        const char *index = cc_arena_printf(&render->arena, "%d", port->link.index);

        if (port->is_admitted)
            vk_script_element(render->script, VK_TABLE_BRIDGE, VK_SET_ADMITTED, index, NULL, 0);
        if (vk_model_is_gated(render->model, port->link.bridge))
            vk_script_element(render->script, VK_TABLE_BRIDGE, GUARDED, index, NULL, 0);
    }
}

/* The rules around the credential proxy. A packet reaches its port only with two stamps in turn: the bridge table's,
 * for coming from the guest's own port, and the inet table's, for having had a public destination before any DNAT. */
#include "firewall/proxied.h"
#include "firewall/render.h"

#define CLIENTS "proxy_clients" /* the addresses of guests that name a credential, in both tables */
#define ADMITTED "proxied"      /* those whose ticket is admitted */
#define LACKS_STAMP "meta priority != %x:%x"

static void render_sets(struct vk_render *render) {
    vk_script_set(render->script, VK_TABLE_BRIDGE, CLIENTS, "ip daddr", 0);
    vk_script_set(render->script, VK_TABLE_INET, CLIENTS, "ip daddr", 0);
    vk_script_set(render->script, VK_TABLE_INET, ADMITTED, "ip daddr", 0);
    VK_EACH_GUEST (guest, render->model) {
        VK_EACH_BINDING (binding, guest) {
            if (!guest->ticket.pod || binding->address == 0)
                continue;
            const char *address = vk_render_range(render, binding->address, binding->address);

            vk_script_element(render->script, VK_TABLE_INET, CLIENTS, address, NULL, 0);
            if (binding->port != 0)
                vk_script_element(render->script, VK_TABLE_BRIDGE, CLIENTS, address, NULL, 0);
            if (guest->ticket.is_admitted)
                vk_script_element(render->script, VK_TABLE_INET, ADMITTED, address, NULL, 0);
        }
    }
}

static void render_bridge(struct vk_render *render) {
    VK_RULE(render, "iif != @" VK_SET_BOUND " ether type arp arp saddr ip @" CLIENTS " drop");
    VK_STAMP(render, "ip saddr @" CLIENTS " iif . ip saddr @destinations", VK_STAMP_FROM_CLIENT);
    /* After the failsafe has read the first stamp, and before br_netfilter. */
    vk_render_chain(render, VK_TABLE_BRIDGE, "proxy_sources", "type filter hook prerouting priority -304");

    VK_RULE(render, "ip daddr @" CLIENTS " meta l4proto tcp th sport 443 goto unicast");
    vk_render_chain(render, VK_TABLE_BRIDGE, "proxy_replies", "type filter hook output priority -304");
}

/* The guest's rules see every packet here, while it still has its real destination. */
static void render_redirect(struct vk_render *render) {
    VK_RULE(render, "ct direction reply accept");
    VK_RULE(render, "ip daddr %s accept", render->private);
    VK_RULE(render, "fib daddr type local accept");
    VK_RULE(render, LACKS_STAMP " drop", VK_HALVES(VK_STAMP_FROM_CLIENT));
    VK_RULE(render, "ip saddr != @" ADMITTED " drop");
    VK_STAMP(render, "", VK_STAMP_TO_PROXY);
    VK_RULE(render, "goto to_others");
    vk_render_chain(render, VK_TABLE_INET, "https", NULL);

    VK_RULE(render, "ip saddr @" CLIENTS " tcp dport 443 goto https");
    vk_render_chain(render, VK_TABLE_INET, "proxy_check", "type filter hook prerouting priority -119");

    VK_RULE(render, "ip saddr @" ADMITTED " meta priority %x:%x tcp dport 443 redirect to :%d",
            VK_HALVES(VK_STAMP_TO_PROXY), VK_PROXY_PORT);
    vk_render_chain(render, VK_TABLE_INET, "proxy_redirect", "type nat hook prerouting priority -109");

    /* NFS clients pick their source ports from the same range. */
    VK_RULE(render, "ct direction reply return");
    VK_RULE(render, "iif lo drop");
    VK_RULE(render, LACKS_STAMP " drop", VK_HALVES(VK_STAMP_TO_PROXY));
    VK_STAMP(render, "", VK_STAMP_INET);
    VK_RULE(render, "ip saddr @" ADMITTED " ct status dnat accept");
    VK_RULE(render, "drop");
    vk_render_chain(render, VK_TABLE_INET, VK_CHAIN_TO_PROXY, NULL);
}

/* No guest's rules have seen the address that DNAT or IPVS would choose, so the proxy may use neither. IPVS takes
 * packets for local addresses, and so the check runs both before and after them. */
static void render_output(struct vk_render *render) {
    VK_RULE(render, "ct direction reply ip daddr @" ADMITTED " accept");
    VK_RULE(render, "ct direction reply tcp flags rst accept");
    VK_RULE(render, "ct status dnat drop");
    VK_RULE(render, "fib daddr type local drop");
    VK_RULE(render, "ip daddr @guests drop");
    VK_RULE(render, "ip daddr != %s tcp dport 443 accept", render->private);
    VK_RULE(render, "drop");
    vk_render_chain(render, VK_TABLE_INET, "from_proxy", NULL);

    VK_RULE(render, "meta skuid %d goto from_proxy", VK_PROXY_UID);
    vk_render_chain(render, VK_TABLE_INET, "proxy_before_dnat", "type filter hook output priority -120");
    VK_RULE(render, "meta skuid %d meta priority set %x:%x goto from_proxy", VK_PROXY_UID, VK_HALVES(VK_STAMP_INET));
    vk_render_chain(render, VK_TABLE_INET, "proxy_after_dnat", "type filter hook output priority -11");
}

void vk_render_proxy(struct vk_render *render) {
    render_sets(render);
    render_bridge(render);
    render_redirect(render);
    render_output(render);
}

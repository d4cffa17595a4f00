/* The rules of domain lists in the inet table. */
#include <inttypes.h>

#include "base/alloc.h"
#include "firewall/render.h"

#define ELEMENT_BYTES 64

/* Initializes *ret. */
static void write_elements(const struct vk_domains *domains, struct cc_mono now, struct cc_buf *ret) {
    cc_buf_init(ret, (size_t)VK_RESOLVED_MAX * ELEMENT_BYTES);
    for (size_t i = 0; i < domains->count; i++) {
        struct vk_resolved target = domains->addresses[i].target;
        int64_t seconds = cc_mono_diff_ms(domains->addresses[i].expires, now) / 1000;

        if (seconds > 0)
            cc_buf_printf(ret, VK_DOTTED " . %u timeout %" PRId64 "s,", VK_OCTETS(target.address), target.port,
                          seconds);
    }
}

static void render_resolved(struct vk_render *render, const struct vk_domains *domains) {
    struct cc_buf elements cc_cleanup(cc_buf_done) = {0};

    if (!vk_script_set(render->script, VK_TABLE_INET, domains->set, "ip daddr . tcp dport; flags timeout",
                       domains->version))
        return;
    write_elements(domains, render->now, &elements);
    vk_script_fill(render->script, VK_TABLE_INET, domains->set, elements.data);
}

char *vk_render_resolved_refill(const struct vk_domains *domains, struct cc_mono now) {
    struct cc_buf elements cc_cleanup(cc_buf_done) = {0};

    write_elements(domains, now, &elements);
    return cc_xasprintf("flush set inet " VK_TABLE_NAME " %s\nadd element inet " VK_TABLE_NAME " %s { %s }\n",
                        domains->set, domains->set, elements.data);
}

/* The proxy takes any SYN for a new connection, even one that matches an old tracked connection. The rate bounds a
 * guest's share of its handshakes and source ports. */
static void guard_proxy(struct vk_render *render, const struct vk_firewall_guest *guest, const char *deny) {
    const char *name = cc_arena_printf(&render->arena, "proxy_syn_%" PRIu64, guest->id);

    VK_RULE(render, "limit rate over 100/second burst 300 packets drop");
    VK_RULE(render, "ip daddr . tcp dport @%s return", guest->domains.set);
    VK_RULE(render, "%s", deny);
    vk_render_chain(render, VK_TABLE_INET, name, NULL);
    VK_RULE(render, "meta priority %x:%x tcp flags syn jump %s", VK_HALVES(VK_STAMP_TO_PROXY), name);
}

/* A public address needs the list and, if the guest is isolated, a policy. Any other needs a policy. */
const char *vk_render_domains(struct vk_render *render, const struct vk_firewall_guest *guest) {
    const char *name = cc_arena_printf(&render->arena, "domains_%" PRIu64, guest->id);
    const char *policy = guest->chains.requests[CC_EGRESS];
    const char *allow = *policy ? cc_arena_printf(&render->arena, "goto %s", policy) : "accept";
    const char *deny = vk_render_denial(render, CC_EGRESS, true);

    render_resolved(render, &guest->domains);
    /* If this process ends before it has deleted the connections, the next one finds that here. */
    if (guest->has_stale_connections)
        vk_script_set(render->script, VK_TABLE_INET, guest->domains.unswept, "ip daddr", 0);
    if (guest->ticket.pod)
        guard_proxy(render, guest, deny);
    VK_RULE(render, "tcp dport 53 %s", deny);
    VK_RULE(render, "udp dport 53 %s", deny);
    VK_RULE(render, "ip daddr %s goto %s", render->private, guest->chains.private);
    VK_RULE(render, "ct state established %s", allow);
    VK_RULE(render, "fib daddr type local goto %s", guest->chains.private);
    VK_RULE(render, "ip daddr . tcp dport @%s %s", guest->domains.set, allow);
    VK_RULE(render, "ip daddr . udp dport @%s %s", guest->domains.set, allow);
    VK_RULE(render, "%s", deny);
    vk_render_chain(render, VK_TABLE_INET, name, NULL);
    return name;
}

void vk_render_listed_sets(struct vk_render *render) {
    vk_script_set(render->script, VK_TABLE_INET, "listed", "ip daddr", 0);
}

void vk_render_listed_address(struct vk_render *render, const struct vk_firewall_guest *guest, const char *address) {
    if (guest->domains.list)
        vk_script_element(render->script, VK_TABLE_INET, "listed", address, NULL, 0);
}

/* Stored guests name public servers, which no administrator has chosen. So no query reaches a public address, even if
 * the forwarder has failed. */
void vk_render_dns(struct vk_render *render) {
    uint16_t port = render->model->dns_port;
    const char *action = port != 0 ? cc_arena_printf(&render->arena, "redirect to :%u", port) : "drop";

    VK_RULE(render, "ip saddr @listed " VK_TCP_OR_UDP " th dport 53 %s", action);
    VK_RULE(render, "ip saddr @guests ip daddr != %s " VK_TCP_OR_UDP " th dport 53 %s", render->private, action);
    vk_render_chain(render, VK_TABLE_INET, cc_arena_printf(&render->arena, VK_CHAIN_TO_FORWARDER, port),
                    "type nat hook prerouting priority -110");
}

void vk_render_listed_egress(struct vk_render *render) {
    /* Only TCP has a handshake. With other protocols, one late datagram from the server of a removed name would make
     * conntrack treat the guest's packets as replies. */
    VK_RULE(render, "ct direction reply ip saddr @listed ip daddr != %s meta l4proto != tcp drop", render->private);
}

void vk_render_listed_ingress(struct vk_render *render) {
    /* A server whose name has left the list must not revive the deleted connection from its side. */
    VK_RULE(render, "ct state new ip daddr @listed ip saddr != %s tcp flags & syn == 0 drop", render->private);
    /* Conntrack must pick up the flow of a name that stays in the list from a packet of the guest. Otherwise the
     * guest's packets would count as replies, and vk_render_listed_egress() would drop them. */
    VK_RULE(render, "ct state new ip daddr @listed ip saddr != %s meta l4proto != tcp drop", render->private);
}

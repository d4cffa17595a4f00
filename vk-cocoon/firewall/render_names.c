/* The rules that put the packets of guests with a domain list to public ports 80 and 443 into their queues
 * (firewall/name_checks.h), for as long as a connection's label asks for it. They run after all other rules, and after
 * the failsafe, so that only allowed packets cost the agent anything. */
#include <inttypes.h>
#include <netinet/ip.h>

#include "firewall/render.h"
#include "names/label.h"

#define QUEUES "name_queues"
#define PACKETS_PER_SECOND 10000
#define PACKET_BURST 2000
#define TO_SERVER "ip saddr @listed ip daddr != %s " VK_TCP_OR_UDP " th dport { %d, %d }"
#define COUNT "ip saddr @%s"
#define TCP_WORDS_MIN 5
#define TCP_WORDS_MAX 15

static void chain(struct vk_render *render, const char *name, const char *hook) {
    vk_render_chain(render, VK_TABLE_INET, name, hook);
}

/* A datagram is queued only for its Warning. It then passes these rules again, and finds the limit used up.
 * The chain must not lead to a reject, which the kernel forbids after routing. */
static void render_queue(struct vk_render *render, const struct vk_firewall_guest *guest) {
    const char *name = cc_arena_printf(&render->arena, "names_%" PRIu64, guest->id);

    VK_RULE(render, "meta l4proto udp limit rate over 1/second burst 1 packets return");
    VK_RULE(render, "limit rate over %d/second burst %d packets drop", PACKETS_PER_SECOND, PACKET_BURST);
    VK_RULE(render, "%s to %u", render->model->uses_xt_queue ? "xt NFQUEUE" : "queue", guest->queue);
    chain(render, name, NULL);
    VK_EACH_BINDING (binding, guest) {
        if (binding->address != 0)
            vk_script_element(render->script, VK_TABLE_INET, QUEUES,
                              vk_render_range(render, binding->address, binding->address), name, 0);
    }
}

static void render_queues(struct vk_render *render) {
    vk_script_map(render->script, VK_TABLE_INET, QUEUES, "ip daddr");
    VK_EACH_GUEST (guest, render->model) {
        if (guest->domains.list && guest->queue != 0)
            render_queue(render, guest);
    }
    VK_RULE(render, "ip saddr vmap @" QUEUES);
    VK_RULE(render, "ip daddr vmap @" QUEUES);
    VK_RULE(render, "drop");
    chain(render, "names_queued", NULL);

    VK_RULE(render, COUNT, vk_counter_sets[VK_DROPPED_EGRESS]);
    VK_RULE(render, "meta l4proto tcp reject with tcp reset");
    VK_RULE(render, "reject with icmpx port-unreachable");
    chain(render, "names_refused", NULL);
}

/* A segment whose two headers are as long as the packet has no data. A download thus needs nothing of the agent. */
static void write_empty_segments(struct vk_render *render) {
    VK_RULE(render, "tcp flags fin goto names_queued");
    VK_RULE(render, "tcp flags urg goto names_queued");
    for (size_t words = TCP_WORDS_MIN; words <= TCP_WORDS_MAX; words++)
        VK_RULE(render, "@nh,16,16 %zu @th,96,8 %zu-%zu accept", sizeof(struct iphdr) + 4 * words, words << 4,
                words << 4 | 15);
}

static void render_requests(struct vk_render *render) {
    VK_RULE(render, "ct label %d accept", VK_LABEL_RELEASED);
    VK_RULE(render, "ct label %d goto names_refused", VK_LABEL_REFUSED);
    write_empty_segments(render);
    VK_RULE(render, "goto names_queued");
    chain(render, "names_watched", NULL);

    /* A connection that was tracked before any rule used labels has no room for one. */
    VK_RULE(render, "ct label set %d", VK_LABEL_WATCHED);
    VK_RULE(render, "ct label %d goto names_queued", VK_LABEL_WATCHED);
    VK_RULE(render, "drop");
    chain(render, "names_syn", NULL);

    VK_RULE(render, "tcp flags syn goto names_syn");
    VK_RULE(render, "tcp flags rst accept");
    /* Its entry was deleted, so nothing says for which name it was opened. */
    VK_RULE(render, "ct state new goto names_refused");
    VK_RULE(render, "ct label %d goto names_watched", VK_LABEL_WATCHED);
    VK_RULE(render, "ct state established accept");
    VK_RULE(render, "drop");
    chain(render, "names_segment", NULL);

    VK_RULE(render, "meta l4proto udp ip saddr vmap @" QUEUES);
    VK_RULE(render, "meta l4proto udp goto names_refused");
    VK_RULE(render, "ct direction reply accept");
    /* The agent could not find the entry of a connection that has both DNAT and masquerading. */
    VK_RULE(render, "ct status dnat goto names_refused");
    VK_RULE(render, "goto names_segment");
    chain(render, "names_request", NULL);
}

static void render_replies(struct vk_render *render) {
    VK_RULE(render, "ct label %d accept", VK_LABEL_RELEASED);
    VK_RULE(render, "ct label %d accept", VK_LABEL_SETTLED);
    VK_RULE(render, "tcp flags rst accept");
    VK_RULE(render, "ct label %d goto names_refused", VK_LABEL_REFUSED);
    VK_RULE(render, "goto names_queued");
    chain(render, "names_reply", NULL);
}

/* Both chains are on the guest's side of the redirect, because a reset leaves a bridge without passing NAT. Linux
 * rejects before routing since 5.11, and the proxy needs 5.12. */
static void render_proxied(struct vk_render *render) {
    VK_RULE(render, "ip saddr @listed meta priority %x:%x goto names_segment", VK_HALVES(VK_STAMP_TO_PROXY));
    chain(render, "names_to_proxy", "type filter hook prerouting priority -118");

    VK_RULE(render, "ct label %d accept", VK_LABEL_RELEASED);
    VK_RULE(render, "tcp flags rst accept");
    VK_RULE(render, "ip daddr @listed ct direction reply ct status dnat ct label %d th sport %d goto names_queued",
            VK_LABEL_WATCHED, VK_HTTPS_PORT);
    chain(render, "names_from_proxy", "type filter hook postrouting priority 101");
}

static bool has_proxied(const struct vk_model *model) {
    VK_EACH_GUEST (guest, model) {
        if (guest->ticket.is_admitted)
            return true;
    }
    return false;
}

static bool has_lists(const struct vk_model *model) {
    VK_EACH_GUEST (guest, model) {
        if (guest->domains.list)
            return true;
    }
    return false;
}

void vk_render_names(struct vk_render *render) {
    if (!has_lists(render->model))
        return;
    const char *to_server = cc_arena_printf(&render->arena, TO_SERVER, render->private, VK_HTTP_PORT, VK_HTTPS_PORT);

    if (render->model->can_check_names) {
        render_queues(render);
        render_requests(render);
        render_replies(render);
        if (has_proxied(render->model))
            render_proxied(render);
        VK_RULE(render,
                "ip daddr @listed ct direction reply ct label %d meta l4proto tcp th sport { %d, %d } goto names_reply",
                VK_LABEL_WATCHED, VK_HTTP_PORT, VK_HTTPS_PORT);
        VK_RULE(render, "%s goto names_request", to_server);
    } else {
        VK_RULE(render, "%s drop", to_server);
    }
    chain(render, "names", "type filter hook forward priority -7");

    /* IPVS and transparent proxies, whose connections are not the guest's own. */
    VK_RULE(render, "ct direction reply accept");
    VK_RULE(render, "tcp flags & syn == 0 tcp flags rst accept"); /* from names_refused */
    VK_RULE(render, "%s drop", to_server);
    chain(render, "names_output", "type filter hook output priority -7");
}

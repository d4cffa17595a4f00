/* Each guest's policies and baseline in the inet table. Chains of policies are named after their rules,
 * so guests with equal rules share them. */
#include "base/text.h"
#include "firewall/render.h"
#include "meta/guest_network.h"
#include "policy/holding_ports.h"

static const char *const request_maps[CC_DIRECTIONS] = {"ingress", "egress"};
static const char *const reply_maps[CC_DIRECTIONS] = {"ingress_replies", "egress_replies"};
static const char *const baseline_maps[CC_DIRECTIONS] = {"ingress_baseline", "egress_baseline"};
static const char *const peer_fields[CC_DIRECTIONS] = {"ip saddr", "ip daddr"};

static void write_matches(struct vk_render *render, const struct cc_rule_list *list, const char *peer, const char *port,
                          const char *verdict) {
    for (size_t i = 0; i < list->count; i++) {
        const struct cc_rule *rule = &list->items[i];

        if (rule->protocol != CC_IP_ANY)
            cc_buf_printf(&render->rules, "meta l4proto %d ", (int)rule->protocol);
        if (rule->first_port == rule->last_port)
            cc_buf_printf(&render->rules, "th %s %u ", port, rule->first_port);
        else if (rule->first_port > 0 || rule->last_port < UINT16_MAX)
            cc_buf_printf(&render->rules, "th %s %u-%u ", port, rule->first_port, rule->last_port);
        VK_RULE(render, "%s %s %s", peer, vk_render_addresses(render, rule->peers), verdict);
    }
}

static void share_chain(struct vk_render *render, const char *prefix, char ret[VK_OBJECT_NAME_BYTES]) {
    vk_object_name(prefix, render->rules.data, render->rules.len, ret);
    vk_render_chain(render, VK_TABLE_INET, ret, NULL);
}

static void render_requests(struct vk_render *render, const struct cc_pod_rules *rules, enum cc_direction direction,
                            bool is_enforced, char ret[VK_OBJECT_NAME_BYTES]) {
    write_matches(render, &rules->directions[direction].allowed, peer_fields[direction], "dport", "accept");
    VK_RULE(render, "%s", vk_render_denial(render, direction, is_enforced));
    share_chain(render, "policy", ret);
}

static void render_policies(struct vk_render *render, struct vk_firewall_guest *guest) {
    struct vk_policy_chains *chains = &guest->chains;
    bool is_enforced = vk_model_enforces(render->model);

    if (vk_script_keep_group(render->script, &chains->group))
        return;
    *chains = (struct vk_policy_chains){.group = chains->group};
    for (enum cc_direction direction = 0; direction < CC_DIRECTIONS; direction++) {
        if (!guest->rules.directions[direction].is_isolated)
            continue;
        render_requests(render, &guest->rules, direction, is_enforced, chains->requests[direction]);
        if (!is_enforced)
            continue;
        write_matches(render, &guest->rules.directions[direction].allowed, peer_fields[!direction], "sport", "accept");
        VK_RULE(render, "drop");
        share_chain(render, "replies", chains->replies[direction]);
    }
    if (guest->domains.list)
        render_requests(render, &guest->rules, CC_EGRESS, true, chains->private);
    vk_script_end_group(render->script);
}

struct baseline {
    UT_hash_handle hh;
    char chains[CC_DIRECTIONS][VK_OBJECT_NAME_BYTES];
};

/* closed: each rule names all the activators that this node knows. Any other address may be that of a new one, so
 * a connection that cannot be marked is denied. */
static void guard_activators(struct vk_render *render, const struct cc_rule_list *closed, const char *deny) {
    write_matches(render, closed, "ip daddr", "dport", deny);
    if (cc_text_is_empty(render->model->settings->activator_namespace))
        return;
    const char *action = render->model->can_write_packets
                             ? cc_arena_printf(&render->arena, "tcp window set %d", CC_GUEST_SYN_WINDOW)
                             : deny;

    VK_RULE(render, "tcp flags syn tcp dport %d-%d ip daddr != %s %s", CC_HOLDING_PORT_FIRST, CC_HOLDING_PORT_LAST,
            vk_render_addresses(render, closed->count > 0 ? closed->items[0].peers : NULL), action);
}

/* Named after the namespace, so that a new guest changes two chains and not the elements of all its neighbours. */
static const struct baseline *render_baseline(struct vk_render *render, struct baseline **all,
                                              const struct vk_firewall_guest *guest) {
    const char *namespace = guest->pod->base.meta.namespace;
    struct baseline *baseline = NULL;

    HASH_FIND_STR(*all, namespace, baseline);
    if (baseline)
        return baseline;
    baseline = CC_ARENA_NEW(&render->arena, struct baseline);
    HASH_ADD_KEYPTR(hh, *all, namespace, strlen(namespace), baseline);
    const char *guests = vk_render_addresses(render, render->model->all_guests);
    const char *own = vk_render_addresses(render, guest->rules.same_namespace);

    for (enum cc_direction direction = 0; direction < CC_DIRECTIONS; direction++) {
        const char *deny = vk_render_denial(render, direction, vk_model_enforces(render->model));

        VK_RULE(render, "%s %s %s != %s %s", peer_fields[direction], guests, peer_fields[direction], own, deny);
        if (direction == CC_EGRESS)
            guard_activators(render, &guest->rules.closed_egress, deny);
        vk_object_name(request_maps[direction], namespace, strlen(namespace), baseline->chains[direction]);
        vk_render_chain(render, VK_TABLE_INET, baseline->chains[direction], NULL);
    }
    return baseline;
}

static void map_to(struct vk_render *render, const char *map, const char *address, const char *chain) {
    if (*chain)
        vk_script_element(render->script, VK_TABLE_INET, map, address, chain, 0);
}

static void render_address(struct vk_render *render, const struct vk_firewall_guest *guest, const char *address,
                           const char *egress, const struct baseline *baseline) {
    int counters = vk_model_enforces(render->model) ? VK_AUDITED_INGRESS : VK_FORGED;

    vk_script_element(render->script, VK_TABLE_INET, "guests", address, NULL, 0);
    vk_render_listed_address(render, guest, address);
    for (int i = 0; i < counters; i++)
        vk_script_element(render->script, VK_TABLE_INET, vk_counter_sets[i], address, NULL, guest->id);
    for (enum cc_direction direction = 0; direction < CC_DIRECTIONS; direction++) {
        map_to(render, request_maps[direction], address,
               direction == CC_EGRESS ? egress : guest->chains.requests[direction]);
        map_to(render, reply_maps[direction], address, guest->chains.replies[direction]);
        map_to(render, baseline_maps[direction], address, baseline ? baseline->chains[direction] : "");
    }
}

void vk_render_guests(struct vk_render *render) {
    struct baseline *baselines = NULL;

    vk_script_set(render->script, VK_TABLE_INET, "guests", "ip daddr", 0);
    vk_render_listed_sets(render);
    for (enum cc_direction direction = 0; direction < CC_DIRECTIONS; direction++) {
        vk_script_map(render->script, VK_TABLE_INET, request_maps[direction], "ip daddr");
        vk_script_map(render->script, VK_TABLE_INET, reply_maps[direction], "ip daddr");
        vk_script_map(render->script, VK_TABLE_INET, baseline_maps[direction], "ip daddr");
    }
    /* Also of a guest without an address: whether its chains load decides whether it starts. */
    VK_EACH_GUEST (guest, render->model) {
        bool has_baseline = guest->pod && guest->policy >= CC_POLICY_PARTIAL;
        const struct baseline *baseline = has_baseline ? render_baseline(render, &baselines, guest) : NULL;

        render_policies(render, guest);
        const char *egress = guest->domains.list ? vk_render_domains(render, guest) : guest->chains.requests[CC_EGRESS];

        VK_EACH_BINDING (binding, guest) {
            if (binding->address != 0)
                render_address(render, guest, vk_render_range(render, binding->address, binding->address), egress,
                               baseline);
        }
    }
    HASH_CLEAR(hh, baselines);
}

/* Each guest's policies in the inet table, and the elements that lead to its chains. Chains of policies are named after
 * their rules, so guests with equal rules share them. */
#include "base/text.h"
#include "firewall/render.h"

static const char *const request_maps[CC_DIRECTIONS] = {"ingress", "egress"};
static const char *const reply_maps[CC_DIRECTIONS] = {"ingress_replies", "egress_replies"};
static const char *const baseline_maps[CC_DIRECTIONS] = {"ingress_baseline", "egress_baseline"};
static const char *const peer_fields[CC_DIRECTIONS] = {"ip saddr", "ip daddr"};

static void share_chain(struct vk_render *render, const char *prefix, char ret[VK_OBJECT_NAME_BYTES]) {
    vk_object_name(prefix, render->rules.data, render->rules.len, ret);
    vk_render_chain(render, VK_TABLE_INET, ret, NULL);
}

static void render_requests(struct vk_render *render, const struct cc_pod_rules *rules, enum cc_direction direction,
                            bool is_enforced, char ret[VK_OBJECT_NAME_BYTES]) {
    vk_render_matches(render, &rules->directions[direction].allowed, peer_fields[direction], "dport", "accept");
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
        vk_render_matches(render, &guest->rules.directions[direction].allowed, peer_fields[!direction], "sport",
                          "accept");
        VK_RULE(render, "drop");
        share_chain(render, "replies", chains->replies[direction]);
    }
    if (guest->domains.list)
        render_requests(render, &guest->rules, CC_EGRESS, true, chains->private);
    vk_script_end_group(render->script);
}

static void map_to(struct vk_render *render, const char *map, const char *address, const char *chain) {
    if (*chain)
        vk_script_element(render->script, VK_TABLE_INET, map, address, chain, 0);
}

static void render_address(struct vk_render *render, const struct vk_firewall_guest *guest, const char *address,
                           const char *egress, const struct vk_baseline_chains *baseline) {
    int counters = vk_model_enforces(render->model) ? VK_AUDITED_INGRESS : VK_FORGED;
    const char *ingress = cc_text_or(guest->chains.requests[CC_INGRESS], baseline->unselected);

    vk_script_element(render->script, VK_TABLE_INET, "guests", address, NULL, 0);
    vk_render_listed_address(render, guest, address);
    for (int i = 0; i < counters; i++)
        vk_script_element(render->script, VK_TABLE_INET, vk_counter_sets[i], address, NULL, guest->id);
    for (enum cc_direction direction = 0; direction < CC_DIRECTIONS; direction++) {
        vk_script_element(render->script, VK_TABLE_INET, vk_denial_rate_sets[direction], address, NULL, guest->id);
        map_to(render, request_maps[direction], address, direction == CC_EGRESS ? egress : ingress);
        map_to(render, reply_maps[direction], address, guest->chains.replies[direction]);
        map_to(render, baseline_maps[direction], address, baseline->namespace[direction]);
    }
}

void vk_render_guests(struct vk_render *render) {
    vk_script_set(render->script, VK_TABLE_INET, "guests", "ip daddr", 0);
    vk_render_listed_sets(render);
    for (enum cc_direction direction = 0; direction < CC_DIRECTIONS; direction++) {
        vk_script_map(render->script, VK_TABLE_INET, request_maps[direction], "ip daddr");
        vk_script_map(render->script, VK_TABLE_INET, reply_maps[direction], "ip daddr");
        vk_script_map(render->script, VK_TABLE_INET, baseline_maps[direction], "ip daddr");
    }
    /* Also of a guest without an address: whether its chains load decides whether it starts. */
    VK_EACH_GUEST (guest, render->model) {
        struct vk_baseline_chains baseline = vk_render_baseline(render, guest);

        render_policies(render, guest);
        const char *egress = guest->domains.list ? vk_render_domains(render, guest) : guest->chains.requests[CC_EGRESS];

        VK_EACH_BINDING (binding, guest) {
            if (binding->address != 0)
                render_address(render, guest, vk_render_range(render, binding->address, binding->address), egress,
                               &baseline);
        }
    }
}

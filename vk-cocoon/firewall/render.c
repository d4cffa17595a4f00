#include "firewall/render.h"

#define TEXT_BYTES_MAX (SIZE_MAX / 4)
/* nft reads back every set of ranges at each call, so short ranges are written out as single addresses. */
#define SINGLES_PER_RANGE 8

const char *const vk_counter_sets[VK_COUNTERS] = {"dropped_ingress", "dropped_egress", "audited_ingress",
                                                  "audited_egress",  "forged",         "bypassed"};
const char *const vk_denial_sets[VK_FORGED] = {"dropped_inbound", "dropped_outbound", "audited_inbound",
                                               "audited_outbound"};
const char *const vk_denial_rate_sets[CC_DIRECTIONS] = {"inbound_rates", "outbound_rates"};

struct vk_rendered_set {
    UT_hash_handle hh;
    const void *addresses;
    bool has_ranges;
    char reference[1 + VK_OBJECT_NAME_BYTES];
};

void vk_render_chain(struct vk_render *render, enum vk_table table, const char *name, const char *hook) {
    vk_script_chain(render->script, table, name, hook, render->rules.data);
    cc_buf_clear(&render->rules);
}

const char *vk_render_range(struct vk_render *render, uint32_t first, uint32_t last) {
    return first == last ? cc_arena_printf(&render->arena, VK_DOTTED, VK_OCTETS(first))
                         : cc_arena_printf(&render->arena, VK_DOTTED "-" VK_DOTTED, VK_OCTETS(first), VK_OCTETS(last));
}

static const struct vk_rendered_set *name_set(struct vk_render *render, const struct cc_addresses *addresses) {
    struct vk_rendered_set *set = NULL;
    unsigned hash = (unsigned)addresses->hash;
    const void *key = addresses;
    uint64_t total = 0;

    HASH_FIND_BYHASHVALUE(hh, render->sets, &key, sizeof key, hash, set);
    if (set)
        return set;
    for (size_t i = 0; i < addresses->count; i++)
        total += (uint64_t)addresses->ranges[i].last - addresses->ranges[i].first + 1;
    set = CC_ARENA_NEW(&render->arena, struct vk_rendered_set);
    *set = (struct vk_rendered_set){
        .addresses = key, .has_ranges = total > addresses->count * SINGLES_PER_RANGE, .reference = "@"};
    vk_object_name("peers", addresses->ranges, addresses->count * sizeof *addresses->ranges, set->reference + 1);
    HASH_ADD_BYHASHVALUE(hh, render->sets, addresses, sizeof key, hash, set);
    return set;
}

const char *vk_render_addresses(struct vk_render *render, const struct cc_addresses *addresses) {
    if (!addresses || addresses->count == 0) {
        vk_script_set(render->script, VK_TABLE_INET, "nobody", "ip daddr", 0);
        return "@nobody";
    }
    if (addresses->count == 1)
        return vk_render_range(render, addresses->ranges[0].first, addresses->ranges[0].last);
    const struct vk_rendered_set *set = name_set(render, addresses);
    struct cc_buf elements cc_cleanup(cc_buf_done) = {0};

    if (!vk_script_set(render->script, VK_TABLE_INET, set->reference + 1,
                       set->has_ranges ? "ip daddr; flags interval" : "ip daddr", 0))
        return set->reference;
    cc_buf_init(&elements, TEXT_BYTES_MAX);
    for (size_t i = 0; i < addresses->count; i++) {
        struct cc_address_range range = addresses->ranges[i];

        for (; !set->has_ranges && range.first < range.last; range.first++)
            cc_buf_printf(&elements, VK_DOTTED ",", VK_OCTETS(range.first));
        if (range.first < range.last)
            cc_buf_printf(&elements, VK_DOTTED "-", VK_OCTETS(range.first));
        cc_buf_printf(&elements, VK_DOTTED ",", VK_OCTETS(range.last));
    }
    vk_script_fill(render->script, VK_TABLE_INET, set->reference + 1, elements.data);
    return set->reference;
}

void vk_render_matches(struct vk_render *render, const struct cc_rule_list *list, const char *peer, const char *port,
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

const char *vk_render_denial(struct vk_render *render, enum cc_direction direction, bool is_enforced) {
    return cc_arena_printf(&render->arena, "goto %s", vk_counter_sets[(is_enforced ? 0 : CC_DIRECTIONS) + direction]);
}

char *vk_render(const struct vk_model *model, struct vk_script *script, struct cc_mono now) {
    struct vk_render render = {.model = model, .script = script, .now = now};

    cc_buf_init(&render.rules, TEXT_BYTES_MAX);
    vk_script_begin(script);
    render.agent_ports = cc_arena_printf(&render.arena, "tcp dport { %u, %u, %u }", model->agent_ports[0],
                                         model->agent_ports[1], model->agent_ports[2]);
    render.private = vk_render_addresses(&render, model->private);
    vk_render_bridge(&render);
    vk_render_hooks(&render);
    vk_render_guests(&render);
    vk_render_names(&render);
    if (vk_model_needs_proxy_rules(model))
        vk_render_proxy(&render);
    HASH_CLEAR(hh, render.sets);
    HASH_CLEAR(hh, render.baselines);
    cc_buf_done(&render.rules);
    cc_arena_done(&render.arena);
    return vk_script_finish(script);
}

/* The baseline in the inet table. Its chains return what they allow, so that a guest's policies still judge it. They
 * are named after the namespace, so that a new pod changes their rules and not the elements of all its neighbours. */
#include "base/text.h"
#include "firewall/render.h"
#include "meta/keys.h"
#include "policy/holding_ports.h"

static const char *denial(struct vk_render *render, enum cc_direction direction) {
    return vk_render_denial(render, direction, vk_model_enforces(render->model));
}

static bool has_baseline(const struct vk_firewall_guest *guest) {
    return guest->pod && guest->policy >= CC_POLICY_PARTIAL;
}

/* --- hosts and metadata ------------------------------------------------------------------------------------------- */

/* What a rule begins with to match the entry's guests; NULL if this host has none. */
static const char *senders_of(struct vk_render *render, const struct cc_allowance *entry) {
    if (!entry->from)
        return "";
    VK_EACH_GUEST (guest, render->model) {
        if (has_baseline(guest) && cc_allowance_is_for(entry, guest->pod->base.meta.namespace))
            return cc_arena_printf(&render->arena, "ip saddr %s ",
                                   vk_render_addresses(render, guest->rules.baseline.same_namespace));
    }
    return NULL;
}

static void render_named_only(struct vk_render *render, const char *name, bool is_host) {
    const struct cc_allowances *allowed = &render->model->settings->allowed;

    VK_RULE(render, VK_TCP_OR_UDP " th dport 53 return");
    for (size_t i = 0; i < allowed->count; i++) {
        const struct cc_allowance *entry = &allowed->items[i];
        bool is_single = entry->kind == CC_ALLOW_RANGE && entry->range.first == entry->range.last;
        const char *senders =
            is_single || (is_host && entry->kind == CC_ALLOW_HOSTS) ? senders_of(render, entry) : NULL;

        if (!senders)
            continue;
        cc_buf_puts(&render->rules, senders);
        if (is_single)
            cc_buf_printf(&render->rules, "ip daddr " VK_DOTTED " ", VK_OCTETS(entry->range.first));
        if (entry->port != 0)
            cc_buf_printf(&render->rules, VK_TCP_OR_UDP " th dport %u ", entry->port);
        VK_RULE(render, "return");
    }
    VK_RULE(render, "%s", vk_render_denial(render, CC_EGRESS, !is_host || vk_model_enforces(render->model)));
    vk_render_chain(render, VK_TABLE_INET, name, NULL);
}

void vk_render_closed(struct vk_render *render) {
    const struct vk_destinations *metadata = &render->model->settings->metadata;

    render_named_only(render, "closed_metadata", false);
    render_named_only(render, "closed_host", true);

    /* A packet for a host or a metadata address has passed one of those. */
    VK_RULE(render, "ip daddr %s return", vk_render_addresses(render, render->model->hosts));
    for (size_t i = 0; i < metadata->count; i++)
        VK_RULE(render, "ip daddr %s return",
                vk_render_range(render, metadata->items[i].first, metadata->items[i].last));
    VK_RULE(render, "%s", denial(render, CC_EGRESS));
    vk_render_chain(render, VK_TABLE_INET, "closed_private", NULL);
}

/* --- a namespace -------------------------------------------------------------------------------------------------- */

/* closed: each rule names all the activators that this node knows. Any other address may be that of a new one, so
 * a connection that cannot be marked is denied. */
static void guard_activators(struct vk_render *render, const struct cc_rule_list *closed, const char *deny) {
    vk_render_matches(render, closed, "ip daddr", "dport", deny);
    if (cc_text_is_empty(render->model->settings->activator_namespace))
        return;
    const char *action = render->model->can_write_packets
                             ? cc_arena_printf(&render->arena, "tcp window set %d", CC_GUEST_SYN_WINDOW)
                             : deny;

    VK_RULE(render, "tcp flags syn tcp dport %d-%d ip daddr != %s %s", CC_HOLDING_PORT_FIRST, CC_HOLDING_PORT_LAST,
            vk_render_addresses(render, closed->count > 0 ? closed->items[0].peers : NULL), action);
}

static void write_other_guests(struct vk_render *render, const struct cc_baseline *baseline,
                               enum cc_direction direction) {
    const char *peer = direction == CC_EGRESS ? "ip daddr" : "ip saddr";

    VK_RULE(render, "%s %s return", peer, vk_render_addresses(render, baseline->same_namespace));
    vk_render_matches(render, &baseline->exempt[direction], peer, "dport", "return");
    VK_RULE(render, "%s %s %s", peer, vk_render_addresses(render, render->model->all_guests),
            denial(render, direction));
}

static void write_egress(struct vk_render *render, const struct cc_baseline *baseline) {
    guard_activators(render, &baseline->closed_egress, denial(render, CC_EGRESS));
    VK_RULE(render, "ip daddr != %s ip daddr != %s return", render->private,
            vk_render_addresses(render, render->model->all_guests));
    write_other_guests(render, baseline, CC_EGRESS);
    vk_render_matches(render, &baseline->ranges, "ip daddr", "dport", "return");
    VK_RULE(render, "goto closed_private");
}

static void write_ingress(struct vk_render *render, const struct cc_baseline *baseline) {
    write_other_guests(render, baseline, CC_INGRESS);
}

static void write_unselected(struct vk_render *render, const struct cc_baseline *baseline) {
    VK_RULE(render, "ip saddr %s return", vk_render_addresses(render, baseline->neighbours));
    for (size_t i = 0; i < baseline->service.count; i++)
        VK_RULE(render, "tcp dport %u return", baseline->service.items[i].first_port);
    VK_RULE(render, "%s", denial(render, CC_INGRESS));
}

typedef CC_NO_YIELD void (*write_baseline_fn)(struct vk_render *render, const struct cc_baseline *baseline);

/* key: equal for the guests that share the chain. */
static const char *render_once(struct vk_render *render, const char *prefix, const char *key,
                               write_baseline_fn write_rules, const struct cc_baseline *baseline) {
    struct vk_rendered_chain *chain = NULL;
    char name[VK_OBJECT_NAME_BYTES];

    vk_object_name(prefix, key, strlen(key), name);
    HASH_FIND_STR(render->baselines, name, chain);
    if (chain)
        return chain->name;
    chain = CC_ARENA_NEW(&render->arena, struct vk_rendered_chain);
    memcpy(chain->name, name, sizeof name);
    HASH_ADD_STR(render->baselines, name, chain);
    write_rules(render, baseline);
    vk_render_chain(render, VK_TABLE_INET, name, NULL);
    return chain->name;
}

struct vk_baseline_chains vk_render_baseline(struct vk_render *render, const struct vk_firewall_guest *guest) {
    struct vk_baseline_chains chains = {{"", ""}, ""};
    const struct cc_baseline *baseline = &guest->rules.baseline;

    if (!has_baseline(guest))
        return chains;
    const char *key = guest->pod->base.meta.namespace;

    chains.namespace[CC_INGRESS] = render_once(render, "ingress", key, write_ingress, baseline);
    chains.namespace[CC_EGRESS] = render_once(render, "egress", key, write_egress, baseline);
    if (guest->rules.directions[CC_INGRESS].is_isolated)
        return chains;
    const struct cc_strmap *labels = &guest->pod->base.meta.labels;

    if (cc_strmap_has(labels, CC_KEY_EXCLUSIVE_SERVICE))
        key = cc_arena_printf(&render->arena, "%s/%s", key, cc_strmap_text(labels, CC_KEY_SET_NAME));
    for (size_t i = 0; i < baseline->service.count; i++)
        key = cc_arena_printf(&render->arena, "%s:%u", key, baseline->service.items[i].first_port);
    chains.unselected = render_once(render, "admits", key, write_unselected, baseline);
    return chains;
}

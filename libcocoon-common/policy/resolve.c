#include "policy/resolve.h"

#include "base/alloc.h"
#include "base/text.h"

struct resolver {
    const struct cc_inventory *inventory;
    const struct cc_network_policy *policy;
    struct cc_resolved_policy *result;
    struct cc_address_builder holding_ports;
};

static bool selects_namespace(const struct cc_network_policy *policy, const struct cc_policy_selector *selector,
                              const struct cc_inventory_namespace *namespace) {
    if (selector->is_cluster_wide)
        return cc_selector_matches(&selector->namespaces, cc_inventory_labels(namespace));
    return cc_text_equal(policy->base.meta.namespace, namespace->name);
}

static bool selects_peer(const struct cc_network_policy *policy, const struct cc_policy_rule *rule,
                         const struct cc_peer *peer, const struct cc_inventory_namespace *namespace) {
    for (size_t i = 0; i < rule->selector_count; i++)
        if (selects_namespace(policy, &rule->selectors[i], namespace) &&
            cc_selector_matches(&rule->selectors[i].pods, peer->labels))
            return true;
    return false;
}

static void add_pods(struct cc_address_builder *builder, const struct cc_inventory_namespace *namespace,
                     const struct cc_selector *selector) {
    for (const struct cc_inventory_entry *entry = namespace->owners; entry; entry = entry->next_owner) {
        const struct cc_peer *pod = cc_peer_of(entry->object);
        if (cc_selector_matches(selector, pod->labels))
            cc_addresses_add(builder, pod->address, pod->address);
    }
}

static const struct cc_addresses *find_peers(const struct resolver *resolver, const struct cc_policy_rule *rule) {
    struct cc_address_builder builder = {0};

    if (rule->selector_count == 0)
        return cc_addresses_ref(rule->blocks);
    cc_addresses_add_all(&builder, rule->blocks);
    for (const struct cc_inventory_namespace *at = resolver->inventory->namespaces; at; at = at->hh.next)
        for (size_t i = 0; i < rule->selector_count; i++)
            if (selects_namespace(resolver->policy, &rule->selectors[i], at))
                add_pods(&builder, at, &rule->selectors[i].pods);
    return cc_addresses_finish(&builder);
}

static bool is_full(const struct cc_resolved_policy *result) {
    return result->rule_cost > CC_POLICY_RULES_MAX || result->range_count > CC_POLICY_RANGES_MAX;
}

static void add_rule(struct cc_resolved_policy *result, const struct cc_addresses *peers, struct cc_policy_port port) {
    result->rules = cc_xrealloc(result->rules, (result->rule_count + 1) * sizeof *result->rules);
    result->rules[result->rule_count++] = (struct cc_resolved_rule){cc_addresses_ref(peers), port};
}

/* The receivers that give one number to a port's name. */
struct port_group {
    uint16_t number;
    struct cc_address_builder receivers;
};
struct port_groups {
    struct port_group items[CC_POLICY_PORT_NUMBERS_MAX];
    size_t count;
    bool has_overflowed;
};

static void add_receivers(struct port_groups *groups, const struct cc_inventory_namespace *namespace,
                          const struct cc_addresses *peers, const struct cc_policy_port *port) {
    for (const struct cc_inventory_entry *entry = namespace->owners; entry; entry = entry->next_owner) {
        const struct cc_peer *pod = cc_peer_of(entry->object);
        uint16_t number = cc_peer_port(pod, port->name, port->protocol);
        size_t i = 0;

        if (number == 0 || !cc_addresses_contain(peers, pod->address))
            continue;
        while (i < groups->count && groups->items[i].number != number)
            i++;
        if (i == CC_POLICY_PORT_NUMBERS_MAX) {
            groups->has_overflowed = true;
            continue;
        }
        if (i == groups->count)
            groups->items[groups->count++].number = number;
        cc_addresses_add(&groups->items[i].receivers, pod->address, pod->address);
    }
}

static void add_named_egress(struct resolver *resolver, const struct cc_addresses *peers,
                             const struct cc_policy_port *port) {
    const struct cc_inventory_namespace *own =
        cc_inventory_namespace(resolver->inventory, resolver->policy->base.meta.namespace);
    struct port_groups groups = {0};

    add_receivers(&groups, own, peers, port);
    for (const struct cc_inventory_namespace *at = resolver->inventory->namespaces; at; at = at->hh.next)
        if (at != own)
            add_receivers(&groups, at, peers, port);
    resolver->result->lacks_receivers |= groups.has_overflowed;
    for (size_t i = 0; i < groups.count; i++) {
        const struct cc_addresses *receivers = cc_addresses_finish(&groups.items[i].receivers);
        uint16_t number = groups.items[i].number;
        add_rule(resolver->result, receivers, (struct cc_policy_port){port->protocol, number, number, NULL});
        resolver->result->range_count += receivers->count;
        cc_addresses_unref(receivers);
    }
}

static bool opens_tcp_port(const struct cc_policy_rule *rule, const struct cc_peer *receiver, uint16_t number) {
    for (size_t i = 0; i < rule->port_count; i++) {
        const struct cc_policy_port *port = &rule->ports[i];
        if (port->protocol != CC_IP_ANY && port->protocol != CC_IP_TCP)
            continue;
        if (port->name ? cc_peer_port(receiver, port->name, CC_IP_TCP) == number
                       : number >= port->first && number <= port->last)
            return true;
    }
    return false;
}

static void add_holding_ports(struct resolver *resolver, const struct cc_policy_rule *rule,
                              const struct cc_inventory_namespace *namespace) {
    for (const struct cc_inventory_entry *entry = namespace->entries[CC_INVENTORY_SET]; entry; entry = entry->hh.next) {
        const struct cc_peer *set = cc_peer_of(entry->object);
        if (!rule->is_for_everyone && !selects_peer(resolver->policy, rule, set, namespace))
            continue;
        for (size_t i = 0; i < set->service_port_count; i++) {
            struct cc_peer_service_port port = set->service_ports[i];
            if (port.holding != 0 && opens_tcp_port(rule, set, port.target))
                cc_addresses_add(&resolver->holding_ports, port.holding, port.holding);
        }
    }
}

static void resolve_rule(struct resolver *resolver, const struct cc_policy_rule *rule, enum cc_direction direction) {
    const struct cc_addresses *peers = find_peers(resolver, rule);

    resolver->result->range_count += peers->count;
    for (size_t i = 0; i < rule->port_count && !is_full(resolver->result); i++) {
        bool varies = direction == CC_EGRESS && rule->ports[i].name;
        resolver->result->rule_cost += varies ? CC_POLICY_PORT_NUMBERS_MAX : 1;
        if (varies)
            add_named_egress(resolver, peers, &rule->ports[i]);
        else
            add_rule(resolver->result, peers, rule->ports[i]);
    }
    cc_addresses_unref(peers);
}

struct cc_resolved_policy *cc_policy_resolve(const struct cc_inventory *inventory,
                                             const struct cc_network_policy *policy, enum cc_direction direction,
                                             const struct cc_allowances *baseline) {
    const struct cc_policy_direction *side = &policy->directions[direction];
    struct resolver resolver = {.inventory = inventory, .policy = policy, .result = CC_NEW(struct cc_resolved_policy)};

    for (size_t i = 0; i < side->rule_count && !is_full(resolver.result); i++) {
        const struct cc_policy_rule *rule = &side->rules[i];
        bool allows_everything = rule->is_for_everyone && rule->ports[0].protocol == CC_IP_ANY;

        resolve_rule(&resolver, rule, direction);
        if (direction == CC_INGRESS || allows_everything || is_full(resolver.result))
            continue;
        for (const struct cc_inventory_namespace *at = inventory->namespaces; at; at = at->hh.next)
            if (!baseline || cc_text_equal(at->name, policy->base.meta.namespace) ||
                cc_allowances_open_namespace(baseline, policy->base.meta.namespace, at->name, 0))
                add_holding_ports(&resolver, rule, at);
    }
    resolver.result->holding_ports = cc_addresses_finish(&resolver.holding_ports);
    return resolver.result;
}

void cc_resolved_policy_free(struct cc_resolved_policy *resolved) {
    if (!resolved)
        return;
    for (size_t i = 0; i < resolved->rule_count; i++)
        cc_addresses_unref(resolved->rules[i].peers);
    cc_addresses_unref(resolved->holding_ports);
    free(resolved->rules);
    free(resolved);
}

static bool reads_namespace(const struct cc_policy_rule *rule, const struct cc_peer *namespace) {
    for (size_t i = 0; i < rule->selector_count; i++)
        if (rule->selectors[i].namespaces.count > 0 &&
            cc_selector_matches(&rule->selectors[i].namespaces, namespace->labels))
            return true;
    return false;
}

static bool names_port_of(const struct cc_policy_rule *rule, const struct cc_peer *pod) {
    for (size_t i = 0; i < rule->port_count; i++)
        if (rule->ports[i].name && cc_peer_port(pod, rule->ports[i].name, rule->ports[i].protocol) != 0)
            return cc_addresses_contain(rule->blocks, pod->address);
    return false;
}

bool cc_policy_depends_on(const struct cc_network_policy *policy, enum cc_direction direction,
                          enum cc_inventory_kind kind, const struct cc_peer *peer,
                          const struct cc_inventory_namespace *namespace) {
    const struct cc_policy_direction *side = &policy->directions[direction];
    bool depends = false;

    for (size_t i = 0; i < side->rule_count && !depends; i++) {
        const struct cc_policy_rule *rule = &side->rules[i];
        if (kind == CC_INVENTORY_NAMESPACE)
            depends = reads_namespace(rule, peer);
        else if (kind == CC_INVENTORY_SET)
            depends = direction == CC_EGRESS && (rule->is_for_everyone || selects_peer(policy, rule, peer, namespace));
        else if (peer->address != 0)
            depends =
                selects_peer(policy, rule, peer, namespace) || (direction == CC_EGRESS && names_port_of(rule, peer));
    }
    return depends;
}

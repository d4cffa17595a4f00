#include "firewall/refresh.h"

#include "api/node.h"
#include "base/text.h"
#include "firewall/recovery.h"
#include "firewall/report.h"
#include "meta/guest_network.h"

static bool has_same_annotation(const struct cc_pod *a, const struct cc_pod *b, const char *key) {
    const char *first = cc_strmap_get(&a->base.meta.annotations, key);
    const char *second = cc_strmap_get(&b->base.meta.annotations, key);

    return !first == !second && cc_text_equal(first, second);
}

bool vk_refresh_is_needed(const struct cc_pod *before, const struct cc_pod *after) {
    return !before || !cc_text_equal(before->base.meta.uid, after->base.meta.uid) ||
           !cc_strmap_equal(&before->base.meta.labels, &after->base.meta.labels) ||
           !has_same_annotation(before, after, CC_KEY_EGRESS) || !has_same_annotation(before, after, CC_KEY_PORTS) ||
           !has_same_annotation(before, after, CC_KEY_EGRESS_GENERATION);
}

static void add_host(struct cc_address_builder *hosts, const char *ip) {
    uint32_t address = cc_address_parse(ip);

    if (address != 0)
        cc_addresses_add(hosts, address, address);
}

static void refresh_hosts(struct vk_firewall *firewall) {
    struct cc_address_builder builder = {0};
    struct cc_object_list nodes;

    add_host(&builder, firewall->options.node_ip);
    cc_cache_list(firewall->options.nodes, &nodes);
    for (size_t i = 0; i < nodes.count; i++) {
        const struct cc_node *node = cc_node_of(nodes.items[i]);

        for (size_t k = 0; k < node->address_count; k++)
            add_host(&builder, node->addresses[k].address);
    }
    cc_object_list_done(&nodes);
    vk_model_set_hosts(&firewall->model, cc_addresses_finish(&builder));
}

static void refresh_domains(struct vk_firewall *firewall, struct vk_firewall_guest *guest) {
    const char *list = cc_strmap_get(&guest->pod->base.meta.annotations, CC_KEY_EGRESS);
    enum vk_domains_change change = vk_domains_set_list(&guest->domains, guest->name, list);

    if (change == VK_DOMAINS_SAME)
        return;
    guest->serial = ++firewall->model.clock;
    guest->needs_resolving = true;
    if (change == VK_DOMAINS_NARROWER)
        vk_ticket_revoke(&guest->ticket);
    vk_script_group_done(&guest->chains.group);
    if (change == VK_DOMAINS_NARROWER &&
        (firewall->is_installed || !vk_recover_domains(firewall->nft_fd, &guest->domains)))
        guest->has_stale_connections = guest->bindings != NULL;
}

static void refresh_pod(struct vk_firewall *firewall, struct vk_firewall_guest *guest) {
    uint32_t address = guest->bindings ? guest->bindings->address : 0;

    if (!guest->pod || (!guest->has_new_pod && address == guest->announced))
        return;
    guest->has_new_pod = false;
    guest->has_stale_rules = true;
    guest->announced = address;
    cc_policy_source_put(firewall->source, guest->name, guest->pod, address);
    refresh_domains(firewall, guest);
    vk_ticket_set_pod(&guest->ticket, guest->pod);
}

static bool has_same_policies(const struct cc_pod_rules *a, const struct cc_pod_rules *b) {
    for (size_t i = 0; i < CC_DIRECTIONS; i++) {
        if (a->directions[i].is_isolated != b->directions[i].is_isolated ||
            !cc_rule_list_equal(&a->directions[i].allowed, &b->directions[i].allowed))
            return false;
    }
    return true;
}

static void refresh_rules(struct vk_firewall *firewall, struct vk_firewall_guest *guest) {
    struct cc_pod_rules rules = {0};

    guest->has_stale_rules = false;
    guest->policy = cc_policy_source_rules(firewall->source, guest->name, &rules);
    if (guest->policy < CC_POLICY_PARTIAL && !vk_model_enforces(&firewall->model))
        cc_pod_rules_done(&rules);
    if (rules.problem && !cc_text_equal(rules.problem, guest->rules.problem))
        vk_report_invalid_policy(firewall, guest->pod, rules.problem);
    if (!has_same_policies(&rules, &guest->rules))
        vk_script_group_done(&guest->chains.group);
    cc_pod_rules_done(&guest->rules);
    guest->rules = rules;
    vk_ticket_set_policy(&guest->ticket, vk_model_enforces(&firewall->model) ? &rules.directions[CC_EGRESS] : NULL,
                         firewall->model.private);
}

static bool is_wanted(const struct vk_firewall_guest *guest) {
    return guest->attached_vm || guest->launch != VK_LAUNCH_NONE ||
           cc_mono_is_before(cc_now_mono(), guest->expected_until);
}

/* A VM that outlives its pod keeps its rules, but not its credentials. */
static void refresh_ticket(struct vk_model *model, struct vk_firewall_guest *guest) {
    struct cc_address_builder builder = {0};

    VK_EACH_BINDING (binding, guest) {
        if (binding->address != 0)
            cc_addresses_add(&builder, binding->address, binding->address);
    }
    const struct cc_addresses *addresses cc_cleanup(cc_addresses_unref_p) = cc_addresses_finish(&builder);

    vk_ticket_set_addresses(&guest->ticket, addresses);
    if (!is_wanted(guest))
        vk_ticket_revoke(&guest->ticket);
    else if (guest->ticket.number == 0)
        guest->ticket.number = ++model->clock;
}

void vk_refresh_model(struct vk_firewall *firewall) {
    struct vk_model *model = &firewall->model;

    for (struct vk_firewall_guest *guest = model->guests, *next; guest; guest = next) {
        next = guest->hh.next;
        if (!guest->bindings && !is_wanted(guest)) {
            cc_policy_source_remove(firewall->source, guest->name);
            vk_report_forget(firewall, guest->pod);
            vk_report_removal(firewall, guest);
            vk_model_remove(model, guest);
        } else {
            refresh_pod(firewall, guest);
        }
    }
    VK_EACH_GUEST (guest, model) {
        if (guest->has_stale_rules)
            refresh_rules(firewall, guest);
        if (guest->ticket.pod)
            refresh_ticket(model, guest);
        cc_ignore(cc_yield_if_due(NULL), "an update runs to its end");
    }
    cc_addresses_unref(model->all_guests);
    model->all_guests = cc_policy_source_guests(firewall->source);
    if (firewall->has_stale_hosts)
        refresh_hosts(firewall);
    firewall->has_stale_hosts = false;
}

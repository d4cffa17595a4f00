#include "firewall/denial_cause.h"

#include "base/text.h"
#include "meta/keys.h"

#define DNS_PORT 53
#define ALLOW "an administrator can add %s%s to node.guestNetwork.allow"

struct question {
    const struct vk_model *model;
    const struct vk_firewall_guest *guest;
    struct vk_flow flow;
    struct cc_arena *arena;
    const char *namespace, *address, *port_suffix;
};

static bool matches(const struct cc_rule_list *list, struct vk_flow flow) {
    return cc_rule_list_matches(list, flow.peer, flow.protocol, flow.port);
}

static bool is_tcp_or_udp(struct vk_flow flow) {
    return flow.protocol == CC_IP_TCP || flow.protocol == CC_IP_UDP;
}

static bool is_metadata(const struct question *question) {
    const struct vk_destinations *metadata = &question->model->settings->metadata;

    for (size_t i = 0; i < metadata->count; i++) {
        if (question->flow.peer >= metadata->items[i].first && question->flow.peer <= metadata->items[i].last)
            return true;
    }
    return false;
}

static bool is_agent_port(const struct question *question) {
    for (size_t i = 0; i < VK_AGENT_PORTS; i++) {
        if (question->flow.protocol == CC_IP_TCP && question->flow.port == question->model->agent_ports[i])
            return true;
    }
    return false;
}

/* Of a host or a metadata address. */
static bool is_named(const struct question *question, bool is_host) {
    const struct cc_allowances *allowed = &question->model->settings->allowed;
    struct vk_flow flow = question->flow;

    for (size_t i = 0; i < allowed->count; i++) {
        const struct cc_allowance *entry = &allowed->items[i];
        bool is_target = entry->kind == CC_ALLOW_RANGE
                             ? entry->range.first == flow.peer && entry->range.last == flow.peer
                             : entry->kind == CC_ALLOW_HOSTS && is_host;

        if (is_target && cc_allowance_is_for(entry, question->namespace) &&
            (entry->port == 0 || (is_tcp_or_udp(flow) && entry->port == flow.port)))
            return true;
    }
    return is_tcp_or_udp(flow) && flow.port == DNS_PORT;
}

static const char *for_administrator(const struct question *question, const char *cause, const char *target) {
    return cc_arena_printf(question->arena, "%s; " ALLOW, cause, target, question->port_suffix);
}

static bool is_exempt(const struct question *question) {
    const struct cc_baseline *baseline = &question->guest->rules.baseline;

    return cc_addresses_contain(baseline->same_namespace, question->flow.peer) ||
           matches(&baseline->exempt[question->flow.direction], question->flow);
}

static const char *baseline_of_egress(const struct question *question) {
    const struct vk_model *model = question->model;
    const struct cc_baseline *baseline = &question->guest->rules.baseline;
    const char *other = cc_arena_printf(question->arena, "%s=namespace/NAME", question->namespace);
    uint32_t peer = question->flow.peer;
    bool is_host = cc_addresses_contain(model->hosts, peer) || cc_addresses_contain(model->gateways, peer);

    if (is_host && is_agent_port(question))
        return "it is a port of the node agent, which no setting opens";
    if (is_metadata(question))
        return is_named(question, false) ? NULL
                                         : for_administrator(question, "it is a metadata address", question->address);
    if (is_host)
        return is_named(question, true) ? NULL : for_administrator(question, "it is a VM host", question->address);
    if (matches(&baseline->closed_egress, question->flow))
        return cc_arena_printf(question->arena, "it is the activator, for a Service of another namespace; " ALLOW,
                               other, "");
    if (is_exempt(question))
        return NULL;
    if (cc_addresses_contain(model->all_guests, peer))
        return for_administrator(question, "it is not a guest of this namespace", other);
    if (!cc_addresses_contain(model->private, peer) || matches(&baseline->ranges, question->flow))
        return NULL;
    return for_administrator(
        question, "it is a private address outside this namespace, or a Service without a ready pod",
        cc_arena_printf(question->arena, "%s%s or, for a pod, %s", question->address, question->port_suffix, other));
}

static const char *cause_of_egress(const struct question *question) {
    const struct vk_firewall_guest *guest = question->guest;
    const struct cc_direction_rules *policies = &guest->rules.directions[CC_EGRESS];
    const char *cause = baseline_of_egress(question);
    bool is_private = cc_addresses_contain(question->model->private, question->flow.peer);

    if (cause)
        return cause;
    if ((policies->is_isolated || (guest->domains.list && is_private)) && !matches(&policies->allowed, question->flow))
        return "no NetworkPolicy allows it; add an egress rule for it";
    if (guest->domains.list && !is_private)
        return "the domain list does not allow it; list its name and port in spec.egress.domains, and connect by name";
    return NULL;
}

/* A Service has only TCP ports of the main agent. */
static const char *cause_without_policy(const struct question *question) {
    const struct cc_baseline *baseline = &question->guest->rules.baseline;
    const char *role = cc_strmap_text(&question->guest->pod->base.meta.labels, CC_KEY_ROLE);
    struct vk_flow flow = question->flow;

    if (cc_addresses_contain(baseline->neighbours, flow.peer) || matches(&baseline->service, flow))
        return NULL;
    return cc_arena_printf(
        question->arena, "%s%s name it in a NetworkPolicy, which must then name all other clients too",
        cc_addresses_contain(baseline->same_namespace, flow.peer)
            ? "the set has spec.service.exclusive; set that field to false, or"
            : "it is outside this namespace;",
        flow.protocol == CC_IP_TCP && cc_text_equal(role, CC_ROLE_MAIN) ? " add the port to spec.service, or" : "");
}

static const char *cause_of_ingress(const struct question *question) {
    const struct cc_pod_rules *rules = &question->guest->rules;
    struct vk_flow flow = question->flow;

    if (cc_addresses_contain(question->model->all_guests, flow.peer) && !is_exempt(question))
        return for_administrator(question, "it is not a guest of this namespace",
                                 cc_arena_printf(question->arena, "NAME=namespace/%s", question->namespace));
    if (!rules->directions[CC_INGRESS].is_isolated)
        return cause_without_policy(question);
    if (matches(&rules->directions[CC_INGRESS].allowed, flow))
        return NULL;
    if (*cc_strmap_text(&question->guest->pod->base.meta.labels, CC_KEY_DENY_INGRESS))
        return "the set has spec.denyIngress; name the sender in a NetworkPolicy, or set that field to false";
    return "no NetworkPolicy allows it; add an ingress rule for it";
}

const char *vk_denial_cause(const struct vk_model *model, const struct vk_firewall_guest *guest, struct vk_flow flow,
                            struct cc_arena *arena) {
    struct question question = {
        .model = model,
        .guest = guest,
        .flow = flow,
        .arena = arena,
        .namespace = guest->pod->base.meta.namespace,
        .address = cc_arena_printf(arena, VK_DOTTED, VK_OCTETS(flow.peer)),
        .port_suffix = is_tcp_or_udp(flow) && flow.port != 0 ? cc_arena_printf(arena, ":%u", flow.port) : "",
    };

    return flow.direction == CC_EGRESS ? cause_of_egress(&question) : cause_of_ingress(&question);
}

#include "policy/rules.h"

#include "base/alloc.h"
#include "base/text.h"

enum cc_ip_protocol cc_ip_protocol_parse(const char *name) {
    if (cc_text_equal(name, "TCP"))
        return CC_IP_TCP;
    if (cc_text_equal(name, "UDP"))
        return CC_IP_UDP;
    return cc_text_equal(name, "SCTP") ? CC_IP_SCTP : CC_IP_ANY;
}

void cc_rule_list_add(struct cc_rule_list *list, struct cc_rule rule) {
    if (!rule.peers || rule.peers->count == 0)
        return;
    if (list->count == list->capacity) {
        list->capacity = list->capacity * 2 + 2;
        list->items = cc_xrealloc(list->items, list->capacity * sizeof *list->items);
    }
    cc_addresses_ref(rule.peers);
    list->items[list->count++] = rule;
}

static int compare_rules(const void *left, const void *right) {
    const struct cc_rule *a = left, *b = right;

    if (a->protocol != b->protocol)
        return (int)a->protocol - (int)b->protocol;
    if (a->first_port != b->first_port)
        return a->first_port - b->first_port;
    if (a->last_port != b->last_port)
        return a->last_port - b->last_port;
    return cc_addresses_compare(a->peers, b->peers);
}

void cc_rule_list_normalize(struct cc_rule_list *list) {
    size_t kept = 0;

    if (list->count == 0)
        return;
    qsort(list->items, list->count, sizeof *list->items, compare_rules);
    for (size_t i = 1; i < list->count; i++) {
        if (compare_rules(&list->items[kept], &list->items[i]) == 0)
            cc_addresses_unref(list->items[i].peers);
        else
            list->items[++kept] = list->items[i];
    }
    list->count = kept + 1;
}

bool cc_rule_list_equal(const struct cc_rule_list *a, const struct cc_rule_list *b) {
    if (a->count != b->count)
        return false;
    for (size_t i = 0; i < a->count; i++)
        if (compare_rules(&a->items[i], &b->items[i]) != 0)
            return false;
    return true;
}

bool cc_rule_list_matches(const struct cc_rule_list *list, uint32_t address, int protocol, uint16_t port) {
    for (size_t i = 0; i < list->count; i++) {
        const struct cc_rule *rule = &list->items[i];
        if ((rule->protocol == CC_IP_ANY || (int)rule->protocol == protocol) && port >= rule->first_port &&
            port <= rule->last_port && cc_addresses_contain(rule->peers, address))
            return true;
    }
    return false;
}

void cc_rule_list_done(struct cc_rule_list *list) {
    for (size_t i = 0; i < list->count; i++)
        cc_addresses_unref(list->items[i].peers);
    free(list->items);
    *list = (struct cc_rule_list){0};
}

bool cc_rules_allow(const struct cc_pod_rules *rules, enum cc_direction direction, uint32_t address, int protocol,
                    uint16_t port) {
    const struct cc_direction_rules *side = &rules->directions[direction];
    return !side->is_isolated || cc_rule_list_matches(&side->allowed, address, protocol, port);
}

static bool is_same_baseline(const struct cc_baseline *a, const struct cc_baseline *b) {
    return !a->same_namespace == !b->same_namespace &&
           cc_addresses_compare(a->same_namespace, b->same_namespace) == 0 &&
           cc_addresses_compare(a->neighbours, b->neighbours) == 0 &&
           cc_rule_list_equal(&a->closed_egress, &b->closed_egress) &&
           cc_rule_list_equal(&a->exempt[CC_INGRESS], &b->exempt[CC_INGRESS]) &&
           cc_rule_list_equal(&a->exempt[CC_EGRESS], &b->exempt[CC_EGRESS]) &&
           cc_rule_list_equal(&a->ranges, &b->ranges) && cc_rule_list_equal(&a->service, &b->service);
}

bool cc_pod_rules_equal(const struct cc_pod_rules *a, const struct cc_pod_rules *b) {
    for (size_t i = 0; i < CC_DIRECTIONS; i++)
        if (a->directions[i].is_isolated != b->directions[i].is_isolated ||
            !cc_rule_list_equal(&a->directions[i].allowed, &b->directions[i].allowed))
            return false;
    return is_same_baseline(&a->baseline, &b->baseline) && cc_text_equal(a->problem, b->problem);
}

void cc_baseline_done(struct cc_baseline *baseline) {
    cc_rule_list_done(&baseline->closed_egress);
    cc_addresses_unref(baseline->same_namespace);
    cc_addresses_unref(baseline->neighbours);
    for (size_t i = 0; i < CC_DIRECTIONS; i++)
        cc_rule_list_done(&baseline->exempt[i]);
    cc_rule_list_done(&baseline->ranges);
    cc_rule_list_done(&baseline->service);
    *baseline = (struct cc_baseline){0};
}

void cc_pod_rules_done(struct cc_pod_rules *rules) {
    for (size_t i = 0; i < CC_DIRECTIONS; i++)
        cc_rule_list_done(&rules->directions[i].allowed);
    cc_baseline_done(&rules->baseline);
    free(rules->problem);
    *rules = (struct cc_pod_rules){0};
}

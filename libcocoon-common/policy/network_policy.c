#include "policy/network_policy.h"

#include <uthash.h>

#include "base/alloc.h"
#include "base/text.h"
#include "policy/fields.h"

#define REJECTED_SELECTOR_BYTES_MAX 1024 /* rejected policies are outside the budget, so they must be small */

static const struct {
    const char *type, *rules, *peers;
} names[CC_DIRECTIONS] = {[CC_INGRESS] = {"Ingress", "ingress", "from"}, [CC_EGRESS] = {"Egress", "egress", "to"}};

static int decode_port(const json_t *json, struct cc_arena *arena, struct cc_policy_port *ret, struct cc_err *err) {
    static const struct cc_field fields[] = {{"protocol", CC_FIELD_STRING},
                                             {"port", CC_FIELD_STRING | CC_FIELD_INTEGER},
                                             {"endPort", CC_FIELD_INTEGER},
                                             {0}};
    const char *protocol = cc_text_or(cc_json_text(json, "protocol"), "TCP");
    int64_t first = cc_json_int(json, "port", 0), last = cc_json_int(json, "endPort", first);

    int rc = cc_fields_check(json, "a port", fields, err);
    if (rc != 0)
        return rc;
    *ret = (struct cc_policy_port){cc_ip_protocol_parse(protocol), 0, UINT16_MAX,
                                   cc_arena_strdup(arena, cc_json_text(json, "port"))};
    if (ret->protocol == CC_IP_ANY)
        return cc_err_set(err, CC_INVALID, "protocol \"%s\" is not supported", protocol);
    if (!json_is_integer(cc_json_member(json, "port")) && !cc_json_member(json, "endPort"))
        return 0;
    if (first < 1 || last < first || last > UINT16_MAX)
        return cc_err_set(err, CC_INVALID, "%lld to %lld is not a range of ports", (long long)first, (long long)last);
    ret->first = (uint16_t)first;
    ret->last = (uint16_t)last;
    return 0;
}

/* An IPv6 block adds nothing, since isolated guests have no IPv6. */
static int decode_block(const json_t *json, struct cc_address_builder *into, struct cc_err *err) {
    static const struct cc_field fields[] = {{"cidr", CC_FIELD_STRING}, {"except", CC_FIELD_ARRAY}, {0}};
    const json_t *exceptions = cc_json_member(json, "except");
    const char *cidr = cc_text_or(cc_json_text(json, "cidr"), "");
    struct cc_address_range block = {0}, hole = {0};
    struct cc_address_builder builder = {0};
    enum cc_cidr_kind kind = cc_cidr_parse(cidr, &block);

    int rc = cc_fields_check(json, "an ipBlock", fields, err);
    if (rc == 0 && kind == CC_CIDR_MALFORMED)
        rc = cc_err_set(err, CC_INVALID, "cidr \"%s\" is malformed or ambiguous", cidr);
    for (size_t i = 0; rc == 0 && i < json_array_size(exceptions); i++) {
        const char *text = cc_text_or(json_string_value(json_array_get(exceptions, i)), "");
        if (cc_cidr_parse(text, &hole) == kind)
            cc_addresses_add(&builder, hole.first, hole.last);
        else
            rc = cc_err_set(err, CC_INVALID, "except \"%s\" is malformed or ambiguous", text);
    }
    const struct cc_addresses *holes = cc_addresses_finish(&builder);
    if (rc == 0 && kind == CC_CIDR_IPV4)
        cc_addresses_add_except(into, block, holes);
    cc_addresses_unref(holes);
    return rc;
}

static int decode_peer(const json_t *json, struct cc_arena *arena, struct cc_policy_rule *rule,
                       struct cc_address_builder *blocks, struct cc_err *err) {
    static const struct cc_field fields[] = {
        {"ipBlock", CC_FIELD_OBJECT}, {"podSelector", CC_FIELD_OBJECT}, {"namespaceSelector", CC_FIELD_OBJECT}, {0}};
    const json_t *block = cc_json_member(json, "ipBlock"), *pods = cc_json_member(json, "podSelector");
    const json_t *namespaces = cc_json_member(json, "namespaceSelector");

    int rc = cc_fields_check(json, "a peer", fields, err);
    if (rc != 0)
        return rc;
    if ((block != NULL) == (pods || namespaces))
        return cc_err_set(err, CC_INVALID, "a peer needs either an ipBlock or selectors");
    if (block)
        return decode_block(block, blocks, err);
    struct cc_policy_selector *selector = &rule->selectors[rule->selector_count++];
    selector->is_cluster_wide = namespaces != NULL;
    rc = cc_selector_decode(namespaces, arena, &selector->namespaces, err);
    return rc != 0 ? rc : cc_selector_decode(pods, arena, &selector->pods, err);
}

static int decode_rule(const json_t *json, enum cc_direction direction, struct cc_arena *arena,
                       struct cc_policy_rule *ret, struct cc_err *err) {
    const struct cc_field fields[] = {{names[direction].peers, CC_FIELD_ARRAY}, {"ports", CC_FIELD_ARRAY}, {0}};
    const json_t *peers = cc_json_member(json, names[direction].peers), *ports = cc_json_member(json, "ports");
    struct cc_address_builder blocks = {0};
    int rc = cc_fields_check(json, "a rule", fields, err);

    ret->is_for_everyone = json_array_size(peers) == 0;
    if (ret->is_for_everyone)
        cc_addresses_add(&blocks, 0, UINT32_MAX);
    ret->selectors = CC_ARENA_ARRAY(arena, struct cc_policy_selector, json_array_size(peers));
    for (size_t i = 0; rc == 0 && i < json_array_size(peers); i++)
        rc = decode_peer(json_array_get(peers, i), arena, ret, &blocks, err);
    ret->blocks = cc_addresses_finish(&blocks);

    ret->port_count = json_array_size(ports) > 0 ? json_array_size(ports) : 1;
    ret->ports = CC_ARENA_ARRAY(arena, struct cc_policy_port, ret->port_count);
    ret->ports[0] = (struct cc_policy_port){.protocol = CC_IP_ANY, .last = UINT16_MAX};
    for (size_t i = 0; rc == 0 && i < json_array_size(ports); i++)
        rc = decode_port(json_array_get(ports, i), arena, &ret->ports[i], err);
    return rc;
}

static void count_terms(struct cc_policy_direction *side, enum cc_direction direction,
                        const struct cc_policy_rule *rule) {
    for (size_t i = 0; i < rule->selector_count; i++) {
        size_t count = rule->selectors[i].namespaces.count + rule->selectors[i].pods.count;
        side->term_count += count > 0 ? count : 1;
        side->reads_namespaces |= rule->selectors[i].namespaces.count > 0;
    }
    for (size_t i = 0; direction == CC_EGRESS && i < rule->port_count; i++)
        side->term_count += rule->ports[i].name != NULL;
}

static int check_size(size_t bytes, struct cc_err *err) {
    if (bytes > (size_t)CC_POLICY_KIB_MAX << 10)
        return cc_err_set(err, CC_LIMIT, "it takes more than %d KiB of memory", CC_POLICY_KIB_MAX);
    return 0;
}

static int decode_rules(const json_t *spec, enum cc_direction direction, struct cc_network_policy *policy,
                        struct cc_err *err) {
    const json_t *rules = cc_json_member(spec, names[direction].rules);
    struct cc_policy_direction *side = &policy->directions[direction];
    size_t count = side->isolates ? json_array_size(rules) : 0;

    int rc = check_size(count * sizeof *side->rules, err);
    if (rc == 0 && count > 0)
        side->rules = CC_ARENA_ARRAY(&policy->rule_arena, struct cc_policy_rule, count);
    for (size_t i = 0; rc == 0 && i < count; i++) {
        struct cc_policy_rule *rule = &side->rules[side->rule_count++];
        rc = decode_rule(json_array_get(rules, i), direction, &policy->rule_arena, rule, err);
        policy->bytes += sizeof *rule->blocks + rule->blocks->count * sizeof *rule->blocks->ranges;
        count_terms(side, direction, rule);
    }
    return rc;
}

static int decode_types(const json_t *spec, struct cc_network_policy *policy, struct cc_err *err) {
    const json_t *types = cc_json_member(spec, "policyTypes");
    bool has_ingress = json_array_size(types) == 0;
    bool has_egress = has_ingress && json_array_size(cc_json_member(spec, "egress")) > 0;

    for (size_t i = 0; i < json_array_size(types); i++) {
        const char *type = cc_text_or(json_string_value(json_array_get(types, i)), "");
        if (cc_text_equal(type, names[CC_INGRESS].type))
            has_ingress = true;
        else if (cc_text_equal(type, names[CC_EGRESS].type))
            has_egress = true;
        else
            return cc_err_set(err, CC_INVALID, "policy type \"%s\" is not supported", type);
    }
    policy->directions[CC_INGRESS].isolates = has_ingress;
    policy->directions[CC_EGRESS].isolates = has_egress;
    return 0;
}

/* Starts with all pods and both directions, and narrows that as far as the spec can be read. */
static int decode_spec(const json_t *spec, struct cc_network_policy *policy, struct cc_err *err) {
    static const struct cc_field fields[] = {{"podSelector", CC_FIELD_OBJECT},
                                             {"policyTypes", CC_FIELD_ARRAY},
                                             {"ingress", CC_FIELD_ARRAY},
                                             {"egress", CC_FIELD_ARRAY},
                                             {0}};

    policy->directions[CC_INGRESS].isolates = policy->directions[CC_EGRESS].isolates = true;
    if (!spec)
        return cc_err_set(err, CC_INVALID, "its spec is missing or too large to read");
    int rc = cc_selector_decode(cc_json_member(spec, "podSelector"), &policy->selector_arena, &policy->pods, err);
    if (rc == 0)
        rc = cc_fields_check(spec, "the spec", fields, err);
    if (rc == 0)
        rc = decode_types(spec, policy, err);
    if (rc == 0)
        rc = decode_rules(spec, CC_INGRESS, policy, err);
    if (rc == 0)
        rc = decode_rules(spec, CC_EGRESS, policy, err);
    policy->bytes += policy->selector_arena.bytes + policy->rule_arena.bytes;
    return rc != 0 ? rc : check_size(policy->bytes, err);
}

static void free_rules(struct cc_network_policy *policy) {
    for (size_t i = 0; i < CC_DIRECTIONS; i++) {
        struct cc_policy_direction *side = &policy->directions[i];
        for (size_t k = 0; k < side->rule_count; k++)
            cc_addresses_unref(side->rules[k].blocks);
        *side = (struct cc_policy_direction){.isolates = side->isolates};
    }
    cc_arena_done(&policy->rule_arena);
}

static void reject(struct cc_network_policy *policy, const char *cause) {
    policy->problem = cc_arena_printf(&policy->base.arena,
                                      "NetworkPolicy %s allows nothing: %s; correct that and recreate the policy",
                                      policy->base.meta.name, cause);
    free_rules(policy);
    if (policy->selector_arena.bytes > REJECTED_SELECTOR_BYTES_MAX) {
        policy->pods = (struct cc_selector){0};
        cc_arena_done(&policy->selector_arena);
    }
}

struct cc_policy_account {
    struct cc_policy_budget *budget;
    char *namespace;
    size_t bytes, policy_count;
    UT_hash_handle hh;
};

static void refund(struct cc_network_policy *policy) {
    struct cc_policy_account *account = cc_take(policy->account);

    if (!account)
        return;
    account->bytes -= policy->bytes;
    if (--account->policy_count > 0)
        return;
    HASH_DEL(account->budget->accounts, account);
    free(account->namespace);
    free(account);
}

void cc_policy_budget_charge(struct cc_policy_budget *budget, struct cc_network_policy *policy,
                             struct cc_network_policy *previous) {
    struct cc_policy_account *account = NULL;

    if (previous)
        refund(previous);
    if (policy->problem)
        return;
    HASH_FIND_STR(budget->accounts, policy->base.meta.namespace, account);
    if (!account) {
        account = CC_NEW(struct cc_policy_account);
        account->budget = budget;
        account->namespace = cc_xstrdup(policy->base.meta.namespace);
        HASH_ADD_KEYPTR(hh, budget->accounts, account->namespace, strlen(account->namespace), account);
    }
    if (account->bytes + policy->bytes > (size_t)CC_POLICY_NAMESPACE_MIB_MAX << 20) {
        reject(policy, cc_arena_printf(&policy->base.arena, "the namespace's policies take more than %d MiB of memory",
                                       CC_POLICY_NAMESPACE_MIB_MAX));
        return;
    }
    account->bytes += policy->bytes;
    account->policy_count++;
    policy->account = account;
}

static void destroy(struct cc_object *object) {
    struct cc_network_policy *policy = (struct cc_network_policy *)object;

    refund(policy);
    free_rules(policy);
    cc_arena_done(&policy->selector_arena);
    cc_arena_done(&object->arena);
    free(policy);
}

static int decode(const json_t *json, struct cc_object **ret, struct cc_err *err CC_UNUSED) {
    struct cc_network_policy *policy = CC_NEW(struct cc_network_policy);
    struct cc_err problem = {0};

    cc_fields_identify(json, &policy->base);
    policy->base.destroy = destroy;
    if (decode_spec(cc_json_member(json, "spec"), policy, &problem) != 0)
        reject(policy, problem.msg);
    *ret = &policy->base;
    return 0;
}

const struct cc_kube_resource cc_network_policy_resource = {.api_version = "networking.k8s.io/v1",
                                                            .kind = "NetworkPolicy",
                                                            .plural = "networkpolicies",
                                                            .namespaced = true,
                                                            .decode = decode};

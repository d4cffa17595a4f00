/* Decoded NetworkPolicies. A policy that is ignored would leave its pods open, so decoding never fails: one that is
 * invalid or too large isolates its pods, and allows nothing. Pure. */
#ifndef CC_POLICY_NETWORK_POLICY_H
#define CC_POLICY_NETWORK_POLICY_H

#include "kube/object.h"
#include "policy/rules.h"
#include "policy/selector.h"

/* Of decoded policies. */
#define CC_POLICY_KIB_MAX 256
#define CC_POLICY_NAMESPACE_MIB_MAX 4

extern const struct cc_kube_resource cc_network_policy_resource;

struct cc_policy_selector {
    bool is_cluster_wide; /* false: only the policy's namespace */
    struct cc_selector namespaces, pods;
};

struct cc_policy_port {
    enum cc_ip_protocol protocol;
    uint16_t first, last;
    const char *name; /* if not NULL, it replaces the numbers */
};

struct cc_policy_rule {
    bool is_for_everyone; /* it lists no peers; `blocks` then has all addresses */
    const struct cc_addresses *blocks;
    struct cc_policy_selector *selectors;
    size_t selector_count;
    struct cc_policy_port *ports; /* at least one */
    size_t port_count;
};

struct cc_policy_direction {
    bool isolates;
    struct cc_policy_rule *rules;
    size_t rule_count;
    size_t term_count; /* comparisons with each pod that the rules take; 0 = they depend on no other pod */
    bool reads_namespaces;
};

struct cc_network_policy {
    struct cc_object base;   /* of its metadata, only name, namespace, uid and resource_version */
    struct cc_selector pods; /* the whole namespace if it could not be read */
    struct cc_policy_direction directions[CC_DIRECTIONS];
    const char *problem; /* why it has no rules, or NULL */
    /* private */
    struct cc_arena selector_arena, rule_arena;
    size_t bytes;
    struct cc_policy_account *account;
};
static inline const struct cc_network_policy *cc_network_policy_of(const struct cc_object *object) {
    return (const struct cc_network_policy *)object;
}

/* The memory of each namespace's policies. Starts zeroed, must outlive them, and owns nothing when they are gone. */
struct cc_policy_budget {
    struct cc_policy_account *accounts;
};
/* Counts a policy that is not shared yet in place of its previous version (may be NULL). Beyond
 * CC_POLICY_NAMESPACE_MIB_MAX it loses its rules. */
void cc_policy_budget_charge(struct cc_policy_budget *budget, struct cc_network_policy *policy,
                             struct cc_network_policy *previous);

#endif

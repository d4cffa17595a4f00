/* Turns the selectors of one policy into addresses. The result holds for every pod that the policy selects. Pure. */
#ifndef CC_POLICY_RESOLVE_H
#define CC_POLICY_RESOLVE_H

#include "policy/allowance.h"
#include "policy/inventory.h"

/* For one direction of one pod, over all its policies. Beyond any of them, that direction allows nothing. */
#define CC_POLICY_RULES_MAX 1024 /* each port of a rule counts */
#define CC_POLICY_TERMS_MAX 1024
#define CC_POLICY_RANGES_MAX 65536
/* Different numbers of one named egress port, the own namespace's first. The port always counts as so many rules, so
 * that pods of other namespaces cannot take a policy beyond its limit. */
#define CC_POLICY_PORT_NUMBERS_MAX 16

struct cc_resolved_rule {
    const struct cc_addresses *peers;
    struct cc_policy_port port; /* has a name only for ingress; it is borrowed from the policy */
};

struct cc_resolved_policy {
    struct cc_resolved_rule *rules;
    size_t rule_count;
    bool lacks_receivers;          /* because of CC_POLICY_PORT_NUMBERS_MAX */
    size_t rule_cost, range_count; /* resolving stops when one of them is beyond its limit */
    /* Egress: the activator's ports for the sets that the rules select, as a set of numbers. */
    const struct cc_addresses *holding_ports;
};

/* The policy is in the inventory. baseline: leaves out the holding ports of the other namespaces that it does not
 * allow; NULL = there is no baseline. The caller frees the result. */
struct cc_resolved_policy *cc_policy_resolve(const struct cc_inventory *inventory,
                                             const struct cc_network_policy *policy, enum cc_direction direction,
                                             const struct cc_allowances *baseline);
/* NULL is fine. */
void cc_resolved_policy_free(struct cc_resolved_policy *resolved);
/* False when adding or removing that peer cannot change the result. namespace: the peer's. */
bool cc_policy_depends_on(const struct cc_network_policy *policy, enum cc_direction direction,
                          enum cc_inventory_kind kind, const struct cc_peer *peer,
                          const struct cc_inventory_namespace *namespace);

#endif

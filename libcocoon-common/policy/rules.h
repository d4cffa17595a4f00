/* What NetworkPolicies and the baseline allow one pod, as addresses and port numbers. Pure.
 * policy/compile.h makes the rules, and policy/source.h keeps them current. */
#ifndef CC_POLICY_RULES_H
#define CC_POLICY_RULES_H

#include "policy/addresses.h"

enum cc_direction { CC_INGRESS, CC_EGRESS };
#define CC_DIRECTIONS 2

/* IP protocol numbers. */
enum cc_ip_protocol { CC_IP_ANY = 0, CC_IP_TCP = 6, CC_IP_UDP = 17, CC_IP_SCTP = 132 };
/* Of "TCP", "UDP" or "SCTP"; CC_IP_ANY for any other name and for NULL. */
enum cc_ip_protocol cc_ip_protocol_parse(const char *name);

struct cc_rule {
    const struct cc_addresses *peers; /* never empty; a reference. The pods of one policy share the pointer */
    enum cc_ip_protocol protocol;     /* CC_IP_ANY includes ICMP, and has all ports */
    uint16_t first_port, last_port;   /* of the receiver, inclusive; 0 to 65535 = all */
};

/* Zeroed storage is an empty list. */
struct cc_rule_list {
    struct cc_rule *items;
    size_t count, capacity;
};
/* Takes its own reference to rule.peers. Ignores a rule without peers. */
void cc_rule_list_add(struct cc_rule_list *list, struct cc_rule rule);
/* Sorts the list and removes duplicates, so that the order of policies does not show. Rules may still overlap. */
void cc_rule_list_normalize(struct cc_rule_list *list);
bool cc_rule_list_equal(const struct cc_rule_list *a, const struct cc_rule_list *b);
bool cc_rule_list_matches(const struct cc_rule_list *list, uint32_t address, int protocol, uint16_t port);
void cc_rule_list_done(struct cc_rule_list *list);

struct cc_direction_rules {
    bool is_isolated; /* false: everything is allowed, and the list is empty */
    struct cc_rule_list allowed;
};

/* The upper limit of a guest, which policies narrow. Only the last two differ within a namespace. */
struct cc_baseline {
    struct cc_rule_list closed_egress;         /* the activator's other ports; nothing below opens them */
    const struct cc_addresses *same_namespace; /* its pods and guests */
    /* The pods and guests of other namespaces that the administrator allows, and for egress the activator. */
    struct cc_rule_list exempt[CC_DIRECTIONS];
    struct cc_rule_list ranges;  /* egress that the administrator allows to private addresses other than guests' */
    struct cc_rule_list service; /* ingress to the ports of its Service */
    const struct cc_addresses *neighbours; /* ingress to all ports: its namespace, or only its set */
};
void cc_baseline_done(struct cc_baseline *baseline); /* leaves it zeroed */

/* Owns its fields; the policies' lists are normalized. Zeroed storage allows everything. */
struct cc_pod_rules {
    struct cc_direction_rules directions[CC_DIRECTIONS];
    struct cc_baseline baseline; /* zeroed without it */
    char *problem; /* for a Warning: the first policy that denies because it is invalid or too large; or NULL */
};

/* Whether the policies allow a new connection from (ingress) or to (egress) the address. Ignores the baseline. */
bool cc_rules_allow(const struct cc_pod_rules *rules, enum cc_direction direction, uint32_t address, int protocol,
                    uint16_t port);
/* Compares all fields. */
bool cc_pod_rules_equal(const struct cc_pod_rules *a, const struct cc_pod_rules *b);
/* Leaves it zeroed. */
void cc_pod_rules_done(struct cc_pod_rules *rules);

#endif

#include "policy/connection.h"

#include "base/text.h"
#include "policy/compile.h"

/* The verdict depends on no third pod, so the rules are compiled from an inventory that has only the other end. */
static bool allows(const struct cc_inventory *inventory, const struct cc_peer *pod, enum cc_direction direction,
                   const struct cc_peer *other, uint32_t address, uint16_t port) {
    struct cc_inventory excerpt cc_cleanup(cc_inventory_done) = {0};
    struct cc_policy_compiler compiler cc_cleanup(cc_policy_compiler_done) = {.inventory = &excerpt};
    struct cc_pod_rules rules cc_cleanup(cc_pod_rules_done) = {0};

    for (const struct cc_inventory_entry *at =
             cc_inventory_first(inventory, CC_INVENTORY_POLICY, pod->base.meta.namespace);
         at; at = at->hh.next)
        if (!pod->labels || cc_selector_matches(&cc_network_policy_of(at->object)->pods, pod->labels))
            cc_inventory_put(&excerpt, CC_INVENTORY_POLICY, at->object);
    if (other) {
        const struct cc_inventory_entry *namespace =
            cc_inventory_first(inventory, CC_INVENTORY_NAMESPACE, other->base.meta.namespace);
        if (namespace)
            cc_inventory_put(&excerpt, CC_INVENTORY_NAMESPACE, namespace->object);
        cc_inventory_put(&excerpt, CC_INVENTORY_POD, &other->base);
    }
    cc_policy_compile(&compiler, pod, &rules);
    return cc_rules_allow(&rules, direction, address, CC_IP_TCP, port);
}

static bool is_neighbour(const struct cc_connection_checks *checks, const struct cc_peer *sender,
                         const struct cc_peer *guest, uint16_t port) {
    const char *from = sender->base.meta.namespace, *to = guest->base.meta.namespace;

    return cc_text_equal(from, to) || cc_allowances_open_namespace(&checks->allowed, from, to, port);
}

int cc_connection_check(const struct cc_inventory *inventory, const struct cc_connection_checks *checks,
                        uint32_t client, const struct cc_peer *guest, uint16_t port, struct cc_err *err) {
    const struct cc_peer *sender = cc_inventory_owner(inventory, client);
    bool is_guest = (sender && sender->is_guest) || cc_addresses_contain(checks->guest_ranges, client);

    if (!sender && cc_inventory_is_claimed(inventory, client))
        return cc_err_set(err, CC_DENIED, "several pods report the client's address");
    if (checks->isolates_namespaces && is_guest && !(sender && is_neighbour(checks, sender, guest, port)))
        return cc_err_set(err, CC_DENIED,
                          "the client is a guest, and not known to be of this namespace; an administrator can add "
                          "NAME=namespace/%s to node.guestNetwork.allow",
                          guest->base.meta.namespace);
    if (!allows(inventory, guest, CC_INGRESS, sender, client, port))
        return cc_err_set(err, CC_DENIED,
                          "a NetworkPolicy or spec.denyIngress isolates the set; add an ingress rule for the client");
    if (sender && !allows(inventory, sender, CC_EGRESS, guest, guest->address, port))
        return cc_err_set(err, CC_DENIED, "the client's own NetworkPolicies deny it; add an egress rule there");
    return 0;
}

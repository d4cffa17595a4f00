/* The verdict on one TCP connection to a guest, for a proxy that hides the client from the guest's node. Pure. */
#ifndef CC_POLICY_CONNECTION_H
#define CC_POLICY_CONNECTION_H

#include "policy/allowance.h"
#include "policy/inventory.h"

struct cc_connection_checks {
    bool isolates_namespaces;                /* false gives the verdict of the NetworkPolicies alone */
    const struct cc_addresses *guest_ranges; /* where only guests have addresses; may be NULL */
    struct cc_allowances allowed;
};

/* Applies the baseline, the guest's ingress rules and, if the client is a pod, its egress rules. The inventory has all
 * policies, pods and Namespaces. guest->address is not 0, and port is one of its Service. DENIED says which of them
 * denies. */
CC_MUST_USE int cc_connection_check(const struct cc_inventory *inventory, const struct cc_connection_checks *checks,
                                    uint32_t client, const struct cc_peer *guest, uint16_t port, struct cc_err *err);

#endif

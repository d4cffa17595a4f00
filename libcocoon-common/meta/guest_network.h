/* The keys and conditions by which the operator and the nodes agree on a guest's network rules. */
#ifndef CC_META_GUEST_NETWORK_H
#define CC_META_GUEST_NETWORK_H

/* Written by the operator on a pod: the set's spec.egress as JSON, {"domains":[{"name":"a.example","ports":[443]}]}.
 * Without the annotation there is no list. With it, a name that it does not list is denied. */
#define CC_KEY_EGRESS "vm.cocoonstack.io/egress"

/* A label of the pods of a set with spec.denyIngress, by the operator. Such a pod is isolated for ingress, as if a
 * NetworkPolicy selected it. Only the second value makes nodes watch pods, so a set with one guest has the first. */
#define CC_KEY_DENY_INGRESS "cocoonset.cocoonstack.io/deny-ingress"
#define CC_DENY_INGRESS_ALL "all"
#define CC_DENY_INGRESS_OTHER_SETS "other-sets" /* the guests of its own set are admitted */

/* A label, "true", of Nodes that can install rules, in Audit mode too. Pods that need rules select it. */
#define CC_KEY_GUEST_FIREWALL "cocoonstack.io/guest-firewall"
/* A Node's condition. If True, its reason is the mode, Audit or Enforce. If False, its reason is Off or names what is
 * missing, and its message gives the remedy. */
#define CC_NODE_CONDITION_GUEST_FIREWALL "GuestFirewallReady"

/* A condition of pods that a NetworkPolicy selects or that have CC_KEY_EGRESS; other pods do not have it. The operator
 * copies the reason and the message of one that is not True to the set. */
#define CC_POD_CONDITION_NETWORK_POLICY "vm.cocoonstack.io/NetworkPolicyEnforced"
#define CC_SET_CONDITION_NETWORK_POLICY "NetworkPolicyEnforced"

#define CC_GUEST_NETWORK_OFF "Off"
#define CC_GUEST_NETWORK_AUDIT "Audit"
#define CC_GUEST_NETWORK_ENFORCE "Enforce"

#endif

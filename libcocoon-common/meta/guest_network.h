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
/* A label, "true", of the pods of a set with spec.service.exclusive, by the operator. Their baseline admits their set
 * in place of their namespace. It is no value of the label above, for which a node of 0.7.0 would close the Service. */
#define CC_KEY_EXCLUSIVE_SERVICE "cocoonset.cocoonstack.io/exclusive-service"

/* A label, "true", of Nodes that can install rules, in Audit mode too. Pods that need rules select it. */
#define CC_KEY_GUEST_FIREWALL "cocoonstack.io/guest-firewall"
/* A Node's condition. If True, its reason is the mode, Audit or Enforce. If False, its reason is Off or names what is
 * missing, and its message gives the remedy. */
#define CC_NODE_CONDITION_GUEST_FIREWALL "GuestFirewallReady"

/* A condition of pods that a NetworkPolicy selects or that have CC_KEY_EGRESS; other pods do not have it. The operator
 * copies the reason and the message of one that is not True to the set. */
#define CC_POD_CONDITION_NETWORK_POLICY "vm.cocoonstack.io/NetworkPolicyEnforced"
#define CC_SET_CONDITION_NETWORK_POLICY "NetworkPolicyEnforced"

/* Written by the operator on the pods of a set with spec.confirmEgress: "<generation>-<digest>", with the set's
 * generation when CC_KEY_EGRESS was last written or removed, and a digest of that list. Both keys change in one write,
 * so a list that a pod gets for the second time has another value. The digest exposes a list that an older operator has
 * written without this key. Nodes only compare the value. */
#define CC_KEY_EGRESS_GENERATION "vm.cocoonstack.io/egress-generation"
#define CC_EGRESS_GENERATION_BYTES 40 /* with its NUL */
/* The node's response, whose message is that value. True: the pod's guest cannot send a packet under an earlier list.
 * False: the node cannot enforce this one. */
#define CC_POD_CONDITION_EGRESS_CONFIRMED "vm.cocoonstack.io/EgressConfirmed"
#define CC_SET_CONDITION_EGRESS_CONFIRMED "EgressConfirmed"
#define CC_EGRESS_CONFIRMED "Confirmed" /* reasons of both conditions */
#define CC_EGRESS_NOT_ENFORCED "NotEnforced"

#define CC_GUEST_NETWORK_OFF "Off"
#define CC_GUEST_NETWORK_AUDIT "Audit"
#define CC_GUEST_NETWORK_ENFORCE "Enforce"
/* All rules are in force, but some guests with a domain list have ports 80 and 443 closed. The Node keeps its label, or
 * one tenant's list would keep all stored guests from resuming there. */
#define CC_GUEST_NETWORK_NO_NAME_CHECK "NameCheckUnavailable"

#endif

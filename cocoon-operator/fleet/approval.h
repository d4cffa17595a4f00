/* Approves the serving certificate of a node agent, for the virtual Node and the addresses of the host that its token
 * names. Other requests stay pending, so that an administrator or another approver can decide on them. */
#ifndef OP_FLEET_APPROVAL_H
#define OP_FLEET_APPROVAL_H

#include "fleet/context.h"

#define OP_SIGNER "kubernetes.io/kubelet-serving"

/* CertificateSigningRequests, for a cache. */
extern const struct cc_kube_resource op_request_resource;

/* The cached request is pending, and comes from the agents' account. */
bool op_approval_is_due(const struct op_fleet *fleet, const struct cc_object *object);
/* DENIED says why an agent's request is not approved. CONFLICT if it has changed meanwhile. */
CC_YIELDS CC_MUST_USE int op_approval_reconcile(const struct op_fleet *fleet, const char *name, struct cc_err *err);

#endif

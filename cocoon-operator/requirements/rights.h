/* The rights that the chart gives the operator, as the API server's authorizer judges them. */
#ifndef OP_REQUIREMENTS_RIGHTS_H
#define OP_REQUIREMENTS_RIGHTS_H

#include "kube/client.h"
#include "options.h"

#define OP_LEASE_NAME "cocoon-operator.cocoonset.cocoonstack.io"

/* UNSUPPORTED, with the remedy, if a right is missing that the operator needs with these options. The message names the
 * first few. lease_namespace: that of the leader's Lease, which the options may leave open. */
CC_YIELDS CC_MUST_USE int op_require_rights(const struct cc_kube *kube, const struct op_options *options,
                                            const char *lease_namespace, struct cc_err *err);

#endif

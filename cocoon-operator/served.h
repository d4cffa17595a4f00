/* Whether the cluster has an optional kind, which the manifests of an earlier release lack. */
#ifndef OP_SERVED_H
#define OP_SERVED_H

#include "kube/client.h"

/* *ret false: the cluster lacks the CRD, or the operator may not list it; a warning in the log then says that the
 * features are off. Retries other errors until the fiber is cancelled or its deadline passes. */
CC_YIELDS CC_MUST_USE int op_is_served(const struct cc_kube *kube, const struct cc_kube_resource *resource,
                                       const char *features, bool *ret, struct cc_err *err);

#endif

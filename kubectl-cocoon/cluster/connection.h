/* The kubeconfig, with kubectl's flags applied to it. */
#ifndef KC_CLUSTER_CONNECTION_H
#define KC_CLUSTER_CONNECTION_H

#include "args/arguments.h"
#include "kube/config.h"

/* With --server no kubeconfig is needed. The result borrows the flags' strings; the caller cc_kube_config_free()s it.
 * Errors name the file or the flag. */
CC_MUST_USE int kc_connection_load(const struct kc_connection *flags, struct cc_kube_config **ret, struct cc_err *err);

#endif

/* Runs kubectl, which `logs` is left to. */
#ifndef KC_CLUSTER_KUBECTL_EXEC_H
#define KC_CLUSTER_KUBECTL_EXEC_H

#include "base/strmap.h"
#include "cluster/context.h"

/* Runs `kubectl VERB WORD...` on this process's standard streams, with the same connection flags. An exit code other
 * than 0 is not an error. NOT_FOUND when kubectl is not in the PATH; on CANCELED it has been ended. */
CC_YIELDS CC_MUST_USE int kc_kubectl_run(struct kc_app *app, const char *verb, const struct cc_strlist *words,
                                         int *ret_exit_code, struct cc_err *err);

#endif

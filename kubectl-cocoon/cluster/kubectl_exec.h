/* Commands in guests go through `kubectl exec`, which has the streaming protocols and handles the terminal. */
#ifndef KC_CLUSTER_KUBECTL_EXEC_H
#define KC_CLUSTER_KUBECTL_EXEC_H

#include "cluster/context.h"

/* Runs app->arguments.claim.command on this process's standard streams, with the same connection flags. An exit code
 * other than 0 is not an error. NOT_FOUND when kubectl is not in the PATH; on CANCELED it has been ended. */
CC_YIELDS CC_MUST_USE int kc_kubectl_exec(struct kc_app *app, const char *pod, int *ret_exit_code, struct cc_err *err);

#endif

/* Sessions with guests go through kubectl, which has the streaming protocols and handles the terminal. */
#ifndef KC_CLUSTER_KUBECTL_EXEC_H
#define KC_CLUSTER_KUBECTL_EXEC_H

#include "base/strmap.h"
#include "cluster/context.h"
#include "cluster/guest_exec.h"

/* Runs `kubectl VERB WORD...` on this process's standard streams, with the same connection flags. An exit code other
 * than 0 is not an error. NOT_FOUND when kubectl is not in the PATH; on CANCELED it has been ended. */
CC_YIELDS CC_MUST_USE int kc_kubectl_run(struct kc_app *app, const char *verb, const struct cc_strlist *words,
                                         int *ret_exit_code, struct cc_err *err);
/* The same for an exec of `test OPERATOR PATH`, but without streams. */
CC_YIELDS CC_MUST_USE int kc_kubectl_test_path(struct kc_app *app, const char *pod, const char *operator_word,
                                               const char *path, int *ret_exit_code, struct cc_err *err);

/* The same for an exec of `command`, which ends with NULL, that reads what `input` produces. An error of the input
 * ends kubectl. If kubectl fails before it has read everything, only its exit code says so. */
CC_YIELDS CC_MUST_USE int kc_kubectl_feed(struct kc_app *app, const char *pod, const char *const *command,
                                          const struct kc_input *input, int *ret_exit_code, struct cc_err *err);

#endif

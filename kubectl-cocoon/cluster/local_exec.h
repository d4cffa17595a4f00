/* Runs the user's command in a guest, on this process's standard streams. */
#ifndef KC_CLUSTER_LOCAL_EXEC_H
#define KC_CLUSTER_LOCAL_EXEC_H

#include "base/strmap.h"
#include "cluster/context.h"

/* Runs the prefix, which may be NULL, followed by app->arguments.claim.command, with the streams that those arguments
 * ask for. Sets app->exit_code to the command's, or to that of SIGPIPE if the output's reader has gone. IO if the input
 * cannot be read or the output cannot be written; else the errors of kc_guest_exec. */
CC_YIELDS CC_MUST_USE int kc_local_exec(struct kc_app *app, const char *pod, const struct cc_strlist *prefix,
                                        struct cc_err *err);

#endif

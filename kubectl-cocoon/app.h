/* `kubectl cocoon`: connects to the cluster and runs one command. */
#ifndef KC_APP_H
#define KC_APP_H

#include "cluster/context.h"

#define KC_EXIT_FAILED 1
#define KC_EXIT_USAGE 2
#define KC_EXIT_TIMEOUT 3
#define KC_EXIT_NO_IMAGE 3  /* of `image load`, which never waits */
#define KC_EXIT_NOT_RUN 125 /* replaces all of these for exec and shell, whose other codes are their command's */

/* The program. */
int kc_main(int argc, char **argv);

/* Runs the command of the arguments. The error that it returns is not printed here. */
CC_YIELDS CC_MUST_USE int kc_run(struct kc_app *app, struct cc_err *err);

#endif

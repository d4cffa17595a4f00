/* A shell leaves the ~ of `--kubeconfig=~/file` as it is. Pure. */
#ifndef KC_ARGS_HOME_H
#define KC_ARGS_HOME_H

#include "args/arguments.h"
#include "base/arena.h"

/* Replaces the leading "~/" of each argument that is a path. Nothing changes if home is NULL or empty. */
void kc_arguments_expand_home(struct kc_arguments *arguments, const char *home, struct cc_arena *arena);

#endif

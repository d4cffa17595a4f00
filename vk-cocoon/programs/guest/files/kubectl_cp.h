/* Substitutes for the commands that `kubectl cp` runs, in an image that lacks `tar` or `test`. */
#ifndef CG_FILES_KUBECTL_CP_H
#define CG_FILES_KUBECTL_CP_H

#include "process/spawn.h"

/* NULL for any other command. Pure. */
cg_tool *cg_kubectl_cp_tool(char *const *argv);

#endif

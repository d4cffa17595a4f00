/* What this program and its host can do. Both functions die if the bundle's QEMU could not boot a guest. */
#ifndef CQ_MACHINE_DESCRIBE_H
#define CQ_MACHINE_DESCRIBE_H

#include "cli/arguments.h"

/* `host describe`: prints the whole document of meta/qemu_description.h, or dies. It needs root. */
int host_describe(struct arguments *arguments);
/* `version`, for people. */
int print_version(void);

#endif

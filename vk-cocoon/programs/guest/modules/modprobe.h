/* Loads kernel modules. The kernel runs this as CG_MODPROBE_PATH when it needs one, so the image needs no modprobe. */
#ifndef CG_MODULES_MODPROBE_H
#define CG_MODULES_MODPROBE_H

#include <stddef.h>

#define CG_MODPROBE_PATH "/.cocoon/modprobe"
/* On the image's read-only disk, so an unused module is neither in memory nor in a snapshot. */
#define CG_MODULES_PATH "/.cocoon/modules"

/* `words` are names or aliases, each followed by its PARAMETER=VALUE words. Returns the exit code, after a message on
 * stderr for each module that is unknown or does not load. */
int cg_modprobe(size_t count, char **words);

#endif

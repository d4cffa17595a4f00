/* A bundle is a directory with QEMU, the disk tools, and their libraries and firmware (hack/qemu-bundle). The chart
 * installs this program as DIRECTORY/tools/bin/cocoon, and links DIRECTORY/qemu/current to the newest bundle. It
 * removes another bundle only while it holds an exclusive flock on that bundle's file `id`. */
#ifndef CQ_MACHINE_BUNDLE_H
#define CQ_MACHINE_BUNDLE_H

#include <stdbool.h>

#include "host/files.h"

/* DIRECTORY, in static storage. NULL if this program has any other path: another user may own what is beside it. */
const char *bundle_home(void);
bool bundle_is_installed(void);
/* Returns a descriptor that keeps the current bundle installed while any process has it. */
int bundle_hold(char ret_path[PATH_BYTES]);

#endif

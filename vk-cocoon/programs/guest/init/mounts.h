/* The read-only image mounts of a guest (disks/mount_table.h). */
#ifndef CG_INIT_MOUNTS_H
#define CG_INIT_MOUNTS_H

#include "init/command_line.h"
#include "system/guest.h"

/* Runs in the image's root, after all other mounts and before any command. Returns false, after a message on stderr, if
 * a mount is missing. The guest must then not run. */
bool cg_mounts_attach(const struct cg_guest *guest, const struct cg_command_line *line);

#endif

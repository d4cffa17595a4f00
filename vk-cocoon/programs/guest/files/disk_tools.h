/* The tools for changes and exports, which read the disks below the root file system. */
#ifndef CG_FILES_DISK_TOOLS_H
#define CG_FILES_DISK_TOOLS_H

#include <stdbool.h>

/* Whether that names one of them. NULL names none. */
bool cg_tool_reads_disks(const char *name);
/* Needs CG_INITRAMFS_FD, and fails with ENOTSUP without it. A failure is printed, and sets errno. */
bool cg_disk_tool(const char *name, const char *path);

#endif

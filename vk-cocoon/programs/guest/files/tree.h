/* Whole directories, with the caller's rights. A failure is printed, and sets errno. */
#ifndef CG_FILES_TREE_H
#define CG_FILES_TREE_H

#include <stdbool.h>

/* Writes a tar archive to standard output, in which `path` is called `name`. Only a link at `path` itself is followed.
 * Devices, sockets and pipes below it are left out. */
bool cg_tree_pack(const char *path, const char *name);
/* Extracts standard input into the working directory. The files belong to the caller, and have no set-id bits. */
bool cg_tree_unpack(bool keeps_times);
/* Follows no link. */
bool cg_tree_remove(const char *path);

#endif

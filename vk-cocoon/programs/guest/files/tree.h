/* Whole directories, with the caller's rights. A failure is printed, and sets errno. */
#ifndef CG_FILES_TREE_H
#define CG_FILES_TREE_H

#include <stdbool.h>

/* Writes a tar archive to standard output, in which `path` is called `name`. Only a link at `path` itself is followed.
 * Devices, sockets and pipes below it are left out. */
bool cg_tree_pack(const char *path, const char *name);
/* Like cg_tree_pack with the name ".", for a stage of a build. It keeps hard links. It writes an entry of the type
 * CG_TAR_OMISSION for each file that it leaves out, and before each regular file that loses its extended attributes. */
bool cg_tree_pack_for_build(const char *path);
/* Extracts standard input into the working directory. The files belong to the caller, and have no set-id bits. */
bool cg_tree_unpack(bool keeps_times);
/* Follows no link. */
bool cg_tree_remove(const char *path);

#endif

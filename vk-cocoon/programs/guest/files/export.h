/* A sandbox's files as the only layer of an image. */
#ifndef CG_FILES_EXPORT_H
#define CG_FILES_EXPORT_H

#include <stdio.h>

#include "files/view.h"

/* Writes a tar archive to standard output, with owners, modes, times in seconds, hard links, devices and extended
 * attributes. It leaves out sockets, and names that begin with ".wh.", which mark deletions in a layer. A file that
 * changes meanwhile is treated as by cg_tree_pack. A failure is printed, and sets errno. */
bool cg_export(const struct cg_view *view);
/* Prints "BYTES LARGEST PATH" with a final NUL: the least that such an archive takes, and the size and path of its
 * largest file. It reads no content. Like cg_export, it fails with ENAMETOOLONG for a path that no image can have, and
 * a process may call only one of the two. */
bool cg_export_print_size(const struct cg_view *view, FILE *out);

#endif

/* A sandbox's files as the only layer of an image. */
#ifndef CG_FILES_EXPORT_H
#define CG_FILES_EXPORT_H

#include "files/view.h"

/* Writes a tar archive to standard output, with owners, modes, times in seconds, hard links, devices and extended
 * attributes. It leaves out sockets, and names that begin with ".wh.", which mark deletions in a layer. A file that
 * changes meanwhile is treated as by cg_tree_pack. A failure is printed, and sets errno. */
bool cg_export(const struct cg_view *view);

#endif

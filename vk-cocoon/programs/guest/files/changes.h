/* How a sandbox's files differ from its image. */
#ifndef CG_FILES_CHANGES_H
#define CG_FILES_CHANGES_H

#include <stdio.h>

#include "files/view.h"

/* Prints "added PATH", "changed PATH" or "deleted PATH" with a final NUL, for each difference at or below the absolute
 * `top`. Links on the way to it are followed, and count themselves, as does a directory on the way that was deleted or
 * has another type now. Times do not count, and the contents of a deleted directory are not listed. "skipped PATH"
 * names a directory with entries whose paths would not fit into PATH_MAX. No image has such entries, so they were
 * added.
 *
 * It reads the overlay's upper directory and the volumes. Only after a write to a file that has several names in the
 * image does it also list the image's directories. A failure is printed, and sets errno. */
bool cg_changes_print(const struct cg_view *view, const char *top, FILE *out);

#endif

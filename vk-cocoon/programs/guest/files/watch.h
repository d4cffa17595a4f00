/* Reports the changes in a directory, with the caller's rights. docs/internals/guest-program.md has the format. */
#ifndef CG_FILES_WATCH_H
#define CG_FILES_WATCH_H

#include <stdbool.h>

#define CG_WATCH_MARK_BYTES 16

/* Writes events to standard output, and blocks until standard input ends. Each mark on standard input is echoed after
 * all earlier changes. Only a link at `path` itself is followed. It changes the working directory.
 * A failure is printed, and sets errno: ENOENT once the directory is removed or moved, and ENOSPC or EMFILE at the
 * limits of inotify. */
bool cg_watch(const char *path, bool is_recursive);

#endif

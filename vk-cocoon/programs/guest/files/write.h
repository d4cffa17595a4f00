/* Writes files with the caller's rights. A failure is printed, and sets errno. */
#ifndef CG_FILES_WRITE_H
#define CG_FILES_WRITE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define CG_KEEP_MODE ((mode_t) - 1) /* that of the old file, or else 0644 */
#define CG_TO_THE_END UINT64_MAX

/* ENODATA if the input ends early. It prints nothing. */
bool cg_copy_bytes(int from, int to, uint64_t bytes);
/* Creates the directories before the last slash. */
bool cg_make_parents(const char *path);

/* Each of these writes `bytes` of standard input to the file, which keeps its owner and extended attributes. */
typedef bool cg_writer(const char *path, uint64_t bytes, mode_t mode);
/* Atomically, except on a mount point. It replaces a symbolic link. SIGTERM leaves no unfinished file.
 * EPERM if the caller cannot keep the owner or group, and that would take the file away from a user other than root. */
cg_writer cg_write_replacing;
/* As `cp -f`, and atomically where the caller can replace the file. It follows a symbolic link, and refuses a dangling
 * one. `mode` is for a new file; an existing one takes only the permission to execute from it. */
cg_writer cg_write_copy;
/* For a file of a directory. As cg_write_copy, but it replaces a link, which may lead to another file of that
 * directory. A new file may be visible for a moment before it is complete, as with cp. */
cg_writer cg_write_entry;
/* As a shell's `>`: it follows links, and also writes to devices and pipes. */
cg_writer cg_write_in_place;

/* Gives the file `first` the further name `path`. If an existing file would lose its mode or owner that way, or the
 * file system refuses, `path` gets a copy as from cg_write_entry. */
bool cg_write_hard_link(const char *path, const char *first, mode_t mode);

#endif

/* Writes files with the caller's rights. A failure is printed, and sets errno. */
#ifndef CG_FILES_WRITE_H
#define CG_FILES_WRITE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define CG_KEEP_MODE ((mode_t)-1) /* that of the old file, or else 0644 */
#define CG_TO_THE_END UINT64_MAX

/* ENODATA if the input ends early. It prints nothing. */
bool cg_copy_bytes(int from, int to, uint64_t bytes);
/* Creates the directories before the last slash. */
bool cg_make_parents(const char *path);
/* Atomically, with `bytes` of standard input. It replaces a symbolic link. SIGTERM leaves no unfinished file. */
bool cg_write_replacing(const char *path, uint64_t bytes, mode_t mode);
/* As a shell's `>`: it follows links, and keeps the owner. */
bool cg_write_in_place(const char *path, uint64_t bytes, mode_t mode);

#endif

/* Describes files and the caller's account with names in place of numbers, on standard output.
 * docs/internals/guest-program.md has the formats. A failure is printed, and sets errno. */
#ifndef CG_FILES_DESCRIBE_H
#define CG_FILES_DESCRIBE_H

#include <stdbool.h>
#include <stdint.h>

/* With depth 0, `path` itself. Otherwise what is in that directory, down to so many levels. Only a link at `path`
 * itself is entered. */
bool cg_describe_files(const char *path, uint64_t depth);
/* The caller's name and home directory, and the absolute form of `path`. */
bool cg_describe_account(const char *path);

#endif

/* The lines of /proc/self/mountinfo. Pure. */
#ifndef CG_FILES_MOUNT_TABLE_H
#define CG_FILES_MOUNT_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#define CG_MOUNT_TABLE_BYTES_MAX ((size_t)64 << 20)

struct cg_mount_line {
    dev_t device;
    const char *source; /* the path in that file system */
    const char *point;  /* absolute */
};
/* Modifies `line`, into which the result points. Returns false for a malformed line. */
bool cg_mount_line_parse(char *line, struct cg_mount_line *ret);

#endif

/* One entry of a tar archive, after validation. */
#ifndef CI_ENTRY_H
#define CI_ENTRY_H

#include <stddef.h>
#include <stdint.h>

/* The values are tar's type flags. */
enum ci_type {
    CI_FILE = '0',
    CI_HARD_LINK = '1',
    CI_SYMLINK = '2',
    CI_CHARACTER_DEVICE = '3',
    CI_BLOCK_DEVICE = '4',
    CI_DIRECTORY = '5',
    CI_FIFO = '6',
};

struct ci_attributes {
    uint32_t mode; /* 07777 */
    uint32_t uid, gid;
    uint32_t nanoseconds;
    int64_t seconds; /* modification time, not negative */
    char *xattrs;    /* pax records, sorted by name */
    size_t xattr_bytes;
};

/* Borrows all that it points to. */
struct ci_entry {
    enum ci_type type;
    const char *path;   /* relative, without empty, "." and ".." components; "" is the root */
    const char *target; /* of a hard link, in the form of `path`; of a symbolic link, as it is; else NULL */
    int64_t size;       /* 0 except for a file */
    uint32_t major, minor;
    struct ci_attributes attributes;
};

#endif

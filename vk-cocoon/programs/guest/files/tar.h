/* The headers of tar archives. It writes GNU's format, and also reads ustar and pax. A failure sets errno. */
#ifndef CG_FILES_TAR_H
#define CG_FILES_TAR_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#define CG_TAR_EXTENSION_BYTES_MAX 65536

enum { CG_TAR_END = 0, CG_TAR_FILE = '0', CG_TAR_HARD_LINK = '1', CG_TAR_SYMLINK = '2', CG_TAR_DIRECTORY = '5' };
enum { CG_TAR_CHARACTER_DEVICE = '3', CG_TAR_BLOCK_DEVICE = '4', CG_TAR_FIFO = '6' };
enum { CG_TAR_OMISSION = 'O' }; /* our own; see CG_PACK_BUILD */
struct cg_tar_entry {
    char type, name[PATH_MAX], target[PATH_MAX];
    uint64_t mode, uid, gid, size, modified_s;
    uint32_t major, minor; /* of a device; only written */
};

/* The caller then transfers `size` bytes of content, and the padding. A malformed header is EBADMSG. */
bool cg_tar_read_header(int fd, struct cg_tar_entry *ret);
bool cg_tar_read_padding(int fd, uint64_t size);
bool cg_tar_write_header(FILE *to, const struct cg_tar_entry *entry);
/* Writes pax records, which apply to the next header. */
bool cg_tar_write_records(FILE *to, const char *records, size_t bytes);
bool cg_tar_write_content(FILE *to, const void *data, size_t bytes);
bool cg_tar_write_padding(FILE *to, uint64_t size);
/* Only this one flushes the stream. */
bool cg_tar_write_end(FILE *to);

#endif

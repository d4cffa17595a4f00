/* Paths, directories and sparse files. All descriptors are close-on-exec and the caller's to close. */
#ifndef CQ_HOST_FILES_H
#define CQ_HOST_FILES_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/attributes.h"

#define PATH_BYTES 1024
/* Aligned chunks of this size stay in the processor's cache, and let the file system allocate large folios. */
#define CHUNK_BYTES 262144
#define HOLE_BYTES 65536 /* the fewest zeros that a copy leaves out */
#define JSON_FILE_BYTES_MAX ((size_t)4 << 20)

void path_of(char path[PATH_BYTES], const char *format, ...) CC_PRINTF(2, 3);
/* New directories are durable and private to their owner. */
void make_dirs(const char *path);
bool is_on_btrfs(const char *path);
void remove_tree(const char *path);
/* Opens a regular file, never through a symbolic link. A new one is private to its owner. */
int open_file(const char *directory, const char *name, int flags);
bool has_file(const char *directory, const char *name);
/* These three do not sync. A missing file is no error. */
void remove_file(const char *directory, const char *name);
/* Also if both names are links to one file. */
void rename_file(const char *directory, const char *from, const char *to);
/* Gives an open file another name. False with errno. */
bool link_file(int fd, const char *directory, const char *name);
/* Whether that would succeed: not between file systems or mounts, nor beyond the limit of links. */
bool can_link(int fd, const char *directory);
int64_t file_size(int fd);
int64_t allocated_bytes(int fd);
/* flock(2); false when the operation has LOCK_NB and another process holds the lock. */
bool lock_file(int fd, int operation);
/* New reference; NULL only when the file does not exist. */
json_t *read_json(const char *path);
/* The sorted names of the regular files, as a new array. */
json_t *list_files(const char *directory);
/* An unchangeable file in memory with these bytes. -1 if the host allows no such file. */
int sealed_file(const char *name, const void *bytes, size_t count);
/* False with errno. */
bool write_all(int fd, const void *bytes, size_t count);
bool read_all_at(int fd, void *into, size_t count, int64_t offset);
/* Into a part of the file that is a hole; chunks of zeros are skipped. False with errno. */
bool write_sparse(int fd, int64_t offset, const char *bytes, size_t count);
/* Starts writing the range from *begin to disk, and advances *begin, once the range is large. Does not wait. An error
 * is left for the sync that follows. */
void write_behind(int fd, int64_t *begin, int64_t end);

struct run {
    int64_t offset, length;
};
/* Advances a run, which starts zeroed, to the file's next range that is not a hole. False after the last. */
bool next_run(int fd, struct run *run);
/* How many bytes a copy with skips_zeros writes. Reads the whole file. */
int64_t nonzero_bytes(int fd);
/* Copies into an empty file and keeps holes. With skips_zeros, chunks of zeros become holes too. Does not sync. */
void copy_data(int from, int to, bool skips_zeros, const char *what);
/* Likewise, with skips_zeros. False, after a partial copy, if it would leave less than floor_bytes free. */
bool copy_data_leaving(int from, int to, int64_t floor_bytes, const char *what);
/* Like copy_data with skips_zeros, but the disk writes during the copy. That shortens the caller's sync, which is still
 * needed, and may lengthen the copy. */
void copy_data_to_disk(int from, int to, const char *what);

#endif

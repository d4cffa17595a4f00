/* Paths, directories and sparse files. All descriptors are close-on-exec and the caller's to close. */
#ifndef CQ_HOST_FILES_H
#define CQ_HOST_FILES_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/attributes.h"

#define PATH_BYTES 1024
#define JSON_FILE_BYTES_MAX ((size_t)4 << 20)

void path_of(char path[PATH_BYTES], const char *format, ...) CC_PRINTF(2, 3);
/* New directories are durable and private to their owner. */
void make_dirs(const char *path);
void remove_tree(const char *path);
/* Opens a regular file, never through a symbolic link. A new one is private to its owner. */
int open_file(const char *directory, const char *name, int flags);
int64_t file_size(int fd);
/* flock(2); false when the operation has LOCK_NB and another process holds the lock. */
bool lock_file(int fd, int operation);
/* New reference; NULL only when the file does not exist. */
json_t *read_json(const char *path);
/* The sorted names of the regular files, as a new array. */
json_t *list_files(const char *directory);
/* False with errno. */
bool write_all(int fd, const void *bytes, size_t count);

struct run {
    int64_t offset, length;
};
/* Advances a run, which starts zeroed, to the file's next range that is not a hole. False after the last. */
bool next_run(int fd, struct run *run);
/* Copies into an empty file and keeps holes. With skips_zeros, chunks of zeros become holes too. Does not sync. */
void copy_data(int from, int to, bool skips_zeros, const char *what);
/* Likewise, with skips_zeros. False, after a partial copy, if it would leave less than floor_bytes free. */
bool copy_data_leaving(int from, int to, int64_t floor_bytes, const char *what);
/* Like copy_data with skips_zeros, but the disk writes during the copy. That shortens the caller's sync, which is still
 * needed, and may lengthen the copy. */
void copy_data_to_disk(int from, int to, const char *what);

#endif

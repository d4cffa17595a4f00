/* Files and time. Everything blocks, and a failure sets errno. `directory` is a descriptor or AT_FDCWD.
 * No signal handler of this program returns, so calls are not interrupted. */
#ifndef CG_SYSTEM_IO_H
#define CG_SYSTEM_IO_H

#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <unistd.h>

#define CG_AUTO_CLOSE __attribute__((cleanup(cg_close)))

/* Sets *fd to -1, which it also accepts. Keeps errno. */
void cg_close(int *fd);
bool cg_write_all(int fd, const void *data, size_t bytes);
/* ENODATA if the input ends early. */
bool cg_read_exactly(int fd, void *data, size_t bytes);
/* Reads to the end and appends a NUL; EFBIG beyond `most` bytes. The caller frees it. ret_bytes may be NULL. */
char *cg_read_all(int fd, size_t most, size_t *ret_bytes);
/* As cg_read_all. Only a regular file is read, since a FIFO could block for ever. */
char *cg_read_file(int directory, const char *path, size_t most, size_t *ret_bytes);
/* Reads a file of exactly that size; otherwise *ret is zeroed. */
bool cg_read_record(int directory, const char *path, void *ret, size_t bytes);
/* Overwrites an existing file in place, as bind mounts and the kernel's settings require. */
bool cg_write_text(int directory, const char *path, const char *text);
/* Replaces a file atomically, with mode 0600. A path must have one writer at a time. */
bool cg_replace_file(int directory, const char *path, const void *data, size_t bytes);
/* Replaces the file that an absolute path leads to, atomically. Links stay, and missing parents are created.
 * The temporary file's name has a dot and a random suffix, so programs that read a directory of settings skip it. */
bool cg_install_text(const char *path, const char *text, mode_t mode, uid_t owner, gid_t group);
/* Returns a descriptor that holds the lock until it is closed, or -1. */
int cg_lock(int directory, const char *path, bool waits);
/* Creates a missing directory (S_IFDIR) or empty file (S_IFREG) at an absolute path, with its parents, and at the
 * targets of dangling links. Existing directories keep their times. */
bool cg_make_path(const char *path, mode_t type);

#define CG_NEVER INT64_MAX
/* Monotonic. */
int64_t cg_now_ms(void);
/* The timeout for poll. */
int cg_ms_until(int64_t deadline_ms);
void cg_pause_ms(int ms);
bool cg_await_readable(int fd, int64_t deadline_ms);

#endif

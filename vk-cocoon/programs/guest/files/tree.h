/* Whole directories, with the caller's rights. A failure is printed, and sets errno. */
#ifndef CG_FILES_TREE_H
#define CG_FILES_TREE_H

#include <stdbool.h>
#include <sys/stat.h>

#include "files/tar.h"
#include "files/write.h"

/* The most that is read of a file that reports a wrong size, as those in /proc and /sys do. */
#define CG_UNSIZED_BYTES_MAX ((size_t)64 << 20)

/* Writes a tar archive to standard output, in which `path` is called `name`. Only a link at `path` itself is followed.
 * Devices, sockets and pipes below it are left out. A large file that grows is packed with the size that it had when it
 * was opened, and one that shrinks is an error. */
bool cg_tree_pack(const char *path, const char *name);
/* Like cg_tree_pack with the name ".", for a stage of a build. It keeps hard links. It writes an entry of the type
 * CG_TAR_OMISSION for each file that it leaves out, and before each regular file that loses its extended attributes.
 * The latter entry has the link target "no-capabilities" if the file has none. */
bool cg_tree_pack_for_build(const char *path);
/* Makes stdout collect small entries, since each write wakes every process between here and the client. */
void cg_tree_buffer_output(void);
/* Writes `entry` as a regular file with the content of `fd`. A failure is not printed; ENODATA: the file has shrunk. */
bool cg_tree_pack_file(int fd, struct cg_tar_entry *entry);
/* Returns the name under which this process has already packed that file. Otherwise it records `name`, and returns
 * NULL. */
const char *cg_tree_first_name(const struct stat *status, const char *name);
/* Extracts standard input into the working directory. It ignores the archive's owners, times and set-id bits. */
bool cg_tree_unpack(cg_writer *write_file);
/* Follows no link. */
bool cg_tree_remove(const char *path);

#endif

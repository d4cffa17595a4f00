/* Whole directories, with the caller's rights. A failure is printed, and sets errno. */
#ifndef CG_FILES_TREE_H
#define CG_FILES_TREE_H

#include <stdbool.h>
#include <sys/stat.h>

#include "files/tar.h"

/* The most that is read of a file that reports a wrong size, as those in /proc and /sys do. */
#define CG_UNSIZED_BYTES_MAX ((size_t)64 << 20)

enum cg_pack_purpose {
    /* Each name of a file has its content. Devices, sockets and pipes are left out. The first failure ends it. */
    CG_PACK_PLAIN,
    /* For a stage of a build. It keeps hard links. It writes an entry of the type CG_TAR_OMISSION for each file that it
     * leaves out, and before each regular file that loses its extended attributes. The latter entry has the link target
     * "no-capabilities" if the file has none. */
    CG_PACK_BUILD,
    /* For a download. It keeps hard links, writes each device, socket or pipe as a pipe, and continues after a failure.
     * A file that fails after its header is filled with zeros, and withdrawn by a pipe of its name that follows it. */
    CG_PACK_COPY
};
/* Writes a tar archive to standard output, in which `path` is called `name`. Only a link at `path` itself is followed.
 * A large file that grows is packed with the size that it had when it was opened, and one that shrinks is an error.
 * After a failure, the archive has no end. */
bool cg_tree_pack(const char *path, const char *name, enum cg_pack_purpose wanted);
/* Makes stdout collect small entries, since each write wakes every process between here and the client. */
void cg_tree_buffer_output(void);
/* Writes `entry` as a regular file with the content of `fd`. A failure is not printed; ENODATA: the file has shrunk. */
bool cg_tree_pack_file(int fd, struct cg_tar_entry *entry);
/* Returns the name under which this process has already packed that file. Otherwise it records `name`, unless that is
 * NULL, and returns NULL. */
const char *cg_tree_first_name(const struct stat *status, const char *name);
/* Follows no link. */
bool cg_tree_remove(const char *path);

#endif

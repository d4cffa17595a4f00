#include "files/tree.h"

#include <dirent.h>
#include <errno.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "files/input.h"
#include "files/tar.h"
#include "system/io.h"
#include "system/text.h"

/* Files in /proc and /sys report a size of 0 or of one page. */
#define SMALL_BYTES (64 << 10)
#define OUTPUT_BYTES (64 << 10)

/* `base` is the file's name in the directory `parent`; `name` is for archives and messages. */
typedef bool visitor(int parent, const char *base, const char *name);

/* Through descriptors, so that a link which replaces a directory meanwhile leads nowhere else. */
static bool visit_children(int parent, const char *base, int flags, const char *name, visitor *visit) {
    int fd = openat(parent, base, O_RDONLY | O_DIRECTORY | O_CLOEXEC | flags);
    DIR *directory = fd < 0 ? NULL : fdopendir(fd);
    bool is_ok = true;

    if (!directory)
        return cg_fail("open %s", name);
    while (is_ok) {
        errno = 0;
        const struct dirent *entry = readdir(directory);

        if (!entry) {
            is_ok = errno == 0 || errno == ENOENT || cg_fail("list %s", name);
            break;
        }
        char *child CG_AUTO_FREE = cg_format("%s/%s", name, entry->d_name);

        errno = ENAMETOOLONG;
        if (!cg_equal(entry->d_name, ".") && !cg_equal(entry->d_name, ".."))
            is_ok = strlen(child) < PATH_MAX ? visit(fd, entry->d_name, child) : cg_fail("open %s", child);
    }
    closedir(directory);
    return is_ok;
}

/* This state can be static, because the process packs one tree and then exits. */
static bool is_for_build;
static void *linked_files; /* a tsearch tree of "DEVICE:INODE", each followed by a NUL and the file's first name */

static int compare_strings(const void *one, const void *other) {
    return strcmp(one, other);
}

const char *cg_tree_first_name(const struct stat *status, const char *name) {
    char *file = cg_format("%ju:%ju/%s", (uintmax_t)status->st_dev, (uintmax_t)status->st_ino, name);

    *strchr(file, '/') = '\0';
    char *const *found = tsearch(file, &linked_files, compare_strings);

    if (found && *found == file)
        return NULL;
    free(file);
    return found ? *found + strlen(*found) + 1 : NULL;
}

static bool note_omission(struct cg_tar_entry *entry) {
    entry->type = CG_TAR_OMISSION;
    return !is_for_build || cg_tar_write_header(stdout, entry);
}

static bool note_attributes(struct cg_tar_entry *entry, int fd) {
    if (fgetxattr(fd, "security.capability", NULL, 0) < 0 && errno == ENODATA)
        cg_copy(entry->target, sizeof entry->target, "no-capabilities");
    bool is_ok = note_omission(entry);

    entry->target[0] = '\0';
    return is_ok;
}

/* The size is that of the open file, since its name may have been given to another. A small file is read first. */
bool cg_tree_pack_file(int fd, struct cg_tar_entry *entry) {
    char *content CG_AUTO_FREE = NULL;
    struct stat status;

    if (fstat(fd, &status) < 0)
        return false;
    size_t bytes = (size_t)status.st_size;

    if (bytes <= SMALL_BYTES && !(content = cg_read_all(fd, CG_UNSIZED_BYTES_MAX, &bytes)))
        return false;
    entry->type = CG_TAR_FILE;
    entry->size = bytes;
    return cg_tar_write_header(stdout, entry) &&
           (content ? cg_tar_write_content(stdout, content, bytes)
                    : fflush(stdout) == 0 && cg_copy_bytes(fd, STDOUT_FILENO, bytes)) &&
           cg_tar_write_padding(stdout, bytes);
}

static bool pack_entry(int parent, const char *base, int flags, const char *name, const struct stat *status) {
    static struct cg_tar_entry entry; /* too large for each level of the recursion */
    const char *first;

    entry = (struct cg_tar_entry){.type = CG_TAR_DIRECTORY,
                                  .mode = status->st_mode & ALLPERMS,
                                  .uid = status->st_uid,
                                  .gid = status->st_gid,
                                  .modified_s = (uint64_t)MAX(status->st_mtime, 0)};
    cg_copy(entry.name, sizeof entry.name, name);
    if (is_for_build && S_ISREG(status->st_mode) && status->st_nlink > 1 &&
        (first = cg_tree_first_name(status, name))) {
        entry.type = CG_TAR_HARD_LINK;
        cg_copy(entry.target, sizeof entry.target, first);
    } else if (S_ISREG(status->st_mode)) {
        int fd CG_AUTO_CLOSE = openat(parent, base, O_RDONLY | O_CLOEXEC | O_NONBLOCK | flags);

        return fd >= 0 && (!is_for_build || flistxattr(fd, NULL, 0) <= 0 || note_attributes(&entry, fd)) &&
               cg_tree_pack_file(fd, &entry);
    } else if (S_ISLNK(status->st_mode)) {
        entry.type = CG_TAR_SYMLINK;
        if (readlinkat(parent, base, entry.target, sizeof entry.target - 1) < 0)
            return false;
    } else if (!S_ISDIR(status->st_mode)) {
        errno = EINVAL;
        return parent != AT_FDCWD && note_omission(&entry);
    }
    return cg_tar_write_header(stdout, &entry);
}

static bool pack(int parent, const char *base, const char *name) {
    bool is_top = parent == AT_FDCWD;
    int flags = is_top ? 0 : O_NOFOLLOW;
    struct stat status;

    if (fstatat(parent, base, &status, is_top ? 0 : AT_SYMLINK_NOFOLLOW) < 0 ||
        !pack_entry(parent, base, flags, name, &status))
        return (!is_top && errno == ENOENT) ||
               cg_fail("read %s%s", is_top ? base : name, errno == ENODATA ? ", which has shrunk meanwhile" : "");
    return !S_ISDIR(status.st_mode) || visit_children(parent, base, flags, name, pack);
}

void cg_tree_buffer_output(void) {
    static char buffer[OUTPUT_BYTES];

    setvbuf(stdout, buffer, _IOFBF, sizeof buffer);
}

bool cg_tree_pack(const char *path, const char *name) {
    cg_tree_buffer_output();
    if (pack(AT_FDCWD, path, name))
        return cg_tar_write_end(stdout);
    int cause = errno;

    fflush(stdout); /* the files before the failure are delivered */
    errno = cause;
    return false;
}

bool cg_tree_pack_for_build(const char *path) {
    is_for_build = true;
    return cg_tree_pack(path, ".");
}

/* A link to a directory serves as one, as /lib does in most images. */
static bool make_directory(const char *path, mode_t mode) {
    struct stat status;

    if (mkdir(path, mode) == 0)
        return true;
    if (errno != EEXIST)
        return cg_fail("mkdir %s", path);
    bool is_directory = stat(path, &status) == 0 && S_ISDIR(status.st_mode);

    errno = ENOTDIR;
    return is_directory || cg_fail("merge a directory into %s", path);
}

static bool create(const struct cg_tar_entry *entry, const char *path, cg_writer *write_file) {
    mode_t mode = (mode_t)entry->mode & ACCESSPERMS;

    if (entry->type == CG_TAR_FILE)
        return write_file(path, entry->size, mode) && cg_tar_read_padding(STDIN_FILENO, entry->size);
    if (entry->type == CG_TAR_DIRECTORY)
        return make_directory(path, mode | S_IRWXU);
    errno = ENOTSUP;
    if (entry->type != CG_TAR_SYMLINK && entry->type != CG_TAR_HARD_LINK)
        return cg_fail("create %s, which is not a file, directory or link", path);
    if (unlink(path) < 0 && errno != ENOENT)
        return cg_fail("replace %s with a link", path);
    return (entry->type == CG_TAR_SYMLINK ? symlink : link)(entry->target, path) == 0 || cg_fail("link %s", path);
}

bool cg_tree_unpack(cg_writer *write_file) {
    char *previous CG_AUTO_FREE = cg_format("%s", "");
    struct cg_tar_entry entry;

    cg_input_read_ahead(STDIN_FILENO);
    while (cg_tar_read_header(STDIN_FILENO, &entry)) {
        char *path CG_AUTO_FREE = cg_format("./%s", entry.name);

        if (entry.type == CG_TAR_END)
            return true;
        errno = EINVAL;
        if (strstr(path, "/../"))
            return cg_fail("extract %s, whose name has ..", entry.name);
        if (path[strlen(path) - 1] == '/')
            path[strlen(path) - 1] = '\0';
        size_t parent_bytes = (size_t)(basename(path) - path);

        if ((strncmp(path, previous, parent_bytes) != 0 && !cg_make_parents(path)) || !create(&entry, path, write_file))
            return false;
        free(previous);
        previous = path;
        path = NULL;
    }
    return cg_fail("read the archive");
}

static bool remove_entry(int parent, const char *base, const char *name) {
    if (unlinkat(parent, base, 0) == 0 || (errno == ENOENT && parent != AT_FDCWD))
        return true;
    if (errno != EISDIR)
        return cg_fail("remove %s", name);
    return visit_children(parent, base, O_NOFOLLOW, name, remove_entry) &&
           (unlinkat(parent, base, AT_REMOVEDIR) == 0 || cg_fail("remove %s", name));
}

bool cg_tree_remove(const char *path) {
    return remove_entry(AT_FDCWD, path, path);
}

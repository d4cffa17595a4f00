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
#include "files/write.h"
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

        if (!cg_equal(entry->d_name, ".") && !cg_equal(entry->d_name, ".."))
            is_ok = visit(fd, entry->d_name, child);
    }
    closedir(directory);
    return is_ok;
}

/* This state can be static, because the process packs one tree and then exits. */
static enum cg_pack_purpose purpose;
static int first_cause;    /* the errno of the first entry that has failed */
static void *linked_files; /* a tsearch tree of "DEVICE:INODE", each followed by a NUL and the file's first name */

static int compare_strings(const void *one, const void *other) {
    return strcmp(one, other);
}

const char *cg_tree_first_name(const struct stat *status, const char *name) {
    char *file = cg_format("%ju:%ju/%s", (uintmax_t)status->st_dev, (uintmax_t)status->st_ino, name ? name : "");

    *strchr(file, '/') = '\0';
    char *const *found =
        name ? tsearch(file, &linked_files, compare_strings) : tfind(file, &linked_files, compare_strings);

    if (found && *found == file)
        return nullptr;
    free(file);
    return found ? *found + strlen(*found) + 1 : nullptr;
}

static bool note_omission(struct cg_tar_entry *entry) {
    entry->type = purpose == CG_PACK_COPY ? CG_TAR_FIFO : CG_TAR_OMISSION;
    entry->size = 0;
    return purpose == CG_PACK_PLAIN || cg_tar_write_header(stdout, entry);
}

static bool note_attributes(struct cg_tar_entry *entry, int fd) {
    if (fgetxattr(fd, "security.capability", NULL, 0) < 0 && errno == ENODATA)
        cg_copy(entry->target, sizeof entry->target, "no-capabilities");
    bool is_ok = note_omission(entry);

    entry->target[0] = '\0';
    return is_ok;
}

/* Fills the rest of a file that could not be read, so that the archive can continue, and withdraws it. Keeps errno. */
static void withdraw(struct cg_tar_entry *entry, uint64_t missing) {
    static char zeros[OUTPUT_BYTES];
    int cause = errno;

    while (missing > 0 && cg_tar_write_content(stdout, zeros, MIN(missing, sizeof zeros)))
        missing -= MIN(missing, sizeof zeros);
    if (cg_tar_write_padding(stdout, entry->size))
        note_omission(entry);
    errno = cause;
}

static bool stream_content(int fd, struct cg_tar_entry *entry) {
    uint64_t begin = cg_input_taken();

    if (fflush(stdout) == 0 && cg_copy_bytes(fd, STDOUT_FILENO, entry->size))
        return true;
    if (purpose == CG_PACK_COPY)
        withdraw(entry, entry->size - (cg_input_taken() - begin));
    return false;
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
           (content ? cg_tar_write_content(stdout, content, bytes) : stream_content(fd, entry)) &&
           cg_tar_write_padding(stdout, bytes);
}

/* This also bounds the depth of the recursion. */
static bool fits(const char *name) {
    errno = ENAMETOOLONG;
    return strlen(name) < PATH_MAX;
}

static bool pack_entry(int parent, const char *base, int flags, const char *name, const struct stat *status) {
    static struct cg_tar_entry entry; /* too large for each level of the recursion */
    bool has_names = purpose != CG_PACK_PLAIN && S_ISREG(status->st_mode) && status->st_nlink > 1;
    const char *first;

    entry = (struct cg_tar_entry){.type = CG_TAR_DIRECTORY,
                                  .mode = status->st_mode & ALLPERMS,
                                  .uid = status->st_uid,
                                  .gid = status->st_gid,
                                  .modified_s = (uint64_t)MAX(status->st_mtime, 0)};
    cg_copy(entry.name, sizeof entry.name, name);
    if (has_names && (first = cg_tree_first_name(status, nullptr))) {
        entry.type = CG_TAR_HARD_LINK;
        cg_copy(entry.target, sizeof entry.target, first);
    } else if (S_ISREG(status->st_mode)) {
        int fd CG_AUTO_CLOSE = openat(parent, base, O_RDONLY | O_CLOEXEC | O_NONBLOCK | flags);
        bool is_packed = fd >= 0 &&
                         (purpose != CG_PACK_BUILD || flistxattr(fd, NULL, 0) <= 0 || note_attributes(&entry, fd)) &&
                         cg_tree_pack_file(fd, &entry);

        if (is_packed && has_names)
            cg_tree_first_name(status, name);
        return is_packed;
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

/* After a failure that has been printed. */
static bool can_continue(void) {
    if (first_cause == 0)
        first_cause = errno;
    return purpose == CG_PACK_COPY && !ferror(stdout);
}

static bool pack(int parent, const char *base, const char *name) {
    bool is_top = parent == AT_FDCWD;
    int flags = is_top ? 0 : O_NOFOLLOW;
    struct stat status;

    if (!fits(name) || fstatat(parent, base, &status, is_top ? 0 : AT_SYMLINK_NOFOLLOW) < 0 ||
        !pack_entry(parent, base, flags, name, &status))
        return (!is_top && errno == ENOENT) ||
               cg_fail("read %s%s", is_top ? base : name, errno == ENODATA ? ", which has shrunk meanwhile" : "") ||
               can_continue();
    return !S_ISDIR(status.st_mode) || visit_children(parent, base, flags, name, pack) || can_continue();
}

void cg_tree_buffer_output(void) {
    static char buffer[OUTPUT_BYTES];

    setvbuf(stdout, buffer, _IOFBF, sizeof buffer);
}

bool cg_tree_pack(const char *path, const char *name, enum cg_pack_purpose wanted) {
    purpose = wanted;
    cg_tree_buffer_output();
    if (pack(AT_FDCWD, path, name) && first_cause == 0)
        return cg_tar_write_end(stdout);
    fflush(stdout); /* the complete files are delivered */
    errno = first_cause;
    return false;
}

static bool remove_entry(int parent, const char *base, const char *name) {
    if (!fits(name))
        return cg_fail("remove %s", name);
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

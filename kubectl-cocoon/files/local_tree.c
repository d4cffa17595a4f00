#include "files/local_tree.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/arena.h"
#include "base/file.h"
#include "base/text.h"

#define PATH_FLAGS (O_PATH | O_DIRECTORY | O_CLOEXEC)
#define FILE_FLAGS (O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)
#define COPY_BYTES ((size_t)1 << 30)

struct open_directory {
    struct open_directory *next;
    const char *path;
    mode_t mode; /* the final one */
};

struct kc_local_tree {
    int root;
    int parent; /* of the present entry, or -1 */
    char parent_path[PATH_MAX], name[NAME_MAX + 1];
    int draft; /* -1 = none */
    char draft_name[sizeof ".cocoon-download-0123456789abcdef"];
    mode_t draft_mode;
    struct open_directory *directories; /* the newest first, so a parent comes after its children */
    struct cc_arena arena;
};

static bool fail(int cause) {
    errno = cause;
    return false;
}

static int open_creating(const char *directory) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/", directory);

    for (char *slash = path; (slash = strchr(slash + 1, '/'));) {
        *slash = '\0';
        if (access(path, F_OK) != 0 && mkdir(path, ACCESSPERMS) != 0 && errno != EEXIST)
            return -1;
        *slash = '/';
    }
    return open(directory, PATH_FLAGS);
}

struct kc_local_tree *kc_local_tree_open(const char *directory) {
    uint64_t random = 0;
    int root = getrandom(&random, sizeof random, 0) < 0 ? -1 : open_creating(directory);

    if (root < 0)
        return nullptr;
    struct kc_local_tree *tree = cc_xmalloc(sizeof *tree);

    *tree = (struct kc_local_tree){.root = root, .parent = -1, .draft = -1};
    snprintf(tree->draft_name, sizeof tree->draft_name, ".cocoon-download-%016" PRIx64, random);
    return tree;
}

void kc_local_tree_close(struct kc_local_tree *tree) {
    if (!tree)
        return;
    kc_local_tree_discard_file(tree);
    cc_fd_close(tree->parent);
    cc_fd_close(tree->root);
    cc_arena_done(&tree->arena);
    free(tree);
}

int kc_local_tree_fd(const struct kc_local_tree *tree) {
    return tree->root;
}

static const char *last_name(const char *path) {
    const char *slash = strrchr(path, '/');

    return slash ? slash + 1 : path;
}

static int open_parent(const struct kc_local_tree *tree, const char *path) {
    char *copy cc_cleanup(cc_free_p) = cc_xstrdup(path);
    int directory = openat(tree->root, ".", PATH_FLAGS);

    for (char *rest = copy, *part; directory >= 0 && (part = strsep(&rest, "/")) && rest;) {
        int above cc_cleanup(cc_fd_close_p) = directory;

        directory = openat(above, part, PATH_FLAGS | O_NOFOLLOW);
    }
    return directory;
}

/* Makes `path` the present entry. No entry replaces a directory, so the last parent stays valid. */
static bool enter(struct kc_local_tree *tree, const char *path) {
    const char *name = last_name(path);
    size_t parent_bytes = (size_t)(name - path);

    if (strlen(path) >= PATH_MAX || strlen(name) > NAME_MAX)
        return fail(ENAMETOOLONG);
    memcpy(tree->name, name, strlen(name) + 1);
    if (tree->parent >= 0 && strlen(tree->parent_path) == parent_bytes &&
        memcmp(tree->parent_path, path, parent_bytes) == 0)
        return true;
    cc_fd_close(tree->parent);
    snprintf(tree->parent_path, sizeof tree->parent_path, "%.*s", (int)parent_bytes, path);
    tree->parent = open_parent(tree, path);
    return tree->parent >= 0;
}

/* The mode is 0 if the present entry does not exist. */
static bool inspect(const struct kc_local_tree *tree, struct stat *ret) {
    *ret = (struct stat){0};
    return fstatat(tree->parent, tree->name, ret, AT_SYMLINK_NOFOLLOW) == 0 || errno == ENOENT;
}

/* Some file systems have no modes. */
static bool set_mode(int fd, mode_t mode) {
    return fchmod(fd, mode) == 0 || errno == EPERM || errno == ENOTSUP || errno == ENOSYS;
}

/* --- directories -------------------------------------------------------------------------------------------------- */

bool kc_local_tree_make_directory(struct kc_local_tree *tree, const char *path, mode_t mode) {
    struct stat old;

    if (!enter(tree, path) || !inspect(tree, &old))
        return false;
    if (S_ISDIR(old.st_mode)) {
        /* An earlier copy of a read-only directory can be updated. If this fails, so do the entries in it. */
        if ((mode & S_IRWXU) == S_IRWXU || (old.st_mode & (S_ISVTX | ACCESSPERMS)) != mode ||
            fchmodat(tree->parent, tree->name, (old.st_mode & ALLPERMS) | S_IRWXU, AT_SYMLINK_NOFOLLOW) != 0)
            return true;
    } else if ((S_ISLNK(old.st_mode) && unlinkat(tree->parent, tree->name, 0) != 0) ||
               mkdirat(tree->parent, tree->name, S_IRWXU) != 0) {
        return fail(errno == EEXIST ? ENOTDIR : errno);
    }
    struct open_directory *directory = CC_ARENA_NEW(&tree->arena, struct open_directory);

    *directory = (struct open_directory){tree->directories, cc_arena_strdup(&tree->arena, path), mode};
    tree->directories = directory;
    return true;
}

const char *kc_local_tree_set_modes(struct kc_local_tree *tree) {
    kc_local_tree_discard_file(tree);
    for (const struct open_directory *directory; (directory = tree->directories);) {
        int fd cc_cleanup(cc_fd_close_p) =
            enter(tree, directory->path) ? openat(tree->parent, tree->name, O_RDONLY | O_DIRECTORY | FILE_FLAGS) : -1;
        struct stat status;

        tree->directories = directory->next;
        /* It may have inherited the set-group-ID bit. */
        if (fd < 0 || fstat(fd, &status) != 0 || !set_mode(fd, directory->mode | (status.st_mode & S_ISGID)))
            return directory->path;
    }
    return nullptr;
}

/* --- files -------------------------------------------------------------------------------------------------------- */

void kc_local_tree_discard_file(struct kc_local_tree *tree) {
    int cause = errno;

    if (tree->draft >= 0)
        unlinkat(tree->parent, tree->draft_name, 0);
    cc_fd_close(tree->draft);
    tree->draft = -1;
    errno = cause;
}

static bool inspect_replaceable(const struct kc_local_tree *tree, struct stat *ret) {
    return inspect(tree, ret) && (ret->st_mode == 0 || S_ISREG(ret->st_mode) || S_ISLNK(ret->st_mode) ||
                                  fail(S_ISDIR(ret->st_mode) ? EISDIR : EEXIST));
}

bool kc_local_tree_begin_file(struct kc_local_tree *tree, const char *path, mode_t mode) {
    if (!enter(tree, path) || !inspect_replaceable(tree, &(struct stat){0}))
        return false;
    tree->draft_mode = mode;
    tree->draft = openat(tree->parent, tree->draft_name, O_RDWR | O_CREAT | O_EXCL | FILE_FLAGS, S_IRUSR | S_IWUSR);
    return tree->draft >= 0;
}

bool kc_local_tree_append(struct kc_local_tree *tree, const void *bytes, size_t count) {
    for (size_t done = 0; done < count;) {
        ssize_t part = write(tree->draft, (const char *)bytes + done, count - done);

        if (part < 0) {
            kc_local_tree_discard_file(tree);
            return false;
        }
        done += (size_t)part;
    }
    return true;
}

/* NFS and FUSE report a failed write when a descriptor is closed. */
static bool flush(int fd) {
    int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);

    return copy >= 0 && close(copy) == 0;
}

static bool copy_content(int from, int to) {
    off_t offset = 0;
    ssize_t count;

    while ((count = sendfile(to, from, &offset, COPY_BYTES)) > 0)
        continue;
    return count == 0;
}

/* Python takes its bytecode for current while the source has the same size and the same time in whole seconds. */
static void outdate_bytecode(const struct kc_local_tree *tree, int fd, const struct stat *old) {
    struct stat status;

    if (cc_text_ends_with(tree->name, ".py") && fstat(fd, &status) == 0 && status.st_size == old->st_size &&
        status.st_mtime <= old->st_mtime && faccessat(tree->parent, "__pycache__", F_OK, AT_SYMLINK_NOFOLLOW) == 0)
        futimens(fd, (struct timespec[]){{.tv_nsec = UTIME_OMIT}, {.tv_sec = old->st_mtime + 1}});
}

static bool rename_draft(struct kc_local_tree *tree) {
    if (!flush(tree->draft) || renameat(tree->parent, tree->draft_name, tree->parent, tree->name) != 0)
        return false;
    cc_fd_close(tree->draft);
    tree->draft = -1;
    return true;
}

/* Returns -1 if the old file must not or cannot be written in place. */
static int open_in_place(const struct kc_local_tree *tree) {
    int fd = openat(tree->parent, tree->name, O_WRONLY | FILE_FLAGS);
    struct stat status;

    if (fd >= 0 && fstat(fd, &status) == 0 && S_ISREG(status.st_mode) && status.st_nlink == 1 &&
        !(status.st_mode & (S_ISUID | S_ISGID)))
        return fd;
    cc_fd_close(fd);
    return -1;
}

/* The space is reserved first, so that a full disk leaves the old content. */
static bool overwrite(int draft, int fd) {
    struct stat status;

    if (fstat(draft, &status) != 0 ||
        (fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, status.st_size) != 0 && (errno == ENOSPC || errno == EDQUOT)))
        return false;
    return copy_content(draft, fd) && ftruncate(fd, status.st_size) == 0 && flush(fd);
}

static bool take_owner(int draft, const struct stat *old) {
    struct stat status;

    return fstat(draft, &status) == 0 && (status.st_gid == old->st_gid || fchown(draft, (uid_t)-1, old->st_gid) == 0) &&
           (status.st_uid == old->st_uid || fchown(draft, old->st_uid, (gid_t)-1) == 0);
}

static bool replace_file(struct kc_local_tree *tree, const struct stat *old) {
    mode_t mode = old->st_mode & ACCESSPERMS;

    if (tree->draft_mode & ~mode & S_IXUSR)
        mode |= (mode & (S_IRUSR | S_IRGRP | S_IROTH)) >> 2;
    int in_place cc_cleanup(cc_fd_close_p) = take_owner(tree->draft, old) ? -1 : open_in_place(tree);

    if (in_place < 0) {
        outdate_bytecode(tree, tree->draft, old);
        if (set_mode(tree->draft, mode) && rename_draft(tree))
            return true;
        /* A mount point cannot be replaced. */
        if (errno != EBUSY)
            return false;
        if ((in_place = open_in_place(tree)) < 0)
            return fail(EBUSY);
    }
    if (!overwrite(tree->draft, in_place))
        return false;
    outdate_bytecode(tree, in_place, old);
    return true;
}

bool kc_local_tree_install_file(struct kc_local_tree *tree) {
    struct stat old;
    bool is_installed = inspect_replaceable(tree, &old) &&
                        (S_ISREG(old.st_mode) ? replace_file(tree, &old)
                                              : set_mode(tree->draft, tree->draft_mode) && rename_draft(tree));

    kc_local_tree_discard_file(tree);
    return is_installed;
}

/* --- links -------------------------------------------------------------------------------------------------------- */

/* For a link that has just been made under the draft's name. */
static bool rename_link(const struct kc_local_tree *tree) {
    if (renameat(tree->parent, tree->draft_name, tree->parent, tree->name) == 0)
        return true;
    int cause = errno;

    unlinkat(tree->parent, tree->draft_name, 0);
    return fail(cause);
}

bool kc_local_tree_make_hard_link(struct kc_local_tree *tree, const char *path, const char *first, mode_t mode,
                                  int64_t *free_bytes) {
    int directory cc_cleanup(cc_fd_close_p) = open_parent(tree, first);
    struct stat file, old;

    if (directory < 0 || fstatat(directory, last_name(first), &file, AT_SYMLINK_NOFOLLOW) != 0 || !enter(tree, path) ||
        !inspect_replaceable(tree, &old))
        return false;
    /* A relative symbolic link would lead elsewhere from another directory. */
    if (!S_ISREG(file.st_mode))
        return fail(EINVAL);
    bool is_alike = old.st_mode == file.st_mode && old.st_uid == file.st_uid && old.st_gid == file.st_gid;

    if (is_alike && old.st_dev == file.st_dev && old.st_ino == file.st_ino)
        return true;
    if ((is_alike || !S_ISREG(old.st_mode)) &&
        linkat(directory, last_name(first), tree->parent, tree->draft_name, 0) == 0 && rename_link(tree))
        return true;
    if ((*free_bytes -= file.st_size) < 0)
        return fail(EFBIG);
    int from cc_cleanup(cc_fd_close_p) = openat(directory, last_name(first), O_RDONLY | FILE_FLAGS);

    if (from >= 0 && kc_local_tree_begin_file(tree, path, mode) && copy_content(from, tree->draft))
        return kc_local_tree_install_file(tree);
    kc_local_tree_discard_file(tree);
    return false;
}

bool kc_local_tree_has_symlink(struct kc_local_tree *tree, const char *path, const char *target) {
    char present[PATH_MAX] = "";

    return enter(tree, path) && readlinkat(tree->parent, tree->name, present, sizeof present - 1) > 0 &&
           cc_text_equal(present, target);
}

bool kc_local_tree_make_symlink(struct kc_local_tree *tree, const char *path, const char *target) {
    return enter(tree, path) && inspect_replaceable(tree, &(struct stat){0}) &&
           symlinkat(target, tree->parent, tree->draft_name) == 0 && rename_link(tree);
}

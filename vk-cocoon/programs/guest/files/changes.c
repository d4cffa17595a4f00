#include "files/changes.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/xattr.h>

#include "files/attributes.h"
#include "files/directory.h"
#include "process/password.h"
#include "process/user.h"
#include "system/io.h"

#define CHUNK_BYTES (64 << 10)
#define OVERLAY "trusted.overlay."

struct walk {
    const struct cg_view *view;
    const struct cg_words *tops; /* from cg_view_resolve */
    FILE *out;
    /* The overlay's index shows a write under all of a file's names, and the upper directory has only one of them. */
    bool has_indexed_files;
    ino_t last_alias; /* in the image; its names are often neighbours, and share one result */
    bool has_last_alias_changed;
};
/* One directory in each tree, or -1. */
struct level {
    int present, original, upper;
    bool is_merged; /* `present` shows `original`, apart from the entries of `upper` */
};

static void level_done(struct level *level) {
    cg_close(&level->present);
    cg_close(&level->original);
    cg_close(&level->upper);
}

static bool is_within(const char *path, const char *directory) {
    const char *rest = cg_after(path, directory);

    return rest && (!*rest || *rest == '/');
}

static bool is_wanted(const struct walk *walk, const char *path) {
    for (size_t i = 0; i < walk->tops->count; i++) {
        if (is_within(path, walk->tops->items[i]))
            return true;
    }
    return false;
}

static bool is_on_the_way(const struct walk *walk, const char *path) {
    for (size_t i = 0; i < walk->tops->count; i++) {
        if (is_within(walk->tops->items[i], path))
            return true;
    }
    return false;
}

static bool report(const struct walk *walk, const char *kind, const char *path) {
    return fprintf(walk->out, "%s %s%c", kind, *path ? path : "/", 0) > 0;
}

static bool is_marked(int upper, const char *name, const char *attribute) {
    return upper >= 0 && fchdir(upper) == 0 && lgetxattr(name, attribute, NULL, 0) >= 0;
}

static bool compare_attributes(const struct cg_file *file, int image, const char *name, bool *ret_equal) {
    struct cg_buffer one __attribute__((cleanup(cg_buffer_clear))) = {0};
    struct cg_buffer other __attribute__((cleanup(cg_buffer_clear))) = {0};

    if (!cg_attributes_read(file->parent, file->name, &one) || !cg_attributes_read(image, name, &other))
        return false;
    *ret_equal =
        one.end == other.end && (one.end == 0 || memcmp(cg_buffer_at(&one, 0), cg_buffer_at(&other, 0), one.end) == 0);
    return true;
}

static bool compare_targets(const struct cg_file *file, int image, const char *name, bool *ret_equal) {
    char one[PATH_MAX] = "", other[PATH_MAX] = "";

    if (readlinkat(image, name, other, sizeof other - 1) < 0)
        return false;
    *ret_equal = readlinkat(file->parent, file->name, one, sizeof one - 1) > 0 && cg_equal(one, other);
    return true;
}

/* Both files had the same size. */
static bool compare_contents(const struct cg_file *file, int image, const char *name, bool *ret_equal) {
    static char one[CHUNK_BYTES], other[CHUNK_BYTES];
    int present CG_AUTO_CLOSE = openat(file->parent, file->name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    int original CG_AUTO_CLOSE = present < 0 ? -1 : openat(image, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);

    *ret_equal = true;
    for (off_t left = file->status.st_size; original >= 0 && left > 0 && *ret_equal; left -= CHUNK_BYTES) {
        size_t bytes = (size_t)MIN(left, CHUNK_BYTES);

        if (!cg_read_exactly(original, other, bytes))
            return false;
        *ret_equal = cg_read_exactly(present, one, bytes) && memcmp(one, other, bytes) == 0;
    }
    return original >= 0;
}

/* Whether the content differs from the image's only by the node's removal of root's password. */
static bool is_only_locked(const struct cg_file *file, int image, const char *name, const char *path) {
    if (!cg_equal(path, "/etc/shadow") && !cg_equal(path, "/etc/passwd"))
        return false;
    char *present CG_AUTO_FREE = cg_read_file(file->parent, file->name, CG_ACCOUNTS_BYTES_MAX, NULL);
    char *original CG_AUTO_FREE = cg_read_file(image, name, CG_ACCOUNTS_BYTES_MAX, NULL);
    char *locked CG_AUTO_FREE = original ? cg_password_remove(original) : NULL;

    return present && locked && cg_equal(present, locked) && strlen(present) == (size_t)file->status.st_size;
}

static bool compare(const struct level *level, const char *name, const char *path, const struct cg_file *file,
                    const struct stat *original, bool *ret_equal) {
    const struct stat *status = &file->status;

    *ret_equal = !file->text && status->st_mode == original->st_mode && status->st_uid == original->st_uid &&
                 status->st_gid == original->st_gid && status->st_rdev == original->st_rdev;
    if (*ret_equal && !compare_attributes(file, level->original, name, ret_equal))
        return false;
    if (*ret_equal && S_ISLNK(status->st_mode))
        return compare_targets(file, level->original, name, ret_equal);
    if (!*ret_equal || !S_ISREG(status->st_mode) || is_only_locked(file, level->original, name, path))
        return true;
    *ret_equal = status->st_size == original->st_size;
    /* A copy of the metadata alone still has the image's content, unless it was renamed to this path. */
    return !*ret_equal ||
           (is_marked(level->upper, name, OVERLAY "metacopy") && !is_marked(level->upper, name, OVERLAY "redirect")) ||
           compare_contents(file, level->original, name, ret_equal);
}

/* As compare, but it reads a file of the image only if the overlay has copied it under this or another name. */
static bool find_change(struct walk *walk, const struct level *level, const char *name, const char *path,
                        const struct cg_file *file, const struct stat *original, bool *ret_changed) {
    struct stat copy;
    bool is_equal = true;
    bool is_alias = level->is_merged && !file->is_volume &&
                    (level->upper < 0 || fstatat(level->upper, name, &copy, AT_SYMLINK_NOFOLLOW) < 0);

    if (is_alias && (S_ISDIR(original->st_mode) || original->st_nlink == 1 ||
                     memcmp(&file->status.st_ctim, &original->st_ctim, sizeof original->st_ctim) == 0)) {
        *ret_changed = false;
        return true;
    }
    if (is_alias && walk->last_alias == original->st_ino) {
        *ret_changed = walk->has_last_alias_changed;
        return true;
    }
    if (!compare(level, name, path, file, original, &is_equal)) {
        *ret_changed = true;
        return cg_has_vanished();
    }
    *ret_changed = !is_equal;
    if (is_alias) {
        walk->last_alias = original->st_ino;
        walk->has_last_alias_changed = *ret_changed;
    }
    return true;
}

/* The upper directory need not have the directories on the way to a volume. */
static void add_ways_to_volumes(const struct cg_view *view, const char *path, struct cg_words *names) {
    for (size_t i = 0; i < view->volumes.count; i++) {
        const char *rest = cg_after(view->volumes.items[i], path);

        if (rest && rest[0] == '/' && rest[1]) {
            char *name CG_AUTO_FREE = cg_format("%.*s", (int)strcspn(rest + 1, "/"), rest + 1);

            cg_words_add(names, name);
        }
    }
}

static bool visit(struct walk *walk, const struct level *parent, const char *name, const char *path);

static bool visit_entries(struct walk *walk, const struct level *level, const char *path) {
    struct cg_words names __attribute__((cleanup(cg_words_done))) = {0};
    bool has_skipped = false;

    if (!cg_directory_list(level->is_merged ? level->upper : level->present, &names) ||
        ((!level->is_merged || walk->has_indexed_files) && !cg_directory_list(level->original, &names)))
        return cg_fail("list %s/", path);
    add_ways_to_volumes(walk->view, path, &names);
    cg_names_sort(&names);
    for (size_t i = 0; i < names.count; i++) {
        char *child CG_AUTO_FREE = cg_child_path(path, names.items[i]);

        has_skipped |= !child;
        if (child && (is_wanted(walk, child) || is_on_the_way(walk, child)) &&
            !visit(walk, level, names.items[i], child))
            return false;
    }
    return !has_skipped || !is_wanted(walk, path) || report(walk, "skipped", path);
}

/* An opaque directory hides the image's, and a redirected one shows another of the image's. */
static bool descend(struct walk *walk, const struct level *parent, const char *name, const char *path,
                    const struct cg_file *file) {
    struct level level __attribute__((cleanup(level_done))) = {-1, -1, -1, false};

    if (!cg_directory_open(file->parent, file->name, &level.present) ||
        !cg_directory_open(parent->original, name, &level.original))
        return cg_fail("open %s", path);
    level.is_merged = parent->is_merged && !file->is_volume && level.original >= 0 &&
                      !is_marked(parent->upper, name, OVERLAY "opaque") &&
                      !is_marked(parent->upper, name, OVERLAY "redirect");
    if (level.is_merged && !cg_directory_open(parent->upper, name, &level.upper))
        return cg_fail("open %s", path);
    return visit_entries(walk, &level, path);
}

static bool visit(struct walk *walk, const struct level *parent, const char *name, const char *path) {
    struct cg_file file __attribute__((cleanup(cg_file_done))) = {0};
    struct stat original;
    bool has_changed = true;

    errno = ENOENT;
    bool is_in_image = parent->original >= 0 && fstatat(parent->original, name, &original, AT_SYMLINK_NOFOLLOW) == 0;

    if ((!is_in_image && errno != ENOENT) || !cg_view_find(walk->view, parent->present, name, path, &file))
        return cg_fail("read %s", path);
    if (file.state != CG_FILE_PRESENT)
        return file.state == CG_FILE_OURS || !is_in_image || report(walk, "deleted", path);
    if (is_in_image && !find_change(walk, parent, name, path, &file, &original, &has_changed))
        return cg_fail("compare %s with the image", path);
    bool is_replaced = is_in_image && (file.status.st_mode & S_IFMT) != (original.st_mode & S_IFMT);

    if (has_changed && (is_replaced || is_wanted(walk, path)) && !report(walk, is_in_image ? "changed" : "added", path))
        return false;
    return !S_ISDIR(file.status.st_mode) || descend(walk, parent, name, path, &file);
}

/* The index also holds whiteouts, for files that have lost all their names. */
static bool find_indexed_files(int disk, bool *ret) {
    struct cg_words names __attribute__((cleanup(cg_words_done))) = {0};
    int index CG_AUTO_CLOSE = -1;
    struct stat status;

    if (!cg_directory_open(disk, "work/index", &index) || !cg_directory_list(index, &names))
        return false;
    for (size_t i = 0; i < names.count && !*ret; i++)
        *ret = fstatat(index, names.items[i], &status, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(status.st_mode);
    return true;
}

bool cg_changes_print(const struct cg_view *view, const char *top, FILE *out) {
    struct level root __attribute__((cleanup(level_done))) = {-1, -1, -1, true};
    struct cg_words tops __attribute__((cleanup(cg_words_done))) = {0};
    struct walk walk = {.view = view, .tops = &tops, .out = out};

    cg_view_resolve(view, top, &tops);
    if (!cg_directory_open(view->disk, "upper", &root.upper) || root.upper < 0 ||
        !find_indexed_files(view->disk, &walk.has_indexed_files))
        return cg_fail("open the overlay's directories");
    return (cg_directory_open(view->root, ".", &root.present) || cg_fail("open /")) &&
           (cg_directory_open(view->image, ".", &root.original) || cg_fail("open the image")) &&
           visit(&walk, &root, ".", "");
}

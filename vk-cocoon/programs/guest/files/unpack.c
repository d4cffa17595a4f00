#include "files/unpack.h"

#include <errno.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "files/input.h"
#include "files/tar.h"
#include "system/io.h"
#include "system/text.h"

/* A directory whose mode would keep its owner from filling it. It gets that mode at the end. */
struct closed_directory {
    struct closed_directory *next;
    char *path;
    mode_t mode;
};

struct extraction {
    cg_writer *write_file;
    char *previous;                  /* a path whose parents exist */
    char *blocked;                   /* the last directory that has failed, with a final slash; may be NULL */
    void *failed;                    /* a tsearch tree of the paths that have not got their content */
    struct closed_directory *closed; /* the newest first */
    int first_cause;                 /* an errno, or 0 */
};

static int compare_strings(const void *one, const void *other) {
    return strcmp(one, other);
}

static bool open_directory(struct extraction *extraction, const char *path, const struct stat *status, mode_t mode) {
    mode |= status->st_mode & (S_ISUID | S_ISGID); /* inherited from its parent */
    if ((status->st_mode & ALLPERMS) != (mode | S_IRWXU) && chmod(path, mode | S_IRWXU) < 0)
        return false;
    if ((mode & S_IRWXU) != S_IRWXU) {
        struct closed_directory *closed = cg_resize(nullptr, sizeof *closed);

        *closed = (struct closed_directory){extraction->closed, cg_format("%s", path), mode};
        extraction->closed = closed;
    }
    return true;
}

/* A link to a directory serves as one, as /lib does in most images. */
static bool make_directory(struct extraction *extraction, const char *path, mode_t mode) {
    bool is_new = mkdir(path, mode | S_IRWXU) == 0;
    struct stat status;

    if (!is_new && errno != EEXIST)
        return cg_fail("mkdir %s", path);
    if (stat(path, &status) < 0 || !S_ISDIR(status.st_mode)) {
        errno = ENOTDIR;
        return cg_fail("merge a directory into %s", path);
    }
    if (is_new)
        return open_directory(extraction, path, &status, mode) || cg_fail("set the mode of %s", path);
    /* An earlier copy of a read-only directory can be updated. If this fails, so do the entries in it. */
    if ((status.st_mode & (ACCESSPERMS | S_ISVTX)) == mode)
        open_directory(extraction, path, &status, mode);
    return true;
}

static bool make_hard_link(const struct extraction *extraction, const struct cg_tar_entry *entry, const char *path) {
    char *first CG_AUTO_FREE = cg_format("./%s", entry->target);

    errno = ENOENT;
    if (tfind(first, &extraction->failed, compare_strings))
        return cg_fail("link %s to %s, which was not written", path, first);
    return cg_write_hard_link(path, first, (mode_t)entry->mode & ACCESSPERMS);
}

static bool create(struct extraction *extraction, const struct cg_tar_entry *entry, const char *path) {
    if (entry->type == CG_TAR_FILE)
        return extraction->write_file(path, entry->size, (mode_t)entry->mode & ACCESSPERMS);
    if (entry->type == CG_TAR_DIRECTORY)
        return make_directory(extraction, path, (mode_t)entry->mode & (ACCESSPERMS | S_ISVTX));
    if (entry->type == CG_TAR_HARD_LINK)
        return make_hard_link(extraction, entry, path);
    errno = ENOTSUP;
    if (entry->type != CG_TAR_SYMLINK)
        return cg_fail("create %s, which is not a file, directory or link", path);
    if (unlink(path) < 0 && errno != ENOENT)
        return cg_fail("replace %s with a link", path);
    return symlink(entry->target, path) == 0 || cg_fail("link %s", path);
}

static bool make_parents(struct extraction *extraction, const char *path) {
    if (strncmp(path, extraction->previous, (size_t)(basename(path) - path)) == 0)
        return true;
    if (!cg_make_parents(path))
        return false;
    free(extraction->previous);
    extraction->previous = cg_format("%s", path);
    return true;
}

static void note_cause(struct extraction *extraction) {
    if (extraction->first_cause == 0)
        extraction->first_cause = errno;
}

static void note_failure(struct extraction *extraction, const char *path) {
    char *key = cg_format("%s", path);
    char *const *found = tsearch(key, &extraction->failed, compare_strings);

    if (!found || *found != key)
        free(key);
}

/* Returns whether the extraction can continue. What is below a directory that has failed is not named again. */
static bool extract(struct extraction *extraction, const struct cg_tar_entry *entry) {
    char *path CG_AUTO_FREE = cg_format("./%s", entry->name);

    errno = EINVAL;
    if (strstr(path, "/../"))
        return cg_fail("extract %s, whose name has ..", entry->name);
    if (path[strlen(path) - 1] == '/')
        path[strlen(path) - 1] = '\0';
    if (!extraction->blocked || !cg_after(path, extraction->blocked)) {
        if (make_parents(extraction, path) && create(extraction, entry, path))
            return true;
        if (errno == ENOSPC || errno == EDQUOT || errno == ENODATA)
            return false;
        note_cause(extraction);
        if (entry->type == CG_TAR_DIRECTORY) {
            free(extraction->blocked);
            extraction->blocked = cg_format("%s/", path);
        }
    }
    note_failure(extraction, path);
    return true;
}

static bool skip(uint64_t bytes) {
    char ignored[4096];

    for (; bytes > 0; bytes -= MIN(bytes, sizeof ignored)) {
        if (!cg_input_read_exactly(STDIN_FILENO, ignored, MIN(bytes, sizeof ignored)))
            return false;
    }
    return true;
}

static bool extract_all(struct extraction *extraction) {
    struct cg_tar_entry entry;

    while (cg_tar_read_header(STDIN_FILENO, &entry)) {
        uint64_t begin = cg_input_taken();

        if (entry.type == CG_TAR_END)
            return true;
        if (!extract(extraction, &entry))
            return false;
        if (entry.type == CG_TAR_FILE &&
            !(skip(entry.size - (cg_input_taken() - begin)) && cg_tar_read_padding(STDIN_FILENO, entry.size)))
            break;
    }
    return cg_fail("read the archive");
}

bool cg_unpack(cg_writer *write_file) {
    struct extraction extraction = {.write_file = write_file, .previous = cg_format("%s", "")};

    cg_input_read_ahead(STDIN_FILENO);
    bool is_complete = extract_all(&extraction);

    if (!is_complete)
        note_cause(&extraction);
    for (struct closed_directory *closed; (closed = extraction.closed);) {
        if (chmod(closed->path, closed->mode) < 0 && !cg_fail("set the mode of %s", closed->path))
            note_cause(&extraction);
        extraction.closed = closed->next;
        free(closed->path);
        free(closed);
    }
    tdestroy(extraction.failed, free);
    free(extraction.previous);
    free(extraction.blocked);
    errno = extraction.first_cause;
    return is_complete && extraction.first_cause == 0;
}

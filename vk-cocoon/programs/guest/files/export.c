#include "files/export.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <sys/sysmacros.h>

#include "files/attributes.h"
#include "files/directory.h"
#include "files/tar.h"
#include "files/tree.h"
#include "system/io.h"

#define BLOCK_BYTES UINT64_C(512)

/* Gets each file of the archive in its order. A failure is not printed, and sets errno. */
typedef bool visitor(const struct cg_file *file, const char *path, void *context);
struct size {
    uint64_t total, largest;
    char path[PATH_MAX]; /* of the largest file */
};

static char type_of(mode_t mode) {
    switch (mode & S_IFMT) {
    case S_IFDIR:
        return CG_TAR_DIRECTORY;
    case S_IFLNK:
        return CG_TAR_SYMLINK;
    case S_IFCHR:
        return CG_TAR_CHARACTER_DEVICE;
    case S_IFBLK:
        return CG_TAR_BLOCK_DEVICE;
    case S_IFIFO:
        return CG_TAR_FIFO;
    default:
        return CG_TAR_FILE;
    }
}

static bool write_text(struct cg_tar_entry *entry, const char *text) {
    entry->size = strlen(text);
    return cg_tar_write_header(stdout, entry) && cg_tar_write_content(stdout, text, entry->size) &&
           cg_tar_write_padding(stdout, entry->size);
}

/* The name under which the archive already has that file, or nullptr. */
static const char *first_name(const struct cg_file *file, const char *name) {
    bool has_names = !S_ISDIR(file->status.st_mode) && file->status.st_nlink > 1 && !file->text;

    return has_names ? cg_tree_first_name(&file->status, name) : nullptr;
}

/* Its name may have been given to a file of another type meanwhile, which counts as if it had vanished. */
static int open_regular(const struct cg_file *file) {
    int fd = openat(file->parent, file->name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    struct stat status;

    if (fd < 0 ? errno == ENXIO : fstat(fd, &status) == 0 && !S_ISREG(status.st_mode)) {
        cg_close(&fd);
        errno = ENOENT;
    }
    return fd;
}

/* All that fails for a vanished file comes first, so that such a file leaves no bytes and is no target of a link. */
static bool write_entry(const struct cg_file *file, const char *path, [[maybe_unused]] void *context) {
    static struct cg_tar_entry entry; /* too large for each level of the recursion */
    struct cg_buffer records __attribute__((cleanup(cg_buffer_clear))) = {0};
    const struct stat *status = &file->status;
    int fd CG_AUTO_CLOSE = -1;

    entry = (struct cg_tar_entry){.type = type_of(status->st_mode),
                                  .mode = status->st_mode & ALLPERMS,
                                  .uid = status->st_uid,
                                  .gid = status->st_gid,
                                  .modified_s = (uint64_t)MAX(status->st_mtime, 0),
                                  .major = major(status->st_rdev),
                                  .minor = minor(status->st_rdev)};
    cg_copy(entry.name, sizeof entry.name, *path ? path + 1 : ".");
    if (entry.type == CG_TAR_FILE)
        fd = open_regular(file);
    if ((entry.type == CG_TAR_FILE && fd < 0) || !cg_attributes_read(file->parent, file->name, &records))
        return cg_has_vanished();
    if (entry.type == CG_TAR_SYMLINK && readlinkat(file->parent, file->name, entry.target, PATH_MAX - 1) < 0)
        return cg_has_vanished() || errno == EINVAL;
    const char *first = first_name(file, entry.name);

    /* A hard link repeats the attributes: engines set its owner again, which clears the file's capabilities. */
    if (records.end > 0 && !cg_tar_write_records(stdout, cg_buffer_at(&records, 0), records.end))
        return false;
    if (first) {
        entry.type = CG_TAR_HARD_LINK;
        cg_copy(entry.target, sizeof entry.target, first);
    }
    if (entry.type != CG_TAR_FILE)
        return cg_tar_write_header(stdout, &entry);
    return file->text ? write_text(&entry, file->text) : cg_tree_pack_file(fd, &entry);
}

static bool add_size(const struct cg_file *file, const char *path, void *context) {
    struct size *size = context;
    uint64_t bytes = S_ISREG(file->status.st_mode) && !first_name(file, path) ? (uint64_t)file->status.st_size : 0;

    size->total = MIN(size->total + BLOCK_BYTES + bytes + -bytes % BLOCK_BYTES, (uint64_t)INT64_MAX / 2);
    if (bytes > size->largest) {
        size->largest = bytes;
        cg_copy(size->path, sizeof size->path, path);
    }
    return true;
}

static bool visit(const struct cg_view *view, int parent, const char *name, const char *path, visitor *take,
                  void *context) {
    struct cg_file file __attribute__((cleanup(cg_file_done))) = {0};
    struct cg_words names __attribute__((cleanup(cg_words_done))) = {0};
    int directory CG_AUTO_CLOSE = -1;

    if (!cg_view_find(view, parent, name, path, &file))
        return cg_fail("read %s", path);
    if (file.state != CG_FILE_PRESENT || S_ISSOCK(file.status.st_mode) || cg_after(name, ".wh."))
        return true;
    if (S_ISDIR(file.status.st_mode) &&
        (!cg_directory_open(file.parent, file.name, &directory) || !cg_directory_list(directory, &names)))
        return cg_fail("list %s/", path);
    if (!take(&file, path, context))
        return cg_fail("read %s%s", path,
                       errno == ENODATA ? ", which has shrunk meanwhile; stop the program that writes it" : "");
    cg_names_sort(&names);
    for (size_t i = 0; i < names.count; i++) {
        char *child CG_AUTO_FREE = cg_child_path(path, names.items[i]);

        if (!child)
            return cg_fail("a path below %.200s... exceeds %d bytes", path, PATH_MAX - 1);
        if (!visit(view, directory, names.items[i], child, take, context))
            return false;
    }
    return true;
}

bool cg_export(const struct cg_view *view) {
    cg_tree_buffer_output();
    return visit(view, view->root, ".", "", write_entry, nullptr) && cg_tar_write_end(stdout);
}

bool cg_export_print_size(const struct cg_view *view, FILE *out) {
    struct size size = {.path = "/"};

    return visit(view, view->root, ".", "", add_size, &size) &&
           fprintf(out, "%" PRIu64 " %" PRIu64 " %s%c", size.total, size.largest, size.path, 0) > 0;
}

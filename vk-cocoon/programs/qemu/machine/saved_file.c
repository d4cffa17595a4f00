#include "machine/saved_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "host/files.h"
#include "host/util.h"

struct cc_layered_file saved_open(const char *files, const char *name) {
    int directory cc_cleanup(cc_fd_close_p) = open(files, O_PATH | O_DIRECTORY | O_CLOEXEC);
    struct cc_layered_file file;
    struct cc_err err;
    if (cc_layered_open(directory, name, &file, &err))
        die("resume: %s: %s; the snapshot is kept", files, err.msg);
    if (file.extents.base_bytes != file.extents.file_bytes)
        die("resume: %s is damaged: its base has another size; the snapshot is kept", name);
    return file;
}

static void walk(const struct changes *changes, struct visitor visitor) {
    const struct cc_layered_file *file = changes->ctx;
    for (size_t i = 0; i < file->extents.count; i++)
        visitor.visit(visitor.ctx, file->extents.items[i]);
}

static void read_delta(const struct changes *changes, int64_t offset, void *into, size_t count) {
    const struct cc_layered_file *file = changes->ctx;
    if (!read_all_at(file->delta, into, count, offset))
        die("read the delta of %s: %m", changes->name);
}

struct changes saved_changes(struct cc_layered_file *file, const char *name) {
    return (struct changes){name, file->base, file->extents.file_bytes, walk, read_delta, file};
}

void saved_protect_base(int base) {
    struct stat status;
    if (fstat(base, &status) || (status.st_uid != geteuid() && fchown(base, geteuid(), getegid())) ||
        ((status.st_mode & 077) && fchmod(base, 0600)))
        die("protect a base from its guests: %m");
}

static void link_or_create(const char *from, const char *to) {
    unlink(to);
    if (!from || link(from, to))
        cc_fd_close(open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
}

void saved_take_hashes(const char *files, const char *name, const char *directory, const char *hashes) {
    char from[PATH_BYTES], to[PATH_BYTES];
    struct stat status;
    path_of(from, "%s/%s" CC_LAYERED_HASHES, files, name);
    path_of(to, "%s/%s", directory, hashes);
    link_or_create(lstat(from, &status) == 0 && S_ISREG(status.st_mode) ? from : NULL, to);
}

void saved_add_hashes(const char *files, const char *name) {
    char path[PATH_BYTES];
    path_of(path, "%s/%s" CC_LAYERED_HASHES, files, name);
    link_or_create(NULL, path);
}

bool saved_link_base(int base, const char *directory, const char *hashes, const char *files, const char *name) {
    char from[PATH_BYTES], to[PATH_BYTES];
    path_of(to, "%s" CC_LAYERED_BASE, name);
    if (!link_file(base, files, to))
        return false;
    path_of(from, "%s/%s", directory, hashes);
    path_of(to, "%s/%s" CC_LAYERED_HASHES, files, name);
    link_or_create(from, to);
    return true;
}

#include "oci/stored_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "aio/io.h"
#include "base/file.h"

struct opening {
    struct cc_stored_files *files;
    const char *directory;
    struct cc_strlist names;
};

static int find_runs(struct cc_stored_file *file, struct cc_arena *arena, struct cc_err *err) {
    struct cc_buf map cc_cleanup(cc_buf_done);
    cc_buf_init(&map, CC_TAR_PAX_BYTES_MAX / 4 * 3);
    for (int64_t end = 0, runs = 0; end < file->status.st_size; runs++) {
        int64_t begin = lseek(file->fd, end, SEEK_DATA);
        if (begin < 0 && errno == ENXIO)
            break;
        end = begin < 0 ? -1 : lseek(file->fd, begin, SEEK_HOLE);
        if (end < 0)
            return cc_err_errno(err, errno, "find the holes of %s", file->entry.name);
        if (runs == CC_STORED_RUNS_MAX ||
            cc_buf_printf(&map, "%s{\"o\":%" PRId64 ",\"l\":%" PRId64 "}", runs ? "," : "", begin, end - begin) != 0)
            return cc_err_set(err, CC_LIMIT, "%s has more than %d runs of data", file->entry.name, CC_STORED_RUNS_MAX);
        file->entry.size += end - begin;
    }
    if (file->entry.size < file->status.st_size) {
        file->entry.sparse_map = cc_arena_printf(arena, "[%s]", map.len > 0 ? map.data : "");
        file->entry.sparse_size = file->status.st_size;
    }
    return 0;
}

static int open_file(struct cc_stored_files *files, int directory, const char *name, struct cc_err *err) {
    if (!cc_snapshot_name_is_plain(name))
        return cc_err_set(err, CC_PROTOCOL, "bad file name \"%.100s\"", name);
    struct cc_stored_file *file = &files->items[files->count++];
    file->fd = openat(directory, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (file->fd < 0 || fstat(file->fd, &file->status) != 0)
        return cc_err_errno(err, errno, "open %s", name);
    if (!S_ISREG(file->status.st_mode))
        return cc_err_set(err, CC_UNSUPPORTED, "%s is not a regular file", name);
    file->entry = (struct cc_tar_entry){.name = name, .is_regular = true, .mode = file->status.st_mode & 0777};
    return find_runs(file, &files->arena, err);
}

/* A clone from a directory may leave an older envelope among a guest's files. No push includes it. */
static bool is_envelope(const char *name) {
    return strcmp(name, CC_SNAPSHOT_ENVELOPE) == 0;
}

static int open_all(void *arg, struct cc_err *err) {
    const struct opening *opening = arg;
    DIR *directory = opendir(opening->directory);
    size_t present = 0;
    int rc = 0;
    if (!directory)
        return cc_err_errno(err, errno, "open %s", opening->directory);
    for (const struct dirent *entry; (entry = readdir(directory));)
        present += cc_snapshot_name_is_plain(entry->d_name) && !is_envelope(entry->d_name);
    for (size_t i = 0; rc == 0 && i < opening->names.count; i++)
        if (!is_envelope(opening->names.items[i]))
            rc = open_file(opening->files, dirfd(directory), opening->names.items[i], err);
    closedir(directory);
    if (rc == 0 && present != opening->files->count)
        return cc_err_set(err, CC_UNSUPPORTED, "%s has files that the export does not list", opening->directory);
    return rc;
}

int cc_stored_files_open(struct cc_stored_files *files, const char *store, const struct cc_buf *envelope,
                         struct cc_err *err) {
    struct cc_snapshot_config config;
    int rc = cc_snapshot_envelope_parse(envelope->data, envelope->len, &files->arena, &config, err);
    if (rc)
        return rc;
    /* Without the list, a directory that is being removed would look like a smaller snapshot. */
    if (config.listed_files.count == 0 || config.listed_files.count > CC_STORED_FILES_MAX)
        return cc_err_set(err, CC_UNSUPPORTED, "the export lists no files, or more than %d", CC_STORED_FILES_MAX);
    if (!cc_snapshot_name_is_plain(config.snapshot_id))
        return cc_err_set(err, CC_PROTOCOL, "bad snapshot id \"%.100s\"", config.snapshot_id);
    const char *directory = cc_arena_printf(&files->arena, "%s/%s", store, config.snapshot_id);
    return cc_work(open_all, &(struct opening){files, directory, config.listed_files}, err);
}

int cc_stored_files_check(const struct cc_stored_files *files, struct cc_err *err) {
    for (const struct cc_stored_file *file = files->items; file < files->items + files->count; file++) {
        struct stat now;
        if (fstat(file->fd, &now) != 0)
            return cc_err_errno(err, errno, "inspect file %s of the local snapshot", file->entry.name);
        if (now.st_size != file->status.st_size || now.st_mtim.tv_sec != file->status.st_mtim.tv_sec ||
            now.st_mtim.tv_nsec != file->status.st_mtim.tv_nsec)
            return cc_err_set(err, CC_IO, "file %s of the local snapshot changed while it was read", file->entry.name);
    }
    return 0;
}

void cc_stored_files_done(struct cc_stored_files *files) {
    for (size_t i = 0; i < files->count; i++)
        cc_fd_close(files->items[i].fd);
    files->count = 0;
    cc_arena_done(&files->arena);
}

/* A push reads the local snapshot's files in the runtime's store (`VK_COCOON_SNAPSHOT_DIR`), on all processors. It
 * reads the export instead if that has no list of files, as with older cocoon CLIs, if the store does not have
 * exactly the listed files, or if a file of the cocoon CLI has more than 16,384 runs of data.
 *
 * If a layer is missing or truncated, or the extents are damaged, the push, the export and a peer's request fail. */
#include "oci/stored_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "aio/io.h"
#include "base/alloc.h"
#include "base/file.h"
#include "oci/page_source.h"

struct opening {
    struct cc_stored_files *files;
    const char *directory;
    struct cc_strlist names;
};

static int check_run_count(const struct cc_stored_file *file, struct cc_err *err) {
    for (int64_t end = 0, runs = 0; end >= 0 && end < file->status.st_size; runs++) {
        int64_t begin = lseek(file->fd, end, SEEK_DATA);
        end = begin < 0 ? -1 : lseek(file->fd, begin, SEEK_HOLE);
        if (end >= 0 && runs == CC_STORED_RUNS_MAX)
            return cc_err_set(err, CC_LIMIT, "more than %d runs of data", CC_STORED_RUNS_MAX);
    }
    return 0;
}

static int find_runs(struct cc_stored_file *file, struct cc_arena *arena, struct cc_err *err) {
    const struct cc_page_source *source = file->source;
    struct cc_segment *runs cc_cleanup(cc_free_p) = NULL;
    struct cc_buf map cc_cleanup(cc_buf_done);
    size_t count = 0;
    cc_buf_init(&map, CC_TAR_PAX_BYTES_MAX / 4 * 3);
    int rc = source->file.delta >= 0 || source->hashes.fd >= 0 ? 0 : check_run_count(file, err);
    if (rc == 0)
        rc = cc_layered_runs(&source->file, 0, CC_STORED_RUNS_MAX, &runs, &count, err);
    for (size_t i = 0; rc == 0 && i < count; i++) {
        if (cc_buf_printf(&map, "%s{\"o\":%" PRId64 ",\"l\":%" PRId64 "}", i ? "," : "", runs[i].offset,
                          runs[i].length))
            rc = cc_buf_check(&map, "the map of its holes", err);
        file->entry.size += runs[i].length;
    }
    if (rc) {
        cc_err_wrap(err, "%s", file->entry.name);
        return rc;
    }
    if (file->entry.size < source->file.extents.file_bytes) {
        file->entry.sparse_map = cc_arena_printf(arena, "[%s]", map.len > 0 ? map.data : "");
        file->entry.sparse_size = source->file.extents.file_bytes;
    }
    return 0;
}

static int open_file(struct cc_stored_files *files, int directory, const char *name, struct cc_err *err) {
    if (!cc_snapshot_name_is_plain(name) || cc_layered_owner(name))
        return cc_err_set(err, CC_PROTOCOL, "bad file name \"%.100s\"", name);
    struct cc_stored_file *file = &files->items[files->count++];
    struct cc_page_source *source = CC_ARENA_ARRAY(&files->arena, struct cc_page_source, 1);
    file->source = source;
    source->hashes.fd = -1;
    int rc = cc_layered_open(directory, name, &source->file, err);
    file->fd = source->file.base;
    if (rc)
        return rc;
    if (fstat(file->fd, &file->status) != 0 ||
        (source->file.delta >= 0 && fstat(source->file.delta, &file->delta_status) != 0))
        return cc_err_errno(err, errno, "inspect %s", name);
    cc_base_hashes_open(directory, name, &file->status, &source->hashes);
    file->entry = (struct cc_tar_entry){.name = name, .is_regular = true, .mode = file->status.st_mode & 0777};
    return find_runs(file, &files->arena, err);
}

/* A clone from a directory may leave an older envelope among a guest's files. No push includes it. */
static bool is_envelope(const char *name) {
    return strcmp(name, CC_SNAPSHOT_ENVELOPE) == 0;
}

/* A layered file counts once, by its extents. */
static bool counts_as_file(const char *name) {
    const char *owner = cc_layered_owner(name);
    if (owner)
        return strcmp(name + strlen(owner), CC_LAYERED_EXTENTS) == 0;
    return cc_snapshot_name_is_plain(name) && !is_envelope(name);
}

static int open_all(void *arg, struct cc_err *err) {
    const struct opening *opening = arg;
    DIR *directory = opendir(opening->directory);
    size_t present = 0;
    int rc = 0;
    if (!directory)
        return cc_err_errno(err, errno, "open %s", opening->directory);
    for (const struct dirent *entry; (entry = readdir(directory));)
        present += counts_as_file(entry->d_name);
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

static int check_unchanged(int fd, const struct stat *before, const char *name, struct cc_err *err) {
    struct stat now;
    if (fstat(fd, &now) != 0)
        return cc_err_errno(err, errno, "inspect file %s of the local snapshot", name);
    if (now.st_size != before->st_size || now.st_mtim.tv_sec != before->st_mtim.tv_sec ||
        now.st_mtim.tv_nsec != before->st_mtim.tv_nsec)
        return cc_err_set(err, CC_IO, "file %s of the local snapshot changed while it was read", name);
    return 0;
}

int cc_stored_files_check(const struct cc_stored_files *files, struct cc_err *err) {
    int rc = 0;
    for (const struct cc_stored_file *file = files->items; rc == 0 && file < files->items + files->count; file++) {
        rc = check_unchanged(file->fd, &file->status, file->entry.name, err);
        if (rc == 0 && file->source->file.delta >= 0)
            rc = check_unchanged(file->source->file.delta, &file->delta_status, file->entry.name, err);
    }
    return rc;
}

void cc_stored_files_done(struct cc_stored_files *files) {
    for (size_t i = 0; i < files->count; i++) {
        cc_layered_close(&files->items[i].source->file);
        cc_fd_close(files->items[i].source->hashes.fd);
    }
    files->count = 0;
    cc_arena_done(&files->arena);
}

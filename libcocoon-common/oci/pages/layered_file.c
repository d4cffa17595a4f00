#include "oci/layered_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"

static const char *const layered_names[] = {"memory-ranges", "cow.raw"};
static const char *const suffixes[] = {CC_LAYERED_BASE, CC_LAYERED_DELTA, CC_LAYERED_EXTENTS, CC_LAYERED_HASHES};

/* --- names -------------------------------------------------------------------------------------------------------- */

const char *cc_layered_owner(const char *entry) {
    for (size_t i = 0; i < sizeof layered_names / sizeof *layered_names; i++) {
        size_t length = strlen(layered_names[i]);
        if (strncmp(entry, layered_names[i], length) != 0)
            continue;
        for (size_t k = 0; k < sizeof suffixes / sizeof *suffixes; k++)
            if (strcmp(entry + length, suffixes[k]) == 0)
                return layered_names[i];
    }
    return NULL;
}

static int by_text(const void *a, const void *b) {
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static int read_names(DIR *folder, struct cc_arena *arena, const char **names, size_t *count, struct cc_err *err) {
    for (;;) {
        struct stat status;
        errno = 0;
        const struct dirent *entry = readdir(folder);
        if (!entry)
            return errno ? cc_err_errno(err, errno, "list the files") : 0;
        if (fstatat(dirfd(folder), entry->d_name, &status, AT_SYMLINK_NOFOLLOW) != 0)
            return cc_err_errno(err, errno, "inspect %s", entry->d_name);
        const char *owner = cc_layered_owner(entry->d_name);
        if (!S_ISREG(status.st_mode) || (owner && strcmp(entry->d_name + strlen(owner), CC_LAYERED_HASHES) == 0))
            continue;
        if (*count == CC_LAYERED_ENTRIES_MAX)
            return cc_err_set(err, CC_LIMIT, "more than %d files", CC_LAYERED_ENTRIES_MAX);
        names[(*count)++] = owner ? owner : cc_arena_strdup(arena, entry->d_name);
    }
}

int cc_layered_list(int directory, struct cc_arena *arena, struct cc_strlist *ret, struct cc_err *err) {
    int fd = openat(directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *folder = fd < 0 ? NULL : fdopendir(fd);
    *ret = (struct cc_strlist){0};
    if (!folder) {
        cc_fd_close(fd);
        return cc_err_errno(err, errno, "list the files");
    }
    const char **names = CC_ARENA_ARRAY(arena, const char *, CC_LAYERED_ENTRIES_MAX);
    size_t count = 0, kept = 0;
    int rc = read_names(folder, arena, names, &count, err);
    closedir(folder);
    if (rc)
        return rc;
    qsort((void *)names, count, sizeof *names, by_text);
    for (size_t i = 0; i < count; i++)
        if (kept == 0 || strcmp(names[kept - 1], names[i]) != 0)
            names[kept++] = names[i];
    *ret = (struct cc_strlist){.items = names, .count = kept, .capacity = CC_LAYERED_ENTRIES_MAX};
    return 0;
}

/* --- opening ------------------------------------------------------------------------------------------------------ */

/* *ret_fd is the caller's in any case. */
static int open_part(int directory, const char *name, const char *suffix, int *ret_fd, int64_t *ret_bytes,
                     struct cc_err *err) {
    char *entry cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", name, suffix);
    struct stat status;
    *ret_fd = openat(directory, entry, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (*ret_fd < 0 && errno == ENOENT && *suffix)
        return cc_err_set(err, CC_PROTOCOL, "%s is missing", entry);
    if (*ret_fd < 0 || fstat(*ret_fd, &status) != 0)
        return cc_err_errno(err, errno, "open %s", entry);
    *ret_bytes = status.st_size;
    return S_ISREG(status.st_mode) ? 0 : cc_err_set(err, CC_UNSUPPORTED, "%s is not a regular file", entry);
}

static bool has_entry(int directory, const char *entry) {
    struct stat status;
    return fstatat(directory, entry, &status, AT_SYMLINK_NOFOLLOW) == 0 || errno != ENOENT;
}

static bool has_part(int directory, const char *name, const char *suffix) {
    char *entry cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", name, suffix);
    return cc_layered_owner(entry) && has_entry(directory, entry);
}

static int open_layers(int directory, const char *name, struct cc_layered_file *file, struct cc_err *err) {
    int list cc_cleanup(cc_fd_close_p) = -1;
    int64_t list_bytes = 0, base_bytes = 0, delta_bytes = 0;
    int rc = open_part(directory, name, CC_LAYERED_EXTENTS, &list, &list_bytes, err);
    if (rc == 0)
        rc = open_part(directory, name, CC_LAYERED_BASE, &file->base, &base_bytes, err);
    if (rc == 0)
        rc = open_part(directory, name, CC_LAYERED_DELTA, &file->delta, &delta_bytes, err);
    if (rc)
        return rc;
    rc = cc_layered_extents_read(list, &file->extents, err);
    if (rc) {
        cc_err_wrap(err, "%s" CC_LAYERED_EXTENTS, name);
        return rc;
    }
    if (base_bytes != file->extents.base_bytes)
        return cc_err_set(err, CC_PROTOCOL, "%s" CC_LAYERED_BASE " has the wrong size", name);
    for (size_t i = 0; i < file->extents.count; i++) {
        const struct cc_layered_extent *extent = &file->extents.items[i];
        if (extent->delta_offset != CC_LAYERED_ZERO && extent->delta_offset + extent->length > delta_bytes)
            return cc_err_set(err, CC_PROTOCOL, "%s" CC_LAYERED_DELTA " is truncated", name);
    }
    return 0;
}

int cc_layered_open(int directory, const char *name, struct cc_layered_file *ret, struct cc_err *err) {
    *ret = (struct cc_layered_file){.base = -1, .delta = -1};
    if (has_part(directory, name, CC_LAYERED_EXTENTS) || has_part(directory, name, CC_LAYERED_BASE) ||
        has_part(directory, name, CC_LAYERED_DELTA))
        return has_entry(directory, name) ? cc_err_set(err, CC_PROTOCOL, "%s is both flat and layered", name)
                                          : open_layers(directory, name, ret, err);
    int rc = open_part(directory, name, "", &ret->base, &ret->extents.file_bytes, err);
    ret->extents.base_bytes = ret->extents.file_bytes;
    return rc;
}

void cc_layered_close(struct cc_layered_file *file) {
    cc_fd_close_p(&file->base);
    cc_fd_close_p(&file->delta);
    cc_layered_extents_done(&file->extents);
}

/* --- reading ------------------------------------------------------------------------------------------------------ */

/* A range whose bytes all come from one place. */
struct piece {
    int fd; /* -1 = zeros */
    int64_t from, length;
};

static struct piece piece_at(const struct cc_layered_file *file, int64_t offset) {
    const struct cc_layered_extents *extents = &file->extents;
    size_t next = cc_layered_extents_find(extents, offset);
    int64_t end = next < extents->count ? extents->items[next].offset : extents->file_bytes;
    if (offset < end && offset < extents->base_bytes)
        return (struct piece){file->base, offset, MIN(end, extents->base_bytes) - offset};
    if (offset < end)
        return (struct piece){-1, 0, end - offset};
    const struct cc_layered_extent *extent = &extents->items[next];
    int64_t skipped = offset - extent->offset;
    return (struct piece){extent->delta_offset == CC_LAYERED_ZERO ? -1 : file->delta, extent->delta_offset + skipped,
                          extent->length - skipped};
}

int cc_layered_read(const struct cc_layered_file *file, int64_t offset, void *into, size_t count, struct cc_err *err) {
    if (offset < 0 || offset > file->extents.file_bytes || count > (uint64_t)(file->extents.file_bytes - offset))
        return cc_err_set(err, CC_IO, "read beyond the end of the file");
    for (size_t done = 0; done < count;) {
        struct piece piece = piece_at(file, offset + (int64_t)done);
        ssize_t got = (ssize_t)MIN(count - done, (size_t)piece.length);
        if (piece.fd < 0)
            memset((char *)into + done, 0, (size_t)got);
        else
            got = pread(piece.fd, (char *)into + done, (size_t)got, piece.from);
        if (got < 0 && errno == EINTR)
            continue;
        if (got <= 0)
            return cc_err_errno(err, got < 0 ? errno : EIO, "read");
        done += (size_t)got;
    }
    return 0;
}

/* --- runs --------------------------------------------------------------------------------------------------------- */

struct runs {
    struct cc_segment *items;
    size_t count, capacity, count_max;
    int64_t gap_bytes;
};

static bool join_last(struct runs *runs, struct cc_segment run) {
    struct cc_segment *last = runs->count > 0 ? &runs->items[runs->count - 1] : NULL;
    if (!last || run.offset - last->offset - last->length > runs->gap_bytes)
        return false;
    last->length = run.offset + run.length - last->offset;
    return true;
}

static void widen_gap(struct runs *runs) {
    size_t count = runs->count;
    runs->gap_bytes = 2 * runs->gap_bytes + (int64_t)CC_PAGE_BYTES;
    runs->count = 0;
    for (size_t i = 0; i < count; i++)
        if (!join_last(runs, runs->items[i]))
            runs->items[runs->count++] = runs->items[i];
}

static void add_run(struct runs *runs, int64_t begin, int64_t end) {
    const struct cc_segment run = {begin, end - begin};
    for (; !join_last(runs, run); widen_gap(runs)) {
        if (runs->count == runs->count_max)
            continue;
        if (runs->count == runs->capacity) {
            runs->capacity = MAX(2 * runs->capacity, 64);
            runs->items = cc_xrealloc(runs->items, runs->capacity * sizeof *runs->items);
        }
        runs->items[runs->count++] = run;
        return;
    }
}

/* The next data of the base. It is kept between extents, because finding its end costs as much as it is long. */
struct base_run {
    int64_t begin, end;
};

static int find_base_run(const struct cc_layered_file *file, int64_t at, struct base_run *ret, struct cc_err *err) {
    ret->begin = lseek(file->base, at, SEEK_DATA);
    ret->end = ret->begin < 0 ? -1 : lseek(file->base, ret->begin, SEEK_HOLE);
    if (ret->begin < 0 && errno == ENXIO)
        *ret = (struct base_run){INT64_MAX, INT64_MAX};
    else if (ret->begin < 0 && (errno == EINVAL || errno == EOPNOTSUPP)) /* a file system without holes */
        *ret = (struct base_run){at, INT64_MAX};
    return ret->end < 0 ? cc_err_errno(err, errno, "find the holes") : 0;
}

static int find_runs(const struct cc_layered_file *file, struct runs *runs, struct cc_err *err) {
    struct base_run data = {0};
    for (int64_t at = 0; at < file->extents.file_bytes;) {
        struct piece piece = piece_at(file, at);
        int64_t begin = at, end = at + piece.length;
        if (piece.fd == file->base) {
            int rc = data.end > at ? 0 : find_base_run(file, at, &data, err);
            if (rc)
                return rc;
            begin = MAX(begin, data.begin);
            end = MIN(end, data.end);
        }
        if (piece.fd >= 0 && begin < end)
            add_run(runs, begin, end);
        at = end;
    }
    return 0;
}

int cc_layered_runs(const struct cc_layered_file *file, int64_t gap_bytes, size_t count_max, struct cc_segment **ret,
                    size_t *ret_count, struct cc_err *err) {
    struct runs runs = {.count_max = count_max, .gap_bytes = gap_bytes};
    int rc = find_runs(file, &runs, err);
    if (rc)
        free(cc_take(runs.items));
    *ret = runs.items;
    *ret_count = rc ? 0 : runs.count;
    return rc;
}

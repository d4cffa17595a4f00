#include "host/files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <ftw.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/file.h"
#include "base/json.h"
#include "host/sync.h"
#include "host/util.h"

#define LINK_PROBE "link.new"
#define WRITE_BEHIND_BYTES (8 << 20)

void path_of(char path[PATH_BYTES], const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    int length = vsnprintf(path, PATH_BYTES, format, arguments);
    va_end(arguments);
    if (length < 0 || length >= PATH_BYTES)
        die("path too long: %s", path);
}

bool is_on_btrfs(const char *path) {
    struct statfs system;
    return statfs(path, &system) == 0 && system.f_type == BTRFS_SUPER_MAGIC;
}

void make_dirs(const char *path) {
    char *copy cc_cleanup(cc_free_p) = cc_xstrdup(path);
    for (char *slash = copy + 1;; slash++) {
        if (*slash && *slash != '/')
            continue;
        char kept = *slash;
        *slash = '\0';
        char parent[PATH_BYTES];
        path_of(parent, "%s/..", copy);
        if (mkdir(copy, 0700) == 0)
            sync_path(parent);
        else if (errno != EEXIST)
            die("mkdir %s: %s", copy, strerror(errno));
        *slash = kept;
        if (!kept)
            return;
    }
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *walk) {
    (void)status;
    (void)type;
    (void)walk;
    return remove(path);
}

void remove_tree(const char *path) {
    nftw(path, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
}

int open_file(const char *directory, const char *name, int flags) {
    char path[PATH_BYTES];
    struct stat status;
    path_of(path, "%s/%s", directory, name);
    int fd = open(path, flags | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600);
    if (fd < 0 || fstat(fd, &status))
        die("open %s: %m", path);
    if (!S_ISREG(status.st_mode))
        die("open %s: not a regular file", path);
    return fd;
}

bool has_file(const char *directory, const char *name) {
    char path[PATH_BYTES];
    path_of(path, "%s/%s", directory, name);
    if (lstat(path, &(struct stat){0}) == 0)
        return true;
    if (errno != ENOENT)
        die("stat %s: %m", path);
    return false;
}

void remove_file(const char *directory, const char *name) {
    char path[PATH_BYTES];
    path_of(path, "%s/%s", directory, name);
    if (has_file(directory, name) && unlink(path))
        die("remove %s: %m", path);
}

void rename_file(const char *directory, const char *from, const char *to) {
    char old_path[PATH_BYTES], new_path[PATH_BYTES];
    path_of(old_path, "%s/%s", directory, from);
    path_of(new_path, "%s/%s", directory, to);
    if (rename(old_path, new_path))
        die("write %s: %m", new_path);
    remove_file(directory, from);
}

bool link_file(int fd, const char *directory, const char *name) {
    char from[PATH_BYTES], to[PATH_BYTES];
    path_of(from, "/proc/self/fd/%d", fd);
    path_of(to, "%s/%s", directory, name);
    return linkat(AT_FDCWD, from, AT_FDCWD, to, AT_SYMLINK_FOLLOW) == 0;
}

bool can_link(int fd, const char *directory) {
    bool is_linked = link_file(fd, directory, LINK_PROBE);
    remove_file(directory, LINK_PROBE);
    return is_linked;
}

static struct stat status_of(int fd) {
    struct stat status;
    if (fstat(fd, &status))
        die("fstat: %m");
    return status;
}

int64_t file_size(int fd) {
    return status_of(fd).st_size;
}

int64_t allocated_bytes(int fd) {
    return status_of(fd).st_blocks * 512;
}

bool lock_file(int fd, int operation) {
    if (TEMP_FAILURE_RETRY(flock(fd, operation)) == 0)
        return true;
    if (errno != EWOULDBLOCK)
        die("flock: %m");
    return false;
}

json_t *read_json(const char *path) {
    struct cc_buf bytes cc_cleanup(cc_buf_done);
    struct cc_err err;
    json_t *value = NULL;
    cc_buf_init(&bytes, JSON_FILE_BYTES_MAX);
    int rc = cc_file_read(path, &bytes, &err);
    if (rc == CC_NOT_FOUND)
        return NULL;
    if (rc || cc_json_parse(bytes.data, bytes.len, bytes.limit, &value, &err))
        die("read %s: %s", path, err.msg);
    return value;
}

static int only_files(const struct dirent *entry) {
    return entry->d_type == DT_REG || (entry->d_type == DT_UNKNOWN && entry->d_name[0] != '.');
}

json_t *list_files(const char *directory) {
    struct dirent **entries;
    int count = scandir(directory, &entries, only_files, alphasort);
    if (count < 0)
        die("list %s: %m", directory);
    json_t *names = json_array();
    for (int i = 0; i < count; i++) {
        json_array_append_new(names, json_string(entries[i]->d_name));
        free(entries[i]);
    }
    free(entries);
    return names;
}

bool write_all(int fd, const void *bytes, size_t count) {
    for (size_t done = 0; done < count;) {
        ssize_t written = TEMP_FAILURE_RETRY(write(fd, (const char *)bytes + done, count - done));
        if (written < 0)
            return false;
        done += (size_t)written;
    }
    return true;
}

int sealed_file(const char *name, const void *bytes, size_t count) {
    int file = memfd_create(name, MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (file >= 0 && (!write_all(file, bytes, count) ||
                      fcntl(file, F_ADD_SEALS, F_SEAL_WRITE | F_SEAL_GROW | F_SEAL_SHRINK | F_SEAL_SEAL)))
        cc_fd_close_p(&file);
    return file;
}

bool read_all_at(int fd, void *into, size_t count, int64_t offset) {
    for (size_t done = 0; done < count;) {
        ssize_t got = TEMP_FAILURE_RETRY(pread(fd, (char *)into + done, count - done, offset + (int64_t)done));
        if (got == 0)
            errno = ENODATA;
        if (got <= 0)
            return false;
        done += (size_t)got;
    }
    return true;
}

bool next_run(int fd, struct run *run) {
    off_t start = lseek(fd, run->offset + run->length, SEEK_DATA);
    if (start < 0 && errno == ENXIO)
        return false;
    off_t end = start < 0 ? -1 : lseek(fd, start, SEEK_HOLE);
    if (end < 0)
        die("find the holes of a file: %m");
    *run = (struct run){start, end - start};
    return true;
}

static bool has_space(int fd, int64_t bytes) {
    struct statvfs status;
    return bytes == 0 || fstatvfs(fd, &status) != 0 || status.f_bavail * status.f_frsize >= (uint64_t)bytes;
}

/* How many of the bytes come before the first piece of HOLE_BYTES that is all zeros. */
static size_t data_before_hole(const char *bytes, size_t count) {
    static const char zeros[HOLE_BYTES];
    size_t length = 0;
    while (length < count && memcmp(bytes + length, zeros, MIN(count - length, HOLE_BYTES)) != 0)
        length += HOLE_BYTES;
    return MIN(length, count);
}

bool write_sparse(int fd, int64_t offset, const char *bytes, size_t count) {
    for (size_t done = 0, length; done < count; done += length + HOLE_BYTES) {
        length = data_before_hole(bytes + done, count - done);
        if (length > 0 && (lseek(fd, offset + (int64_t)done, SEEK_SET) < 0 || !write_all(fd, bytes + done, length)))
            return false;
    }
    return true;
}

int64_t nonzero_bytes(int fd) {
    static char chunk[HOLE_BYTES];
    int64_t bytes = 0;
    for (struct run run = {0}; next_run(fd, &run);) {
        for (int64_t done = 0; done < run.length; done += HOLE_BYTES) {
            size_t count = (size_t)MIN(run.length - done, HOLE_BYTES);
            if (!read_all_at(fd, chunk, count, run.offset + done))
                die("read a file: %m");
            bytes += (int64_t)data_before_hole(chunk, count);
        }
    }
    return bytes;
}

struct copy_options {
    bool skips_zeros, writes_behind;
    int64_t floor_bytes;
};

void write_behind(int fd, int64_t *begin, int64_t end) {
    if (end - *begin < WRITE_BEHIND_BYTES)
        return;
    sync_file_range(fd, *begin, end - *begin, SYNC_FILE_RANGE_WRITE);
    *begin = end;
}

static bool copy_runs(int from, int to, struct copy_options options, const char *what) {
    static char chunk[CHUNK_BYTES];
    int64_t submitted = 0;
    if (ftruncate(to, file_size(from)))
        die("copy %s: %m", what);
    for (struct run run = {0}; next_run(from, &run);) {
        for (int64_t at = run.offset, end = at + run.length; at < end;) {
            ssize_t got = pread(from, chunk, (size_t)MIN(end - at, CHUNK_BYTES - at % CHUNK_BYTES), at);
            if (got <= 0)
                die("copy %s: %s", what, got ? strerror(errno) : "the file has shrunk");
            for (size_t done = 0, count; done < (size_t)got; done += count + HOLE_BYTES) {
                count = options.skips_zeros ? data_before_hole(chunk + done, (size_t)got - done) : (size_t)got;
                if (count > 0 && !has_space(to, options.floor_bytes))
                    return false;
                if (count > 0 && (lseek(to, at + (int64_t)done, SEEK_SET) < 0 || !write_all(to, chunk + done, count)))
                    die("copy %s: %m", what);
            }
            at += got;
            if (options.writes_behind)
                write_behind(to, &submitted, at);
        }
    }
    return true;
}

void copy_data(int from, int to, bool skips_zeros, const char *what) {
    copy_runs(from, to, (struct copy_options){.skips_zeros = skips_zeros}, what);
}

bool copy_data_leaving(int from, int to, int64_t floor_bytes, const char *what) {
    return copy_runs(from, to, (struct copy_options){.skips_zeros = true, .floor_bytes = floor_bytes}, what);
}

void copy_data_to_disk(int from, int to, const char *what) {
    copy_runs(from, to, (struct copy_options){.skips_zeros = true, .writes_behind = true}, what);
}

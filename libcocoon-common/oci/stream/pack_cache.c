#include "oci/pack_cache.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "aio/io.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "base/file.h"
#include "base/text.h"
#include "oci/scratch.h"

#define ORIGIN_DIGITS 16
#define NAME_BYTES (ORIGIN_DIGITS + 1 + CC_SHA256_HEX_BYTES) /* <hash of the origin>-<digest> */
/* In place of the dash. With a name of the same length, releases without page tags also expire and remove them. */
#define TAGS_MARK '.'
#define TAGS_SHARE 4
#define READ_BYTES ((size_t)256 * 1024)
/* A file counts as at least so large, which bounds the number of files. */
#define CHARGED_BYTES_MIN INT64_C(65536)
/* A long transfer trims as it goes; the directory is not read for each small blob. */
#define TRIM_AFTER_BYTES INT64_C(1048576)

struct job {
    const struct cc_pack_cache *cache;
    const char *origin, *digest;
    int64_t bytes;
    int fd;
    bool is_tags;
};

struct cached {
    char name[NAME_BYTES];
    int64_t bytes;
    struct timespec used;
    bool is_tags;
};

static CC_YIELDS void run(cc_work_fn fn, struct job *job) {
    if (job->cache->directory)
        cc_ignore(cc_work(fn, job, NULL), "a cancelled call is a miss");
}

static void prefix_of(const char *origin, char ret[CC_SHA256_HEX_BYTES]) {
    cc_sha256_hex_of(origin, strlen(origin), ret);
    ret[ORIGIN_DIGITS] = '\0';
}

static char *path_of(const struct job *job) {
    char prefix[CC_SHA256_HEX_BYTES];
    prefix_of(job->origin, prefix);
    return cc_xasprintf("%s/%s%c%s", job->cache->directory, prefix, job->is_tags ? TAGS_MARK : '-',
                        job->digest + strlen("sha256:"));
}

/* --- removing ----------------------------------------------------------------------------------------------------- */

static size_t list(DIR *directory, struct cached **ret) {
    size_t count = 0, capacity = 0;
    for (const struct dirent *entry; (entry = readdir(directory));) {
        struct stat status;
        if (strlen(entry->d_name) != NAME_BYTES - 1 ||
            fstatat(dirfd(directory), entry->d_name, &status, AT_SYMLINK_NOFOLLOW) != 0)
            continue;
        if (count == capacity) {
            capacity = capacity ? 2 * capacity : 64;
            *ret = cc_xrealloc(*ret, capacity * sizeof **ret);
        }
        struct cached *file = &(*ret)[count++];
        memcpy(file->name, entry->d_name, NAME_BYTES);
        file->bytes = status.st_size > CHARGED_BYTES_MIN ? status.st_size : CHARGED_BYTES_MIN;
        file->used = status.st_mtim;
        file->is_tags = file->name[ORIGIN_DIGITS] == TAGS_MARK;
    }
    return count;
}

static int by_last_use(const void *a, const void *b) {
    const struct timespec *x = &((const struct cached *)a)->used, *y = &((const struct cached *)b)->used;
    if (x->tv_sec != y->tv_sec)
        return x->tv_sec < y->tv_sec ? -1 : 1;
    return (x->tv_nsec > y->tv_nsec) - (x->tv_nsec < y->tv_nsec);
}

static int64_t capacity_of(const struct cc_pack_cache *cache, DIR *directory, int64_t cached_bytes) {
    struct statvfs disk;
    if (fstatvfs(dirfd(directory), &disk) != 0)
        return cache->bytes_max;
    int64_t percent = cache->free_percent_min > 0 ? cache->free_percent_min : CC_PACK_CACHE_FREE_PERCENT;
    int64_t spare_blocks = (int64_t)disk.f_bavail - (int64_t)disk.f_blocks * percent / 100;
    int64_t bytes = cached_bytes + spare_blocks * (int64_t)disk.f_frsize;
    if (bytes < 0)
        return 0;
    return bytes < cache->bytes_max ? bytes : cache->bytes_max;
}

/* Sets job->bytes to the capacity. */
static int trim(void *arg, struct cc_err *err CC_UNUSED) {
    struct job *job = arg;
    DIR *directory = opendir(job->cache->directory);
    struct cached *files = NULL;
    if (!directory)
        return 0;
    size_t count = list(directory, &files);
    int64_t cached_bytes = 0, tag_bytes = 0;
    for (size_t i = 0; i < count; i++) {
        cached_bytes += files[i].bytes;
        tag_bytes += files[i].is_tags ? files[i].bytes : 0;
    }
    job->bytes = capacity_of(job->cache, directory, cached_bytes);
    int64_t excess = cached_bytes - job->bytes;
    if (count > 0)
        qsort(files, count, sizeof *files, by_last_use);
    /* The clock that stamps the files, not the loop's. */
    int64_t expired = (int64_t)time(NULL) - CC_PACK_CACHE_UNUSED_S_MAX;
    for (size_t i = 0; i < count && (excess > 0 || files[i].used.tv_sec < expired); i++) {
        if (files[i].is_tags && files[i].used.tv_sec >= expired && tag_bytes <= job->cache->bytes_max / TAGS_SHARE)
            continue;
        tag_bytes -= files[i].is_tags ? files[i].bytes : 0;
        unlinkat(dirfd(directory), files[i].name, 0);
        excess -= files[i].bytes;
    }
    free(files);
    closedir(directory);
    return 0;
}

void cc_pack_cache_trim(const struct cc_pack_cache *cache) {
    run(trim, &(struct job){.cache = cache});
}

static int create_and_trim(void *arg, struct cc_err *err) {
    const struct job *job = arg;
    mkdir(job->cache->directory, 0700);
    return trim(arg, err);
}

int64_t cc_pack_cache_capacity(const struct cc_pack_cache *cache) {
    struct job job = {.cache = cache, .bytes = cache->bytes_max};
    run(create_and_trim, &job);
    return job.bytes;
}

static int forget(void *arg, struct cc_err *err CC_UNUSED) {
    const struct job *job = arg;
    DIR *directory = opendir(job->cache->directory);
    struct cached *files = NULL;
    char prefix[CC_SHA256_HEX_BYTES] = "";
    if (!directory)
        return 0;
    if (job->origin)
        prefix_of(job->origin, prefix);
    size_t count = list(directory, &files);
    for (size_t i = 0; i < count; i++)
        if (cc_text_starts_with(files[i].name, prefix))
            unlinkat(dirfd(directory), files[i].name, 0);
    free(files);
    closedir(directory);
    return 0;
}

void cc_pack_cache_forget(const struct cc_pack_cache *cache, const char *origin) {
    run(forget, &(struct job){.cache = cache, .origin = origin});
}

static int remove_blob(void *job, struct cc_err *err CC_UNUSED) {
    char *path cc_cleanup(cc_free_p) = path_of(job);
    unlink(path);
    return 0;
}

void cc_pack_cache_remove(const struct cc_pack_cache *cache, const char *origin, const char *digest) {
    run(remove_blob, &(struct job){.cache = cache, .origin = origin, .digest = digest});
}

/* --- reading and adding ------------------------------------------------------------------------------------------- */

static bool is_intact(int fd, const char *digest, int64_t bytes) {
    struct cc_sha256 *hash cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    char *piece cc_cleanup(cc_free_p) = cc_xmalloc(READ_BYTES);
    uint8_t sum[CC_SHA256_BYTES];
    char found[CC_DIGEST_BYTES];
    for (int64_t at = 0; at < bytes; at += (int64_t)READ_BYTES) {
        size_t count = bytes - at < (int64_t)READ_BYTES ? (size_t)(bytes - at) : READ_BYTES;
        if (cc_scratch_read(fd, at, piece, count, NULL) != 0)
            return false;
        cc_sha256_update(hash, piece, count);
    }
    cc_sha256_final(hash, sum);
    cc_digest_format(sum, found);
    return strcmp(found, digest) == 0;
}

static int open_blob(void *arg, struct cc_err *err CC_UNUSED) {
    struct job *job = arg;
    char *path cc_cleanup(cc_free_p) = path_of(job);
    job->fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (job->fd >= 0)
        futimens(job->fd, NULL);
    return 0;
}

static int open_checked(void *arg, struct cc_err *err) {
    struct job *job = arg;
    open_blob(job, err);
    if (job->fd < 0 || is_intact(job->fd, job->digest, job->bytes))
        return 0;
    cc_fd_close_p(&job->fd);
    return remove_blob(job, err);
}

int cc_pack_cache_open(const struct cc_pack_cache *cache, const char *origin, const char *digest, int64_t bytes) {
    struct job job = {.cache = cache, .origin = origin, .digest = digest, .bytes = bytes, .fd = -1};
    run(open_checked, &job);
    return job.fd;
}

int cc_pack_cache_open_unchecked(const struct cc_pack_cache *cache, const char *origin, const char *digest) {
    struct job job = {.cache = cache, .origin = origin, .digest = digest, .fd = -1};
    run(open_blob, &job);
    return job.fd;
}

int cc_pack_cache_open_tags(const struct cc_pack_cache *cache, const char *origin, const char *index_digest) {
    const struct job job = {.cache = cache, .origin = origin, .digest = index_digest, .is_tags = true};
    const int flags = O_RDWR | O_NOFOLLOW | O_CLOEXEC;
    if (!cc_pack_cache_is_on(cache))
        return -1;
    char *path cc_cleanup(cc_free_p) = path_of(&job);
    int fd = open(path, flags);
    if (fd >= 0) {
        futimens(fd, NULL);
    } else if (errno == ENOENT) {
        mkdir(cache->directory, 0700);
        fd = open(path, flags | O_CREAT, 0600);
    }
    return fd;
}

static int put(void *arg, struct cc_err *err) {
    const struct job *job = arg;
    char *path cc_cleanup(cc_free_p) = path_of(job);
    char source[32];
    struct stat status;
    if (job->cache->bytes_max == 0)
        return 0;
    snprintf(source, sizeof source, "/proc/self/fd/%d", job->fd);
    mkdir(job->cache->directory, 0700);
    if (linkat(AT_FDCWD, source, AT_FDCWD, path, AT_SYMLINK_FOLLOW) != 0 || fstat(job->fd, &status) != 0)
        return 0;
    return status.st_size >= TRIM_AFTER_BYTES ? trim(arg, err) : 0;
}

void cc_pack_cache_put(const struct cc_pack_cache *cache, const char *origin, const char *digest, int fd) {
    run(put, &(struct job){.cache = cache, .origin = origin, .digest = digest, .fd = fd});
}

void cc_pack_cache_put_tags(const struct cc_pack_cache *cache, const char *origin, const char *index_digest, int fd) {
    run(put, &(struct job){.cache = cache, .origin = origin, .digest = index_digest, .fd = fd, .is_tags = true});
}

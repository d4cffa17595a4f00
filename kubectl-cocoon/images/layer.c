#include "images/layer.h"

#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "base/text.h"
#include "images/tar_entry.h"

/* The directory is walked twice: first without `out`, so that a refusal costs no copy. */
struct walk {
    const char *directory, *archive;
    struct stat skipped;
    struct kc_layer_limits limits, used;
    int64_t outside_links;
    FILE *out;
    struct cc_sha256 *hash;
    struct cc_buf header;
    char *chunk;
};

static void walk_done(struct walk *walk) {
    if (walk->out)
        fclose(walk->out);
    cc_sha256_free(walk->hash);
    cc_buf_done(&walk->header);
    free(walk->chunk);
}

static int write_failure(const struct walk *walk, struct cc_err *err) {
    return cc_err_set(err, CC_IO, "write %s: %s; set TMPDIR to a directory with space for a copy of the files",
                      walk->archive, strerror(errno));
}

static int put(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct walk *walk = ctx;

    cc_sha256_update(walk->hash, bytes, count);
    return fwrite(bytes, 1, count, walk->out) == count ? 0 : write_failure(walk, err);
}

static bool leads_outside(const char *target, int level) {
    for (; cc_text_starts_with(target, "../"); target += strlen("../"))
        level--;
    return target[0] == '/' || level - cc_text_equal(target, "..") < 1;
}

static int check_kind(const FTSENT *entry, struct cc_err *err) {
    int rc = kc_entry_check_readable(entry, err);

    if (rc != 0)
        return rc;
    if (!kc_entry_is_ordinary(entry))
        return cc_err_set(err, CC_INVALID, "%.120s is not a file, directory or symbolic link; remove it",
                          entry->fts_path);
    if (entry->fts_level > 0 && cc_text_starts_with(entry->fts_name, ".wh."))
        return cc_err_set(err, CC_INVALID, "the name of %.120s would mark a deletion in an image; rename it",
                          entry->fts_path);
    return 0;
}

static int check_limits(const struct walk *walk, struct cc_err *err) {
    const struct kc_layer_limits *used = &walk->used, *most = &walk->limits;
    const struct {
        int64_t used, most;
        const char *unit;
    } sums[] = {{used->bytes, most->bytes, "bytes"},
                {used->entries, most->entries, "entries"},
                {used->name_bytes, most->name_bytes, "bytes of names"},
                {used->depth, most->depth, "levels of directories"}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(sums); i++) {
        if (sums[i].used > sums[i].most)
            return cc_err_set(err, CC_LIMIT, "an image may have at most %" PRId64 " %s; load the directory in parts",
                              sums[i].most, sums[i].unit);
    }
    return 0;
}

CC_YIELDS static int add_entry(struct walk *walk, const FTSENT *entry, struct cc_err *err) {
    const struct stat *status = entry->fts_statp;
    const char *below = entry->fts_path + strlen(walk->directory);
    bool is_file = entry->fts_info == FTS_F, is_link = entry->fts_info == FTS_SL;
    int64_t size = is_file ? status->st_size : 0;
    char target[PATH_MAX] = "";
    int rc = kc_entry_make_header(entry, entry->fts_level == 0 ? "." : below + strspn(below, "/"),
                                  is_file && !(status->st_mode & S_IXUSR) ? 0644 : 0755, &walk->header, target, err);

    walk->outside_links += is_link && leads_outside(target, entry->fts_level);
    walk->used.bytes += (int64_t)(walk->header.len + cc_tar_padding(size)) + MIN(size, INT64_MAX / 2);
    walk->used.entries++;
    walk->used.name_bytes += (int64_t)(entry->fts_namelen + strlen(target));
    walk->used.depth = entry->fts_level;
    if (rc == 0)
        rc = check_limits(walk, err);
    if (rc == 0 && walk->out)
        rc = put(walk, walk->header.data, walk->header.len, err);
    return rc == 0 && walk->out ? kc_entry_write_content(entry, &(struct cc_writer){put, walk}, walk->chunk, err) : rc;
}

static int by_name(const FTSENT **one, const FTSENT **other) {
    return strcmp((*one)->fts_name, (*other)->fts_name);
}

static bool is_skipped(const struct walk *walk, const FTSENT *entry) {
    return entry->fts_info == FTS_D && entry->fts_statp->st_dev == walk->skipped.st_dev &&
           entry->fts_statp->st_ino == walk->skipped.st_ino;
}

CC_YIELDS static int add_entries(struct walk *walk, struct cc_err *err) {
    FTS *tree = fts_open((char *[]){(char *)walk->directory, NULL}, FTS_PHYSICAL | FTS_NOCHDIR, by_name);
    int rc = 0;

    walk->used = (struct kc_layer_limits){.bytes = INT64_C(2) * CC_TAR_BLOCK_BYTES};
    walk->outside_links = 0;
    for (FTSENT *entry; tree && rc == 0 && (entry = fts_read(tree));) {
        if (is_skipped(walk, entry))
            fts_set(tree, entry, FTS_SKIP);
        else if (entry->fts_info != FTS_DP && (rc = check_kind(entry, err)) == 0)
            rc = add_entry(walk, entry, err);
        if (rc == 0)
            rc = cc_yield_if_due(err);
    }
    /* At the end of the walk, fts_read sets errno to 0. */
    if (rc == 0 && errno != 0)
        rc = cc_err_set(err, CC_IO, "read %s: %s", walk->directory, strerror(errno));
    if (tree)
        fts_close(tree);
    return rc == 0 && walk->used.entries <= 1 ? cc_err_set(err, CC_INVALID, "the directory is empty") : rc;
}

int kc_layer_write(const char *directory, const char *archive, struct kc_layer_limits limits, struct kc_layer *ret,
                   struct cc_err *err) {
    struct walk walk cc_cleanup(walk_done) = {.directory = directory,
                                              .archive = archive,
                                              .limits = limits,
                                              .hash = cc_sha256_new(),
                                              .chunk = cc_xmalloc(KC_ENTRY_CHUNK_BYTES)};
    char *own cc_cleanup(cc_free_p) = cc_xstrdup(archive);
    uint8_t hash[CC_SHA256_BYTES];

    cc_buf_init(&walk.header, CC_TAR_PAX_BYTES_MAX);
    int rc = stat(dirname(own), &walk.skipped) == 0 ? add_entries(&walk, err) : write_failure(&walk, err);

    if (rc != 0)
        return rc;
    walk.out = fopen(archive, "wxe");
    rc = walk.out ? add_entries(&walk, err) : write_failure(&walk, err);
    cc_buf_clear(&walk.header);
    cc_tar_write_end(&walk.header);
    if (rc == 0)
        rc = put(&walk, walk.header.data, walk.header.len, err);
    if (rc != 0)
        return rc;
    if (fflush(walk.out) != 0)
        return write_failure(&walk, err);
    *ret = (struct kc_layer){.bytes = walk.used.bytes, .outside_links = walk.outside_links};
    cc_sha256_final(walk.hash, hash);
    cc_digest_format(hash, ret->digest);
    return 0;
}

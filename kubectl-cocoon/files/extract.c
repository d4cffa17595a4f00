#include "files/extract.h"

#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "base/text.h"
#include "files/link_guard.h"
#include "files/local_tree.h"
#include "files/name_set.h"

#define CHUNK_BYTES ((size_t)256 << 10)
#define BLOCK_BYTES 512
#define TYPE_AT 156 /* in a header */
#define TYPE_OMISSION 'O'

/* A path is relative to the place's directory, and begins with the place's name. */
struct extractor {
    struct kc_extraction *extraction;
    const struct cc_reader *reader;
    struct cc_err read_error;
    struct archive *archive;
    char *chunk;
    int64_t chunk_begin, chunk_end; /* positions in the archive */

    char *top_name; /* in the archive */
    const struct kc_place *place;
    struct kc_local_tree *tree;
    struct kc_link_guard guard;
    struct kc_name_set written; /* only these files can get further names, so that none of the user's own does */
    size_t name_bytes;
    int64_t free_bytes;           /* of the limit */
    struct cc_strlist late_links; /* the path and then the target of each */
    struct cc_arena arena;
    char *pending; /* the path of a complete draft, which the next entry may withdraw */
    char *blocked; /* the last directory that has failed, with a final slash */
    char *noted;   /* the name in the archive of the last entry, if that has the type TYPE_OMISSION */
};

/* A chunk has whole blocks, except at the end. */
CC_YIELDS static la_ssize_t on_read(struct archive *archive CC_UNUSED, void *ctx, const void **ret) {
    struct extractor *extractor = ctx;
    struct cc_err err = {0};
    const struct cc_reader *reader = extractor->reader;
    size_t total = 0, count = 0;

    if (extractor->read_error.code != 0)
        return -1;
    do {
        if (reader->read(reader->ctx, extractor->chunk + total, CHUNK_BYTES - total, &count, &err) != 0) {
            extractor->read_error = err;
            return -1;
        }
        total += count;
    } while (count > 0 && total % BLOCK_BYTES != 0);
    extractor->extraction->has_ended |= count == 0;
    extractor->chunk_begin = extractor->chunk_end;
    extractor->chunk_end += (int64_t)total;
    *ret = extractor->chunk;
    return (la_ssize_t)total;
}

/* libarchive presents an unknown type as a regular file, so this looks at the block that it has just consumed. */
static bool is_omission(const struct extractor *extractor) {
    int64_t header = archive_filter_bytes(extractor->archive, 0) - BLOCK_BYTES;

    return header >= extractor->chunk_begin && header + BLOCK_BYTES <= extractor->chunk_end &&
           extractor->chunk[header - extractor->chunk_begin + TYPE_AT] == TYPE_OMISSION;
}

static int refuse(const char *cause, const char *name, struct cc_err *err) {
    return cc_err_set(err, CC_PROTOCOL, "the guest's archive is refused: %s%s%.300s", cause, *name ? ": " : "", name);
}

static int read_failure(const struct extractor *extractor, struct cc_err *err) {
    if (extractor->read_error.code == 0)
        return refuse("it is damaged", cc_text_or(archive_error_string(extractor->archive), ""), err);
    if (err)
        *err = extractor->read_error;
    return extractor->read_error.code;
}

/* As the user would write it. The caller frees it. */
static char *shown_path(const struct extractor *extractor, const char *path) {
    return kc_place_path(
        &(struct kc_place){extractor->place->directory, cc_text_starts_with(path, "./") ? path + 2 : path});
}

static int skip(const struct extractor *extractor, const char *path, const char *reason) {
    char *shown cc_cleanup(cc_free_p) = shown_path(extractor, path);

    kc_omissions_skip(extractor->extraction->omissions, shown, reason);
    return 0;
}

static int omit(const struct extractor *extractor, const char *path, const char *cause) {
    char *shown cc_cleanup(cc_free_p) = shown_path(extractor, path);

    kc_omissions_fail(extractor->extraction->omissions, shown, cause);
    return 0;
}

/* For the errno of a call of the local tree. */
static int fail(const struct extractor *extractor, const char *path, struct cc_err *err) {
    int cause = errno;

    omit(extractor, path, cause == EEXIST ? "a socket, pipe or device is in its place" : strerror(cause));
    return cause == ENOSPC || cause == EDQUOT ? cc_err_set(err, CC_IO, "the copy has stopped, because the disk is full")
                                              : 0;
}

static int exceed_limit(const struct extractor *extractor, struct cc_err *err) {
    return cc_err_set(err, CC_LIMIT, "the files exceed the limit of %" PRId64 " bytes; pass a larger --limit",
                      extractor->extraction->limit_bytes);
}

/* Without the ./ at its start and the slash at its end. "" for ".". The caller frees it. */
static char *plain_name(const char *name) {
    name += cc_text_starts_with(name, "./") ? 2 : cc_text_equal(name, ".");
    return cc_xstrndup(name, strlen(name) - cc_text_ends_with(name, "/"));
}

/* NULL unless the name is below the first entry's. The caller frees it. */
static char *path_of(const struct extractor *extractor, const char *archived_name) {
    char *name cc_cleanup(cc_free_p) = plain_name(archived_name);
    size_t top_bytes = strlen(extractor->top_name);

    if (strncmp(name, extractor->top_name, top_bytes) != 0 || (top_bytes > 0 && name[top_bytes] != '/'))
        return nullptr;
    const char *below = name + top_bytes + (top_bytes > 0);
    char *enclosed cc_cleanup(cc_free_p) = cc_xasprintf("/%s/", below);

    if (strstr(enclosed, "//") || strstr(enclosed, "/./") || strstr(enclosed, "/../"))
        return nullptr;
    return cc_xasprintf("%s/%s", extractor->place->name, below);
}

CC_YIELDS static int receive_file(struct extractor *extractor, const char *path, mode_t mode, struct cc_err *err) {
    const void *bytes;
    size_t count;
    int status;

    if (!kc_local_tree_begin_file(extractor->tree, path, mode))
        return fail(extractor, path, err);
    while ((status = archive_read_data_block(extractor->archive, &bytes, &count, &(la_int64_t){0})) == ARCHIVE_OK) {
        if (!kc_local_tree_append(extractor->tree, bytes, count))
            return fail(extractor, path, err);
    }
    if (status != ARCHIVE_EOF)
        return read_failure(extractor, err);
    extractor->pending = cc_xstrdup(path);
    return 0;
}

static int install_pending(struct extractor *extractor, struct cc_err *err) {
    char *path cc_cleanup(cc_free_p) = cc_take(extractor->pending);

    if (!path)
        return 0;
    if (!kc_local_tree_install_file(extractor->tree))
        return fail(extractor, path, err);
    kc_name_set_add(&extractor->written, path);
    return 0;
}

static int make_directory(struct extractor *extractor, const char *path, mode_t mode, struct cc_err *err) {
    if (kc_local_tree_make_directory(extractor->tree, path, mode))
        return 0;
    int rc = fail(extractor, path, err);

    free(extractor->blocked);
    extractor->blocked = cc_xasprintf("%s/", path);
    return rc;
}

static int make_symlink(struct extractor *extractor, const char *path, const char *target, struct cc_err *err) {
    if (kc_local_tree_has_symlink(extractor->tree, path, target))
        return 0;
    if (!kc_link_guard_admits(&extractor->guard, path, target))
        return skip(extractor, path, KC_SKIPPED_OUTWARD);
    return kc_local_tree_make_symlink(extractor->tree, path, target) ? 0 : fail(extractor, path, err);
}

/* A target such as s/../x is safe only if s is a directory, which may come later in the archive. */
static int add_symlink(struct extractor *extractor, const char *path, const char *target, struct cc_err *err) {
    const char *rest = target;

    while (cc_text_starts_with(rest, "../"))
        rest += strlen("../");
    if (!strstr(rest, "/.."))
        return make_symlink(extractor, path, target, err);
    extractor->name_bytes += strlen(target);
    cc_strlist_add(&extractor->late_links, &extractor->arena, path);
    cc_strlist_add(&extractor->late_links, &extractor->arena, target);
    return 0;
}

static int make_late_links(struct extractor *extractor, struct cc_err *err) {
    const struct cc_strlist *links = &extractor->late_links;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < links->count; i += 2)
        rc = make_symlink(extractor, links->items[i], links->items[i + 1], err);
    return rc;
}

static int make_hard_link(struct extractor *extractor, const char *path, const char *first_name, mode_t mode,
                          struct cc_err *err) {
    char *first cc_cleanup(cc_free_p) = path_of(extractor, first_name);

    if (!first || !kc_name_set_has(&extractor->written, first))
        return omit(extractor, path, "it is a hard link to a file that was not copied");
    if (kc_local_tree_make_hard_link(extractor->tree, path, first, mode, &extractor->free_bytes))
        return 0;
    return extractor->free_bytes < 0 ? exceed_limit(extractor, err) : fail(extractor, path, err);
}

CC_YIELDS static int create(struct extractor *extractor, struct archive_entry *entry, const char *path,
                            struct cc_err *err) {
    mode_t mode = archive_entry_perm(entry) & ACCESSPERMS;

    if (extractor->blocked && cc_text_starts_with(path, extractor->blocked))
        return 0;
    if (strlen(path) >= PATH_MAX)
        return omit(extractor, path, strerror(ENAMETOOLONG));
    if (archive_entry_hardlink(entry))
        return make_hard_link(extractor, path, archive_entry_hardlink(entry), mode, err);
    switch (archive_entry_filetype(entry)) {
    case AE_IFREG:
        /* No honest guest sends one, and its blocks would not be its content. */
        if (archive_entry_sparse_count(entry) > 0)
            return refuse("a file is in a sparse format", path, err);
        return receive_file(extractor, path, mode, err);
    case AE_IFDIR:
        return make_directory(extractor, path, mode | (archive_entry_perm(entry) & S_ISVTX), err);
    case AE_IFLNK:
        return add_symlink(extractor, path, cc_text_or(archive_entry_symlink(entry), ""), err);
    case AE_IFIFO:
    case AE_IFCHR:
    case AE_IFBLK:
        return skip(extractor, path, KC_SKIPPED_SPECIAL);
    default:
        return omit(extractor, path, "its type is unknown");
    }
}

CC_YIELDS static int extract_top(struct extractor *extractor, struct archive_entry *entry, const char *name,
                                 struct cc_err *err) {
    mode_t type = archive_entry_hardlink(entry) ? 0 : archive_entry_filetype(entry);
    const struct kc_extraction *extraction = extractor->extraction;

    if (type != AE_IFREG && type != AE_IFDIR)
        return refuse("the source is not a file or directory", "", err);
    extractor->place = type == AE_IFDIR ? &extraction->for_directory : &extraction->for_file;
    extractor->top_name = plain_name(name);
    if (!(extractor->tree = kc_local_tree_open(extractor->place->directory)))
        return cc_err_set(err, CC_IO, "cannot copy to %s: %s", extractor->place->directory, strerror(errno));
    extractor->guard.directory = kc_local_tree_fd(extractor->tree);
    return create(extractor, entry, extractor->place->name, err);
}

/* A pipe with the name of the file before it withdraws that file; the guest's message says why. */
static bool withdraws_pending(const struct extractor *extractor, struct archive_entry *entry, const char *path) {
    return extractor->pending && archive_entry_filetype(entry) == AE_IFIFO &&
           cc_text_equal(extractor->pending, path ? path : extractor->place->name);
}

/* A guest of 0.7.0 or 0.8.0 writes TYPE_OMISSION for a socket, pipe or device. Before a file of the same name, it only
 * means that the file has extended attributes, which no copy keeps. next_name: NULL at the end. */
static void report_noted(struct extractor *extractor, const char *next_name) {
    char *name cc_cleanup(cc_free_p) = cc_take(extractor->noted);

    if (!name || !extractor->place || (next_name && cc_text_equal(name, next_name)))
        return;
    char *path cc_cleanup(cc_free_p) = path_of(extractor, name);

    skip(extractor, path ? path : name, KC_SKIPPED_SPECIAL);
}

/* Before anything is written. Extensions of the header count too, so that no archive is endless. */
static int count_entry(struct extractor *extractor, struct archive_entry *entry, const char *name, struct cc_err *err) {
    int64_t begin = archive_read_header_position(extractor->archive), bytes = archive_entry_size(entry);
    int64_t header_bytes = archive_filter_bytes(extractor->archive, 0) - begin;

    extractor->name_bytes += strlen(name) + KC_EXTRACT_ENTRY_BYTES;
    if (extractor->name_bytes > KC_EXTRACT_NAME_BYTES_MAX)
        return cc_err_set(err, CC_LIMIT, "the names of the files exceed %zu MiB; copy the directory in parts",
                          KC_EXTRACT_NAME_BYTES_MAX >> 20);
    if (extractor->place || (begin > 0 && is_omission(extractor)))
        extractor->free_bytes -= KC_EXTRACT_INODE_BYTES + header_bytes - BLOCK_BYTES;
    if (bytes < 0 || bytes > extractor->free_bytes)
        return exceed_limit(extractor, err);
    extractor->free_bytes -= bytes;
    return 0;
}

CC_YIELDS static int extract_entry(struct extractor *extractor, struct archive_entry *entry, struct cc_err *err) {
    const char *name = cc_text_or(archive_entry_pathname(entry), "");
    int rc = count_entry(extractor, entry, name, err);

    if (rc != 0)
        return rc;
    report_noted(extractor, name);
    if (is_omission(extractor)) {
        extractor->noted = cc_xstrdup(name);
        return install_pending(extractor, err);
    }
    if (!extractor->place)
        return extract_top(extractor, entry, name, err);
    char *path cc_cleanup(cc_free_p) = path_of(extractor, name);

    if (withdraws_pending(extractor, entry, path)) {
        char *withdrawn cc_cleanup(cc_free_p) = cc_take(extractor->pending);

        kc_local_tree_discard_file(extractor->tree);
        return omit(extractor, withdrawn, "the guest could not read all of it");
    }
    if ((rc = install_pending(extractor, err)) != 0)
        return rc;
    if (!path || extractor->place == &extractor->extraction->for_file)
        return refuse("a name could lead outside the target", name, err);
    return create(extractor, entry, path, err);
}

CC_YIELDS static int extract_all(struct extractor *extractor, struct cc_err *err) {
    int status = archive_read_open(extractor->archive, extractor, nullptr, on_read, nullptr);

    /* A warning is about a name that is not in the locale's encoding. */
    for (struct archive_entry *entry; status == ARCHIVE_OK || status == ARCHIVE_WARN;) {
        status = archive_read_next_header(extractor->archive, &entry);
        int rc = status == ARCHIVE_OK || status == ARCHIVE_WARN ? extract_entry(extractor, entry, err) : 0;

        if (rc != 0)
            return rc;
    }
    if (status != ARCHIVE_EOF || extractor->read_error.code != 0)
        return read_failure(extractor, err);
    extractor->extraction->has_ended = true;
    report_noted(extractor, nullptr);
    int rc = extractor->place ? install_pending(extractor, err) : refuse("it is empty", "", err);

    return rc != 0 ? rc : make_late_links(extractor, err);
}

int kc_extract(struct kc_extraction *extraction, const struct cc_reader *archive, struct cc_err *err) {
    struct extractor extractor = {.extraction = extraction,
                                  .reader = archive,
                                  .free_bytes = extraction->limit_bytes,
                                  .archive = archive_read_new(),
                                  .chunk = cc_xmalloc(CHUNK_BYTES)};

    cc_assert(extractor.archive);
    archive_read_support_format_tar(extractor.archive);
    int rc = extract_all(&extractor, err);

    for (const char *path; extractor.tree && (path = kc_local_tree_set_modes(extractor.tree));)
        omit(&extractor, path, "its mode could not be set");
    kc_local_tree_close(extractor.tree);
    kc_link_guard_done(&extractor.guard);
    kc_name_set_done(&extractor.written);
    cc_arena_done(&extractor.arena);
    archive_read_free(extractor.archive);
    free(extractor.chunk);
    free(extractor.top_name);
    free(extractor.pending);
    free(extractor.blocked);
    free(extractor.noted);
    return rc;
}

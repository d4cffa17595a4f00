#include "files/upload.h"

#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/text.h"
#include "cluster/kubectl_exec.h"
#include "files/tar_entry.h"

struct upload {
    const char *source;
    const char *name; /* of the source in the archive; "." = only its contents */
    struct cc_buf header;
    char *chunk;
};

/* Only an empty directory has an entry. With one, tar would replace a file or link of that name, such as /lib, and
 * change the mode and owner of a directory that exists. fts_number is 1 for a directory that has content. */
static bool is_sent(const struct upload *upload, const FTSENT *entry) {
    if (entry->fts_info == FTS_DP)
        return entry->fts_number == 0 && (entry->fts_level > 0 || !cc_text_equal(upload->name, "."));
    if (!kc_entry_is_ordinary(entry))
        fprintf(stderr, "warning: %s is left out, because it is not a file, directory or symbolic link\n",
                entry->fts_path);
    return kc_entry_is_ordinary(entry) && entry->fts_info != FTS_D;
}

CC_YIELDS static int add_entry(struct upload *upload, const FTSENT *entry, const struct cc_writer *sink,
                               struct cc_err *err) {
    const char *below = entry->fts_path + strlen(upload->source);
    char *name cc_cleanup(cc_free_p) =
        cc_xasprintf("%s%s%s", upload->name, entry->fts_level > 0 ? "/" : "", below + strspn(below, "/"));
    char target[PATH_MAX];
    int rc = kc_entry_make_header(entry, name, entry->fts_statp->st_mode & ACCESSPERMS, &upload->header, target, err);

    if (rc == 0)
        rc = sink->write(sink->ctx, upload->header.data, upload->header.len, err);
    return rc != 0 ? rc : kc_entry_write_content(entry, sink, upload->chunk, err);
}

CC_YIELDS static int write_archive(void *ctx, const struct cc_writer *sink, struct cc_err *err) {
    struct upload *upload = ctx;
    FTS *tree = fts_open((char *[]){(char *)upload->source, nullptr}, FTS_PHYSICAL | FTS_NOCHDIR, nullptr);
    int rc = 0;

    for (FTSENT *entry; tree && rc == 0 && (entry = fts_read(tree));) {
        rc = kc_entry_check_readable(entry, err);
        if (rc != 0 || !is_sent(upload, entry))
            continue;
        for (FTSENT *above = entry->fts_parent; above->fts_level >= 0; above = above->fts_parent)
            above->fts_number = 1;
        rc = add_entry(upload, entry, sink, err);
    }
    /* At the end of the walk, fts_read sets errno to 0. */
    if (rc == 0 && errno != 0)
        rc = cc_err_set(err, CC_IO, "read %s: %s", upload->source, strerror(errno));
    if (tree)
        fts_close(tree);
    cc_buf_clear(&upload->header);
    cc_tar_write_end(&upload->header);
    return rc != 0 ? rc : sink->write(sink->ctx, upload->header.data, upload->header.len, err);
}

/* "." for a path that names no entry of a directory. */
static const char *last_name(const char *path, struct cc_arena *arena) {
    const char *name = basename(cc_arena_strdup(arena, path));

    return cc_text_equal(name, "..") || cc_text_equal(name, "/") ? "." : name;
}

static int check_source(const char *path, bool *ret_is_directory, struct cc_err *err) {
    struct stat status;

    if (lstat(path, &status) != 0)
        return cc_err_set(err, CC_IO, "cannot copy %s: %s", path, strerror(errno));
    *ret_is_directory = S_ISDIR(status.st_mode);
    if (stat(path, &status) == 0 && !S_ISDIR(status.st_mode) && !S_ISREG(status.st_mode))
        return cc_err_set(err, CC_INVALID, "cannot copy %s: it is not a file or directory; for a stream, use `exec -i`",
                          path);
    return 0;
}

/* *ret_is_directory: whether the guest has a directory there. A guest without `test -e` refuses a clash itself. */
CC_YIELDS static int check_destination(struct kc_app *app, const char *pod, const char *path, bool copies_directory,
                                       bool *ret_is_directory, struct cc_err *err) {
    int code = 0;
    int rc = kc_kubectl_test_path(app, pod, "-d", path, &code, err);

    *ret_is_directory = code == 0;
    if (rc != 0 || *ret_is_directory)
        return rc;
    if (!copies_directory)
        return cc_text_ends_with(path, "/")
                   ? cc_err_set(err, CC_INVALID, "cannot copy to %s: the guest has no such directory; create it first",
                                path)
                   : 0;
    rc = kc_kubectl_test_path(app, pod, "-e", path, &code, err);
    return rc == 0 && code == 0
               ? cc_err_set(err, CC_INVALID, "cannot copy a directory to %s: that is a file; choose another path", path)
               : rc;
}

int kc_upload(struct kc_app *app, const char *pod, const char *local_path, const char *remote_path,
              struct cc_err *err) {
    struct cc_arena *arena = &app->arena;
    bool copies_directory = false, goes_inside = false;
    int rc = check_source(local_path, &copies_directory, err);

    if (rc == 0)
        rc = check_destination(app, pod, remote_path, copies_directory, &goes_inside, err);
    if (rc != 0)
        return rc;
    const char *directory = goes_inside ? remote_path : dirname(cc_arena_strdup(arena, remote_path));
    const char *const command[] = {"tar", "-xmf", "-", "-C", directory, nullptr};
    struct upload upload = {.source = local_path,
                            .name = last_name(goes_inside ? local_path : remote_path, arena),
                            .chunk = CC_ARENA_ARRAY(arena, char, KC_ENTRY_CHUNK_BYTES)};

    cc_buf_init(&upload.header, CC_TAR_PAX_BYTES_MAX);
    rc = kc_kubectl_feed(app, pod, command, &(struct kc_input){write_archive, &upload}, &app->exit_code, err);
    cc_buf_done(&upload.header);
    return rc;
}

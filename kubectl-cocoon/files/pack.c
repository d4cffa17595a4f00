#include "files/pack.h"

#include <errno.h>
#include <fts.h>
#include <limits.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/assert.h"
#include "files/source_file.h"
#include "oci/tar_tree.h"

/* In the fts_number of a directory: the guest lacks it, and so all that is below it. */
#define IS_NEW 1

static const char ZEROS[2 * CC_TAR_BLOCK_BYTES];

struct linked_file {
    dev_t device;
    ino_t inode;
    char first_name[];
};

struct packing {
    struct kc_pack *pack;
    const struct cc_writer *sink;
    struct cc_buf header;
    FTS *walk;
    void *linked_files; /* a tsearch tree of those that are in the archive, and have further names */
    bool has_broken_off;
};

CC_YIELDS static int write_header(struct packing *packing, const struct cc_tar_entry *entry, enum cc_tar_type type,
                                  const char *target, struct cc_err *err) {
    cc_buf_clear(&packing->header);
    int rc = cc_tar_write_tree_header(&packing->header, entry, type, target, err);

    return rc != 0 ? rc : packing->sink->write(packing->sink->ctx, packing->header.data, packing->header.len, err);
}

/* cause: NULL for a socket, pipe or device. */
static int leave_out(struct packing *packing, FTSENT *entry, const char *cause) {
    if (cause)
        kc_omissions_fail(packing->pack->omissions, entry->fts_path, cause);
    else
        kc_omissions_skip(packing->pack->omissions, entry->fts_path, KC_SKIPPED_SPECIAL);
    kc_name_set_add(&packing->pack->left_out, entry->fts_path);
    fts_set(packing->walk, entry, FTS_SKIP);
    return 0;
}

/* What was removed after its directory was listed is not missing from the copy. */
static int leave_out_unless_removed(struct packing *packing, FTSENT *entry, int cause) {
    return cause == ENOENT && entry->fts_level > 0 ? 0 : leave_out(packing, entry, strerror(cause));
}

static int compare_files(const void *one, const void *other) {
    return memcmp(one, other, offsetof(struct linked_file, first_name));
}

static void remember_file(struct packing *packing, const struct linked_file *key, const char *name) {
    struct linked_file *file = cc_xmalloc(sizeof *file + strlen(name) + 1);

    *file = *key;
    memcpy(file->first_name, name, strlen(name) + 1);
    void *node = tsearch(file, &packing->linked_files, compare_files);

    cc_assert(node);
}

CC_YIELDS static int add_file(struct packing *packing, FTSENT *entry, const char *name, struct cc_err *err) {
    const struct stat *status = entry->fts_statp;
    const struct linked_file key = {status->st_dev, status->st_ino};
    struct linked_file *const *known = tfind(&key, &packing->linked_files, compare_files);

    if (known)
        return write_header(packing, &(struct cc_tar_entry){.name = name, .mode = status->st_mode & ACCESSPERMS},
                            CC_TAR_TYPE_HARD_LINK, (*known)->first_name, err);
    struct kc_source_file file cc_cleanup(kc_source_file_close);

    if (!kc_source_file_open(&file, entry->fts_accpath))
        return leave_out_unless_removed(packing, entry, errno);
    if (status->st_nlink > 1)
        remember_file(packing, &key, name);
    int rc = write_header(packing, &(struct cc_tar_entry){.name = name, .mode = file.mode, .size = file.bytes},
                          CC_TAR_TYPE_FILE, "", err);

    if (rc == 0)
        rc = kc_source_file_send(&file, packing->sink, err);
    packing->has_broken_off = file.failure != nullptr;
    if (file.failure)
        return leave_out(packing, entry, file.failure);
    return rc != 0 ? rc : packing->sink->write(packing->sink->ctx, ZEROS, cc_tar_padding(file.bytes), err);
}

CC_YIELDS static int add_symlink(struct packing *packing, FTSENT *entry, const char *name, struct cc_err *err) {
    char target[PATH_MAX] = "";

    if (readlink(entry->fts_accpath, target, sizeof target - 1) < 0)
        return leave_out_unless_removed(packing, entry, errno);
    return write_header(packing, &(struct cc_tar_entry){.name = name, .mode = ACCESSPERMS}, CC_TAR_TYPE_SYMLINK, target,
                        err);
}

CC_YIELDS static int add_directory(struct packing *packing, FTSENT *entry, const char *name, struct cc_err *err) {
    const struct kc_pack *pack = packing->pack;
    enum kc_guest_kind kind = KC_GUEST_MISSING;

    if (pack->guest && (entry->fts_level == 0 || entry->fts_parent->fts_number != IS_NEW)) {
        char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", pack->destination, name);
        int rc = kc_guest_files_inspect(pack->guest, path, &kind, err);

        if (rc != 0)
            return rc;
    }
    if (kind == KC_GUEST_FILE)
        return leave_out(packing, entry, "the guest has a file in its place");
    if (kind == KC_GUEST_DIRECTORY || (kind == KC_GUEST_UNKNOWN && strcmp(name, ".") == 0))
        return 0;
    entry->fts_number = IS_NEW;
    const struct cc_tar_entry fields = {.name = name, .mode = entry->fts_statp->st_mode & (S_ISVTX | ACCESSPERMS)};

    return write_header(packing, &fields, CC_TAR_TYPE_DIRECTORY, "", err);
}

CC_YIELDS static int add_entry(struct packing *packing, FTSENT *entry, struct cc_err *err) {
    const struct kc_pack *pack = packing->pack;
    const char *below = entry->fts_level > 0 ? entry->fts_path + strlen(pack->source) : "";
    char *name cc_cleanup(cc_free_p) =
        cc_xasprintf("%s%s%s", pack->name, *below ? "/" : "", below + strspn(below, "/"));

    /* The guest puts ./ before a name. */
    if (strlen(name) + sizeof "./" > PATH_MAX)
        return leave_out(packing, entry, strerror(ENAMETOOLONG));
    switch (entry->fts_info) {
    case FTS_F:
        return add_file(packing, entry, name, err);
    case FTS_SL:
        return add_symlink(packing, entry, name, err);
    case FTS_D:
        return add_directory(packing, entry, name, err);
    case FTS_DEFAULT:
        return leave_out(packing, entry, nullptr);
    default:
        return leave_out_unless_removed(packing, entry, entry->fts_info == FTS_DC ? ELOOP : entry->fts_errno);
    }
}

CC_YIELDS static int add_tree(struct packing *packing, struct cc_err *err) {
    for (FTSENT *entry; packing->walk && (entry = fts_read(packing->walk));) {
        int rc = 0;

        if (kc_name_set_has(&packing->pack->left_out, entry->fts_path))
            fts_set(packing->walk, entry, FTS_SKIP);
        else if (entry->fts_info != FTS_DP)
            rc = add_entry(packing, entry, err);
        if (rc != 0 || packing->has_broken_off)
            return rc;
    }
    /* At the end of the walk, fts_read sets errno to 0. */
    if (errno != 0)
        return cc_err_set(err, CC_IO, "read %s: %s", packing->pack->source, strerror(errno));
    return packing->sink->write(packing->sink->ctx, ZEROS, sizeof ZEROS, err);
}

static int by_name(const FTSENT **one, const FTSENT **other) {
    return strcmp((*one)->fts_name, (*other)->fts_name);
}

int kc_pack(struct kc_pack *pack, const struct cc_writer *sink, bool *ret_is_complete, struct cc_err *err) {
    struct packing packing = {.pack = pack, .sink = sink};

    cc_buf_init(&packing.header, CC_TAR_PAX_BYTES_MAX);
    packing.walk = fts_open((char *[]){(char *)pack->source, nullptr}, FTS_PHYSICAL | FTS_NOCHDIR, by_name);
    int rc = add_tree(&packing, err);

    *ret_is_complete = !packing.has_broken_off;
    cc_buf_done(&packing.header);
    tdestroy(packing.linked_files, free);
    if (packing.walk)
        fts_close(packing.walk);
    return rc;
}

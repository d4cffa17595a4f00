#include "store/draft_import.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "host/files.h"
#include "oci/layered_file.h"

/* Returns the file's inode, size and times, or NULL unless it is a regular file with one link. */
static json_t *identity_of(const char *path) {
    struct stat status;
    if (lstat(path, &status) || !S_ISREG(status.st_mode) || status.st_nlink != 1)
        return NULL;
    return json_pack("[I,I,I,I,I,I]", (json_int_t)status.st_ino, (json_int_t)status.st_size,
                     (json_int_t)status.st_mtim.tv_sec, (json_int_t)status.st_mtim.tv_nsec,
                     (json_int_t)status.st_ctim.tv_sec, (json_int_t)status.st_ctim.tv_nsec);
}

json_t *draft_seal(const char *directory) {
    json_t *names cc_cleanup(cc_json_decref_p) = list_files(directory), *seal = json_object();
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        char path[PATH_BYTES];
        path_of(path, "%s/%s", directory, name);
        json_object_set_new(seal, name, identity_of(path));
    }
    return seal;
}

static bool apply(const struct cc_layered_file *layers, struct cc_layered_extent extent, int file) {
    static char chunk[CHUNK_BYTES];
    if (extent.delta_offset == CC_LAYERED_ZERO)
        return fallocate(file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, extent.offset, extent.length) == 0;
    if (lseek(file, extent.offset, SEEK_SET) < 0)
        return false;
    for (int64_t done = 0; done < extent.length; done += CHUNK_BYTES) {
        size_t count = (size_t)MIN(extent.length - done, CHUNK_BYTES);
        if (!read_all_at(layers->delta, chunk, count, extent.delta_offset + done) || !write_all(file, chunk, count))
            return false;
    }
    return true;
}

/* The file leaves the draft before its first write, so a kill never leaves a draft that is half patched. */
static int patch_file(const char *draft, const json_t *seal, int directory, const char *name, struct cc_err *err) {
    char from[PATH_BYTES], base[PATH_BYTES];
    path_of(from, "%s/%s", draft, name);
    path_of(base, "%s" CC_LAYERED_BASE, name);
    json_t *identity cc_cleanup(cc_json_decref_p) = identity_of(from);
    if (!json_equal(identity, json_object_get(seal, name)))
        return cc_err_set(err, CC_CONFLICT, "%s of the draft is missing or has changed since its import", name);
    if (renameat(AT_FDCWD, from, directory, base))
        return cc_err_errno(err, errno, "take %s from the draft", name);
    struct cc_layered_file layers cc_cleanup(cc_layered_close);
    int rc = cc_layered_open(directory, name, &layers, err);
    if (rc)
        return rc;
    if (layers.extents.base_bytes != layers.extents.file_bytes)
        return cc_err_set(err, CC_PROTOCOL, "%s of the draft has another size", name);
    int file cc_cleanup(cc_fd_close_p) = openat(directory, base, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
    bool is_written = file >= 0;
    for (size_t i = 0; is_written && i < layers.extents.count; i++)
        is_written = apply(&layers, layers.extents.items[i], file);
    if (!is_written || fsync(file) || renameat(directory, base, directory, name))
        return cc_err_errno(err, errno, "patch %s", name);
    return 0;
}

int draft_patch(const char *draft, const json_t *seal, const char *directory, struct cc_err *err) {
    json_t *names cc_cleanup(cc_json_decref_p) = list_files(directory);
    int folder cc_cleanup(cc_fd_close_p) = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int rc = folder < 0 ? cc_err_errno(err, errno, "open %s", directory) : 0;
    /* The names are sorted, so a delta comes before its extents. */
    for (size_t i = 0; rc == 0 && i < json_array_size(names); i++) {
        const char *entry = json_string_value(json_array_get(names, i)), *name = cc_layered_owner(entry);
        if (!name || cc_text_ends_with(entry, CC_LAYERED_HASHES))
            continue;
        if (cc_text_ends_with(entry, CC_LAYERED_DELTA))
            rc = patch_file(draft, seal, folder, name, err);
        else if (!has_file(directory, name))
            rc = cc_err_set(err, CC_PROTOCOL, "%s comes without its delta", entry);
        remove_file(directory, entry);
    }
    return rc;
}

#include "files/upload.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/text.h"
#include "files/pack.h"
#include "files/place.h"
#include "files/source_file.h"

CC_YIELDS static int choose_place(struct kc_guest_files *guest, const char *local_path, bool is_directory,
                                  const char *path, struct cc_arena *arena, struct kc_place *ret, struct cc_err *err) {
    enum kc_guest_kind kind = KC_GUEST_UNKNOWN;
    int rc = kc_guest_files_inspect(guest, path, &kind, err);

    *ret = kind == KC_GUEST_DIRECTORY ? kc_place_inside(path, local_path, arena) : kc_place_at(path, arena);
    if (rc != 0 || kind == KC_GUEST_DIRECTORY)
        return rc;
    if (kind == KC_GUEST_FILE && is_directory)
        return cc_err_set(err, CC_INVALID, "cannot copy a directory to %s: that is a file; choose another path", path);
    if (!is_directory && cc_text_ends_with(path, "/"))
        *ret = kc_place_inside(path, local_path, arena);
    if (kind == KC_GUEST_MISSING && (rc = kc_guest_files_inspect(guest, ret->directory, &kind, err)) == 0 &&
        kind == KC_GUEST_MISSING)
        return cc_err_set(err, CC_INVALID, "cannot copy to %s: the guest has no directory %s; create it first", path,
                          ret->directory);
    return rc;
}

/* A guest that has stopped reading says why. */
CC_YIELDS static int finish(struct kc_guest_files *guest, int rc, struct cc_err *err) {
    if (rc != 0 && rc != CC_GONE)
        return rc;
    int outcome = kc_guest_files_finish(guest, err);

    return outcome == 0 && rc != 0 ? cc_err_set(err, CC_IO, "the guest has not read all files") : outcome;
}

CC_YIELDS static int send_file(struct kc_guest_files *guest, const char *local_path, const struct kc_place *place,
                               struct cc_err *err) {
    char *path cc_cleanup(cc_free_p) = kc_place_path(place);
    struct kc_source_file file cc_cleanup(kc_source_file_close);
    struct cc_writer sink;
    int rc = 0;

    if (kc_source_file_open(&file, local_path) &&
        (rc = kc_guest_files_write(guest, path, file.bytes, file.mode, &sink, err)) == 0)
        rc = kc_source_file_send(&file, &sink, err);
    return file.failure ? cc_err_set(err, CC_IO, "cannot copy %s: %s", local_path, file.failure)
                        : finish(guest, rc, err);
}

CC_YIELDS static int send_tree(struct kc_guest_files *guest, struct kc_pack *pack, struct cc_err *err) {
    for (;;) {
        struct cc_writer sink;
        bool is_complete = false;
        int rc = kc_guest_files_unpack(guest, pack->destination, &sink, err);

        if (rc == 0)
            rc = kc_pack(pack, &sink, &is_complete, err);
        if (rc != 0 || is_complete)
            return finish(guest, rc, err);
        if ((rc = kc_guest_files_abandon(guest, err)) != 0)
            return rc;
    }
}

int kc_upload(struct kc_guest_files *guest, const char *local_path, const char *remote_path,
              struct kc_omissions *omissions, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    bool has_tools = kc_guest_files_has_tools(guest);
    struct kc_place place;
    struct stat status;

    if (lstat(local_path, &status) != 0)
        return cc_err_set(err, CC_IO, "cannot copy %s: %s", local_path, strerror(errno));
    mode_t type = status.st_mode;

    if (stat(local_path, &status) == 0 && !S_ISDIR(status.st_mode) && !S_ISREG(status.st_mode))
        return cc_err_set(err, CC_INVALID, "cannot copy %s: it is not a file or directory; for a stream, use `exec -i`",
                          local_path);
    int rc = choose_place(guest, local_path, S_ISDIR(type), remote_path, &arena, &place, err);

    if (rc != 0)
        return rc;
    if (S_ISREG(type) && has_tools)
        return send_file(guest, local_path, &place, err);
    struct kc_pack pack = {.source = local_path,
                           .name = place.name,
                           .guest = has_tools ? nullptr : guest,
                           .destination = place.directory,
                           .omissions = omissions};

    rc = send_tree(guest, &pack, err);
    kc_name_set_done(&pack.left_out);
    return rc;
}

#include "files/download.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/text.h"
#include "files/extract.h"

int kc_download(struct kc_guest_files *guest, const char *remote_path, const char *local_path, int64_t limit_bytes,
                struct kc_omissions *omissions, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    char *resolved cc_cleanup(cc_free_p) = realpath(local_path, nullptr);
    struct stat status;
    bool exists = stat(local_path, &status) == 0, is_directory = exists && S_ISDIR(status.st_mode);

    if (exists && !is_directory && !S_ISREG(status.st_mode))
        return cc_err_set(err, CC_INVALID, "cannot copy to %s: it is not a file or directory; for a stream, use `exec`",
                          local_path);
    bool is_link = resolved && lstat(local_path, &status) == 0 && S_ISLNK(status.st_mode);
    struct kc_place inside = kc_place_inside(local_path, remote_path, &arena);
    struct kc_place at = kc_place_at(is_link ? resolved : local_path, &arena);
    struct kc_extraction extraction = {.for_directory = is_directory ? inside : at,
                                       .for_file = is_directory || cc_text_ends_with(local_path, "/") ? inside : at,
                                       .omissions = omissions,
                                       .limit_bytes = limit_bytes};
    struct cc_reader archive;
    struct cc_err refusal = {0};
    int rc = kc_guest_files_pack(guest, remote_path, &archive, err);

    if (rc != 0)
        return rc;
    int extracted = kc_extract(&extraction, &archive, &refusal);

    /* If the archive is empty or ends early, the guest knows why. */
    if (extraction.has_ended && extracted != CC_LIMIT)
        rc = kc_guest_files_finish(guest, err);
    if (rc == 0 && extracted != 0 && err)
        *err = refusal;
    return rc != 0 ? rc : extracted;
}

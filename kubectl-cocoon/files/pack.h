/* Writes a local file, symbolic link or directory as a tar archive. Entries belong to root, and have no set-id bits.
 * The writer of libarchive is not used, because it links all formats, and with them libxml2. It blocks on the disk. */
#ifndef KC_FILES_PACK_H
#define KC_FILES_PACK_H

#include "files/guest_files.h"
#include "files/name_set.h"
#include "files/omissions.h"

struct kc_pack {
    const char *source;
    const char *name; /* of the source in the archive; "." = only its contents */
    /* For `tar`, which would replace a file or link that is in a directory's way, such as /lib, and change the mode and
     * owner of an existing directory. Only a directory that the guest lacks below `destination` then has an entry.
     * NULL = each has one. */
    struct kc_guest_files *guest;
    const char *destination;
    struct kc_omissions *omissions;
    struct kc_name_set left_out; /* local paths that were named, and that later archives skip; the caller frees it */
};

/* Continues after what it cannot read, and tells `omissions`. A file that fails after its header cannot be taken back,
 * so the archive breaks off there, with *ret_is_complete false. Another archive then has all other files.
 * Errors: the sink's, the guest's, and IO. */
CC_YIELDS CC_MUST_USE int kc_pack(struct kc_pack *pack, const struct cc_writer *sink, bool *ret_is_complete,
                                  struct cc_err *err);

#endif

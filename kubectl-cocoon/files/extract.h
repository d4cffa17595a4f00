/* Writes a guest's tar archive to this machine. The archive may be hostile: whatever it has, nothing changes outside
 * the place, no link is followed, and no new link leads outside. Its first entry is the file or directory that is
 * copied. The locale must be "C", in which libarchive leaves the bytes of a name as they are. It blocks on the disk. */
#ifndef KC_FILES_EXTRACT_H
#define KC_FILES_EXTRACT_H

#include "aio/io.h"
#include "files/omissions.h"
#include "files/place.h"

/* Bounds the memory. Each entry counts with its name and KC_EXTRACT_ENTRY_BYTES. */
#define KC_EXTRACT_NAME_BYTES_MAX ((size_t)1 << 30)
#define KC_EXTRACT_ENTRY_BYTES 64
/* What each entry below the first counts towards the limit, so that empty files cannot fill a disk. */
#define KC_EXTRACT_INODE_BYTES 4096

struct kc_extraction {
    struct kc_place for_file, for_directory; /* missing directories before it are created */
    struct kc_omissions *omissions;
    int64_t limit_bytes; /* of all entries, and of the copies that stand in for hard links */
    bool has_ended;      /* a result: the end of the archive or of the reader was reached */
};

/* Continues after an entry that it cannot create, and tells `omissions`. Complete files stay after an error, and an
 * unfinished one is removed. PROTOCOL for an archive that is damaged, ends inside an entry or names a path outside;
 * LIMIT; IO if the disk is full or the place is unusable; the reader's errors. */
CC_YIELDS CC_MUST_USE int kc_extract(struct kc_extraction *extraction, const struct cc_reader *archive,
                                     struct cc_err *err);

#endif

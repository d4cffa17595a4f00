/* A directory as the tar archive of an image's layer. */
#ifndef KC_IMAGES_LAYER_H
#define KC_IMAGES_LAYER_H

#include "base/codec.h"
#include "base/error.h"
#include "oci/image_merge.h"

struct kc_layer_limits {
    int64_t bytes, entries, name_bytes; /* sums; the last includes the targets of links */
    int depth;
};
/* Those of a node, in vk-cocoon/programs/image/bounds.h. */
#define KC_LAYER_LIMITS                                                                                                \
    ((struct kc_layer_limits){.bytes = CC_MERGE_BYTES_MAX, .entries = 2000000, .name_bytes = 128 << 20, .depth = 128})

struct kc_layer {
    char digest[CC_DIGEST_BYTES];
    int64_t bytes;
    int64_t outside_links; /* whose target is absolute, or begins above the directory */
};
/* Creates the file `archive`, whose own directory is skipped if it lies in `directory`. Entries are sorted, belong to
 * root, are dated 1970, and have the mode 755 or 644. Symbolic links are not followed, and hard links become copies.
 *
 * Errors: LIMIT, and INVALID for an empty directory or a file that an image cannot hold, both before it writes; IO,
 * also for a file that changes its size meanwhile; CANCELED. The caller removes `archive`. It blocks on the disk. */
CC_YIELDS CC_MUST_USE int kc_layer_write(const char *directory, const char *archive, struct kc_layer_limits limits,
                                         struct kc_layer *ret, struct cc_err *err);

#endif

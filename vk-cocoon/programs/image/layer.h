/* Reads and validates the entries of one layer with libarchive. Calls fail with PROTOCOL when the layer is damaged,
 * LIMIT or IO. The locale must be "C", in which libarchive leaves the bytes of a name as they are. */
#ifndef CI_LAYER_H
#define CI_LAYER_H

#include "blob.h"
#include "entry.h"
#include "output.h"

/* Shared by the layers of an image. */
struct ci_byte_budget {
    int64_t limit; /* of each sum */
    int64_t decompressed, in_files;
};

struct ci_layer;
/* Borrows the descriptor and the budget. */
struct ci_layer *ci_layer_new(struct ci_extent extent, struct ci_byte_budget *budget);
void ci_layer_free(struct ci_layer *layer);
CC_DEFINE_CLEANUP(struct ci_layer, ci_layer_free)

/* *ret is valid until the next call. It is NULL at the end, when the checksums of the compression have matched. */
CC_MUST_USE int ci_layer_next(struct ci_layer *layer, const struct ci_entry **ret, struct cc_err *err);
/* Whether the archive spells the current entry's path with a leading slash. */
bool ci_layer_path_is_absolute(const struct ci_layer *layer);
/* Writes exactly the `size` bytes of the current entry, with zeros for its holes. */
CC_MUST_USE int ci_layer_copy(struct ci_layer *layer, struct ci_output *output, struct cc_err *err);

#endif

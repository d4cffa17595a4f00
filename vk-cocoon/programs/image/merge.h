/* Merges an image in two passes over its layers: the first finds which entries remain, and the second copies them. */
#ifndef CI_MERGE_H
#define CI_MERGE_H

#include "blob.h"
#include "bounds.h"
#include "output.h"

struct ci_image {
    struct ci_extent config, boot_layer;
    size_t layer_count;
    struct ci_extent layers[CC_MERGE_LAYERS_MAX]; /* lowest first */
};

/* *ret is PLAIN or MERGED, and the caller finishes the output; or UNCHANGED, and nothing was written.
 * IO is a fault of the host or of its boot layer. PROTOCOL, LIMIT and UNSUPPORTED are faults of the image. */
CC_MUST_USE int ci_merge(const struct ci_image *image, struct ci_limits limits, struct ci_output *output,
                         enum cc_merge_exit *ret, struct cc_err *err);
/* Writes only the image's files, whatever its platform and kernel. It reads neither the config nor the boot layer. The
 * caller finishes the output. Errors as above. */
CC_MUST_USE int ci_merge_data(const struct ci_image *image, struct ci_limits limits, struct ci_output *output,
                              struct cc_err *err);

#endif

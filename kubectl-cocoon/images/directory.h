/* Makes an image of a directory's files. */
#ifndef KC_IMAGES_DIRECTORY_H
#define KC_IMAGES_DIRECTORY_H

#include <stdio.h>

#include "base/attributes.h"
#include "base/error.h"

/* Writes an OCI layout into the existing directory `layout`, with one image for linux/amd64 whose only layer is not
 * compressed. Its digest depends only on names, contents, link targets and which files their owner may execute.
 * `directory` is absolute. Warnings go to `progress`. Errors: those of kc_layer_write. */
CC_YIELDS CC_MUST_USE int kc_directory_pack(const char *directory, const char *layout, FILE *progress,
                                            struct cc_err *err);

#endif

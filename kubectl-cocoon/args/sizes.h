/* Sizes of memory and disks, in the spellings that the Python client takes too. Pure. */
#ifndef KC_ARGS_SIZES_H
#define KC_ARGS_SIZES_H

#include "base/arena.h"

#define KC_SIZE_BYTES_MIN (INT64_C(1) << 20) /* a smaller size means that its unit is missing */

/* Returns the size as a Kubernetes quantity in the arena, or NULL if text is NULL, malformed or too small.
 * A quantity keeps its meaning, so 8G is decimal. 8GB, 8GiB and Docker's 8g and 512m are binary. */
const char *kc_size_quantity(const char *text, struct cc_arena *arena);

#endif

/* Applies the entries of layers to the tree, as `umoci unpack` applies them to a directory. */
#ifndef CI_APPLY_H
#define CI_APPLY_H

#include "tree.h"

/* Whether a path component marks a deletion. */
bool ci_is_whiteout(const char *name);
/* layer and source: as in ci_node; neither decreases from call to call. PROTOCOL when the entry cannot be unpacked,
 * such as a file below a file; LIMIT. */
CC_MUST_USE int ci_apply(struct ci_tree *tree, const struct ci_entry *entry, uint16_t layer, uint32_t source,
                         struct cc_err *err);

#endif

/* Whether a manifest may be deleted: a registry removes every tag that names a manifest along with it. */
#ifndef CC_OCI_MANIFEST_USE_H
#define CC_OCI_MANIFEST_USE_H

#include <stdbool.h>

#include "oci/registry.h"

/* *ret_used: a tag names the manifest `digest`, or names an index or a referrer that points to it.
 *
 * Tombstones of CocoonSnapshots are deleted on the way. If the registry keeps one, the other tags of CocoonSnapshots
 * are not read: each has a manifest of its own, and no DELETE could remove them there.
 *
 * own_tag (may be NULL) was just seen to name the manifest and does not count. It must be in the registry's tag list,
 * which shows that the list works. Errors mean unknown: those of the port, and UNAVAILABLE when the list lacks own_tag
 * or gains a tag meanwhile. */
CC_YIELDS CC_MUST_USE int cc_manifest_is_used(const struct cc_registry *registry, const char *repository,
                                              const char *digest, const char *own_tag, bool *ret_used,
                                              struct cc_err *err);

#endif

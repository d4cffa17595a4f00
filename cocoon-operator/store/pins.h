/* A pin keeps a recorded snapshot in the registry when a late write moves :hibernate or a user deletes it. It is that
 * manifest with one more newline, under a tag of its own. So it has another digest, and outlives a delete by digest,
 * which is the only one that some registries have. */
#ifndef OP_STORE_PINS_H
#define OP_STORE_PINS_H

#include "meta/epoch.h"
#include "meta/snapshot_owner.h"
#include "oci/registry.h"

struct op_pin {
    char digest[CC_DIGEST_BYTES], pinned[CC_DIGEST_BYTES];
};
/* NOT_FOUND: the registry lacks that manifest, or it is another owner's. */
CC_YIELDS CC_MUST_USE int op_pin(const struct cc_registry *registry, const struct cc_snapshot_owner *user,
                                 const char *vm_name, const char *digest, struct op_pin *ret, struct cc_err *err);

/* NOT_FOUND: the tag is absent, is no pin, or is another owner's. */
CC_YIELDS CC_MUST_USE int op_pin_read(const struct cc_registry *registry, const struct cc_snapshot_owner *user,
                                      const char *vm_name, const char *tag, struct op_pin *ret, struct cc_err *err);

/* Points a tag at the manifest `digest` of the same repository, and reads it back. from: that digest, or the one of its
 * pin. The error is cc_snapshot_is_unusable if the registry refuses it for a missing blob. */
CC_YIELDS CC_MUST_USE int op_point_tag_at(const struct cc_registry *registry, const char *vm_name, const char *tag,
                                          const char *from, const char *digest, struct cc_err *err);
/* UNAVAILABLE when the tag names another manifest. */
CC_YIELDS CC_MUST_USE int op_read_back(const struct cc_registry *registry, const char *vm_name, const char *tag,
                                       const char *digest, struct cc_err *err);

#endif

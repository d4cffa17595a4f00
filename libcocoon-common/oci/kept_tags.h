/* Tags that keep a guest's memory which has no other place in its repository. */
#ifndef CC_OCI_KEPT_TAGS_H
#define CC_OCI_KEPT_TAGS_H

#include "oci/registry.h"

/* For messages that name such a tag. */
#define CC_KEPT_TAG_ADVICE                                                                                             \
    "a set in mode clone can start from that tag, which stays until you delete it or operator.latestRetention ends"

/* `previous`, `previous-<16 hex digits>` or `discarded-<10 hex digits>`. */
bool cc_is_kept_tag(const char *tag);
const char *cc_previous_tag(const char *digest, struct cc_arena *arena); /* `previous-<its start>` */

/* Also tags that manifest `previous-<start of its digest>`, which no write of another one can displace, and reads it
 * back. Idempotent. *ret_tag is in the arena; NULL if the reference is absent or a tombstone, or if the registry
 * refuses the manifest because it has lost a blob. */
CC_YIELDS CC_MUST_USE int cc_snapshot_keep(const struct cc_registry *registry, const char *repository,
                                           const char *reference, struct cc_arena *arena, const char **ret_tag,
                                           struct cc_err *err);
/* The same under that tag, whatever it named before. NULL = the tag of its digest. */
CC_YIELDS CC_MUST_USE int cc_snapshot_keep_as(const struct cc_registry *registry, const char *repository,
                                              const char *reference, const char *tag, struct cc_arena *arena,
                                              const char **ret_tag, struct cc_err *err);
/* The kept tag for an earlier set's :latest that a node replaces with a guest of the set with this UID. It derives from
 * the UID, so that set's deletion finds it, and no other set's write displaces it. In the arena. */
const char *cc_earlier_latest_tag(const char *set_uid, struct cc_arena *arena);

#endif

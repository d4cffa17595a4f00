/* The read-only image mounts of a guest: spec.agent.mounts of a set (docs/reference/guests.md#mounts). Pure. */
#ifndef CC_API_MOUNTS_H
#define CC_API_MOUNTS_H

#include <stddef.h>

#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"

#define CC_MOUNTS_MAX 16                /* each takes one of a guest's PCI slots */
#define CC_MOUNT_IMAGE_BYTES_MAX 512    /* of a reference */
#define CC_MOUNT_PATH_BYTES_MAX 255     /* of mountPath and of subPath, without a final NUL */
#define CC_MOUNTS_FIELDS_BYTES_MAX 4096 /* of the fields of all mounts together */
#define CC_MOUNTS_JSON_BYTES_MAX 8192

struct cc_mount {
    const char *image;
    const char *mount_path; /* absolute and clean */
    const char *sub_path;   /* relative and clean; "" = the image's root */
    const char *prepared;   /* the data image that a node has resolved `image` to, unchecked; "" or NULL = none */
};
struct cc_mounts {
    struct cc_mount items[CC_MOUNTS_MAX];
    size_t count;
};

/* Reads a JSON list of {"image", "mountPath", "subPath", "prepared"}; NULL and "" are an empty list. The result is
 * sorted by mount_path, and its strings are in the arena. INVALID names the mount and the rule. */
CC_MUST_USE int cc_mounts_parse(const char *text, struct cc_arena *arena, struct cc_mounts *ret, struct cc_err *err);
/* Appends a mount, whose strings are borrowed. INVALID, with nothing changed, if cc_mounts_parse would refuse it. */
CC_MUST_USE int cc_mounts_add(struct cc_mounts *mounts, struct cc_mount mount, struct cc_err *err);
/* Returns the JSON list in the arena, or "" if there are no mounts. */
const char *cc_mounts_encode(const struct cc_mounts *mounts, struct cc_arena *arena);
/* Returns the list as a spec states it: sorted, and without `prepared`. Returns `text` itself if it is invalid. */
const char *cc_mounts_canonical(const char *text, struct cc_arena *arena);

#endif

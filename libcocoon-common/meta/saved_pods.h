/* A Node's list of the evicted pods whose guests it has saved without a registry. It outlives a pod that is deleted by
 * force before any operator has seen that. The value is pod UIDs with commas between them, the newest first. Pure. */
#ifndef CC_META_SAVED_PODS_H
#define CC_META_SAVED_PODS_H

#include <stdbool.h>

#include "base/arena.h"

#define CC_KEY_SAVED_PODS "cocoonstack.io/saved-pods"
#define CC_SAVED_PODS_BYTES_MAX 9472 /* 256 UIDs, so that one drain fits */

/* No argument may be NULL. */
bool cc_saved_pods_have(const char *list, const char *uid);
/* Drops the oldest ones that do not fit. The result is in the arena. */
const char *cc_saved_pods_add(const char *list, const char *uid, struct cc_arena *arena);

#endif

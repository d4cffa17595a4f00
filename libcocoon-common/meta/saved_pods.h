/* A Node's list of the evicted pods whose guests it has saved without a registry. It outlives a pod that is deleted by
 * force before any operator has seen that. The value is entries `<pod UID>/<namespace>` with commas between them, the
 * newest first. Pure.
 *
 * Without a registry, a guest's local snapshot stays on its host, but in these rare cases a new guest may boot on
 * another node:
 * - A user deletes the hibernated pod in a new operator's first minute, and a create of the previous operator
 *   arrives late.
 * - An evicted pod is deleted by force before its Node lists the save. Or that happens while no operator runs, and
 *   either the Node is deleted too or no operator has run since the pod was created.
 * - The set is restored from a backup during an eviction.
 * - Other sets of the namespace have filled the Node's list of saved pods.
 * When a suspended guest gets a new pod, it runs briefly. Under `snapshotPolicy: never`, that work is lost if the
 * pod is deleted then. */
#ifndef CC_META_SAVED_PODS_H
#define CC_META_SAVED_PODS_H

#include <stdbool.h>

#include "base/arena.h"

#define CC_KEY_SAVED_PODS "cocoonstack.io/saved-pods"
#define CC_SAVED_PODS_MAX 256      /* so that one drain fits */
#define CC_SAVED_POD_BYTES_MAX 100 /* of an entry: a UUID, the slash and the longest namespace */

/* No argument may be NULL. */
bool cc_saved_pods_have(const char *list, const char *uid);
/* For a UID that a user may have written, and that must not lead to the Node of another tenant's guest. */
bool cc_saved_pods_have_in(const char *list, const char *uid, const char *namespace);
/* A full list drops the oldest entry of the namespace that has the most, so that no tenant can push another one out.
 * Entries beyond either limit are dropped too. The result is in the arena. */
const char *cc_saved_pods_add(const char *list, const char *uid, const char *namespace, struct cc_arena *arena);

#endif

/* Looking up the CocoonSnapshot that create, restore and fork are given. */
#ifndef KC_CLUSTER_NAMED_SNAPSHOT_H
#define KC_CLUSTER_NAMED_SNAPSHOT_H

#include "api/cocoonsnapshot.h"
#include "cluster/context.h"

struct kc_named_snapshot {
    json_t *json; /* with status.setSpec, which the typed object lacks */
    const struct cc_cocoonsnapshot *object;
};
void kc_named_snapshot_done(struct kc_named_snapshot *snapshot);

/* A snapshot that is ready or may become so. NOT_FOUND; INVALID when it has failed or is being deleted; else the errors
 * of a read. *ret must be zeroed, and the caller kc_named_snapshot_done()s it, also after an error. */
CC_YIELDS CC_MUST_USE int kc_named_snapshot_get(struct kc_app *app, const char *name, struct kc_named_snapshot *ret,
                                                struct cc_err *err);
/* Replaces the name of a build by that of its CocoonSnapshot, in the arena, unless a CocoonSnapshot has that very name.
 * A name that is neither, or that the user may not read, stays for the command to report. */
CC_YIELDS CC_MUST_USE int kc_named_snapshot_resolve(struct kc_app *app, const char **name, struct cc_err *err);
/* The check of kc_named_snapshot_get alone. It passes for a user who may not read CocoonSnapshots. */
CC_YIELDS CC_MUST_USE int kc_named_snapshot_check(struct kc_app *app, const char *name, struct cc_err *err);

#endif

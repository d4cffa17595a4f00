/* Looking up the CocoonSnapshot that restore and fork are given. */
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
/* The same check alone. It passes for a user who may not read CocoonSnapshots. */
CC_YIELDS CC_MUST_USE int kc_named_snapshot_check(struct kc_app *app, const char *name, struct cc_err *err);

#endif

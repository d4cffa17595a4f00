/* What the commands that change objects share: write each one, wait for each one, print the results. */
#ifndef KC_CLUSTER_APPLY_H
#define KC_CLUSTER_APPLY_H

#include "cluster/context.h"
#include "cluster/wait.h"

/* The change of one object. */
struct kc_change {
    struct kc_app *app;
    const void *ctx;     /* of its kind */
    const char *name;    /* from the command line; the write may replace it by the name of the object that it wrote */
    const char *type;    /* the write may replace that of the kind */
    const char *result;  /* set by the write: "is being suspended" */
    json_t *object;      /* set by the write: the API server's response. kc_apply releases it */
    int64_t generation;  /* of that object */
    const char *outcome; /* set by the write before it sends: how the request continues, and how to undo it; or NULL */
    bool is_deferred;    /* set by the write: it takes effect later, so the wait ends when the operator has seen it */
    size_t index;        /* among the names */
    bool has_failed;
};

struct kc_change_kind {
    const struct cc_kube_resource *resource;
    const char *type; /* printed before the name: "cocoonset.cocoonset.cocoonstack.io" */
    CC_YIELDS int (*write)(struct kc_change *change, struct cc_err *err);
    kc_probe_fn probe; /* its ctx is the kc_change */
    const void *ctx;   /* the command's own data for both; borrowed, may be NULL */
};

/* All objects are written before the first is waited for, and --timeout covers all of them. A failure does not stop the
 * others: the last error is returned, and earlier ones are printed on app->progress. So is the outcome of each change
 * that is left unfinished by an interrupt, a timeout or a lost connection. */
CC_YIELDS CC_MUST_USE int kc_apply(struct kc_app *app, const struct kc_change_kind *kind, const char *const *names,
                                   size_t count, struct cc_err *err);

#endif

/* The wait of a command: polls until a probe reports that the change is complete, and prints the progress. */
#ifndef KC_CLUSTER_WAIT_H
#define KC_CLUSTER_WAIT_H

#include "api/pod.h"
#include "cluster/context.h"

#define KC_WAIT_POLL_MS 1000 /* the longest interval */
#define KC_WAIT_LOST_MAX 30  /* probes in a row that may fail: an API server that restarts is waited for */
/* A node prepares an image for this long, and some stages have no figures. */
#define KC_WAIT_STAGE_MS INT64_C(3600000)

struct kc_progress {
    bool is_done;
    bool is_slow;      /* set for the probe: the wait has lasted long enough for details that cost further requests */
    uint64_t download; /* a hash of what nodes report of the images and snapshots that they fetch; 0 = nothing */
    char text[400];    /* "demo: Suspending, 1/3 ready" */
};
/* Appends what the pod's node reports of a transfer of its snapshot or its image, if anything. */
void kc_progress_add_transfer(struct kc_progress *progress, const struct cc_pod *pod);
/* One poll. NOT_FOUND, DENIED and INVALID end the wait, other errors are tried again. */
typedef CC_YIELDS int (*kc_probe_fn)(void *ctx, struct kc_progress *ret, struct cc_err *err);

/* TIMEOUT with the last progress once --timeout has passed since `start`. It probes at least once, and then at
 * intervals of a twelfth of the time that it has waited.
 *
 * The default timeout starts again while a node reports a download, unless that report has stayed the same for
 * KC_WAIT_STAGE_MS. A command that timed out would delete its sandbox, and the next one would start from nothing. */
CC_YIELDS CC_MUST_USE int kc_wait(struct kc_app *app, struct cc_mono start, kc_probe_fn probe, void *ctx,
                                  struct cc_err *err);

#endif

/* The wait for a new set. The ctx of the probe is the kc_change that has created it. */
#ifndef KC_CLUSTER_START_PROGRESS_H
#define KC_CLUSTER_START_PROGRESS_H

#include "cluster/apply.h"

/* Done when the set runs, with its variables and credentials. It then prints the operator's warning about a copy, and
 * the time limit that a fork has inherited. INVALID if the set has failed. */
CC_YIELDS int kc_start_probe(void *ctx, struct kc_progress *ret, struct cc_err *err);
/* Returns rc, the result of a copy's creation. If the cluster refused it for being too old, the error then says so. */
int kc_copy_explain(int rc, struct cc_err *err);

#endif

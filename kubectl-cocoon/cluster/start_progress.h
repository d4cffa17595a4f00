/* The wait for a new set. The ctx of the probe is the kc_change that has created it. */
#ifndef KC_CLUSTER_START_PROGRESS_H
#define KC_CLUSTER_START_PROGRESS_H

#include "cluster/apply.h"

/* Done when the set runs, with its variables and credentials. It then prints the operator's warning about a copy, and
 * the time limit that a fork has inherited. INVALID if the set has failed. */
CC_YIELDS int kc_start_probe(void *ctx, struct kc_progress *ret, struct cc_err *err);

#define KC_CANNOT_COPY                                                                                                 \
    "the cluster would not give a copy its source's restrictions; it needs an operator and CRDs after 0.8.0"

#endif

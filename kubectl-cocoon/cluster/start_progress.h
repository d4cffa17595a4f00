/* The waits for a new set. The ctx of each probe is the kc_change that has created it. */
#ifndef KC_CLUSTER_START_PROGRESS_H
#define KC_CLUSTER_START_PROGRESS_H

#include "cluster/apply.h"

/* For a set that boots its image: done when it runs, with its variables and credentials. INVALID if it has failed. */
CC_YIELDS int kc_boot_probe(void *ctx, struct kc_progress *ret, struct cc_err *err);
/* The same for a set with spec.fromSnapshot. */
CC_YIELDS int kc_fork_probe(void *ctx, struct kc_progress *ret, struct cc_err *err);
/* Prints status.fork.warning of each set in that array of names, for which it waits up to 5 seconds in all. */
CC_YIELDS void kc_fork_print_warnings(struct kc_app *app, const json_t *names);

#endif

/* The steps of `snapshot` that `fork` shares. */
#ifndef KC_COMMANDS_TAKE_SNAPSHOT_H
#define KC_COMMANDS_TAKE_SNAPSHOT_H

#include "cluster/apply.h"

/* Creates CocoonSnapshot change->name of the command's first name, with its --ttl.
 * is_for_fork: it is temporary, and its capture may stay on the source's host. */
CC_YIELDS CC_MUST_USE int kc_snapshot_create(struct kc_change *change, bool is_for_fork, struct cc_err *err);
/* A kc_probe_fn for that kc_change: done when sets can start from it. */
CC_YIELDS int kc_snapshot_probe(void *ctx, struct kc_progress *ret, struct cc_err *err);

#endif

/* Finds what the forks of a snapshot inherit (meta/fork.h). */
#ifndef KC_COMMANDS_FORK_TEMPLATE_H
#define KC_COMMANDS_FORK_TEMPLATE_H

#include "cluster/named_snapshot.h"

/* *ret: the snapshot's status.forkTemplate. Checkpoints and the snapshots of older operators have none, so it is
 * derived from their set as it is now. The caller releases *ret, also after an error. UNAVAILABLE: the capture has not
 * begun. NOT_FOUND: no spec is known. */
CC_YIELDS CC_MUST_USE int kc_fork_template(struct kc_app *app, const struct kc_named_snapshot *snapshot, json_t **ret,
                                           struct cc_err *err);

#endif

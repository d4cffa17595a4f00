/* Deletes a set's discarded and replaced snapshots before their time to live has ended. Such a snapshot must name this
 * set by its UID, and stays if its time to live was removed, or if a set or a pool is going to start from it.
 *
 * Users' own snapshots, those of lost VMs, kept checkpoints and an earlier set's `latest` are never deleted early. */
#ifndef OP_COCOONSET_MEMORY_EARLY_EXPIRY_H
#define OP_COCOONSET_MEMORY_EARLY_EXPIRY_H

#include "cocoonset/pass/pass.h"

#define OP_REBOOT_SNAPSHOTS_MAX 3

/* All of them, if the set is being deleted and its policy keeps nothing. */
CC_YIELDS CC_MUST_USE int op_expire_with_set(struct op_pass *pass, struct cc_err *err);
/* Those of completed reboots, except for the newest OP_REBOOT_SNAPSHOTS_MAX. It must run before the next reboot begins,
 * which replaces the record of the last one. A failure is logged and retried, and delays no other step. */
CC_YIELDS void op_expire_earlier_reboots(struct op_pass *pass);

#endif

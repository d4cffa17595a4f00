/* Snapshots that the set is about to lose sight of, or that a CocoonHibernation leaves to it. */
#ifndef OP_COCOONSET_MEMORY_LEAVING_H
#define OP_COCOONSET_MEMORY_LEAVING_H

#include "cocoonset/pass/pass.h"

/* Stashes the VMs that the status still names although their pods are gone and the spec no longer asks for them. It
 * must precede every write of the status, which drops them. */
CC_YIELDS CC_MUST_USE int op_stash_unwanted(struct op_pass *pass, struct cc_err *err);

/* Updates the record for pods that are going or gone, and for a VM that a deleted CocoonHibernation was waking, which
 * waits for that. Writes nothing when there is nothing new. */
CC_YIELDS CC_MUST_USE int op_take_care_of_leaving(struct op_pass *pass, struct cc_err *err);

#endif

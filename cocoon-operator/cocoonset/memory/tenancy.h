/* The annotations by which a set's snapshots stay with their tenant when a namespace's name is used again
 * (meta/snapshot_owner.h). Without a cache of namespaces, none is written. */
#ifndef OP_COCOONSET_MEMORY_TENANCY_H
#define OP_COCOONSET_MEMORY_TENANCY_H

#include "cocoonset/pass/pass.h"

/* Gives the set its token, and binds each name in share-snapshots to the first namespace that has it. The changes are
 * added to *patch, which is created if it is NULL and there are any. */
void op_tenancy_patch(struct op_pass *pass, json_t **patch);
/* Call it for a set from a backup, before its snapshots are looked up. The original set may have taken over a snapshot
 * that has an earlier set's token. If the set's record has that snapshot's digest, the set gets that token too. */
CC_YIELDS CC_MUST_USE int op_tenancy_inherit(struct op_pass *pass, struct cc_err *err);

#endif

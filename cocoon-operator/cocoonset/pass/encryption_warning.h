/* Tells a set's user what encryption does not do. Both do nothing unless it is required. */
#ifndef OP_COCOONSET_PASS_ENCRYPTION_WARNING_H
#define OP_COCOONSET_PASS_ENCRYPTION_WARNING_H

#include "cocoonset/pass/pass.h"

/* Event SnapshotNotShared (Warning, CocoonSet): Encryption is on, and the set asks to share its snapshots. */
#define OP_EVENT_SNAPSHOT_NOT_SHARED "SnapshotNotShared"

/* Names a pod whose node saves in plain text, at most once in ten minutes. */
CC_YIELDS void op_warn_of_plain_nodes(struct op_pass *pass);
/* pod: the metadata of one that is about to get the set's annotations; NULL for a new one. */
void op_warn_of_sharing(struct op_pass *pass, const struct cc_object_meta *pod);

#endif

/* The guests that nodes have saved before they removed them (meta/discarded.h). Each gets a CocoonSnapshot with a time
 * to live, whose deletion also deletes the node's tag. That tag keeps the guest meanwhile, so no new pod waits for the
 * copy. If the node has not saved a guest whose pod was deleted, its base is copied to that tag.
 *
 * A fork of such a snapshot gets the guest's own size, command and probe. The rest of the spec, with the network
 * rules, is the set's present one, or after its deletion the one from the time of the discard. If the operator has
 * restarted since the pod went away, the fork gets the set's present command instead. */
#ifndef OP_COCOONSET_MEMORY_DISCARDS_H
#define OP_COCOONSET_MEMORY_DISCARDS_H

#include "cocoonset/pass/pass.h"

/* For each running guest in pass->guests whose pod has gone. It must precede the steps that drop or replace such an
 * entry. A pod that is still terminating, or whose tag could not be handled, is added to pass->postponed_pods; the
 * error is left in pass->discard_failure. Entries of slots that have left the spec are removed, and *ret_store is then
 * set. */
CC_YIELDS void op_discards_observe(struct op_pass *pass, bool *ret_store);
/* For such a guest that has been marked as deleted since op_discards_observe. Does nothing for any other. */
CC_YIELDS CC_MUST_USE int op_discards_keep_deleted(struct op_pass *pass, const char *pod_name, struct cc_err *err);
/* "; ..." with the command that brings that pod's last guest back, or "". Valid until the reconcile ends. */
const char *op_discards_note(const struct op_pass *pass, const char *pod_name);
/* For a set that is being deleted, has no pods, and keeps the :latest of that VM. Keeps what is still missing. */
CC_YIELDS CC_MUST_USE int op_discards_end(struct op_pass *pass, const char *vm_name, struct cc_err *err);

#endif

/* A CocoonHibernation deletes the snapshot of a VM that has resumed. A removal of :hibernate by name that times out may
 * hit the next snapshot, so the object carries OP_KEY_PENDING_TAG_WRITE from before that request until its response. */
#ifndef OP_HIBERNATION_COLLECT_H
#define OP_HIBERNATION_COLLECT_H

#include "hibernation/pass.h"
#include "store/collect.h"

/* op_collect_guest, under the VM's lock. It may replace pass->hibernation. *ret_waits, also with an error: a
 * CocoonSnapshot is copying a pin, or a removal may still arrive. */
CC_YIELDS CC_MUST_USE int op_hibernation_collect(struct op_hibernation_pass *pass, struct op_collection *of,
                                                 bool *ret_waits, struct cc_err *err);
/* At the start of a reconcile: removes a mark that has stood for late_write_ms. Until then *ret_wait_ms is above 0. */
CC_YIELDS CC_MUST_USE int op_hibernation_await_removal(struct op_hibernation_pass *pass, int64_t *ret_wait_ms,
                                                       struct cc_err *err);
/* The set of pass->pod, or one of that pod's CocoonHibernations, is marked. */
bool op_hibernation_is_removal_pending(struct op_hibernation_pass *pass);

#endif

/* One reconcile of a CocoonSet: observe, handle the requests of the spec, decide and act for each guest. */
#ifndef OP_COCOONSET_RECONCILE_H
#define OP_COCOONSET_RECONCILE_H

#include "cocoonset/pass/pass.h"
#include "kube/work_queue.h"

/* key: "namespace/name". */
CC_YIELDS CC_MUST_USE int op_cocoonset_reconcile(struct op_cocoonset *controller, const char *key,
                                                 struct cc_reconcile_result *ret, struct cc_err *err);

#endif

/* Lists a set's pods where a cache that lags would mislead. */
#ifndef OP_COCOONSET_PASS_LIVE_PODS_H
#define OP_COCOONSET_PASS_LIVE_PODS_H

#include "cocoonset/pass/pass.h"

/* Owned pods as the API server has them, terminating ones included; the caller calls op_pods_done. One LIST, unless the
 * cache is known to be complete. ret_ownerless_vms, which may be NULL, gets the VM names of pods that have the set's
 * label and no controller. */
CC_YIELDS CC_MUST_USE int op_list_live_pods(struct op_pass *pass, struct op_pods *ret,
                                            struct cc_strlist *ret_ownerless_vms, struct cc_err *err);

#endif

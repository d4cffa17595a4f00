/* A discarded CocoonSnapshot may be copying a pin, which must stay until it has finished. */
#ifndef OP_PODS_PENDING_COPIES_H
#define OP_PODS_PENDING_COPIES_H

#include "base/strmap.h"
#include "kube/client.h"

/* Whether one of those VMs has such a copy. One LIST past the cache. */
CC_YIELDS CC_MUST_USE int op_has_pending_copy(const struct cc_kube *kube, const char *namespace,
                                              const struct cc_strlist *vm_names, bool *ret, struct cc_err *err);

#endif

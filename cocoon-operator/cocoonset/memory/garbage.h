/* When a set's snapshots are handed to store/collect.h. */
#ifndef OP_COCOONSET_MEMORY_GARBAGE_H
#define OP_COCOONSET_MEMORY_GARBAGE_H

#include "cocoonset/pass/pass.h"
#include "guest/source.h"
#include "store/collect.h"

struct op_collection op_garbage_of(struct op_pass *pass, const char *vm_name);
/* Warns if the registry could not free the storage. */
void op_garbage_report(struct op_pass *pass, const struct op_collection *done);
/* The snapshot that this pod has resumed. *ret_is_gone false: the API server does not show its VM running. */
CC_YIELDS CC_MUST_USE int op_collect_resumed(struct op_pass *pass, const struct cc_pod *pod, bool *ret_is_gone,
                                             struct cc_err *err);
/* All pins but that of `digest`: the guest was hibernated again before its earlier snapshot was collected. */
CC_YIELDS CC_MUST_USE int op_collect_earlier_pins(struct op_pass *pass, const char *pod_name, const char *vm_name,
                                                  const char *digest, struct cc_err *err);
/* A snapshot that no pod is to resume, once a CocoonSnapshot has a copy; the loss is recorded. *ret_is_gone false: not
 * yet. image: of the next pod. Safe from concurrent creates. */
CC_YIELDS CC_MUST_USE int op_collect_discarded(struct op_pass *pass, const char *pod_name, const char *image,
                                               const struct op_choice *choice, bool *ret_is_gone, struct cc_err *err);

#endif

/* Keeps a new set from getting the snapshots of an earlier namespace of the same name (store/namespaces.h). */
#ifndef OP_COCOONSET_PASS_NEW_SETS_H
#define OP_COCOONSET_PASS_NEW_SETS_H

#include "cocoonset/pass/pass.h"

/* Before the caches start. */
void op_new_sets_add_index(struct op_cocoonset *controller);
/* Call it before each pass, which must not run after an error. The errors are those of op_namespace_confirm. */
CC_YIELDS CC_MUST_USE int op_new_sets_confirm_namespace(struct op_cocoonset *controller, const struct cc_cocoonset *set,
                                                        struct cc_err *err);

#endif

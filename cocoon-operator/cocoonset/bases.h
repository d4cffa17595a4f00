/* The bases of incremental snapshots, which nodes write and which go with their set. */
#ifndef OP_COCOONSET_BASES_H
#define OP_COCOONSET_BASES_H

#include "cocoonset/pass.h"

/* Deletes the VM's own base, that of a main's forks, and unless keeps_latest that of its `:latest`. A tag of another
 * owner or kind stays. After an error the finalizer must stay, since a base holds a guest's memory. */
CC_YIELDS CC_MUST_USE int op_drop_bases(struct op_pass *pass, const char *vm_name, bool keeps_latest,
                                        struct cc_err *err);

#endif

/* Turns at one VM, of both controllers: who drops the snapshot of a VM that is awake, and who asks it to sleep. A
 * registry may take seconds to carry a deletion out, and by then the tag must not be that of the next sleep. */
#ifndef OP_PODS_VM_LOCKS_H
#define OP_PODS_VM_LOCKS_H

#include <stdint.h>

#include "aio/sync.h"

#define OP_VM_LOCKS 64

struct op_vm_locks {
    uint64_t seed;
    struct cc_mutex locks[OP_VM_LOCKS]; /* by hash of the VM name; a collision only costs time */
};
void op_vm_locks_init(struct op_vm_locks *locks);
struct cc_mutex *op_vm_lock_of(struct op_vm_locks *locks, const char *vm_name);

#endif

#include "pods/vm_locks.h"

#include "aio/loop.h"
#include "base/text.h"

void op_vm_locks_init(struct op_vm_locks *locks) {
    *locks = (struct op_vm_locks){.seed = cc_random()};
}

struct cc_mutex *op_vm_lock_of(struct op_vm_locks *locks, const char *vm_name) {
    uint64_t hash = cc_text_hash(vm_name, locks->seed);
    return &locks->locks[(hash ^ (hash >> 32)) % OP_VM_LOCKS];
}

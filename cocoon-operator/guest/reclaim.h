/* The only code that changes a set's reclaim record: one state for each VM, and one function that moves it. The stored
 * form is the lists of meta/records.h, which older operators and the Go one read and write too. Pure. */
#ifndef OP_GUEST_RECLAIM_H
#define OP_GUEST_RECLAIM_H

#include "meta/records.h"

/* In every state but the first the VM may have a `:hibernate` tag, which is deleted once the VM runs again. */
enum op_vm_state {
    OP_VM_UNRECORDED,
    OP_VM_RECORDED,
    OP_VM_SUSPENDED,         /* hibernated by a suspend that has not ended */
    OP_VM_RESTORE,           /* its next pod resumes from the snapshot */
    OP_VM_SUSPENDED_RESTORE, /* both */
    OP_VM_DISCARD,           /* a user has given the snapshot up: it is deleted before the next pod is created */
    OP_VM_STATE_COUNT,
};

enum op_vm_change {
    OP_VM_NO_CHANGE,
    OP_VM_ON_SNAPSHOT,    /* it has a snapshot, or is about to get one */
    OP_VM_ON_SUSPEND,     /* its set hibernates it */
    OP_VM_ON_POD_GONE,    /* its pod has gone or is going, and the guest is to return */
    OP_VM_ON_UNSUSPENDED, /* every pod of the set has been asked to resume */
    OP_VM_ON_DISCARD,
    OP_VM_ON_DISCARD_CANCELLED,
    OP_VM_ON_TAG_GONE,
    OP_VM_CHANGE_COUNT,
};

enum op_vm_state op_reclaim_state(const struct cc_reclaim_record *record, const char *vm_name);
bool op_reclaim_has(const struct cc_reclaim_record *record, const char *vm_name); /* not UNRECORDED */
bool op_reclaim_is_suspended(const struct cc_reclaim_record *record, const char *vm_name);
bool op_reclaim_needs_restore(const struct cc_reclaim_record *record, const char *vm_name);
bool op_reclaim_has_suspended(const struct cc_reclaim_record *record); /* any VM */

/* Changes the record in memory; the caller stores it. The name is copied into the arena. True when the state changed.
 * Only OP_VM_ON_TAG_GONE removes an item of record->vms, so the others may be called while that list is iterated. */
bool op_reclaim_apply(struct cc_reclaim_record *record, const char *vm_name, enum op_vm_change change,
                      struct cc_arena *arena);
/* OP_VM_ON_UNSUSPENDED for every VM. */
void op_reclaim_end_suspend(struct cc_reclaim_record *record, struct cc_arena *arena);

#endif

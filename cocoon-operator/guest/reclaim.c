#include "guest/reclaim.h"

#include "meta/reclaim_index.h"

static enum op_vm_state state_of(bool is_suspended, bool needs_restore) {
    if (is_suspended)
        return needs_restore ? OP_VM_SUSPENDED_RESTORE : OP_VM_SUSPENDED;
    return needs_restore ? OP_VM_RESTORE : OP_VM_RECORDED;
}

static bool is_suspended(enum op_vm_state state) {
    return state == OP_VM_SUSPENDED || state == OP_VM_SUSPENDED_RESTORE;
}

static bool needs_restore(enum op_vm_state state) {
    return state == OP_VM_RESTORE || state == OP_VM_SUSPENDED_RESTORE;
}

/* A discard is the user's decision: only its cancellation or the deletion of the tag ends it. */
static enum op_vm_state next_state(enum op_vm_state state, enum op_vm_change change) {
    switch (change) {
    case OP_VM_ON_SNAPSHOT:
        return state == OP_VM_UNRECORDED ? OP_VM_RECORDED : state;
    case OP_VM_ON_SUSPEND:
        return state == OP_VM_DISCARD ? state : state_of(true, needs_restore(state));
    case OP_VM_ON_POD_GONE:
        return state == OP_VM_DISCARD ? state : state_of(is_suspended(state), true);
    case OP_VM_ON_UNSUSPENDED:
        return is_suspended(state) ? state_of(false, needs_restore(state)) : state;
    case OP_VM_ON_DISCARD:
        return OP_VM_DISCARD;
    case OP_VM_ON_DISCARD_CANCELLED:
        return state == OP_VM_DISCARD ? OP_VM_RECORDED : state;
    case OP_VM_ON_TAG_GONE:
        return OP_VM_UNRECORDED;
    case OP_VM_NO_CHANGE:
    case OP_VM_CHANGE_COUNT:
        break;
    }
    return state;
}

enum op_vm_state op_reclaim_state(const struct cc_reclaim_record *record, const char *vm_name) {
    if (cc_reclaim_list_has(record, &record->discard, vm_name))
        return OP_VM_DISCARD;
    enum op_vm_state state = state_of(cc_reclaim_list_has(record, &record->suspended, vm_name),
                                      cc_reclaim_list_has(record, &record->restore, vm_name));
    return state != OP_VM_RECORDED || cc_reclaim_list_has(record, &record->vms, vm_name) ? state : OP_VM_UNRECORDED;
}

bool op_reclaim_has(const struct cc_reclaim_record *record, const char *vm_name) {
    return op_reclaim_state(record, vm_name) != OP_VM_UNRECORDED;
}

bool op_reclaim_is_suspended(const struct cc_reclaim_record *record, const char *vm_name) {
    return is_suspended(op_reclaim_state(record, vm_name));
}

bool op_reclaim_needs_restore(const struct cc_reclaim_record *record, const char *vm_name) {
    return needs_restore(op_reclaim_state(record, vm_name));
}

bool op_reclaim_has_suspended(const struct cc_reclaim_record *record) {
    return record->suspended.count > 0;
}

static void list(struct cc_reclaim_record *record, struct cc_strlist *names, const char *vm_name, bool is_listed,
                 struct cc_arena *arena) {
    if (!is_listed)
        cc_reclaim_list_remove(record, names, vm_name);
    else
        cc_reclaim_list_add(record, names, vm_name, arena);
}

bool op_reclaim_apply(struct cc_reclaim_record *record, const char *vm_name, enum op_vm_change change,
                      struct cc_arena *arena) {
    enum op_vm_state before = op_reclaim_state(record, vm_name);
    enum op_vm_state after = next_state(before, change);
    list(record, &record->vms, vm_name, after != OP_VM_UNRECORDED, arena);
    list(record, &record->suspended, vm_name, is_suspended(after), arena);
    list(record, &record->restore, vm_name, needs_restore(after), arena);
    list(record, &record->discard, vm_name, after == OP_VM_DISCARD, arena);
    return after != before;
}

void op_reclaim_end_suspend(struct cc_reclaim_record *record, struct cc_arena *arena) {
    while (record->suspended.count > 0)
        op_reclaim_apply(record, record->suspended.items[record->suspended.count - 1], OP_VM_ON_UNSUSPENDED, arena);
}

#include "guest/saved_states.h"

#include <string.h>

#include "base/text.h"

bool op_guest_may_resume_any_state(const struct cc_guest_status *guest) {
    return guest->is_host_lost && !guest->hibernated && !cc_text_is_empty(guest->vm_id) && !op_guest_is_given_up(guest);
}

bool op_guest_is_given_up(const struct cc_guest_status *guest) {
    return cc_text_starts_with(cc_text_or(guest->snapshot, ""), OP_SNAPSHOT_GIVEN_UP);
}

bool op_guest_is_deleted(const struct cc_guest_status *guest) {
    return cc_text_starts_with(cc_text_or(guest->snapshot, ""), OP_SNAPSHOT_DELETED);
}

struct cc_guest_status op_guest_as_lost(const struct cc_guest_status *guest) {
    struct cc_guest_status lost = *guest;

    lost.is_host_lost = true;
    if (op_guest_is_deleted(guest))
        lost.snapshot += strlen(OP_SNAPSHOT_DELETED);
    return lost;
}

/* Releases up to 0.7.0 name no VM in a manifest. While the entry has a digest, the pod has had no other guest since
 * that epoch. */
static bool follows_origin(const struct op_saved_state *base, const struct cc_guest_status *guest,
                           const struct cc_memory_id *origin) {
    return *origin->digest && base->position.stage == CC_STAGE_RUNNING &&
           cc_text_equal(base->position.pod_uid, guest->pod_uid) &&
           cc_epoch_compare(base->position.epoch, origin->epoch) >= 0;
}

/* A VM's id outlasts a cold boot, which keeps the guest's files. A rollback, a fresh boot and a new set each start
 * another VM. The VM id of a user's copy comes from an annotation that users can write, so it proves nothing. */
static enum op_state_age age_of(const struct op_saved_state *state, const struct cc_guest_status *guest) {
    struct cc_memory_id origin = cc_memory_id_parse(guest->snapshot);
    bool names_lost_vm = !guest->hibernated && *state->vm_id && cc_text_equal(state->vm_id, guest->vm_id);

    if (state->kind == OP_STATE_CHECKPOINT)
        return !names_lost_vm ? OP_STATE_OF_EARLIER_VM : state->is_copy ? OP_STATE_ORIGIN : OP_STATE_OF_LOST_VM;
    if (!op_guest_may_resume_any_state(guest))
        return OP_STATE_FOREIGN;
    /* A cancelled hibernate restores the same VM, so the recorded snapshot may be newer than other saves of it. */
    if (names_lost_vm && !state->is_copy)
        return OP_STATE_OF_LOST_VM;
    if (state->kind == OP_STATE_BASE && cc_text_equal(state->digest, origin.digest))
        return OP_STATE_ORIGIN;
    return !*state->vm_id && !state->is_copy && follows_origin(state, guest, &origin) ? OP_STATE_OF_LOST_VM
                                                                                      : OP_STATE_FOREIGN;
}

/* Times are compared only between states of the lost VM, so they come from one host's clock. */
static bool is_newer(const struct op_saved_state *left, const struct op_saved_state *right) {
    if (left->age != right->age)
        return left->age > right->age;
    if (left->kind == OP_STATE_CHECKPOINT && right->kind == OP_STATE_CHECKPOINT)
        return left->number > right->number;
    if (left->age == OP_STATE_OF_LOST_VM && left->saved.ns != right->saved.ns)
        return left->saved.ns > right->saved.ns;
    if (left->age == OP_STATE_OF_LOST_VM && left->is_last_upload != right->is_last_upload)
        return left->is_last_upload;
    return left->kind > right->kind;
}

/* The CocoonSnapshot stands for both, because a message can name it. */
static void merge_base(struct op_saved_state *base, struct op_saved_state *states, size_t count) {
    base->is_last_upload = true;
    for (size_t i = 0; i < count; i++) {
        if (states[i].kind == OP_STATE_BASE || states[i].age != OP_STATE_OF_LOST_VM ||
            !cc_text_equal(states[i].tag, base->tag))
            continue;
        states[i].is_last_upload = true;
        base->age = OP_STATE_FOREIGN;
    }
}

/* An insertion sort keeps the checkpoints in the order of their numbers, even if the host's clock was set back. */
size_t op_saved_states_sort(const struct cc_guest_status *guest, struct op_saved_state *states, size_t count) {
    size_t kept = 0;

    for (size_t i = 0; i < count; i++)
        states[i].age = age_of(&states[i], guest);
    for (size_t i = 0; i < count; i++)
        if (states[i].kind == OP_STATE_BASE)
            merge_base(&states[i], states, count);
    for (size_t i = 0; i < count; i++) {
        const struct op_saved_state state = states[i];
        size_t at = kept;

        if (state.age == OP_STATE_FOREIGN)
            continue;
        for (; at > 0 && is_newer(&state, &states[at - 1]); at--)
            states[at] = states[at - 1];
        states[at] = state;
        kept++;
    }
    return kept;
}

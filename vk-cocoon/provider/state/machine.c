#include "provider/state/machine.h"

bool vk_phase_is_failed(enum vk_phase phase) {
    return phase >= VK_PHASE_FAILED_OPERATION;
}

/* Left in such a phase, a guest that runs would never be reported ready. The other two failures have a timer. */
static bool needs_recovery(const struct vk_state *state) {
    return state->step == VK_STEP_NONE && state->phase != VK_PHASE_READY && state->phase != VK_PHASE_FAILED_VM;
}

static enum vk_action towards_hibernated(const struct vk_state *state, enum vk_pod_event observed) {
    if (state->vm == VK_VM_NONE)
        return state->phase == VK_PHASE_HIBERNATED ? VK_ACTION_ECHO : VK_ACTION_FIND_SNAPSHOT;
    if (observed == VK_ON_RESTART)
        return VK_ACTION_RESUME_HIBERNATE;
    return observed == VK_ON_RETRY || state->vm == VK_VM_SAVED ? VK_ACTION_RETRY_HIBERNATE : VK_ACTION_HIBERNATE;
}

static enum vk_action towards_running(const struct vk_state *state, enum vk_pod_event observed) {
    if (state->vm == VK_VM_NONE)
        return VK_ACTION_WAKE;
    if (state->vm == VK_VM_SAVED)
        return VK_ACTION_UNDO_HIBERNATE;
    /* A `ready` beside an unfinished setup is that of an earlier VM. */
    if (observed == VK_ON_RESTART &&
        (state->phase != VK_PHASE_READY || state->setup == VK_SETUP_PENDING || state->setup == VK_SETUP_FAILED))
        return VK_ACTION_RESUME_SETUP;
    return needs_recovery(state) ? VK_ACTION_RECOVER : VK_ACTION_ECHO;
}

static enum vk_action without_hibernation(const struct vk_state *state, enum vk_goal goal, enum vk_pod_event observed) {
    if (goal == VK_GOAL_HIBERNATE)
        return observed == VK_ON_RESTART && vk_phase_is_failed(state->phase) ? VK_ACTION_ECHO
                                                                             : VK_ACTION_REFUSE_HIBERNATE;
    return state->vm != VK_VM_NONE && needs_recovery(state) ? VK_ACTION_RECOVER : VK_ACTION_ECHO;
}

static enum vk_action reconcile(const struct vk_state *state, struct vk_desired desired, enum vk_pod_event observed) {
    if (desired.control == VK_CONTROL_NONE || desired.goal == VK_GOAL_TERMINATE || state->deletion != VK_DELETION_NONE)
        return VK_ACTION_ECHO;
    if (desired.control == VK_CONTROL_RUN_ONLY)
        return without_hibernation(state, desired.goal, observed);
    /* Also when the pod is to run: what a remove has left of the VM is not the guest. */
    if (state->vm == VK_VM_REMOVING)
        return VK_ACTION_FINISH_HIBERNATE;
    return desired.goal == VK_GOAL_HIBERNATE ? towards_hibernated(state, observed) : towards_running(state, observed);
}

/* A VM that a hibernate or a delete takes down has not exited: that operation finds out what became of it. */
static enum vk_action check(const struct vk_state *state, struct vk_desired desired, enum vk_pod_event observed) {
    if (state->vm != VK_VM_UP || state->deletion != VK_DELETION_NONE || desired.control == VK_CONTROL_NONE)
        return VK_ACTION_NONE;
    /* The cocoon CLI's events are not about such a guest, even if they carry its name. */
    if (desired.control == VK_CONTROL_RUN_ONLY)
        return observed == VK_ON_VM_EXIT ? VK_ACTION_NONE : VK_ACTION_REPAIR;
    return desired.goal == VK_GOAL_HIBERNATE ? VK_ACTION_NONE : VK_ACTION_CHECK_VM;
}

static bool stays_ready(const struct vk_state *state, struct vk_desired desired) {
    return state->vm == VK_VM_UP && state->phase == VK_PHASE_READY && state->deletion == VK_DELETION_NONE &&
           desired.goal == VK_GOAL_RUN;
}

enum vk_action vk_next_action(const struct vk_state *state, struct vk_desired desired, enum vk_pod_event observed) {
    switch (observed) {
    case VK_ON_ADOPT:
        return VK_ACTION_ADOPT;
    case VK_ON_CREATE:
        return VK_ACTION_CREATE;
    case VK_ON_DELETE:
        return VK_ACTION_DELETE;
    case VK_ON_SHUTDOWN:
        return VK_ACTION_SAVE_FOR_SHUTDOWN;
    case VK_ON_ECHO:
        return VK_ACTION_ECHO;
    case VK_ON_RESTART:
    case VK_ON_UPDATE:
    case VK_ON_RETRY:
        return reconcile(state, desired, observed);
    case VK_ON_VM_EXIT:
    case VK_ON_VM_SILENT:
    case VK_ON_RECHECK:
        return check(state, desired, observed);
    case VK_ON_STEP:
        if (state->step != VK_STEP_NONE && state->vm == VK_VM_UP && state->deletion == VK_DELETION_NONE &&
            desired.goal == VK_GOAL_RUN)
            return VK_ACTION_SET_UP;
        break;
    case VK_ON_ENVIRONMENT:
        if (stays_ready(state, desired) && desired.control == VK_CONTROL_FULL)
            return VK_ACTION_DELIVER_ENVIRONMENT;
        break;
    case VK_ON_COMMAND:
        if (stays_ready(state, desired) && desired.control != VK_CONTROL_NONE)
            return VK_ACTION_CHECK_COMMAND;
        break;
    case VK_ON_CAPTURE:
    case VK_ON_COPY:
        if (stays_ready(state, desired) && desired.control == VK_CONTROL_FULL)
            return observed == VK_ON_COPY ? VK_ACTION_COPY : VK_ACTION_CAPTURE;
        break;
    case VK_ON_COUNT:
        break;
    }
    return VK_ACTION_NONE;
}

static bool is_legal_vm_change(enum vk_vm_state before, enum vk_vm_state after) {
    if (before == VK_VM_NONE)
        return after == VK_VM_NONE || after == VK_VM_UP;
    /* SAVED would let a VM be restored in place although half of it may be removed. */
    return !(before == VK_VM_REMOVING && after == VK_VM_SAVED);
}

/* The operator deletes a snapshot on `ready` and a pod on `hibernated`, so each follows only from its own operation.
 * From NONE the phase is the one that an earlier process wrote. */
static bool is_legal_phase_change(enum vk_phase before, const struct vk_state *after) {
    if (before == after->phase || before == VK_PHASE_NONE)
        return true;
    if (after->phase == VK_PHASE_READY)
        return before == VK_PHASE_CREATING && after->vm == VK_VM_UP;
    if (after->phase == VK_PHASE_HIBERNATED)
        return before == VK_PHASE_HIBERNATING && after->vm == VK_VM_NONE;
    return true;
}

bool vk_transition_is_legal(const struct vk_state *before, const struct vk_state *after) {
    if (after->vm == VK_VM_NONE && (after->setup != VK_SETUP_NONE || after->step != VK_STEP_NONE))
        return false;
    if (after->step != VK_STEP_NONE && after->phase != VK_PHASE_CREATING && after->phase != VK_PHASE_FAILED_SETUP)
        return false;
    return is_legal_vm_change(before->vm, after->vm) && is_legal_phase_change(before->phase, after);
}

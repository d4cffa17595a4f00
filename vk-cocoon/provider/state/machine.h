/* The state machine of one pod: its states, its events, and the action that each combination calls for. Pure.
 * docs/internals/architecture.md has the diagram. */
#ifndef VK_PROVIDER_STATE_MACHINE_H
#define VK_PROVIDER_STATE_MACHINE_H

#include <stdbool.h>

enum vk_vm_state {
    VK_VM_NONE,
    VK_VM_UP,       /* bound to the pod and not stopped on purpose; if it is found down, it is started */
    VK_VM_SAVED,    /* a hibernate may have stopped it: `vm start` would cold-boot it over its snapshot */
    VK_VM_REMOVING, /* its snapshot is durable and is the guest; only `vm rm` is pending */
    VK_VM_STATE_COUNT,
};

/* The pod's lifecycle-state annotation, with the cause when that is `failed`. */
enum vk_phase {
    VK_PHASE_NONE,
    VK_PHASE_CREATING,
    VK_PHASE_READY,
    VK_PHASE_HIBERNATING,
    VK_PHASE_HIBERNATED,
    VK_PHASE_FAILED_OPERATION, /* a create, hibernate or wake */
    VK_PHASE_FAILED_VM,        /* the VM does not start, or its state is unknown */
    VK_PHASE_FAILED_SETUP,     /* a step towards ready ran out of time, and is being checked again */
    VK_PHASE_COUNT,
};

/* The post-clone setup of the VM. The last three are the values of the post-clone-state annotation. */
enum vk_setup {
    VK_SETUP_NONE,    /* not needed */
    VK_SETUP_UNKNOWN, /* the VM was found, and may have been booted, cloned or woken */
    VK_SETUP_PENDING,
    VK_SETUP_FAILED,
    VK_SETUP_DONE,
    VK_SETUP_COUNT,
};

/* The next step between a running VM and `ready`, in their order. */
enum vk_step {
    VK_STEP_NONE,
    VK_STEP_NIC,
    VK_STEP_CLASSIFY,
    VK_STEP_SCRIPT,
    VK_STEP_STATIC_ADDRESS,
    VK_STEP_AGENT,
    VK_STEP_LEASE,
    VK_STEP_ENVIRONMENT,
    VK_STEP_PROBE,
    VK_STEP_COUNT,
};

/* How far a delete has come that then failed. Only another delete continues from here. */
enum vk_deletion {
    VK_DELETION_NONE,
    VK_DELETION_VM,        /* the remove of the VM has begun: what is left of it is never started */
    VK_DELETION_SNAPSHOTS, /* the VM is gone, its local snapshots are not */
    VK_DELETION_COUNT,
};

struct vk_state {
    enum vk_vm_state vm;
    enum vk_phase phase;
    enum vk_setup setup;
    enum vk_step step;
    enum vk_deletion deletion;
};

/* HIBERNATE is also the goal of a pod that is hibernated by its eviction, until its delete completes. */
enum vk_goal { VK_GOAL_RUN, VK_GOAL_HIBERNATE, VK_GOAL_TERMINATE, VK_GOAL_COUNT };
/* What this node can do with the pod's kind of guest. */
enum vk_control { VK_CONTROL_FULL, VK_CONTROL_RUN_ONLY, VK_CONTROL_NONE, VK_CONTROL_COUNT };
struct vk_desired {
    enum vk_goal goal;
    enum vk_control control;
};

/* What the worker has observed. Of several pending events the first is handled first. */
enum vk_pod_event {
    VK_ON_ADOPT, /* startup found the pod */
    VK_ON_CREATE,
    VK_ON_DELETE,
    VK_ON_SHUTDOWN, /* the host is shutting down */
    VK_ON_RESTART,  /* startup is complete: work that the last process left may continue */
    VK_ON_UPDATE,
    VK_ON_ECHO,        /* an update with nothing but this daemon's own writes, while an operation waits for its turn */
    VK_ON_RETRY,       /* the delay after a failure has passed, or a push slot is free */
    VK_ON_VM_EXIT,     /* the host says that the VM stopped or vanished */
    VK_ON_VM_SILENT,   /* the guest does not answer its probe */
    VK_ON_RECHECK,     /* the delay after a check of the VM has passed */
    VK_ON_STEP,        /* the next step towards ready is due */
    VK_ON_ENVIRONMENT, /* the guest of a ready pod may lack its variables */
    VK_ON_COMMAND,     /* its command is to be started or checked */
    VK_ON_CAPTURE,     /* a snapshot of the running guest is requested, and may be due */
    VK_ON_COPY,        /* it is the guest's turn for a periodic copy */
    VK_ON_COUNT,
};

enum vk_action {
    VK_ACTION_NONE,
    VK_ACTION_ECHO, /* nothing to do but report the present phase for the pod's generation */
    VK_ACTION_ADOPT,
    VK_ACTION_CREATE,
    VK_ACTION_DELETE,
    VK_ACTION_SAVE_FOR_SHUTDOWN,
    VK_ACTION_HIBERNATE,
    VK_ACTION_RETRY_HIBERNATE,  /* finds out how far an earlier attempt came, and continues there */
    VK_ACTION_RESUME_HIBERNATE, /* the same for an attempt of the last process */
    VK_ACTION_FINISH_HIBERNATE, /* the pending `vm rm` */
    VK_ACTION_FIND_SNAPSHOT,    /* hibernation is requested and no VM is bound */
    VK_ACTION_UNDO_HIBERNATE,   /* a VM that may be stopped is to run */
    VK_ACTION_REFUSE_HIBERNATE,
    VK_ACTION_WAKE,
    VK_ACTION_RECOVER,      /* the VM is there and is to run, and the phase says otherwise */
    VK_ACTION_RESUME_SETUP, /* the last process did not get the VM ready */
    VK_ACTION_SET_UP,
    VK_ACTION_CHECK_VM,
    VK_ACTION_REPAIR, /* the check of a guest that the cocoon CLI does not run */
    VK_ACTION_DELIVER_ENVIRONMENT,
    VK_ACTION_CHECK_COMMAND,
    VK_ACTION_CAPTURE,
    VK_ACTION_COPY,
    VK_ACTION_COUNT,
};

enum vk_action vk_next_action(const struct vk_state *state, struct vk_desired desired, enum vk_pod_event observed);

bool vk_transition_is_legal(const struct vk_state *before, const struct vk_state *after);
bool vk_phase_is_failed(enum vk_phase phase);

#endif

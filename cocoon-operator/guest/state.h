/* The state of a guest, read from its pod in each reconcile and never stored. Pure. */
#ifndef OP_GUEST_STATE_H
#define OP_GUEST_STATE_H

#include "api/pod.h"

enum op_guest_state {
    OP_GUEST_ABSENT, /* no pod: new, released or lost, which guest/source.h tells apart */
    OP_GUEST_UNSCHEDULED,
    OP_GUEST_STARTING, /* its node boots or resumes it, or has failed to and retries */
    OP_GUEST_RUNNING,
    OP_GUEST_HIBERNATING,
    OP_GUEST_HIBERNATED,
    OP_GUEST_FAILED, /* the pod's phase is Failed, so no node works on it */
    OP_GUEST_TERMINATING,
};
enum op_guest_state op_guest_state_of(const struct cc_pod *pod); /* pod may be NULL */

bool op_pod_has_vm(const struct cc_pod *pod);
/* Since its last snapshot. A commit that arrives late clears the id of a VM that runs. */
bool op_pod_may_have_run(const struct cc_pod *pod);
/* Whether the pod is to boot a disk, and its node will still abandon that boot if the pod is deleted. */
bool op_pod_boot_is_pending(const struct cc_pod *pod);
/* For the last version of a pod that is gone. A node that was creating its VM may have ended before it published it. */
bool op_pod_left_without_running(const struct cc_pod *pod);
bool op_pod_is_marked_for_restore(const struct cc_pod *pod);
/* Whether or not hibernation is still requested: a node restores nothing before it has written another state. */
bool op_pod_reports_hibernated(const struct cc_pod *pod);

/* What has become of a pod's last VM. The report of a loss stays on the pod, also after a later VM has run there. */
enum op_last_vm {
    OP_LAST_VM_NONE, /* no id, and no report that applies: it is not created yet, or hibernated */
    OP_LAST_VM_PRESENT,
    OP_LAST_VM_VANISHED, /* unsaved */
    OP_LAST_VM_SAVED,    /* no id, and the report is of an earlier VM */
};
/* listed_id: of this pod in status.guests. With NULL, a SAVED one may pass for NONE or VANISHED. */
enum op_last_vm op_last_vm_of(const struct cc_pod *pod, const char *listed_id);
/* VANISHED, and its node may be neither saving nor booting another. */
bool op_pod_has_lost_guest(const struct cc_pod *pod);

enum op_save_state {
    OP_SAVE_NOT_NEEDED,
    OP_SAVE_PENDING,  /* its VM is not reported hibernated at that generation */
    OP_SAVE_REPORTED, /* its tag decides */
    OP_SAVE_NO_VM,    /* its VM was never created (plan/view.h), so it must have no tag */
};
/* Never OP_SAVE_NO_VM, which depends on the set too. */
enum op_save_state op_pod_save_state(const struct cc_pod *pod, int64_t generation);

#endif

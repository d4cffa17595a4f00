/* `status.fromSnapshot` has the phase `Replacing` from before the first pod until the guest is ready.
 *
 * While the set has no pod, the snapshot and the spec decide:
 * - If the spec and the Node allow it, the operator creates the main pod (`Cloning`). The pod has a required affinity
 *   for that node, `from-capture`, and `restore-from-hibernate`, so that an agent which ignores `from-capture` boots
 *   nothing.
 * - If the snapshot is `Ready`, it copies the snapshot as for any fork (`Copying`).
 * - If the snapshot has failed, the phase becomes `Failed` (`SnapshotFailed`).
 * - Otherwise it waits with the reason `Uploading`, for which the snapshot's controller sets `uploadRequested`.
 *
 * Once the set has a pod, that decides:
 * - If the pod is unschedulable or `Failed`, its VM has vanished, or its node has failed without a VM, the operator
 *   stores the reason `Uploading`, and then deletes that version of the pod.
 * - It waits while the node reports `VMUnknown` or `SnapshotUnknown`, the pod is terminating, or its create may still
 *   arrive.
 * - The phase becomes `Completed` (`Restored`) when the guest is ready, has a VM that is to be hibernated, or has a
 *   `:hibernate` of its own.
 *
 * The node uses `from-capture` only for a pod that has never had a VM, and whose VM name has no `:hibernate`. Such a
 * pod never boots, with or without the mark for a restore. The set's record has no entry for the guest until its first
 * hibernate, as for a guest that has booted. Its first push uses the `:base` of the source that the annotation names,
 * if that belongs to the pod's namespace. */
#include "cocoonset/requests/local_fork.h"

#include "base/text.h"
#include "cocoonset/act/create.h"
#include "cocoonset/pass/late_creates.h"
#include "cocoonset/pass/set_writes.h"
#include "meta/host_loss.h"
#include "meta/local_capture.h"
#include "meta/node_support.h"
#include "meta/pod_reason.h"
#include "meta/vm_spec.h"
#include "oci/reference.h"
#include "plan/waiting.h"
#include "pods/live.h"
#include "store/tags.h"

static const char *main_pod_name(struct op_pass *pass) {
    return cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena);
}

/* A node writes to the pod before each attempt, so the delete of an unchanged pod interrupts none. */
static bool is_refused(const struct cc_pod *pod) {
    enum cc_pod_reason reason = cc_pod_reason(pod);

    if (op_guest_state_of(pod) == OP_GUEST_UNSCHEDULED)
        return cc_pod_unschedulable(pod) != NULL;
    if (cc_pod_is_failed(pod) || op_pod_has_lost_guest(pod))
        return true;
    return cc_pod_is_lifecycle_failed(pod) && !op_pod_has_vm(pod) && !cc_wall_is_set(pod->start_time) &&
           reason != CC_POD_REASON_VM_UNKNOWN && reason != CC_POD_REASON_SNAPSHOT_UNKNOWN;
}

static enum op_local_fork state_of(const struct op_pass *pass, const struct cc_pod *pod) {
    /* A guest that never gets ready can still be suspended. */
    bool is_to_save = op_last_vm_of(pod, NULL) == OP_LAST_VM_PRESENT &&
                      (cc_cocoonset_is_suspended(pass->set) || cc_pod_is_hibernating(pod));

    if (cc_object_is_deleting(&pod->base.meta))
        return OP_LOCAL_FORK_STARTING;
    if (cc_pod_is_woken_at(pod, 0) || is_to_save || *cc_pod_memory(pod).digest || op_pod_reports_hibernated(pod))
        return OP_LOCAL_FORK_STARTED;
    return is_refused(pod) ? OP_LOCAL_FORK_REFUSED : OP_LOCAL_FORK_STARTING;
}

int op_local_fork_observe(struct op_pass *pass, enum op_local_fork *ret, const struct cc_pod **ret_pod,
                          struct cc_err *err) {
    const char *pod_name = main_pod_name(pass), *vm_name = op_pass_vm_name(pass, pod_name);
    struct cc_snapshot_owner owner = op_pass_owner(pass);
    enum op_tag_state tag = OP_TAG_ABSENT;
    int rc = op_pass_find_pod(pass, pod_name, true, ret_pod, err);

    if (*ret_pod && (!op_pod_is_owned(pass->set, *ret_pod) || !*cc_pod_annotation(*ret_pod, CC_KEY_FROM_CAPTURE)))
        return cc_err_set(err, CC_UNAVAILABLE, "pod %s exists and is not the set's; delete it to continue", pod_name);
    *ret = *ret_pod ? state_of(pass, *ret_pod) : OP_LOCAL_FORK_STARTING;
    if (rc != 0 || *ret_pod || op_late_create_is_pending(pass, pod_name, vm_name))
        return rc;
    /* An eviction has saved the guest. */
    rc = op_tag_probe(op_pass_registry(pass), &owner, vm_name, CC_TAG_HIBERNATE, &tag, err);
    *ret = tag == OP_TAG_OWN ? OP_LOCAL_FORK_STARTED : OP_LOCAL_FORK_ABSENT;
    return rc;
}

bool op_local_fork_shows_its_pod(struct op_pass *pass) {
    const struct cc_pod *pod = pass->pods.main ? pass->pods.main->pod : NULL;

    return pod && state_of(pass, pod) == OP_LOCAL_FORK_STARTING &&
           (op_pod_has_vm(pod) ||
            op_wait_find(pass->set, &pass->pods, cc_now_wall(), &pass->arena).kind == OP_WAIT_NODE);
}

int op_local_fork_is_possible(struct op_pass *pass, const struct op_seeds *seeds, bool *ret, struct cc_err *err) {
    const char *name = seeds->snapshot->status.local.node_name;
    const struct cc_object *object = NULL;

    *ret = !cc_cocoonset_is_suspended(pass->set) && cc_text_equal(seeds->items[0].pod_name, main_pod_name(pass)) &&
           cc_text_equal(cc_text_or(pass->set->node_name, name), name);
    int rc = *ret ? op_read_live(pass->controller->options.kube,
                                 &(struct cc_kube_ref){.resource = &cc_node_resource, .name = name}, &object, err)
                  : 0;
    const struct cc_node *node = cc_node_of(object);

    *ret = cc_node_is_supported(node) && cc_node_is_ready(node) && !node->unschedulable && !node->is_disrupted;
    cc_object_unref(object);
    return rc;
}

int op_local_fork_create(struct op_pass *pass, const struct op_seeds *seeds, struct cc_err *err) {
    struct op_creation main = {.pod_name = main_pod_name(pass), .capture = &seeds->snapshot->status};

    op_pass_recheck_after(pass, OP_MISSING_POD_MS);
    int rc = op_pass_confirm_set(pass, err);

    return rc != 0 ? rc : op_create_pods(pass, &main, 1, err);
}

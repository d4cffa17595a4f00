#include "cocoonset/carry_over.h"

#include "base/text.h"
#include "cocoonset/evictions.h"
#include "cocoonset/suspend.h"
#include "cocoonset/unsuspend.h"
#include "meta/pod_metadata.h"
#include "meta/vm_spec.h"
#include "oci/reference.h"

static bool has_no_guest(const struct cc_pod *pod) {
    return !cc_pod_is_managed(pod) || cc_pod_is_failed(pod) || cc_text_is_empty(pod->node_name);
}

/* NULL when the guest can be carried over. */
static const char *find_obstacle(const struct op_pass *pass, const struct cc_pod *pod, const char *field) {
    if (has_no_guest(pod) || (cc_pod_is_lifecycle_failed(pod) && !cc_pod_may_hold_guest(pod)))
        return NULL;
    if (!cc_os_can_hibernate(cc_pod_annotation(pod, CC_KEY_OS)))
        return "a macOS guest cannot be hibernated";
    if (!op_pass_registry(pass) && cc_text_equal(field, CC_DRIFT_REASON_POOL))
        return "without a registry its guest cannot leave its node";
    return NULL;
}

enum cc_drift op_pending_drift(struct op_pass *pass, const struct op_owned_pod *owned) {
    const char *field = "";
    enum cc_drift drift = op_drift_of(pass->set, owned, &field);
    const char *obstacle = drift == CC_DRIFT_POD ? find_obstacle(pass, owned->pod, field) : NULL;
    if (!obstacle)
        return drift;
    op_pass_wait_for(pass, OP_REASON_EDIT_NOT_APPLIED,
                     "pod %s keeps its old %s, because %s; delete the pod to apply the edit and boot a new guest",
                     owned->pod->base.meta.name, field, obstacle);
    return CC_DRIFT_NONE;
}

/* Of any generation: the node may be down, and it restores nothing before it has written another state. */
static bool is_hibernated(const struct cc_pod *pod) {
    return cc_pod_is_hibernating(pod) && !cc_object_is_deleting(&pod->base.meta) &&
           op_suspend_gate_step(pod, 0) == OP_GATE_PROBE;
}

/* The cache may show a hibernation that is over, so the pod is read live and only that version is deleted. */
CC_YIELDS static int delete_hibernated(struct op_pass *pass, struct op_owned_pod *owned, bool *ret_deleted,
                                       struct cc_err *err) {
    bool is_durable = true;
    bool is_present = false;
    int rc = 0;
    if (op_pass_registry(pass))
        rc = cc_registry_has_tag(op_pass_registry(pass), cc_pod_annotation(owned->pod, CC_KEY_VM_NAME),
                                 CC_TAG_HIBERNATE, &is_durable, err);
    if (rc == 0 && is_durable)
        rc = op_pass_read_pod(pass, owned, &is_present, err);
    if (rc != 0 || !is_present || !is_hibernated(owned->pod))
        return rc;
    rc = op_pass_keep_snapshot(pass, owned, err);
    if (rc != 0 || !is_hibernated(owned->pod))
        return rc;
    rc = op_pass_delete_pod_unchanged(pass, owned->pod, err);
    *ret_deleted = rc == 0;
    return rc;
}

CC_YIELDS static int carry_over(struct op_pass *pass, struct op_owned_pod *owned, struct op_rebuild_result *ret,
                                struct cc_err *err) {
    const char *field = "";
    op_drift_of(pass->set, owned, &field);
    op_pass_wait_for(pass, OP_REASON_REPLACING_POD,
                     "%s was edited: the guest of pod %s is hibernated, and resumes in a new pod", field,
                     owned->pod->base.meta.name);
    ret->wait_ms = OP_REQUEUE_WAIT_MS;
    /* A first boot that is under way ends in a guest or in a failure. */
    if (!cc_pod_may_hold_guest(owned->pod))
        return 0;
    /* A VM that has vanished never reports `hibernated`. Without the request its node brings up what is left of it.
     * A CocoonHibernation would put the request back at once, so the edit waits for that to end. */
    if (cc_pod_is_lifecycle_failed(owned->pod) && op_pod_reports_vm_gone(owned->pod))
        return op_is_cr_hibernated(pass, owned->pod->base.meta.name) ? 0
                                                                     : op_pass_hibernate_pod(pass, owned, false, err);
    if (op_pod_has_id_of_lost_vm(owned->pod))
        return 0; /* the node's attempt ends in a guest or in a failure */
    bool is_done = is_hibernated(owned->pod);
    int rc = is_done || !cc_pod_is_hibernating(owned->pod) ? op_pass_confirm_set(pass, err) : 0;
    if (rc == 0)
        rc = op_record_return(pass, owned, err);
    if (rc != 0)
        return rc;
    return is_done ? delete_hibernated(pass, owned, &ret->deleted, err) : op_pass_hibernate_pod(pass, owned, true, err);
}

/* The cache may not know that the pod has been bound and has booted. */
CC_YIELDS static int replace_empty(struct op_pass *pass, struct op_owned_pod *owned, struct op_rebuild_result *ret,
                                   struct cc_err *err) {
    bool is_present = false;
    int rc = op_pass_read_pod(pass, owned, &is_present, err);
    if (rc != 0 || !is_present || cc_object_is_deleting(&owned->pod->base.meta) || !has_no_guest(owned->pod))
        return rc;
    return op_rebuild_triage(pass, owned, false, ret, err);
}

int op_converge_pod(struct op_pass *pass, struct op_owned_pod *owned, struct op_rebuild_result *ret,
                    struct cc_err *err) {
    enum cc_drift drift = op_pending_drift(pass, owned);
    *ret = (struct op_rebuild_result){0};
    if (drift != CC_DRIFT_POD)
        return op_rebuild_triage(pass, owned, drift == CC_DRIFT_NONE, ret, err);
    if (has_no_guest(owned->pod))
        return replace_empty(pass, owned, ret, err);
    /* A pod that has failed without a guest is rebuilt as if nothing had been edited. */
    int rc = op_rebuild_triage(pass, owned, true, ret, err);
    if (rc != 0 || ret->deleted || ret->parked || ret->wait_ms > 0)
        return rc;
    rc = carry_over(pass, owned, ret, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "carry the guest of pod %s over", owned->pod->base.meta.name);
}

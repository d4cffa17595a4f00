#include "cocoonset/evictions.h"

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/losses.h"
#include "kube/patch.h"
#include "meta/pod_metadata.h"
#include "meta/vm_spec.h"

int op_record_return(struct op_pass *pass, const struct op_owned_pod *owned, struct cc_err *err) {
    op_pass_record(pass, cc_pod_annotation(owned->pod, CC_KEY_VM_NAME), OP_VM_ON_POD_GONE);
    int rc = op_pass_write_record(pass, err);
    if (rc == 0 && !op_pass_registry(pass) && owned->kind == OP_POD_MAIN && !cc_text_is_empty(owned->pod->node_name))
        rc = op_pass_annotate_set(pass, CC_KEY_HIBERNATED_ON_NODE, owned->pod->node_name, err);
    return rc;
}

/* A deletion of the tag from the guest's last resume holds the VM's lock. If it arrived after the node's push, it would
 * delete the guest. */
CC_YIELDS static int acknowledge(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    struct cc_mutex *lock =
        op_vm_lock_of(pass->controller->options.vm_locks, cc_pod_annotation(owned->pod, CC_KEY_VM_NAME));
    int rc = op_pass_confirm_set(pass, err);
    if (rc == 0)
        rc = op_record_return(pass, owned, err);
    /* Without a registry status.guests is the only place that names the node of a sub-agent or toolbox. */
    if (rc == 0 && !op_pass_registry(pass))
        rc = op_losses_store_evicted(pass, owned, err);
    if (rc == 0)
        rc = cc_mutex_lock(lock, err);
    if (rc != 0)
        return rc;
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(owned->pod->base.meta.uid);
    cc_patch_annotation(patch, CC_KEY_EVICTION_RECORDED, "true");
    cc_patch_annotation(patch, CC_KEY_KEEP_SNAPSHOT, "true");
    rc = op_pass_patch_pod(pass, owned, patch, "annotations", err);
    cc_mutex_unlock(lock);
    return rc;
}

/* Without a registry a guest that was recorded and then not saved would keep its next pod waiting for a snapshot. */
static bool is_to_be_recorded(const struct op_pass *pass, const struct cc_pod *pod) {
    return !cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_EVICTION_RECORDED) &&
           !cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_VM_NAME)) &&
           (op_pass_registry(pass) ||
            cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_HIBERNATED));
}

static void explain(struct op_pass *pass, const struct cc_pod *pod, bool is_movable) {
    op_pass_wait_for(pass, OP_REASON_EVICTING, "pod %s is being evicted from node %s; %s", pod->base.meta.name,
                     pod->node_name,
                     is_movable ? "its guest is hibernated first"
                                : "its guest cannot be hibernated and keeps running until spec.disruptionPolicy is "
                                  "set to discard");
}

CC_YIELDS static int handle(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    const struct cc_pod *pod = owned->pod;
    bool is_movable = cc_os_can_hibernate(cc_pod_annotation(pod, CC_KEY_OS));
    bool is_saved = cc_pod_is_hibernated_by_eviction(pod) &&
                    cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_HIBERNATED);
    /* A guest that is saved already holds nothing up, so no policy gives it up. */
    if (is_saved && is_movable && is_to_be_recorded(pass, pod)) {
        explain(pass, pod, is_movable);
        return acknowledge(pass, owned, err);
    }
    /* This is how a user lets go of a guest whose eviction cannot finish. */
    if (cc_text_equal(pass->set->disruption_policy, CC_DISRUPTION_DISCARD))
        return cc_pod_is_discarded_by_eviction(pod)
                   ? 0
                   : op_pass_annotate_pod(pass, owned, CC_KEY_DISRUPTION_POLICY, CC_DISRUPTION_DISCARD, err);
    if (cc_pod_is_discarded_by_eviction(pod))
        return op_pass_annotate_pod(pass, owned, CC_KEY_DISRUPTION_POLICY, CC_DISRUPTION_HIBERNATE, err);
    explain(pass, pod, is_movable);
    return is_movable && is_to_be_recorded(pass, pod) ? acknowledge(pass, owned, err) : 0;
}

int op_step_evictions(struct op_pass *pass, struct cc_err *err) {
    struct op_pods pods;
    struct cc_err failure = {0};
    int rc = 0;
    op_pass_all_pods(pass, &pods);
    for (size_t i = 0; i < pods.count && rc == 0; i++) {
        if (cc_pod_is_hibernated_by_eviction(pods.items[i].pod) || cc_pod_is_discarded_by_eviction(pods.items[i].pod))
            rc = handle(pass, &pods.items[i], &failure);
        if (rc == CC_NOT_FOUND)
            rc = 0; /* the eviction has finished */
    }
    op_pods_done(&pods);
    if (rc != 0 && err)
        *err = failure;
    return rc == 0 ? 0 : cc_err_wrap(err, "record an eviction");
}

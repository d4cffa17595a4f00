#include "hibernation/collect.h"
#include "hibernation/steps.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "store/collect.h"

/* The cache may lag behind a hibernation that somebody else asked for since, and then the tag is what that one has just
 * pushed: the pod is asked for past it. */
CC_YIELDS static int drop_tag(struct op_hibernation_pass *pass, const char *vm_name, struct cc_reconcile_result *ret,
                              struct cc_err *err) {
    struct op_collection of = {op_hibernation_registry(pass), .vm_name = vm_name, .pod = pass->pod,
                               .kube = pass->controller->options.kube, .pods = pass->controller->options.pods};
    if (!op_hibernation_owns_vm(pass, pass->pod->base.meta.name, pass->pod, vm_name)) {
        cc_log_warn("snapshot kept: the VM of that name is not known to be this pod's", CC_KV("vm", vm_name));
        return 0;
    }
    of.sets = pass->controller->options.sets;
    cc_snapshot_owner_of_pod(pass->pod, &of.user);
    bool waits;
    int rc = op_hibernation_collect(pass, &of, &waits, err);
    ret->requeue_after_ms = waits ? OP_HIBERNATION_POLL_MS : 0;
    if (rc == 0 && of.is_needed)
        cc_log_info("snapshot kept: the pod is not awake any more, or its set is being deleted", CC_KV("vm", vm_name));
    return rc == 0 ? 0 : cc_err_wrap(err, "delete hibernation snapshot %s", vm_name);
}

/* Such a set deletes the tag itself, once a checkpoint has a copy of it. */
static bool is_left_to_set(const struct op_hibernation_pass *pass, const char *vm_name) {
    const struct cc_object *set = cc_cache_get(pass->controller->options.sets, pass->pod->base.meta.namespace,
                                               cc_owner_set(&pass->pod->base.meta));
    bool is_left = set && cc_cocoonset_of(set)->checkpoints.interval_s > 0 &&
                   op_set_records(cc_cocoonset_of(set), vm_name) != OP_RECORDED_NOT;
    cc_object_unref(set);
    return is_left;
}

/* Active is durable before the tag goes, and a settled CR tries again on each of its passes until the tag is gone. */
CC_YIELDS static int finish(struct op_hibernation_pass *pass, bool settled, struct cc_reconcile_result *ret,
                            struct cc_err *err) {
    const char *vm_name = cc_arena_strdup(&pass->arena, cc_pod_annotation(pass->pod, CC_KEY_VM_NAME));
    if (!settled) {
        if (op_hibernation_announce(pass, OP_CR_ACTIVE, "ok"))
            op_hibernation_event(pass, CC_EVENT_NORMAL, OP_EVENT_WOKEN_ACTIVE, "pod %s/%s is running",
                                 op_hibernation_namespace(pass), pass->pod->base.meta.name);
        int rc = op_hibernation_set_phase(pass, OP_CR_ACTIVE, err);
        if (rc != 0)
            return rc;
    }
    return is_left_to_set(pass, vm_name) ? 0 : drop_tag(pass, vm_name, ret, err);
}

CC_YIELDS static int give_up(struct op_hibernation_pass *pass, struct cc_err *err) {
    if (op_hibernation_announce(pass, OP_CR_FAILED, "timeout"))
        op_hibernation_event(pass, CC_EVENT_WARNING, OP_EVENT_WAKE_TIMED_OUT,
                             "vk-cocoon did not report the container running within 5m0s");
    return op_hibernation_mark_failed(pass, OP_REASON_FAILED,
                                      "wake timed out after 5m0s; vk-cocoon never reported the container running", err);
}

/* The pod of a set that is gone is about to be deleted, and a guest that resumed in it would go with it. If it is
 * orphaned instead, only the poll notices. */
CC_YIELDS static int wait_for_set(struct op_hibernation_pass *pass, enum op_pod_set set,
                                  struct cc_reconcile_result *ret, struct cc_err *err) {
    const char *message = cc_arena_printf(&pass->arena, OP_WAITING_PREFIX "%s %s", cc_owner_set(&pass->pod->base.meta),
                                          set == OP_POD_SET_GONE ? "of this pod is gone" : "is suspended");
    ret->requeue_after_ms = set == OP_POD_SET_GONE ? OP_HIBERNATION_POLL_MS : 0;
    return op_hibernation_mark_waiting(pass, OP_REASON_PENDING, message, err);
}

int op_hibernation_wake(struct op_hibernation_pass *pass, struct cc_reconcile_result *ret, struct cc_err *err) {
    bool settled = op_is_settled(pass->hibernation);
    /* Somebody else, a suspend or a migration of the set, put the pod to sleep after this CR's wake: neither the
     * annotation nor the tag is this CR's any more. */
    if (settled && cc_pod_is_hibernating(pass->pod))
        return 0;
    enum op_pod_set set = OP_POD_SET_ALLOWS_WAKE;
    if (!settled && op_hibernation_find_set(pass, &set, err) != 0)
        return err->code;
    if (set != OP_POD_SET_ALLOWS_WAKE)
        return wait_for_set(pass, set, ret, err);
    bool expired = op_is_expired(pass->hibernation, OP_CR_WAKING, OP_WAKE_LIMIT_MS, cc_now_wall());
    if (!settled) {
        op_hibernation_note_retry(pass, OP_DESIRE_WAKE);
        int rc = op_hibernation_request(pass, false, err);
        if (rc != 0)
            return expired && rc != CC_CANCELED ? give_up(pass, err) : rc;
    }
    if (cc_pod_vm_is_live(pass->pod))
        return finish(pass, settled, ret, err);
    if (settled)
        return 0;
    if (expired)
        return give_up(pass, err);
    int rc = op_hibernation_set_phase(pass, OP_CR_WAKING, err);
    if (rc == 0)
        ret->requeue_after_ms = OP_HIBERNATION_POLL_MS;
    return rc;
}

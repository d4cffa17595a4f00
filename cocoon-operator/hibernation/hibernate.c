#include "base/text.h"
#include "hibernation/steps.h"
#include "meta/keys.h"
#include "store/tags.h"
#include "store/vm_names.h"

CC_YIELDS static int finish(struct op_hibernation_pass *pass, const char *vm_name, struct cc_err *err) {
    if (op_hibernation_announce(pass, OP_CR_HIBERNATED, "ok"))
        op_hibernation_event(pass, CC_EVENT_NORMAL, OP_EVENT_HIBERNATED, "snapshot %s pushed to the registry", vm_name);
    return op_hibernation_set_phase(pass, OP_CR_HIBERNATED, err);
}

CC_YIELDS static int give_up(struct op_hibernation_pass *pass, const char *vm_name, struct cc_err *err) {
    if (op_hibernation_announce(pass, OP_CR_FAILED, "timeout"))
        op_hibernation_event(pass, CC_EVENT_WARNING, OP_EVENT_HIBERNATE_TIMED_OUT,
                             "snapshot %s not confirmed in the registry within 3m0s", vm_name);
    return op_hibernation_mark_failed(pass, OP_REASON_FAILED, "hibernate not confirmed within 3m0s", err);
}

/* An unreadable registry is no proof of absence: the clock of Hibernating starts, but a CR that is Hibernated stays so,
 * since that phase is what brings its pod back from the snapshot. */
CC_YIELDS static int keep_trying(struct op_hibernation_pass *pass, const char *vm_name, struct cc_err *err) {
    struct cc_err probe = *err;
    if (!cc_text_equal(pass->hibernation->phase, OP_CR_HIBERNATED) &&
        op_hibernation_set_phase(pass, OP_CR_HIBERNATING, err) != 0)
        return err->code;
    *err = probe;
    return cc_err_wrap(err, "probe hibernate snapshot %s", vm_name);
}

/* Older nodes run a pod under any name and do not vouch for it. Its tag is looked for, but never deleted. */
CC_YIELDS static int probe_tag(struct op_hibernation_pass *pass, const char *vm_name, bool *ret_present,
                               struct cc_err *err) {
    if (!op_vm_name_is_custom(vm_name) && !op_hibernation_owns_vm(pass, pass->pod->base.meta.name, pass->pod, vm_name))
        return op_refuse_vm_name(op_hibernation_namespace(pass), vm_name, err);
    return op_has_snapshot(op_hibernation_registry(pass), vm_name, ret_present, err);
}

int op_hibernation_hibernate(struct op_hibernation_pass *pass, struct cc_reconcile_result *ret, struct cc_err *err) {
    op_hibernation_note_retry(pass, OP_DESIRE_HIBERNATE);
    int rc = op_hibernation_request(pass, true, err);
    const char *vm_name = cc_arena_strdup(&pass->arena, cc_pod_annotation(pass->pod, CC_KEY_VM_NAME));
    bool expired = op_is_expired(pass->hibernation, OP_CR_HIBERNATING, OP_HIBERNATE_LIMIT_MS, cc_now_wall()) &&
                   op_hibernation_progress_left_ms(pass) == 0;
    if (rc != 0)
        return expired && rc != CC_CANCELED ? give_up(pass, vm_name, err) : rc;
    /* Only then: a tag of an earlier round never completes this one, and an unconfirmed pass costs no registry call. */
    if (op_is_confirmed(pass->pod)) {
        bool present = false;
        rc = probe_tag(pass, vm_name, &present, err);
        if (rc == CC_CANCELED)
            return rc;
        if (rc == 0 && present)
            return finish(pass, vm_name, err);
        if (rc != 0 && !expired)
            return keep_trying(pass, vm_name, err);
    }
    if (expired)
        return give_up(pass, vm_name, err);
    rc = op_hibernation_set_phase(pass, OP_CR_HIBERNATING, err);
    if (rc == 0)
        ret->requeue_after_ms = OP_HIBERNATION_POLL_MS;
    return rc;
}

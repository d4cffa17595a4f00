/* A late create fails while a pod of that name exists. So for 60 seconds after a create has timed out, the operator
 * keeps the pod of that name if its guest has no registry or is kept as `:latest`. A new leader marks each missing pod
 * that it creates with `create-may-be-repeated`, and applies the other waits during its own first 60 seconds. Without a
 * registry, or with checkpoints, a live read precedes each create. Before a node resumes a higher epoch than its pod
 * names, it writes that epoch to `vm.cocoonstack.io/snapshot`.
 *
 * After a conflict, a patch of a set or its pods is repeated for the newer version, unless an annotation of the set
 * that it writes has changed. A new leader's outdated cache therefore cannot overwrite a record.
 *
 * A late pod can still boot if an eviction or a foreground deletion has freed its name. So a `:latest` gets a kept tag
 * before the guest of another pod replaces it, in these cases:
 * - Both pods are of one set, and the replacing one was created for an earlier generation, or for the same one without
 *   a higher number.
 * - Its set is gone, cannot be read, or was already being deleted when that pod was created. */
#include "cocoonset/pass/late_creates.h"

#include "base/json.h"
#include "meta/vm_spec.h"

/* For which a request of an earlier leader may arrive. */
static int64_t takeover_left_ms(const struct op_pass *pass) {
    return cc_mono_diff_ms(pass->controller->takeover_ends, cc_now_mono());
}

static int wait_s(const struct op_pass *pass) {
    return (int)(pass->controller->options.late_write_ms / 1000);
}

void op_late_create_note_new_set(struct op_pass *pass) {
    struct op_set_notes *notes = takeover_left_ms(pass) > 0 ? op_notes_put(&pass->controller->notes, pass->set) : NULL;
    if (notes)
        notes->is_new = true;
}

bool op_is_in_takeover(const struct op_pass *pass) {
    const struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    return takeover_left_ms(pass) > 0 && !(notes && notes->is_new);
}

void op_late_create_note_timeout(struct op_pass *pass, const char *vm_name) {
    cc_json_set_int(pass->controller->late_creates, vm_name,
                    cc_mono_add_ms(cc_now_mono(), pass->controller->options.late_write_ms).ns);
}

bool op_late_create_is_pending(struct op_pass *pass, const char *pod_name, const char *vm_name) {
    json_t *creates = pass->controller->late_creates, *until;
    const char *key;
    void *next;
    json_object_foreach_safe (creates, next, key, until) {
        if (json_integer_value(until) <= cc_now_mono().ns)
            json_object_del(creates, key);
    }
    if (!json_object_get(creates, vm_name))
        return false;
    /* Reason CreateTimedOut (Waiting): A pod's create that timed out, or that the previous operator sent, can take
     * effect for another 60 seconds. */
    op_pass_wait_for(
        pass, "CreateTimedOut",
        "the request to create pod %s has timed out and may still take effect; it is repeated after %d seconds",
        pod_name, wait_s(pass));
    return true;
}

bool op_late_create_may_come_from_old_leader(struct op_pass *pass) {
    if (op_is_in_takeover(pass))
        op_pass_recheck_after(pass, takeover_left_ms(pass));
    return op_is_in_takeover(pass);
}

bool op_late_create_is_on_its_way(struct op_pass *pass) {
    const char *vm_name;
    json_t *until;
    json_object_foreach (pass->controller->late_creates, vm_name, until) {
        int64_t left_ms = cc_mono_diff_ms((struct cc_mono){json_integer_value(until)}, cc_now_mono());
        if (left_ms > 0 && op_is_vm_of_set(&pass->fence.tenant, pass->set, vm_name)) {
            op_pass_recheck_after(pass, left_ms);
            return true;
        }
    }
    return false;
}

/* A late pod that is to resume from the registry never boots fresh, and epochs order its saves. */
void op_late_create_annotate(struct op_pass *pass, json_t *annotations) {
    bool resumes = op_pass_registry(pass) && json_object_get(annotations, CC_KEY_RESTORE);
    if (op_is_in_takeover(pass) && !resumes)
        cc_json_set_text(annotations, OP_KEY_MAY_BE_REPEATED, "true");
}

/* With a registry the late pod finds :hibernate. It could only replace the :latest that a deletion leaves. */
bool op_late_create_keeps_pod(struct op_pass *pass, const struct cc_pod *pod) {
    const json_t *until = json_object_get(pass->controller->late_creates, cc_pod_annotation(pod, CC_KEY_VM_NAME));
    int64_t left_ms = until ? cc_mono_diff_ms((struct cc_mono){json_integer_value(until)}, cc_now_mono())
                      : *cc_pod_annotation(pod, OP_KEY_MAY_BE_REPEATED) ? takeover_left_ms(pass)
                                                                        : 0;
    bool is_at_risk = op_pass_registry(pass) ? cc_should_keep_latest(pass->set, cc_pod_annotation(pod, CC_KEY_VM_NAME))
                                             : !cc_object_is_deleting(&pass->set->base.meta);
    if (left_ms <= 0 || !is_at_risk)
        return false;
    op_pass_recheck_after(pass, left_ms);
    op_pass_wait_for(pass, "CreateTimedOut",
                     "pod %s stays for up to %d seconds, since another request to create it may still take effect",
                     pod->base.meta.name, wait_s(pass));
    return true;
}

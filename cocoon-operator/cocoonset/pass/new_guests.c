#include "cocoonset/pass/new_guests.h"

#include "api/cocoonclaim.h"

bool op_slot_has_had_guest(const struct op_pass *pass, const char *pod_name) {
    return (pass->guests.count > 0 && op_guests_find(&pass->guests, pod_name)) ||
           op_loss_find(pass->set->status.losses, pass->set->status.loss_count, pod_name);
}

bool op_new_guest_is_refused(struct op_pass *pass) {
    struct op_gate *gate = pass->controller->options.gate;

    /* Creates run side by side, and all wait for one probe. */
    if (gate && cc_mutex_lock(&pass->gate_lock, NULL) == 0) {
        if (!pass->has_confirmed_gate)
            op_gate_confirm(gate);
        pass->has_confirmed_gate = true;
        cc_mutex_unlock(&pass->gate_lock);
    }
    if (op_gate_refuses(gate))
        op_pass_wait_for(pass, CC_REASON_REGISTRY_OPEN, OP_GATE_MESSAGE);
    return op_gate_refuses(gate);
}

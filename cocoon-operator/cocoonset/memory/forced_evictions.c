#include "cocoonset/memory/forced_evictions.h"

#include "base/text.h"
#include "cocoonset/pass/node_state.h"
#include "cocoonset/pass/set_writes.h"
#include "meta/saved_pods.h"
#include "meta/vm_spec.h"
#include "plan/decide.h"

/* By the last version of each pod that this process saw go. */
CC_YIELDS static int record_departed(struct op_pass *pass, bool *ret_store, struct cc_err *err) {
    int rc = 0;
    for (size_t i = 0; rc == 0; i++) {
        const struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
        if (!notes || i >= notes->departed_count)
            break;
        struct op_owned_pod owned = op_classify_one(notes->departed[i].pod);
        struct op_guest evicted = {.pod_name = owned.pod->base.meta.name,
                                   .vm_name = cc_pod_annotation(owned.pod, CC_KEY_VM_NAME),
                                   .owned = &owned};
        struct cc_guest_status *guest = op_guests_find(&pass->guests, evicted.pod_name);
        struct op_view view = op_pass_view(pass);
        if (!guest || !op_guest_is_in(guest, owned.pod) || op_pods_find(&pass->pods, evicted.pod_name) ||
            op_decide_urgent(&view, &evicted).action != OP_DO_ALLOW_EVICTION)
            continue;
        op_pass_retire(pass, cc_object_ref(&owned.pod->base));
        guest->hibernated = *ret_store = true;
        rc = op_pass_store_guest(pass, &owned, OP_VM_ON_POD_GONE, err);
    }
    return rc;
}

static bool may_be_saved(struct op_pass *pass, const struct cc_guest_status *guest) {
    return !guest->hibernated && !cc_text_is_empty(guest->node_name) && !op_pods_find(&pass->pods, guest->pod_name) &&
           op_is_managed_slot(pass->set, guest->pod_name) &&
           op_reclaim_state(&pass->record, op_pass_vm_name(pass, guest->pod_name)) != OP_VM_DISCARD;
}

/* Only the Node that ran a guest is asked about it. */
CC_YIELDS static int record_listed(struct op_pass *pass, bool *ret_store, struct cc_err *err) {
    const char *main = cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena), *node_name = "";
    struct op_node_state node = {.saved_pods = ""};
    int rc = 0;

    for (size_t i = 0; i < pass->guests.count && rc == 0; i++) {
        struct cc_guest_status *guest = &pass->guests.items[i];
        if (!may_be_saved(pass, guest))
            continue;
        /* The role of 0.1.0 may not read Nodes. */
        if (!cc_text_equal(guest->node_name, node_name) && op_node_read(pass, guest->node_name, &node, err) != 0 &&
            err->status != 403)
            return cc_err_wrap(err, "find out whether the guest of pod %s was saved", guest->pod_name);
        node_name = guest->node_name;
        if (!cc_saved_pods_have(node.saved_pods, cc_text_or(guest->pod_uid, "")))
            continue;
        guest->hibernated = *ret_store = true;
        op_pass_record(pass, op_pass_vm_name(pass, guest->pod_name), OP_VM_ON_POD_GONE);
        rc = op_pass_annotate_set(pass, cc_text_equal(guest->pod_name, main) ? CC_KEY_HIBERNATED_ON_NODE : NULL,
                                  node_name, err);
    }
    return rc;
}

int op_record_forced_evictions(struct op_pass *pass, bool *ret_store, struct cc_err *err) {
    if (op_pass_registry(pass))
        return 0;
    int rc = record_departed(pass, ret_store, err);
    return rc != 0 ? rc : record_listed(pass, ret_store, err);
}

#include "cocoonset/pass/network_warning.h"

#include "base/text.h"
#include "cocoonset/pass/node_state.h"
#include "plan/network.h"

void op_warn_of_network(struct op_pass *pass, const struct cc_condition *condition) {
    if (cc_text_equal(condition->status, "False")) {
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_NETWORK_POLICY_NOT_ENFORCED, "%s", condition->message);
        return;
    }
    /* Right after an edit no node has reported yet. Only the Node tells whether its agent ever will. */
    struct cc_strlist nodes = {0};

    for (size_t i = 0; i < pass->pods.count; i++) {
        const struct cc_pod *pod = pass->pods.items[i].pod;
        struct op_node_state node;

        if (!op_network_is_unreported(pod) || cc_strlist_has(&nodes, pod->node_name))
            continue;
        cc_strlist_add(&nodes, &pass->arena, pod->node_name);
        if (op_node_read(pass, pod->node_name, &node, &(struct cc_err){0}) == 0 && !node.has_firewall)
            op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_NETWORK_POLICY_NOT_ENFORCED,
                          "pod %s: node %s ignores spec.egress; move the guest, or have an administrator run "
                          "`kubectl cocoon doctor`",
                          pod->base.meta.name, pod->node_name);
    }
}

#include "cocoonset/pass/encryption_warning.h"

#include "base/text.h"
#include "cocoonset/pass/node_state.h"
#include "meta/encryption_mode.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "plan/status.h"
#include "pods/failures.h"

#define REPEAT_MS 600000 /* events are limited for each object, and others matter more */

static bool encrypts(const struct op_pass *pass) {
    return pass->controller->options.requires_encryption;
}

/* The label that a pod has selected outlasts a rollback of its agent, so each hibernate is checked too. */
static bool is_in_doubt(const struct op_pass *pass, const struct cc_pod *pod) {
    if (cc_text_is_empty(pod->node_name) || !cc_pod_is_managed(pod) || op_pass_phase_is(pass, OP_PHASE_SUSPENDED))
        return false;
    return !cc_strmap_has(&pod->node_selector, CC_KEY_SNAPSHOT_ENCRYPTION) || cc_pod_is_hibernating(pod);
}

static void warn(struct op_pass *pass, const struct cc_pod *pod) {
    struct op_set_notes *notes = op_notes_put(&pass->controller->notes, pass->set);

    if (notes && cc_mono_diff_ms(notes->next_plain_warning, cc_now_mono()) > 0)
        return;
    if (notes)
        notes->next_plain_warning = cc_mono_add_ms(cc_now_mono(), REPEAT_MS);
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_SNAPSHOT_NOT_ENCRYPTED,
                  "pod %s: node %s saves snapshots in plain text; its agent needs SNAPSHOT_ENCRYPTION=Encrypt",
                  pod->base.meta.name, pod->node_name);
}

void op_warn_of_plain_nodes(struct op_pass *pass) {
    struct cc_strlist nodes = {0};

    for (size_t i = 0; encrypts(pass) && i < pass->pods.count; i++) {
        const struct cc_pod *pod = pass->pods.items[i].pod;
        struct op_node_state node;

        if (!is_in_doubt(pass, pod) || cc_strlist_has(&nodes, pod->node_name))
            continue;
        cc_strlist_add(&nodes, &pass->arena, pod->node_name);
        if (op_node_read(pass, pod->node_name, &node, &(struct cc_err){0}) == 0 && node.exists && !node.encrypts)
            warn(pass, pod);
    }
}

void op_warn_of_sharing(struct op_pass *pass, const struct cc_object_meta *pod) {
    const char *wanted = op_pass_set_annotation(pass, CC_KEY_SHARE_SNAPSHOTS);
    bool is_main = pass->pods.main ? pod == &pass->pods.main->pod->base.meta : !pod;

    if (encrypts(pass) && is_main && *wanted &&
        !(pod && cc_text_equal(wanted, cc_strmap_get(&pod->annotations, CC_KEY_SHARE_SNAPSHOTS))))
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_SNAPSHOT_NOT_SHARED,
                      "encrypted snapshots cannot be shared with another namespace; remove the "
                      "annotation " CC_KEY_SHARE_SNAPSHOTS);
}

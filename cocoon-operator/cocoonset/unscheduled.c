#include "cocoonset/unscheduled.h"

#include "base/text.h"
#include "cocoonset/migrate.h"
#include "cocoonset/rebuild.h"
#include "meta/keys.h"

/* Without a registry a main is pinned to the node of its local snapshot, whatever the spec says. With one, the
 * migration of a set that is not suspended replaces a wrong pin itself. */
static bool has_outdated_pin(const struct op_pass *pass, const struct cc_pod *main) {
    bool has_registry = op_pass_registry(pass) != NULL;
    if (!has_registry && !cc_text_is_empty(op_pass_set_annotation(pass, CC_KEY_HIBERNATED_ON_NODE)))
        return false;
    if (!cc_text_is_empty(pass->set->node_name) && main->required_hostname_count == 0)
        return true;
    return (!has_registry || cc_cocoonset_is_suspended(pass->set)) && op_is_pinned_elsewhere(pass->set, main);
}

/* A pod that runs may lack the CPU class of the spec; one that waits may not. */
static bool is_outdated(const struct op_pass *pass, const struct op_owned_pod *owned) {
    const struct cc_cocoonset *set = pass->set;
    const struct cc_pod *pod = owned->pod;
    if (!cc_text_is_empty(pod->node_name) || cc_object_is_deleting(&pod->base.meta))
        return false;
    bool lacks_class = !cc_text_is_empty(set->snapshot_class) &&
                       cc_text_is_empty(cc_strmap_text(&pod->node_selector, CC_KEY_SNAPSHOT_CPU_CLASS));
    const struct cc_toolbox_spec *toolbox;
    if (!op_is_in_spec(set, owned, &toolbox))
        return false;
    return lacks_class || op_drift_of(set, owned, NULL) != CC_DRIFT_NONE ||
           (owned == pass->pods.main && has_outdated_pin(pass, pod));
}

/* The cache may not know of its binding yet. The rebuild budget is new with each edit, so the first delete is
 * immediate; it bounds the deletes when an admission webhook changes every pod that is created. */
CC_YIELDS static int replace(struct op_pass *pass, struct op_owned_pod *owned, bool *ret_deleted, struct cc_err *err) {
    struct op_rebuild_result result = {0};
    bool present = false;
    int rc = op_pass_read_pod(pass, owned, &present, err);
    if (rc == 0 && present && is_outdated(pass, owned))
        rc = op_rebuild_triage(pass, owned, false, &result, err);
    *ret_deleted |= result.deleted;
    return rc;
}

int op_step_unscheduled(struct op_pass *pass, bool *ret_ends, struct cc_reconcile_result *ret, struct cc_err *err) {
    *ret_ends = false;
    for (size_t i = 0; i < pass->pods.count; i++) {
        struct op_owned_pod *owned = &pass->pods.items[i];
        int rc = is_outdated(pass, owned) ? replace(pass, owned, ret_ends, err) : 0;
        if (rc != 0)
            return cc_err_wrap(err, "replace unscheduled pod %s", owned->pod->base.meta.name);
    }
    if (*ret_ends)
        ret->requeue_after_ms = OP_REQUEUE_WRITE_MS;
    return 0;
}

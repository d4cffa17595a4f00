#include "cocoonset/act/stranded.h"

#include "base/text.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/pass/node_state.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/set_writes.h"
#include "meta/keys.h"
#include "oci/snapshot.h"
#include "plan/waiting.h"

#define FIRST_READ_MS 2000 /* a node that works responds sooner, so a usual resume reads no Node */
#define RECHECK_MS 5000

static bool waits_for_node(struct op_pass *pass, const struct cc_pod *pod) {
    return op_pod_reports_hibernated(pod) && !*cc_pod_annotation(pod, CC_KEY_VM_ID) && *pod->node_name &&
           op_is_managed_slot(pass->set, pod->base.meta.name) && !op_pass_hold(pass, pod->base.meta.name).hibernates;
}

static int64_t waited_ms(struct op_pass *pass, bool is_waiting) {
    struct op_notes *all = &pass->controller->notes;
    struct op_set_notes *notes = is_waiting ? op_notes_put(all, pass->set) : op_notes_find(all, pass->set);
    if (!notes)
        return 0;
    if (!is_waiting || notes->resume_requested.ns == 0)
        notes->resume_requested = is_waiting ? cc_now_mono() : (struct cc_mono){0};
    return is_waiting ? cc_mono_diff_ms(cc_now_mono(), notes->resume_requested) : 0;
}

/* *ret: why the pod stays; NULL = nothing keeps it. The pod leads to the host's copy, which may be the only one. */
CC_YIELDS static int find_obstacle(struct op_pass *pass, const struct cc_pod *pod, const char **ret,
                                   struct cc_err *err) {
    const char *vm_name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    struct op_choice found;
    int rc = op_memory_look_up(pass, pod->base.meta.name, vm_name, (struct op_source_facts){0}, &found, err);
    *ret = "the registry does not have its whole snapshot";
    if (rc != 0 || (found.source != OP_SOURCE_TAG && found.source != OP_SOURCE_RECORDED))
        return rc;
    /* Go and 0.1.0 nodes record no owner, and are not known to report a resume before they begin it. */
    if (!found.stored->has_owner) {
        *ret = "an older vk-cocoon hibernated it and may have resumed it";
        return 0;
    }
    rc = cc_snapshot_check_blobs(op_pass_registry(pass), vm_name, found.stored->id.digest, err);
    if (rc == 0)
        *ret = NULL;
    return rc;
}

CC_YIELDS static int release(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    int rc = op_pass_confirm_set(pass, err);
    if (rc == 0)
        rc = op_pass_store_guest(pass, owned, OP_VM_ON_POD_GONE, err);
    if (rc != 0)
        return rc;
    rc = op_pass_delete_pod_by_force(pass, owned->pod, true, err);
    if (rc == 0)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_RESUMING_ELSEWHERE,
                      "pod %s was deleted by force, because node %s is not Ready; its guest resumes from the registry",
                      owned->pod->base.meta.name, owned->pod->node_name);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

CC_YIELDS static int handle(struct op_pass *pass, struct op_owned_pod *owned, bool is_due, struct cc_err *err) {
    const struct cc_pod *pod = owned->pod;
    const char *obstacle = cc_text_equal(pass->set->node_name, pod->node_name) ? "spec.nodeName names that node" : NULL;
    if (is_due && !obstacle) {
        struct cc_err failure = {0};
        if (find_obstacle(pass, pod, &obstacle, &failure) != 0)
            obstacle = "its snapshot cannot be read from the registry";
        if (!obstacle)
            return release(pass, owned, err);
    }
    op_pass_wait_for(pass, op_wait_reason(OP_WAIT_NODE), "pod %s waits for node %s, which is not Ready; %s",
                     pod->base.meta.name, pod->node_name,
                     obstacle ? cc_arena_printf(&pass->arena,
                                                "start its host or vk-cocoon there. The guest is not moved, because %s",
                                                obstacle)
                              : cc_arena_printf(&pass->arena, "after %d seconds its guest resumes on another node",
                                                OP_STRANDED_WAIT_MS / 1000));
    return 0;
}

/* known: "down" or "up" by node name. A Node that cannot be read must not hold up the other guests. */
CC_YIELDS static bool is_down(struct op_pass *pass, const char *name, struct cc_strmap *known) {
    if (!cc_strmap_has(known, name)) {
        struct op_node_state node;
        int rc = op_node_read(pass, name, &node, &(struct cc_err){0});
        cc_strmap_set(known, &pass->arena, name, rc == 0 && node.exists && !node.is_ready ? "down" : "up");
    }
    return cc_text_equal(cc_strmap_get(known, name), "down");
}

int op_step_stranded(struct op_pass *pass, struct cc_err *err) {
    struct op_pods pods = {0};
    struct cc_strmap nodes = {0};
    bool is_waiting = false;
    int rc = 0;
    /* Terminating pods count: after a drain or an edit, no node ends their deletion. */
    if (op_memory_is_on(pass) && !cc_cocoonset_is_suspended(pass->set))
        op_pass_all_pods(pass, &pods);
    for (size_t i = 0; i < pods.count && !is_waiting; i++)
        is_waiting = waits_for_node(pass, pods.items[i].pod);
    int64_t waited = waited_ms(pass, is_waiting);
    if (is_waiting)
        op_pass_recheck_after(pass, waited < FIRST_READ_MS ? FIRST_READ_MS - waited : RECHECK_MS);
    for (size_t i = 0; i < pods.count && rc == 0 && waited >= FIRST_READ_MS; i++)
        if (waits_for_node(pass, pods.items[i].pod) && is_down(pass, pods.items[i].pod->node_name, &nodes))
            rc = handle(pass, &pods.items[i], waited >= OP_STRANDED_WAIT_MS, err);
    op_pods_done(&pods);
    return rc == 0 ? 0 : cc_err_wrap(err, "resume on another node");
}

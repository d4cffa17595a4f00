#include "cocoonset/memory/lost_pods.h"

#include "base/alloc.h"
#include "base/text.h"
#include "cocoonset/memory/failover_turns.h"
#include "cocoonset/memory/losses.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/pass/node_state.h"
#include "cocoonset/pass/pod_writes.h"
#include "guest/reclaim.h"
#include "guest/saved_states.h"
#include "kube/work_queue.h"
#include "meta/host_loss.h"
#include "meta/state_loss.h"
#include "meta/vm_spec.h"
#include "oci/snapshot.h"
#include "plan/predicates.h"
#include "plan/waiting.h"
#include "store/tags.h"
#include "pods/node_support.h"

#define RECHECK_MS 30000

/* A host may have hundreds of sets, which give way to what users are waiting for. */
CC_NO_YIELD static void on_node(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                bool initial CC_UNUSED) {
    const struct op_cocoonset *controller = ctx;
    struct cc_object_list pods cc_cleanup(cc_object_list_done) = {0};
    bool is_newly_lost = cc_node_is_marked_lost(cc_node_of(after)) && !cc_node_is_marked_lost(cc_node_of(before));
    bool has_changed = is_newly_lost || cc_node_is_silent(cc_node_of(after)) != cc_node_is_silent(cc_node_of(before));

    if (!(after && has_changed) && op_node_is_frozen(cc_node_of(after)) == op_node_is_frozen(cc_node_of(before)))
        return;
    cc_cache_list(controller->options.pods, &pods);
    for (size_t i = 0; i < pods.count; i++) {
        const struct cc_pod *pod = cc_pod_of(pods.items[i]);
        if (!cc_text_equal(pod->node_name, (after ? after : before)->meta.name) || !op_pod_set_name(pod))
            continue;
        char *key cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", pod->base.meta.namespace, op_pod_set_name(pod));
        cc_work_queue_add(controller->queue, key, true);
    }
}

void op_lost_pods_watch(struct op_cocoonset *controller) {
    if (controller->options.virtual_nodes)
        cc_cache_add_handler(controller->options.virtual_nodes, on_node, controller);
}

/* --- the host ----------------------------------------------------------------------------------------------------- */

enum host_state { HOST_MAY_RUN, HOST_OUT_OF_SERVICE, HOST_DELETED };

static bool is_marked_in_cache(const struct op_pass *pass, const char *node_name) {
    const struct cc_cache *nodes = pass->controller->options.virtual_nodes;
    const struct cc_object *node = nodes ? cc_cache_get(nodes, "", node_name) : NULL;
    bool is_marked = cc_node_is_marked_lost(cc_node_of(node));

    cc_object_unref(node);
    return is_marked;
}

/* The mark may be out of date: the host may be back, or the taint removed. */
CC_YIELDS static int read_host(struct op_pass *pass, const char *node_name, enum host_state *ret, struct cc_err *err) {
    struct op_node_state node, host = {0};
    int rc = op_node_read(pass, node_name, &node, err);
    bool names_host = cc_name_is_dns1123_subdomain(node.host);

    *ret = HOST_MAY_RUN;
    if (rc == 0 && names_host)
        rc = op_node_read(pass, node.host, &host, err);
    if (rc != 0 || !node.is_marked_lost || host.is_ready)
        return rc;
    if (names_host && !host.exists)
        *ret = HOST_DELETED;
    else if (node.is_out_of_service || host.is_out_of_service)
        *ret = HOST_OUT_OF_SERVICE;
    return 0;
}

/* --- the entry in status.guests ----------------------------------------------------------------------------------- */

/* Returns the pod's entry, or NULL if there is none or it belongs to another pod of that name. */
static struct cc_guest_status *guest_in(struct op_pass *pass, const struct cc_pod *pod) {
    struct cc_guest_status *guest = pass->guests.items ? op_guests_find(&pass->guests, pod->base.meta.name) : NULL;

    return guest && op_guest_is_in(guest, pod) ? guest : NULL;
}

/* Records that neither the base nor a user's CocoonSnapshot may bring the guest back. */
CC_YIELDS static int forget_snapshot(struct op_pass *pass, struct cc_guest_status *guest, struct cc_err *err) {
    if (guest->hibernated || op_guest_is_given_up(guest) || !op_pass_registry(pass))
        return 0;
    guest->snapshot = cc_arena_printf(&pass->arena, OP_SNAPSHOT_DELETED "%s", cc_text_or(guest->snapshot, "0.0"));
    return op_losses_store(pass, err);
}

static bool is_other_node(const struct cc_guest_status *guest, const char *node_uid) {
    return !cc_text_is_empty(guest->node_uid) && !cc_text_is_empty(node_uid) &&
           !cc_text_equal(guest->node_uid, node_uid);
}

/* The node keeps an evicted pod whose VM is gone until the status says so. Otherwise an operator that does not see the
 * pod go would take that for a user's deletion, and boot a fresh guest. */
CC_YIELDS static int follow_evicted_pod(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err) {
    int rc = op_losses_store_new_vm(pass, pod, err);
    struct cc_guest_status *guest = guest_in(pass, pod);

    if (rc != 0 || !guest || guest->hibernated || guest->is_host_lost || !cc_pod_has_id_of_lost_vm(pod))
        return rc;
    guest->is_host_lost = true;
    return op_losses_store(pass, err);
}

/* A guest whose pod is deleted by a user or a rebuild must not fail over, even if its host dies before the pod has
 * gone. The pod of a vanished VM is deleted so that its guest can. A guest whose pod still exists when its host or Node
 * returns no longer counts as lost. */
CC_YIELDS static int follow_pod(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err) {
    struct cc_guest_status *guest = guest_in(pass, pod);
    const struct cc_pod *live = NULL;

    if (cc_pod_is_hibernated_by_eviction(pod))
        return follow_evicted_pod(pass, pod, err);
    if (guest && cc_object_is_deleting(&pod->base.meta))
        return pod->base.meta.deletion_grace_s == 0 || cc_pod_has_id_of_lost_vm(pod)
                   ? 0
                   : forget_snapshot(pass, guest, err);
    const struct op_owned_pod *listed = op_pods_find(&pass->pods, pod->base.meta.name);
    bool has_new_node = guest && listed && op_pod_has_vm(pod) && cc_text_equal(guest->node_name, pod->node_name) &&
                        is_other_node(guest, listed->node_uid);

    if (!guest || !(guest->is_host_lost || has_new_node) || is_marked_in_cache(pass, pod->node_name))
        return 0;
    int rc = op_pass_find_pod(pass, guest->pod_name, false, &live, err);
    if (!live || !op_guest_is_in(guest, live))
        return rc;
    guest->is_host_lost = false;
    if (has_new_node)
        guest->node_uid = listed->node_uid;
    return op_losses_store(pass, err);
}

int op_judge_missing_pod(struct op_pass *pass, struct cc_guest_status *guest, struct cc_err *err) {
    struct op_node_state node;

    if (!pass->controller->options.virtual_nodes || guest->hibernated || guest->is_host_lost ||
        cc_text_is_empty(guest->node_name))
        return 0;
    int rc = op_node_read(pass, guest->node_name, &node, err);
    if (rc != 0)
        return rc;
    guest->is_host_lost = op_loss_is_reported_gone(pass, guest) || !node.exists || is_other_node(guest, node.uid) ||
                          (!node.is_ready && (node.is_out_of_service || node.is_marked_lost));
    return guest->is_host_lost ? op_losses_store(pass, err) : forget_snapshot(pass, guest, err);
}

/* --- the pod ------------------------------------------------------------------------------------------------------ */

static bool is_wanted(struct op_pass *pass, const struct cc_pod *pod) {
    return !cc_object_is_deleting(&pass->set->base.meta) && op_is_managed_slot(pass->set, pod->base.meta.name) &&
           op_reclaim_state(&pass->record, cc_pod_annotation(pod, CC_KEY_VM_NAME)) != OP_VM_DISCARD;
}

/* Nothing waits for its node. */
static bool stays_hibernated(struct op_pass *pass, const struct cc_pod *pod) {
    struct op_view view = op_pass_view(pass);

    if (op_guest_state_of(pod) != OP_GUEST_HIBERNATED)
        return false;
    return cc_cocoonset_is_suspended(pass->set) ? op_save_state_of(&view, pod) == OP_SAVE_REPORTED
                                                : op_pass_hold(pass, pod->base.meta.name).hibernates;
}

/* Its guest was hibernated on this host, and is not known to have run since. */
static bool has_local_snapshot(struct op_pass *pass, const struct cc_pod *pod) {
    const struct cc_guest_status *guest = op_guests_find(&pass->guests, pod->base.meta.name);

    return op_pod_reports_hibernated(pod) ||
           (guest && !op_pod_has_vm(pod) && cc_text_equal(guest->node_name, pod->node_name) &&
            (guest->hibernated || cc_pod_is_hibernating(pod)));
}

CC_YIELDS static int has_whole_snapshot(struct op_pass *pass, const struct cc_pod *pod, bool *ret, struct cc_err *err) {
    const char *vm_name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    struct op_choice found;
    int rc = op_memory_look_up(pass, pod->base.meta.name, vm_name, (struct op_source_facts){0}, &found, err);

    *ret = rc == 0 && (found.source == OP_SOURCE_TAG || found.source == OP_SOURCE_RECORDED);
    return *ret ? cc_snapshot_check_blobs(op_pass_registry(pass), vm_name, found.stored->id.digest, err) : rc;
}

/* Why the pod is worth more than its replacement, should the host return; NULL = it is not. */
CC_YIELDS static const char *find_obstacle(struct op_pass *pass, const struct cc_pod *pod) {
    bool has_checkpoints = op_pass_registry(pass) && pass->set->checkpoints.interval_s > 0;
    bool is_evicted = cc_pod_is_hibernated_by_eviction(pod), is_stored = false;
    struct cc_err failure = {0};

    if (!has_checkpoints && cc_text_equal(pass->set->node_name, pod->node_name) &&
        (is_evicted || !cc_object_is_deleting(&pod->base.meta)))
        return "spec.nodeName names that node; name another, or none";
    if (!op_pass_registry(pass) && (has_local_snapshot(pass, pod) || cc_pod_is_hibernating(pod) || is_evicted))
        return "without a registry, only that host has its snapshot; to give that up, delete the Node";
    if (!has_local_snapshot(pass, pod))
        return NULL;
    int rc = has_checkpoints
                 ? op_has_snapshot(op_pass_registry(pass), cc_pod_annotation(pod, CC_KEY_VM_NAME), &is_stored, &failure)
                 : has_whole_snapshot(pass, pod, &is_stored, &failure);
    if (rc != 0 && rc != CC_PROTOCOL)
        return "its snapshot cannot be read from the registry";
    return rc == 0 && (is_stored || has_checkpoints)
               ? NULL
               : "the registry does not have its whole snapshot; to give up the host's copy, delete the Node";
}

CC_YIELDS static int release(struct op_pass *pass, const struct cc_pod *pod, struct cc_err *err) {
    const char *name = pod->base.meta.name;
    enum host_state host;
    int rc = read_host(pass, pod->node_name, &host, err);

    if (host == HOST_MAY_RUN || (host == HOST_OUT_OF_SERVICE && stays_hibernated(pass, pod)))
        return rc;
    const char *obstacle = is_wanted(pass, pod) ? find_obstacle(pass, pod) : NULL;
    if (obstacle) {
        op_pass_wait_for(pass, op_wait_reason(OP_WAIT_NODE), "pod %s stays on node %s, whose host is lost, because %s",
                         name, pod->node_name, obstacle);
        return 0;
    }
    /* The loss is reported from status.guests, so the entry must name this VM and the cause before the pod is gone. */
    op_loss_list_new_vm(pass, pod);
    struct cc_guest_status *guest = guest_in(pass, pod);
    if (guest)
        guest->is_host_lost = op_pod_has_vm(pod) && !op_pod_reports_hibernated(pod);
    rc = pass->guests.items ? op_losses_store(pass, err) : 0;
    if (rc == 0)
        rc = op_pass_delete_pod_by_force(pass, pod, true, err);
    if (rc == 0)
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_OUT_OF_SERVICE,
                      "pod %s was deleted by force, because node %s is out of service", name, pod->node_name);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

/* A pod without a grace period waits only for a finalizer. A set that is being deleted deletes its pods itself first,
 * unless it orphans them. */
static bool may_need_force(const struct op_pass *pass, const struct cc_object_meta *pod) {
    return cc_object_is_deleting(pod) ? pod->deletion_grace_s != 0 : !cc_object_is_deleting(&pass->set->base.meta);
}

int op_release_lost_pods(struct op_pass *pass, struct cc_err *err) {
    struct op_pods pods cc_cleanup(op_pods_done);
    int rc = 0;

    op_pass_all_pods(pass, &pods);
    for (size_t i = 0; i < pods.count && rc == 0; i++) {
        const struct cc_pod *pod = pods.items[i].pod;
        rc = follow_pod(pass, pod, err);
        if (rc != 0 || !is_marked_in_cache(pass, pod->node_name) || !may_need_force(pass, &pod->base.meta))
            continue;
        op_pass_recheck_after(pass, RECHECK_MS);
        rc = op_failover_take_turn(pass) ? release(pass, pod, err) : 0;
    }
    return rc;
}

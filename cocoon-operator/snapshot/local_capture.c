/* A local capture takes these steps. After a crash or a lost response, the unfinished step is repeated.
 * 1. The operator stores the member's pod and VM, and annotates the pod. The member stays `Pending`, since no tag is
 *    written.
 * 2. The node reads the CocoonSnapshot, checks the key and the free space, and saves the guest. The snapshot GC removes
 *    a save that has no record.
 * 3. The node records the capture in `<COCOON_ROOT_DIR>/vk-cocoon.captures`, with the annotations of its future
 *    manifest. From then on, it does not save the guest again.
 * 4. The node lists the capture on its Node. The same patch sets `cocoonstack.io/only-copy`, which keeps the host from
 *    being removed.
 * 5. The operator removes the request, and then sets `status.localCapture` from that list.
 *
 * If the node reports an error before step 5, or the guest stops running, an ordinary capture follows. No fork has seen
 * the local one by then. A deletion or failure clears `uploadRequested`, and then waits as for any abandoned write. */
#include "snapshot/local_capture.h"

#include "api/conditions.h"
#include "base/text.h"
#include "meta/disk_pressure.h"
#include "meta/host_loss.h"
#include "meta/local_capture.h"
#include "pods/live.h"
#include "pods/node_support.h"

#define UPLOAD_POLL_MS 1000 /* a change of the Node starts no reconcile */

static void node_unref_p(const struct cc_node **node) {
    if (*node)
        cc_object_unref(&(*node)->base);
}

CC_YIELDS static int read_node(const struct op_snapshot_reconcile *reconcile, const char *name,
                               const struct cc_node **ret, struct cc_err *err) {
    const struct cc_object *object = NULL;
    int rc = op_read_live(reconcile->options->kube, &(struct cc_kube_ref){.resource = &cc_node_resource, .name = name},
                          &object, err);

    *ret = cc_node_of(object);
    return rc == 0 ? 0 : cc_err_wrap(err, "read Node %s", name);
}

/* Its host is being drained, or needs the space. */
static bool should_be_left(const struct cc_node *node) {
    const struct cc_condition *pressure =
        cc_condition_find(node->conditions, node->condition_count, CC_NODE_CONDITION_DISK_PRESSURE);

    return node->unschedulable || node->is_disrupted || (pressure && cc_text_equal(pressure->status, "True"));
}

/* --- the request -------------------------------------------------------------------------------------------------- */

static bool may_be_local(const struct op_snapshot_reconcile *reconcile) {
    const struct cc_cocoonsnapshot_status *status = &reconcile->status;

    return reconcile->first->allows_local_capture && op_snapshot_is_for_fork(reconcile) && status->member_count == 1 &&
           cc_text_equal(status->members[0].state, CC_SNAPSHOT_PENDING) && !cc_wall_is_set(status->withdrawn);
}

static void conclude_kept(struct op_snapshot_reconcile *reconcile) {
    /* Reason CapturedLocally (CocoonSnapshot, Pending): Forks can start from its local capture. */
    op_snapshot_conclude(reconcile, CC_SNAPSHOT_PENDING, "CapturedLocally",
                         "node %s has the capture; it is uploaded if a fork cannot run there",
                         reconcile->status.local.node_name);
}

/* The request goes first, so that a node which loses the capture is not asked for another. */
CC_YIELDS static int record(struct op_snapshot_reconcile *reconcile, const struct cc_pod *pod,
                            const struct cc_capture_report *report, struct cc_err *err) {
    int rc = op_snapshot_request(reconcile, &reconcile->status.members[0], NULL, err);

    if (rc != 0)
        return rc;
    reconcile->status.local = (struct cc_local_capture){.node_name = cc_arena_strdup(&reconcile->arena, pod->node_name),
                                                        .id = report->id,
                                                        .size = report->size,
                                                        .is_encrypted = report->is_encrypted,
                                                        .time = cc_now_wall()};
    conclude_kept(reconcile);
    return op_snapshot_write(reconcile, err);
}

int op_local_capture_request(struct op_snapshot_reconcile *reconcile, const struct cc_pod *pod, bool *ret_is_local,
                             struct cc_err *err) {
    struct cc_snapshot_member *member = &reconcile->status.members[0];
    const struct cc_node *node cc_cleanup(node_unref_p) = NULL;
    int rc = may_be_local(reconcile) ? read_node(reconcile, pod->node_name, &node, err) : 0;

    *ret_is_local = node && !should_be_left(node);
    if (!*ret_is_local)
        return rc;
    struct cc_capture_report report = cc_capture_report_of(node, reconcile->status.tag, &reconcile->arena);

    member->pod_uid = cc_arena_strdup(&reconcile->arena, pod->base.meta.uid);
    member->vm_id = cc_arena_strdup(&reconcile->arena, cc_pod_annotation(pod, CC_KEY_VM_ID));
    if (*report.id)
        return record(reconcile, pod, &report, err);
    op_snapshot_conclude(reconcile, CC_SNAPSHOT_PENDING, "Capturing", "waiting for node %s to capture pod %s",
                         pod->node_name, member->pod_name);
    /* The status names the pod first, so that a deletion finds the request. */
    rc = op_snapshot_write(reconcile, err);
    return rc != 0 ? rc : op_snapshot_request_local(reconcile, member, pod, err);
}

/* --- the capture -------------------------------------------------------------------------------------------------- */

/* A deleted snapshot is followed only for a set that has begun, and that set may wait for a quota for any time. */
static bool is_upload_due(const struct op_snapshot_reconcile *reconcile, const struct cc_node *node) {
    return reconcile->is_awaited_in_registry || cc_object_is_deleting(&reconcile->first->base.meta) ||
           (node && should_be_left(node)) ||
           cc_now_wall().ns - reconcile->status.local.time.ns > OP_LOCAL_CAPTURE_KEEP_S * CC_NS_PER_S;
}

/* NULL while the node may still have it. */
static const char *find_loss(struct op_snapshot_reconcile *reconcile, const struct cc_node *node,
                             const struct cc_capture_report *report) {
    bool is_listed = cc_text_equal(report->id, reconcile->status.local.id);
    const char *absence = !node                                                     ? "its Node is gone"
                          : node->is_out_of_service || cc_node_is_marked_lost(node) ? "its host is lost"
                          : !is_listed                                              ? "the node no longer lists it"
                          : op_node_is_unsupported(node)                            ? "its agent is unsupported"
                                                                                    : NULL;

    if (is_listed && report->is_lost)
        return *report->error ? report->error : "the node reports that";
    if (!absence || reconcile->absent_since.ns == 0)
        reconcile->absent_since = absence ? cc_now_mono() : (struct cc_mono){0};
    return absence && cc_mono_diff_ms(cc_now_mono(), reconcile->absent_since) >= OP_LOCAL_CAPTURE_ABSENCE_MS ? absence
                                                                                                             : NULL;
}

int op_local_capture_follow(struct op_snapshot_reconcile *reconcile, enum op_local_state *ret, const char **ret_why,
                            struct cc_err *err) {
    struct cc_local_capture *local = &reconcile->status.local;
    const struct cc_node *node cc_cleanup(node_unref_p) = NULL;
    int rc = read_node(reconcile, local->node_name, &node, err);

    if (rc != 0)
        return rc;
    struct cc_capture_report report = cc_capture_report_of(node, reconcile->status.tag, &reconcile->arena);

    *ret_why = find_loss(reconcile, node, &report);
    *ret = *ret_why ? OP_LOCAL_LOST : report.is_uploaded ? OP_LOCAL_UPLOADED : OP_LOCAL_KEPT;
    local->is_upload_requested |= !*ret_why && is_upload_due(reconcile, node);
    /* Reason Uploading (CocoonSnapshot, Pending): The node uploads its local capture, from which forks can start
     * meanwhile. */
    if (!local->is_upload_requested)
        conclude_kept(reconcile);
    else if (*report.error)
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_PENDING, report.lacks_space ? CC_REASON_DISK_FULL : "CaptureFailed",
                             "node %s retries the upload: %s", local->node_name, report.error);
    else
        op_snapshot_conclude(reconcile, CC_SNAPSHOT_PENDING, "Uploading", "waiting for node %s to upload the capture",
                             local->node_name);
    if (local->is_upload_requested && !*report.error && cc_node_is_ready(node))
        reconcile->requeue_after_ms = UPLOAD_POLL_MS;
    return 0;
}

/* These bounds keep one set from occupying a worker. A user may create a set with the operator's records, such as
 * `hibernate-reclaim`, as a restore from a backup does. Those records have at most 256 KiB, and names are looked up in
 * them through an index. After about 128 writes of a set, a reconcile leaves its remaining sub-agents to the next one.
 * An edit or deletion of a set takes effect after its copy of a snapshot has ended. A reconcile that the registry
 * throttles fails, and waits in the queue. */
#include "cocoonset/batching.h"

#include "base/text.h"
#include "kube/work_queue.h"
#include "meta/claim.h"
#include "meta/program.h"
#include "meta/vm_spec.h"

static bool needs_attention(const struct cc_pod *pod) {
    return cc_object_is_deleting(&pod->base.meta) || cc_pod_is_terminal(pod) || cc_pod_unschedulable(pod);
}

bool op_pod_is_under_way(const struct cc_pod *pod) {
    const char *state = cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE);
    if (!cc_pod_is_managed(pod) || needs_attention(pod))
        return false;
    if (cc_pod_is_hibernating(pod))
        return !cc_text_equal(state, CC_STATE_HIBERNATED) || cc_pod_guest_is_ready(pod);
    return !cc_pod_guest_is_ready(pod) || (*state && !cc_text_equal(state, CC_STATE_READY));
}

bool op_pod_change_is_progress(const struct cc_pod *before, const struct cc_pod *after) {
    if (!after || needs_attention(after))
        return false;
    if (!before)
        return true;
    return (op_pod_is_under_way(before) || cc_pod_is_hibernating(before) != cc_pod_is_hibernating(after)) &&
           cc_text_equal(before->base.meta.uid, after->base.meta.uid) &&
           cc_text_equal(cc_pod_annotation(before, CC_KEY_STATE_LOSS), cc_pod_annotation(after, CC_KEY_STATE_LOSS));
}

bool op_change_is_hand_over(const struct cc_object *before, const struct cc_object *after) {
    if (!before || !after || !cc_strmap_has(&after->meta.annotations, CC_KEY_CLAIM_RECORD))
        return false;
    return !cc_strmap_has(&before->meta.annotations, CC_KEY_CLAIM_RECORD) ||
           !cc_text_equal(cc_strmap_text(&before->meta.annotations, CC_KEY_ENVIRONMENT),
                          cc_strmap_text(&after->meta.annotations, CC_KEY_ENVIRONMENT));
}

static bool has_pod_under_way(const struct op_cocoonset *controller, const char *key) {
    struct cc_object_list pods;
    bool is_found = false;
    cc_cache_by_index(controller->options.pods, controller->pods_by_set, key, &pods);
    for (size_t i = 0; i < pods.count && !is_found; i++)
        is_found = op_pod_is_under_way(cc_pod_of(pods.items[i]));
    cc_object_list_done(&pods);
    return is_found;
}

/* Whoever has edited a set waits for its status to show that generation. */
static bool is_status_current(const struct op_cocoonset *controller, const char *key) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *namespace, *name;
    cc_object_key_split(key, &arena, &namespace, &name);
    const struct cc_object *set = cc_cache_get(controller->options.sets, namespace, name);
    bool is_current = set && cc_cocoonset_of(set)->status.observed_generation == set->meta.generation;
    cc_object_unref(set);
    return is_current;
}

void op_enqueue_progress(struct op_cocoonset *controller, const char *key) {
    if (has_pod_under_way(controller, key) &&
        (cc_work_queue_is_processing(controller->queue, key) || is_status_current(controller, key)))
        cc_work_queue_add_batched(controller->queue, key, OP_BATCH_MS);
    else
        cc_work_queue_add(controller->queue, key, false);
}

#include "hosts/evict.h"

#include "aio/fiber.h"
#include "aio/loop.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "pods/node_support.h"

/* Shorter than the Retry-After of a budget whose status is out of date, so that one pod does not delay the others. */
#define REQUEST_MS 8000
#define DISRUPTION_TARGET "DisruptionTarget"
/* With any other reason, Kubernetes resets the condition of a pod that is not yet being deleted after two minutes. A
 * late DELETE would then be a plain one, after which the guest does not resume. */
#define LASTING_REASON "TerminationByKubelet"

/* Checked here too, because the admission policy is optional. NULL when the pod may be evicted. */
static const char *refusal_of(struct op_host *host, const struct cc_pod *pod) {
    for (size_t i = 0; i < host->virtual_nodes.count; i++) {
        const struct cc_node *node = cc_node_of(host->virtual_nodes.items[i]);
        if (op_node_is_frozen(node) && cc_text_equal(node->base.meta.name, pod->node_name))
            return op_describe_unsupported(node, &host->arena);
    }
    const char *policy = cc_pod_annotation(pod, CC_KEY_DISRUPTION_POLICY);
    if (cc_text_equal(cc_strmap_text(&pod->base.meta.labels, CC_KEY_REFUSES_EVICTION), "true"))
        return "its guest cannot be hibernated; set spec.disruptionPolicy: discard on its CocoonSet to give it up";
    if (cc_pod_is_managed(pod) && !cc_text_equal(policy, CC_DISRUPTION_HIBERNATE) &&
        !cc_text_equal(policy, CC_DISRUPTION_DISCARD))
        return "it has no annotation " CC_KEY_DISRUPTION_POLICY ", so its guest would be lost; check the status of its "
               "CocoonSet, or delete the pod";
    if (!host->options->has_registry && cc_text_equal(policy, CC_DISRUPTION_HIBERNATE) &&
        (host->node->is_disrupted || cc_object_is_deleting(&host->node->base.meta)))
        return "its host is being removed, and without a registry its snapshot would be lost with it; set "
               "spec.disruptionPolicy: discard on its CocoonSet to allow that";
    return NULL;
}

int op_evict_pod(const struct cc_kube *kube, const struct cc_pod *pod, const char *message, struct cc_err *err) {
    const struct cc_object_meta *meta = &pod->base.meta;
    struct cc_kube_ref ref = {
        .resource = &cc_pod_resource, .namespace = meta->namespace, .name = meta->name, .subresource = "eviction"};
    json_t *eviction cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s,s:s,s:{s:s,s:s},s:{s:{s:s}}}", "apiVersion", "policy/v1", "kind", "Eviction", "metadata",
                  "name", meta->name, "namespace", meta->namespace, "deleteOptions", "preconditions", "uid", meta->uid);
    CC_DEADLINE_MS(REQUEST_MS);
    int rc = cc_kube_create(kube, &ref, eviction, NULL, err);
    if (rc == 0)
        cc_log_info(message, CC_KV("namespace", meta->namespace), CC_KV("pod", meta->name),
                    CC_KV("node", pod->node_name));
    /* The pod is gone or replaced, and its watch event starts the next reconcile. */
    return rc != 0 && (err->status == 404 || err->status == 409) ? 0 : rc;
}

bool op_pod_is_half_evicted(const struct cc_pod *pod) {
    const struct cc_condition *target = cc_condition_find(pod->conditions, pod->condition_count, DISRUPTION_TARGET);

    return target && cc_text_equal(target->status, "True") && cc_text_equal(target->reason, LASTING_REASON) &&
           !cc_object_is_deleting(&pod->base.meta);
}

/* Neither request names a resourceVersion, or the pod's owner could defeat it by editing the pod all the time. */
int op_evict_pod_despite_budgets(const struct cc_kube *kube, const struct cc_pod *pod, const char *message,
                                 struct cc_err *err) {
    const struct cc_object_meta *meta = &pod->base.meta;
    struct cc_kube_ref ref = {
        .resource = &cc_pod_resource, .namespace = meta->namespace, .name = meta->name, .subresource = "status"};
    char now[CC_RFC3339_BYTES];
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s},s:{s:[{s:s,s:s,s:s,s:s,s:s}]}}", "metadata", "uid", meta->uid, "status", "conditions",
                  "type", DISRUPTION_TARGET, "status", "True", "reason", LASTING_REASON, "message", message,
                  "lastTransitionTime", cc_rfc3339_seconds(cc_now_wall(), now));
    CC_DEADLINE_MS(REQUEST_MS);
    int rc = op_pod_is_half_evicted(pod) ? 0 : cc_kube_patch(kube, &ref, CC_PATCH_STRATEGIC, patch, NULL, err);

    ref.subresource = NULL;
    if (rc == 0)
        rc = cc_kube_delete(kube, &ref, &(struct cc_kube_delete_options){.uid = meta->uid, .grace_s = -1}, err);
    if (rc == 0)
        cc_log_info(message, CC_KV("namespace", meta->namespace), CC_KV("pod", meta->name),
                    CC_KV("node", pod->node_name));
    return rc == CC_NOT_FOUND || (rc != 0 && err->uid_mismatch) ? 0 : rc;
}

CC_YIELDS static int evict(struct op_host *host, const struct cc_pod *pod, struct cc_err *err) {
    const char *refusal = refusal_of(host, pod);
    if (refusal)
        return cc_err_set(err, CC_DENIED, "%s", refusal);
    return op_evict_pod(host->options->kube, pod, "pod evicted because its host is being drained", err);
}

int op_evict_guests(struct op_host *host, struct cc_err *err) {
    const char *first = NULL;
    size_t refused = 0;

    for (size_t i = 0; i < host->guests.count; i++) {
        const struct cc_object *pod = host->guests.items[i];
        struct cc_err cause = {0};
        if (cc_object_is_deleting(&pod->meta))
            continue;
        op_host_requeue(host, OP_EVICT_RETRY_MS);
        int rc = evict(host, cc_pod_of(pod), &cause);
        if (rc == CC_CANCELED)
            return cc_err_set(err, CC_CANCELED, "%s", cause.msg);
        if (rc != 0 && refused++ == 0)
            first = cc_arena_printf(&host->arena, "%s/%s: %s", pod->meta.namespace, pod->meta.name, cause.msg);
    }
    if (first)
        op_host_warn(host, OP_EVENT_DRAIN_BLOCKED,
                     cc_arena_printf(&host->arena, "%zu pod(s) cannot be evicted yet, such as %s", refused, first));
    return 0;
}

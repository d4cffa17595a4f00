#include "hosts/memory_evictions.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "hosts/evict.h"
#include "kube/work_queue.h"
#include "meta/memory_pressure.h"
#include "obs/log.h"
#include "pods/node_support.h"

#define WORKERS 2
#define FIRST_RETRY_MS 250 /* a node writes its own condition and the pod's at about the same time */

/* The queue's keys are "namespace/name" of pods. */
struct op_memory_evictions {
    struct cc_loop *loop;
    struct op_hosts_options options;
    struct cc_work_queue *queue;
};

static bool is_above_request(const struct cc_pod *pod) {
    return cc_text_equal(cc_pod_eviction_request(pod), CC_REASON_ABOVE_REQUEST);
}

/* An eviction that was interrupted is completed even if the shortage has ended, since its DELETE may still arrive. */
static bool is_due(const struct cc_pod *pod) {
    if (!pod || !op_pod_is_guest(pod) || cc_object_is_deleting(&pod->base.meta))
        return false;
    if (op_pod_is_half_evicted(pod))
        return cc_pod_may_be_evicted_for_memory(pod, true);
    return cc_pod_eviction_request(pod) && cc_pod_may_be_evicted_for_memory(pod, is_above_request(pod));
}

/* A budget must not let a guest above its request keep its neighbours paused. A guest that is paused for memory is
 * already unavailable, and a budget that counts it as such would refuse the only step that makes it run again. */
static bool overrides_budgets(const struct cc_pod *pod) {
    return is_above_request(pod) || cc_pod_is_paused_for_memory(pod) || op_pod_is_half_evicted(pod);
}

CC_NO_YIELD static void on_pod(void *ctx, const struct cc_object *before CC_UNUSED, const struct cc_object *after,
                               bool initial CC_UNUSED) {
    if (!is_due(cc_pod_of(after)))
        return;
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", after->meta.namespace, after->meta.name);
    cc_work_queue_add(((struct op_memory_evictions *)ctx)->queue, key, false);
}

/* The conditions of a Node that is not Ready may be out of date, and so may the requests on its pods. */
static bool may_evict_from(const struct cc_node *node, const struct cc_pod *pod) {
    return op_node_is_up(node) && !op_node_is_unsupported(node) &&
           (cc_node_has_memory_pressure(node) || op_pod_is_half_evicted(pod));
}

CC_YIELDS static int evict(const struct cc_kube *kube, const struct cc_pod *pod, struct cc_err *err) {
    static const char message[] = "pod evicted because its host is short of memory";

    return overrides_budgets(pod) ? op_evict_pod_despite_budgets(kube, pod, message, err)
                                  : op_evict_pod(kube, pod, message, err);
}

/* The cache may lag, and an eviction cannot be undone. So the pod is read from the API server, just before it is
 * evicted. */
CC_YIELDS static int evict_if_due(const struct op_hosts_options *options, const struct cc_pod *cached,
                                  struct cc_err *err) {
    const struct cc_object_meta *meta = &cached->base.meta;
    struct op_host host cc_cleanup(op_host_done) = {.options = options, .name = cached->node_name};
    struct cc_kube_ref ref = {.resource = &cc_pod_resource, .namespace = meta->namespace, .name = meta->name};
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *live = NULL;

    int rc = op_host_read(&host, err);
    if (rc != 0 || !may_evict_from(host.node, cached))
        return rc;
    rc = cc_kube_get(options->kube, &ref, &json, err);
    if (rc == 0)
        rc = cc_pod_resource.decode(json, &live, err);
    if (rc == 0 && cc_text_equal(live->meta.uid, meta->uid) && is_due(cc_pod_of(live)))
        rc = evict(options->kube, cc_pod_of(live), err);
    cc_object_unref(live);
    return rc;
}

CC_YIELDS static int reconcile(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err) {
    const struct op_hosts_options *options = &((struct op_memory_evictions *)ctx)->options;
    const char *name = strchr(key, '/') + 1;
    char *namespace cc_cleanup(cc_free_p) = cc_xstrndup(key, (size_t)(name - 1 - key));
    const struct cc_pod *pod = cc_pod_of(cc_cache_get(options->pods, namespace, name));
    ret->requeue = is_due(pod);
    int rc = ret->requeue ? evict_if_due(options, pod, err) : 0;

    if (rc != 0 && rc != CC_CANCELED && rc != CC_NOT_FOUND) {
        struct cc_event_object object = {
            .resource = &cc_pod_resource, .namespace = namespace, .name = name, .uid = pod->base.meta.uid};
        /* Event EvictionBlocked (Warning, Pod): Its host is short of memory, and its eviction was refused or has
         * failed. It is retried. */
        cc_event_record(options->events, &object, CC_EVENT_WARNING, "EvictionBlocked",
                        "its host is short of memory, and the pod cannot be evicted yet: %s", err->msg);
    }
    cc_pod_unref(pod);
    return rc == CC_CANCELED ? rc : 0;
}

struct op_memory_evictions *op_memory_evictions_new(struct cc_loop *loop, const struct op_hosts_options *options) {
    struct op_memory_evictions *evictions = CC_NEW(struct op_memory_evictions);
    struct cc_work_queue_options queue = {
        .name = "memory-eviction", .backoff_base_ms = FIRST_RETRY_MS, .backoff_cap_ms = OP_EVICT_RETRY_MS};
    *evictions = (struct op_memory_evictions){loop, *options, cc_work_queue_new(loop, &queue)};
    cc_work_queue_prune_by(evictions->queue, options->pods);
    cc_cache_add_handler(options->pods, on_pod, evictions);
    return evictions;
}

void op_memory_evictions_run(void *arg) {
    struct op_memory_evictions *evictions = arg;
    struct cc_controller_options options = {.name = "memory-eviction",
                                            .kind = "Pod",
                                            .queue = evictions->queue,
                                            .workers = WORKERS,
                                            .reconcile = reconcile,
                                            .ctx = evictions};
    struct cc_err err = {0};
    int rc = cc_controller_run(evictions->loop, &options, &err);
    if (rc != 0 && rc != CC_CANCELED)
        cc_log_error("guests are no longer evicted from hosts that are short of memory", CC_KV("error", err.msg));
}

void op_memory_evictions_free(struct op_memory_evictions *evictions) {
    if (!evictions)
        return;
    cc_work_queue_free(evictions->queue);
    free(evictions);
}

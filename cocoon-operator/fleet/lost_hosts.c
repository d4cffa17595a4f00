#include "fleet/lost_hosts.h"

#include "aio/fiber.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "fleet/unused_node.h"
#include "kube/work_queue.h"
#include "meta/host_loss.h"
#include "meta/keys.h"
#include "pods/failures.h"
#include "pods/live.h"

#define WORKERS 4
#define POLL_MS 30000

/* The queue's keys are the names of virtual Nodes. */
struct op_lost_hosts {
    struct cc_loop *loop;
    struct op_lost_hosts_options options;
    struct cc_work_queue *queue;
    size_t by_host;
    json_t *tainted_since, *hostless_since; /* by key: monotonic ns */
};

/* What one reconcile has read. */
struct facts {
    const struct cc_object *node, *host; /* references; NULL = there is none */
    json_t *lease;                       /* the agent's; NULL without the option */
};

static void facts_done(struct facts *facts) {
    cc_object_unref(facts->node);
    cc_object_unref(facts->host);
    json_decref(facts->lease);
}

static const char *host_name_of(const struct cc_object *node) {
    const char *name = node ? cc_node_host(cc_node_of(node)) : "";
    return cc_name_is_dns1123_subdomain(name) ? name : "";
}

static const char *annotation(const struct cc_object *node, const char *key) {
    return cc_strmap_text(&node->meta.annotations, key);
}

static bool is_tainted(const struct cc_object *node) {
    return node && cc_node_of(node)->is_out_of_service;
}

static bool is_silent(const struct cc_object *node) {
    return cc_node_is_silent(cc_node_of(node));
}

/* --- the decision ------------------------------------------------------------------------------------------------- */

static bool has_taint(const struct facts *facts) {
    return is_tainted(facts->node) || is_tainted(facts->host);
}

static bool is_host_gone(const struct facts *facts) {
    return !facts->host && *host_name_of(facts->node);
}

/* The value for CC_KEY_HOST_SILENT; "" = none. An agent outlives the deletion of its host's Node by at least 40 s, so
 * on a live host it renews its Lease, which voids the record. */
static const char *decide_silent(const struct facts *facts) {
    const char *renewed = cc_text_or(cc_json_text(cc_json_member(facts->lease, "spec"), "renewTime"), "");

    if (is_host_gone(facts))
        return cc_text_equal(renewed, annotation(facts->node, CC_KEY_HOST_SILENT)) ? renewed : "";
    return is_silent(facts->host) && *cc_node_of(facts->host)->provider_id ? renewed : "";
}

/* The value for CC_KEY_HOST_LOST; "" = none. The guests of a live host keep running while its agent is down, so the
 * host's kubelet must be down as well. A host's taint still counts once its Node has been deleted. */
static const char *decide_lost(const struct facts *facts, bool is_taint_old, char buffer[CC_RFC3339_BYTES]) {
    const struct cc_node *node = cc_node_of(facts->node);
    const char *outage = cc_node_is_ready(cc_node_of(facts->host)) ? "" : cc_node_outage(node, buffer);
    const char *recorded = annotation(facts->node, CC_KEY_HOST_LOST);

    if (*outage && is_host_gone(facts) && (*decide_silent(facts) || cc_node_is_marked_lost(node)))
        return outage;
    if (!has_taint(facts))
        return *recorded && !cc_node_is_ready(node) ? CC_HOST_LOST_RETURNING : "";
    if (cc_text_equal(recorded, CC_HOST_LOST_RETURNING) && !is_taint_old)
        return cc_text_or(outage, recorded);
    return is_taint_old || (*recorded && !cc_text_equal(recorded, outage)) ? CC_HOST_LOST_STALE : outage;
}

/* --- reconcile ---------------------------------------------------------------------------------------------------- */

/* For how many milliseconds every call with that key has had `holds` set. */
static int64_t held_ms(json_t *since, const char *key, bool holds) {
    struct cc_mono now = cc_now_mono();

    if (!holds)
        json_object_del(since, key);
    else if (!json_object_get(since, key))
        cc_json_set_int(since, key, now.ns);
    return cc_mono_diff_ms(now, (struct cc_mono){cc_json_int(since, key, now.ns)});
}

/* By the caches, so that a healthy host costs no request. Other providers' virtual Nodes have no pool. */
static bool needs_attention(const struct op_lost_hosts *controller, const char *name) {
    struct facts cached cc_cleanup(facts_done) = {.node = cc_cache_get(controller->options.virtual_nodes, "", name)};

    if (!cached.node || !cc_strmap_has(&cached.node->meta.labels, CC_KEY_POOL))
        return false;
    cached.host = cc_cache_get(controller->options.hosts, "", host_name_of(cached.node));
    return has_taint(&cached) || (is_silent(cached.node) && !cached.host) ||
           (is_silent(cached.host) && controller->options.fails_over_deleted_hosts) ||
           *annotation(cached.node, CC_KEY_HOST_LOST) || *annotation(cached.node, CC_KEY_HOST_SILENT) ||
           *annotation(cached.node, OP_KEY_UNUSED);
}

/* The Lease is read before the host, so that a recorded renewal is from before the deletion of the host's Node. */
CC_YIELDS static int read_facts(const struct op_lost_hosts_options *options, const char *name, struct facts *ret,
                                struct cc_err *err) {
    const struct cc_kube_ref lease = {.resource = &cc_lease_resource, .namespace = "kube-node-lease", .name = name};
    struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = name};
    int rc = op_read_live(options->kube, &ref, &ret->node, err);

    ref.name = host_name_of(ret->node);
    if (rc != 0 || !*ref.name)
        return rc;
    if (options->fails_over_deleted_hosts)
        rc = cc_kube_get(options->kube, &lease, &ret->lease, err);
    return rc != 0 && rc != CC_NOT_FOUND ? rc : op_read_live(options->kube, &ref, &ret->host, err);
}

/* CONFLICT if the Node has changed since it was read, as it does when its agent returns. */
CC_YIELDS static int store(const struct cc_kube *kube, const struct cc_object *node, const char *lost,
                           const char *silent, struct cc_err *err) {
    const struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = node->meta.name};

    if (cc_text_equal(lost, annotation(node, CC_KEY_HOST_LOST)) &&
        cc_text_equal(silent, annotation(node, CC_KEY_HOST_SILENT)))
        return 0;
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s, s:{s:s?, s:s?}}}", "metadata", "resourceVersion", node->meta.resource_version,
                  "annotations", CC_KEY_HOST_LOST, *lost ? lost : NULL, CC_KEY_HOST_SILENT, *silent ? silent : NULL);

    return cc_kube_patch(kube, &ref, CC_PATCH_MERGE, patch, NULL, err);
}

static struct cc_event_object event_object(const struct cc_object *node) {
    return (struct cc_event_object){.resource = &cc_node_resource, .name = node->meta.name, .uid = node->meta.uid};
}

static void announce(struct cc_event_recorder *events, const struct facts *facts, const char *lost) {
    struct cc_event_object object = event_object(facts->node);
    const char *cause = is_tainted(facts->node) ? object.name : host_name_of(facts->node);

    if (cc_text_equal(lost, CC_HOST_LOST_STALE))
        cc_event_record(events, &object, CC_EVENT_WARNING, OP_EVENT_STALE_TAINT,
                        "the host has responded since Node %s was tainted, so that taint starts no failover; remove "
                        "it with `kubectl taint node %s node.kubernetes.io/out-of-service-`",
                        cause, cause);
    else if (*lost && !cc_text_equal(lost, CC_HOST_LOST_RETURNING) && !cc_node_is_marked_lost(cc_node_of(facts->node)))
        cc_event_record(events, &object, CC_EVENT_WARNING, OP_EVENT_HOST_LOST,
                        "its guests fail over, because Node %s %s", cause,
                        has_taint(facts) ? "is out of service" : "was deleted after it had stopped responding");
}

/* A virtual Node is kept while its host's Node exists, even without guests, because it may hold the record of a taint.
 * is_due: the host's Node has been missing for OP_NODE_REMOVAL_MS. */
CC_YIELDS static int release_node(const struct op_lost_hosts_options *options, const struct facts *facts, bool is_due,
                                  struct cc_err *err) {
    const struct cc_object *node = facts->node;
    struct cc_event_object object = event_object(node);
    char buffer[CC_RFC3339_BYTES];
    const char *outage = facts->host ? "" : cc_node_outage(cc_node_of(node), buffer), *use = NULL;
    int rc = *outage ? op_node_find_use(options->kube, node, options->has_registry, &use, err) : 0;

    if (rc != 0)
        return rc;
    if (use && is_due)
        cc_event_record(options->events, &object, CC_EVENT_WARNING, OP_EVENT_HOST_NODE_MISSING,
                        "its host's Node %s does not exist, but this Node is kept, because %s; bring the host back, "
                        "or, if it is gone for good, run `kubectl delete node %s`",
                        host_name_of(node), use, object.name);
    if (!cc_text_equal(use ? "" : outage, annotation(node, OP_KEY_UNUSED)))
        return op_node_mark_unused(options->kube, node, use ? "" : outage, err);
    return is_due && !use ? op_node_delete(options->kube, node, err) : 0;
}

CC_YIELDS static int reconcile(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err) {
    struct op_lost_hosts *controller = ctx;
    const struct op_lost_hosts_options *options = &controller->options;
    struct facts facts cc_cleanup(facts_done) = {0};
    char buffer[CC_RFC3339_BYTES];
    int rc = needs_attention(controller, key) ? read_facts(options, key, &facts, err) : 0;

    if (rc != 0)
        return rc;
    bool responds = !is_silent(facts.node) || cc_node_is_ready(cc_node_of(facts.host));
    int64_t tainted_ms = held_ms(controller->tainted_since, key, has_taint(&facts) && responds);
    int64_t hostless_ms = held_ms(controller->hostless_since, key, is_host_gone(&facts) && is_silent(facts.node));

    if (!facts.node)
        return 0;
    const char *lost = decide_lost(&facts, tainted_ms >= OP_TAINT_STALE_MS, buffer);

    rc = store(options->kube, facts.node, lost, decide_silent(&facts), err);
    if (rc == 0)
        announce(options->events, &facts, lost);
    if (rc == 0)
        rc = release_node(options, &facts, hostless_ms >= OP_NODE_REMOVAL_MS, err);
    if (rc != 0)
        op_failure_warn(options->events, &cc_node_resource, &facts.node->meta, err);
    ret->requeue = rc == CC_CONFLICT || rc == CC_NOT_FOUND;
    ret->requeue_after_ms = ret->requeue ? 0 : POLL_MS;
    return ret->requeue ? 0 : rc;
}

/* --- watches ------------------------------------------------------------------------------------------------------ */

static bool has_changed(const struct cc_object *before, const struct cc_object *after) {
    return !before || !after || is_tainted(before) != is_tainted(after) || is_silent(before) != is_silent(after) ||
           cc_node_is_ready(cc_node_of(before)) != cc_node_is_ready(cc_node_of(after)) ||
           !cc_strmap_equal(&before->meta.annotations, &after->meta.annotations);
}

CC_NO_YIELD static void on_virtual_node(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                        bool initial) {
    const struct op_lost_hosts *controller = ctx;

    if (has_changed(before, after))
        cc_work_queue_add(controller->queue, (after ? after : before)->meta.name, initial);
}

CC_NO_YIELD static void on_host(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                bool initial) {
    const struct op_lost_hosts *controller = ctx;
    struct cc_object_list nodes cc_cleanup(cc_object_list_done) = {0};

    if (has_changed(before, after))
        cc_cache_by_index(controller->options.virtual_nodes, controller->by_host, (after ? after : before)->meta.name,
                          &nodes);
    for (size_t i = 0; i < nodes.count; i++)
        cc_work_queue_add(controller->queue, nodes.items[i]->meta.name, initial);
}

CC_NO_YIELD static const char *index_by_host(const struct cc_object *node, struct cc_arena *arena) {
    return cc_arena_strdup(arena, host_name_of(node));
}

struct op_lost_hosts *op_lost_hosts_new(struct cc_loop *loop, const struct op_lost_hosts_options *options) {
    const struct cc_work_queue_options queue = {.name = "lost-host", .backoff_cap_ms = POLL_MS};
    struct op_lost_hosts *controller = CC_NEW(struct op_lost_hosts);

    *controller = (struct op_lost_hosts){.loop = loop,
                                         .options = *options,
                                         .queue = cc_work_queue_new(loop, &queue),
                                         .by_host = cc_cache_add_index(options->virtual_nodes, index_by_host),
                                         .tainted_since = json_object(),
                                         .hostless_since = json_object()};
    cc_cache_add_handler(options->virtual_nodes, on_virtual_node, controller);
    cc_cache_add_handler(options->hosts, on_host, controller);
    return controller;
}

int op_lost_hosts_run(void *controller, struct cc_err *err) {
    struct op_lost_hosts *self = controller;
    struct cc_controller_options options = {.name = "lost-host",
                                            .kind = "Node",
                                            .queue = self->queue,
                                            .workers = WORKERS,
                                            .reconcile = reconcile,
                                            .ctx = self,
                                            .metrics = self->options.metrics};

    return cc_controller_run(self->loop, &options, err);
}

void op_lost_hosts_free(struct op_lost_hosts *controller) {
    if (!controller)
        return;
    cc_work_queue_free(controller->queue);
    json_decref(controller->tainted_since);
    json_decref(controller->hostless_since);
    free(controller);
}

#include "hosts/controller.h"

#include <stdlib.h>
#include <string.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "base/text.h"
#include "hosts/cloud.h"
#include "hosts/cordon.h"
#include "hosts/guard.h"
#include "hosts/guard_objects.h"
#include "hosts/memory_evictions.h"
#include "hosts/placeholder.h"
#include "hosts/report.h"
#include "kube/work_queue.h"
#include "pods/failures.h"
#include "pods/node_support.h"

#define WORKERS 4
/* No watch reports when a refusal ends, and the host is unprotected until the next retry, so this is short. */
#define RETRY_MAX_MS 15000
/* A Node that does not exist yet will not have the label that the watch selects, so it is polled. */
#define MISSING_HOST_MS 60000

/* The queue's keys are the names of hosts. */
struct op_hosts {
    struct cc_loop *loop;
    struct op_hosts_options options;
    struct cc_work_queue *queue;
    struct cc_cache *virtual_nodes, *nodes;
    struct cc_cache *guards, *budgets;    /* NULL without a guard namespace */
    struct op_placeholders *placeholders; /* NULL without autoscaling */
    struct op_memory_evictions *memory_evictions;
    size_t virtual_nodes_by_host, guests_by_node;
    struct cc_metric *unprotected, *silent_guests; /* NULL without metrics */
};

/* --- watches ------------------------------------------------------------------------------------------------------ */

/* A mark is removed under the name of the host that it was made for, even if the Node names another by now. */
static const char *host_of(const struct cc_object *virtual_node) {
    const struct cc_strmap *annotations = &virtual_node->meta.annotations;
    const char *marked_for =
        cc_text_or(cc_strmap_text(annotations, OP_KEY_CORDONED_FOR), cc_strmap_text(annotations, OP_KEY_KEPT_FOR));
    const char *name = cc_text_or(marked_for, cc_node_host(cc_node_of(virtual_node)));
    return cc_name_is_dns1123_subdomain(name) ? name : "";
}

CC_NO_YIELD static const char *index_by_host(const struct cc_object *object, struct cc_arena *arena) {
    return cc_arena_strdup(arena, host_of(object));
}

CC_NO_YIELD static const char *index_guest(const struct cc_object *object, struct cc_arena *arena) {
    return op_pod_is_guest(cc_pod_of(object)) ? cc_arena_strdup(arena, cc_pod_of(object)->node_name) : NULL;
}

static void enqueue(struct op_hosts *hosts, const char *name) {
    if (!cc_text_is_empty(name))
        cc_work_queue_add(hosts->queue, name, false);
}

/* Heartbeats change none of these. */
static bool node_has_changed(const struct cc_object *before, const struct cc_object *after) {
    return !before || !after || cc_node_of(before)->unschedulable != cc_node_of(after)->unschedulable ||
           cc_node_of(before)->is_disrupted != cc_node_of(after)->is_disrupted ||
           cc_object_is_deleting(&before->meta) != cc_object_is_deleting(&after->meta) ||
           cc_node_of(before)->is_out_of_service != cc_node_of(after)->is_out_of_service ||
           op_node_is_up(cc_node_of(before)) != op_node_is_up(cc_node_of(after)) ||
           !cc_text_equal(cc_node_of(before)->provider_id, cc_node_of(after)->provider_id) ||
           op_node_is_frozen(cc_node_of(before)) != op_node_is_frozen(cc_node_of(after)) ||
           !cc_strmap_equal(&before->meta.labels, &after->meta.labels) ||
           !cc_strmap_equal(&before->meta.annotations, &after->meta.annotations);
}

CC_NO_YIELD static void on_virtual_node(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                        bool initial) {
    (void)initial;
    if (!after)
        cc_metric_remove(((struct op_hosts *)ctx)->silent_guests, (const char *[]){before->meta.name});
    if (!node_has_changed(before, after))
        return;
    enqueue(ctx, before ? host_of(before) : NULL);
    enqueue(ctx, after ? host_of(after) : NULL);
}

CC_NO_YIELD static void on_node(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                bool initial) {
    (void)initial;
    if (node_has_changed(before, after))
        enqueue(ctx, (after ? after : before)->meta.name);
}

CC_NO_YIELD static void on_guard(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                 bool initial) {
    (void)initial;
    enqueue(ctx, cc_pod_of(after ? after : before)->node_name);
}

/* A budget has the name of its guard, which names the host. */
CC_NO_YIELD static void on_budget(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                  bool initial) {
    struct op_hosts *hosts = ctx;
    const struct cc_object *guard =
        after ? NULL : cc_cache_get(hosts->guards, before->meta.namespace, before->meta.name);
    if (guard)
        on_guard(hosts, guard, NULL, initial);
    cc_object_unref(guard);
}

CC_NO_YIELD static void on_pod(void *ctx, const struct cc_object *before, const struct cc_object *after, bool initial) {
    struct op_hosts *hosts = ctx;
    (void)initial;
    if (before && after && op_pod_is_guest(cc_pod_of(before)) == op_pod_is_guest(cc_pod_of(after)))
        return;
    const struct cc_object *node = cc_cache_get(hosts->virtual_nodes, "", cc_pod_of(after ? after : before)->node_name);
    enqueue(hosts, node ? host_of(node) : NULL);
    cc_object_unref(node);
}

/* --- reconcile ---------------------------------------------------------------------------------------------------- */

static void add_guests(const struct op_hosts *hosts, const char *virtual_node, struct cc_object_list *into) {
    struct cc_object_list found;
    cc_cache_by_index(hosts->options.pods, hosts->guests_by_node, virtual_node, &found);
    if (found.count > 0)
        into->items = cc_xrealloc(into->items, (into->count + found.count) * sizeof(const struct cc_object *));
    for (size_t i = 0; i < found.count; i++)
        into->items[into->count++] = cc_object_ref(found.items[i]);
    cc_object_list_done(&found);
}

static const struct cc_pod *cached_guard(const struct op_hosts *hosts, struct op_host *host, enum op_guard_role role) {
    if (!hosts->guards)
        return NULL;
    const char *name = op_guard_name(role, host->name, &host->arena);
    return cc_pod_of(cc_cache_get(hosts->guards, hosts->options.guard_namespace, name));
}

static void load(const struct op_hosts *hosts, struct op_host *host) {
    host->node = cc_node_of(cc_cache_get(hosts->nodes, "", host->name));
    cc_cache_by_index(hosts->virtual_nodes, hosts->virtual_nodes_by_host, host->name, &host->virtual_nodes);
    for (size_t i = 0; i < host->virtual_nodes.count; i++)
        if (op_host_owns(host, cc_node_of(host->virtual_nodes.items[i])))
            add_guests(hosts, host->virtual_nodes.items[i]->meta.name, &host->guests);
    host->guard = cached_guard(hosts, host, OP_ROLE_GUARD);
    host->sensor = cached_guard(hosts, host, OP_ROLE_SENSOR);
    if (host->guard && cc_cache_is_current(hosts->budgets)) {
        const struct cc_object_meta *guard = &host->guard->base.meta;
        const struct cc_object *budget = cc_cache_get(hosts->budgets, guard->namespace, guard->name);
        host->lacks_budget = !budget;
        cc_object_unref(budget);
    }
}

/* A webhook that refuses a label, or a quota that refuses a guard, must not stop the other steps. */
CC_YIELDS static int run_steps(struct op_host *host, struct cc_err *err) {
    struct cc_err ignored = {0};
    int first = op_cloud_mark_host(host, err);
    int rc = op_cordon_reconcile(host, first != 0 ? &ignored : err);
    if (rc == 0)
        rc = op_guard_reconcile(host, first != 0 ? &ignored : err);
    first = first != 0 ? first : rc;
    rc = op_cloud_mark_virtual_nodes(host, first != 0 ? &ignored : err);
    return first != 0 ? first : rc;
}

/* rc and err are the result of the steps. Their error takes precedence over an error of the report. */
CC_YIELDS static int report(const struct op_hosts *hosts, struct op_host *host, int rc, struct cc_err *err) {
    if (rc != 0 && !host->problem.reason && op_failure_needs_person(err))
        host->problem = (struct op_host_problem){OP_EVENT_RECONCILE_FAILED, cc_arena_strdup(&host->arena, err->msg)};
    host->is_undecided |= rc != 0;
    int reported = op_report_protection(host, hosts->unprotected, rc != 0 ? &(struct cc_err){0} : err);
    return rc != 0 ? rc : reported;
}

CC_YIELDS static int reconcile(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err) {
    struct op_hosts *hosts = ctx;
    struct op_host host cc_cleanup(op_host_done) = {.options = &hosts->options, .name = key};

    load(hosts, &host);
    int rc = host.node ? 0 : op_host_read(&host, err);
    if (rc == 0) {
        rc = run_steps(&host, err);
    } else if (rc == CC_NOT_FOUND) {
        rc = op_cordon_reconcile(&host, err);
        if (rc == 0)
            rc = op_cloud_mark_virtual_nodes(&host, err);
        if (op_host_has_virtual_node(&host))
            op_host_requeue(&host, MISSING_HOST_MS);
    }
    rc = report(hosts, &host, rc, err);
    if (host.node)
        cc_cache_observe(hosts->nodes, &host.node->base);
    ret->requeue = rc == CC_CONFLICT;
    ret->requeue_after_ms = ret->requeue ? 0 : host.requeue_after_ms;
    return ret->requeue ? 0 : rc;
}

/* This runs at each scrape and not in a reconcile, because a virtual Node that names no host is never reconciled. */
CC_NO_YIELD static void count_silent_guests(void *ctx) {
    const struct op_hosts *hosts = ctx;
    struct cc_object_list nodes cc_cleanup(cc_object_list_done);
    cc_cache_list(hosts->virtual_nodes, &nodes);
    for (size_t i = 0; i < nodes.count; i++) {
        struct cc_object_list guests cc_cleanup(cc_object_list_done);
        cc_cache_by_index(hosts->options.pods, hosts->guests_by_node, nodes.items[i]->meta.name, &guests);
        op_report_silence(cc_node_of(nodes.items[i]), &guests, hosts->silent_guests);
    }
}

/* --- life --------------------------------------------------------------------------------------------------------- */

static struct cc_cache *new_cache(struct op_hosts *hosts, const struct cc_kube_resource *resource,
                                  const char *namespace, const char *label_selector) {
    struct cc_cache_options options = {
        .kube = hosts->options.kube,
        .selection = {.resource = resource, .namespace = namespace, .label_selector = label_selector}};
    return cc_cache_new(hosts->loop, &options);
}

static void declare_metrics(struct op_hosts *hosts, struct cc_metrics *metrics) {
    static const char *const by_host[] = {"host", NULL}, *const by_node[] = {"node", NULL};
    hosts->unprotected =
        cc_metrics_gauge(metrics, "cocoon_operator_host_unprotected",
                         "1 for a host that lacks a protection of its guests; otherwise no series.", by_host);
    hosts->silent_guests = cc_metrics_gauge(
        metrics, "cocoon_operator_silent_host_guests",
        "Guests that are not hibernated, on a virtual Node whose Ready condition is Unknown; no series at zero.",
        by_node);
}

struct op_hosts *op_hosts_new(struct cc_loop *loop, const struct op_hosts_options *options) {
    struct op_hosts *hosts = CC_NEW(struct op_hosts);
    hosts->loop = loop;
    hosts->options = *options;
    hosts->queue = cc_work_queue_new(
        loop,
        &(struct cc_work_queue_options){.name = "host", .backoff_cap_ms = RETRY_MAX_MS, .metrics = options->metrics});
    if (options->metrics)
        declare_metrics(hosts, options->metrics);
    hosts->virtual_nodes = new_cache(hosts, &cc_node_resource, "", "type=virtual-kubelet");
    hosts->virtual_nodes_by_host = cc_cache_add_index(hosts->virtual_nodes, index_by_host);
    cc_cache_add_handler(hosts->virtual_nodes, on_virtual_node, hosts);
    hosts->nodes = new_cache(hosts, &cc_node_resource, "", OP_KEY_WATCHED_HOST);
    cc_cache_add_handler(hosts->nodes, on_node, hosts);
    if (!cc_text_is_empty(options->guard_namespace)) {
        hosts->guards = new_cache(hosts, &cc_pod_resource, options->guard_namespace, OP_KEY_GUARD);
        cc_cache_add_handler(hosts->guards, on_guard, hosts);
        hosts->budgets = new_cache(hosts, &op_budget_resource, options->guard_namespace, OP_KEY_GUARD);
        cc_cache_add_handler(hosts->budgets, on_budget, hosts);
    }
    if (options->is_autoscaled)
        hosts->placeholders = op_placeholders_new(loop, &hosts->options, hosts->virtual_nodes);
    hosts->memory_evictions = op_memory_evictions_new(loop, options);
    hosts->guests_by_node = cc_cache_add_index(options->pods, index_guest);
    cc_cache_add_handler(options->pods, on_pod, hosts);
    return hosts;
}

struct cc_cache *op_hosts_virtual_nodes(const struct op_hosts *hosts) {
    return hosts->virtual_nodes;
}

struct cc_cache *op_hosts_nodes(const struct op_hosts *hosts) {
    return hosts->nodes;
}

int op_hosts_sync(struct op_hosts *hosts, struct cc_err *err) {
    struct cc_cache *caches[] = {hosts->virtual_nodes, hosts->nodes, hosts->guards, hosts->budgets};
    int rc = 0;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(caches) && caches[i]; i++)
        cc_cache_start(caches[i]);
    for (size_t i = 0; rc == 0 && i < CC_ARRAY_LENGTH(caches) && caches[i]; i++)
        rc = cc_cache_wait_synced(caches[i], err);
    return rc;
}

int op_hosts_run(struct op_hosts *hosts, struct cc_err *err) {
    struct cc_controller_options options = {.name = "host",
                                            .kind = "Node",
                                            .queue = hosts->queue,
                                            .workers = WORKERS,
                                            .reconcile = reconcile,
                                            .ctx = hosts,
                                            .metrics = hosts->options.metrics};
    struct cc_fiber *placeholders =
        hosts->placeholders ? cc_fiber_start(hosts->loop, "placeholders", op_placeholders_run, hosts->placeholders)
                            : NULL;
    struct cc_fiber *evictions =
        cc_fiber_start(hosts->loop, "memory evictions", op_memory_evictions_run, hosts->memory_evictions);
    if (options.metrics)
        cc_metrics_on_collect(options.metrics, count_silent_guests, hosts);
    int rc = cc_controller_run(hosts->loop, &options, err);
    if (options.metrics)
        cc_metrics_off_collect(options.metrics, count_silent_guests, hosts);
    cc_fiber_join_p(&evictions);
    cc_fiber_join_p(&placeholders);
    return rc;
}

void op_hosts_free(struct op_hosts *hosts) {
    if (!hosts)
        return;
    op_memory_evictions_free(hosts->memory_evictions);
    op_placeholders_free(hosts->placeholders);
    cc_cache_free(hosts->budgets);
    cc_cache_free(hosts->guards);
    cc_cache_free(hosts->nodes);
    cc_cache_free(hosts->virtual_nodes);
    cc_work_queue_free(hosts->queue);
    free(hosts);
}

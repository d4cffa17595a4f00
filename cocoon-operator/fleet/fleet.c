#include "fleet/fleet.h"

#include "base/alloc.h"
#include "base/text.h"
#include "fleet/approval.h"
#include "fleet/keep_agent.h"
#include "fleet/mtu.h"
#include "fleet/subnets.h"
#include "fleet/taint.h"
#include "pods/failures.h"

#define RETRY_MAX_MS 30000

/* The queue's keys are "JOB/NAME". */
#define JOB_TAINT "taint"
#define JOB_SUBNETS "subnets"
#define JOB_MTU "mtu"
#define JOB_KEEP_AGENT "keep-agent"
#define JOB_APPROVAL "approval"

static void enqueue(struct op_fleet *fleet, const char *job, const char *name) {
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", job, name);

    cc_work_queue_add(fleet->queue, key, false);
}

CC_NO_YIELD static void on_virtual_node(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                        bool initial) {
    (void)initial;
    if (after && op_taint_is_due(cc_node_of(before), cc_node_of(after)))
        enqueue(ctx, JOB_TAINT, after->meta.name);
}

CC_NO_YIELD static void on_node(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                bool initial) {
    (void)initial;
    if (after && (!before || !cc_strmap_equal(&before->meta.labels, &after->meta.labels)))
        enqueue(ctx, JOB_KEEP_AGENT, after->meta.name);
    if (!before || !after || !cc_strmap_equal(&before->meta.labels, &after->meta.labels) ||
        op_node_address(cc_node_of(before)) != op_node_address(cc_node_of(after)))
        enqueue(ctx, JOB_SUBNETS, CC_HOST_TABLE_NAME);
}

CC_NO_YIELD static void on_table(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                 bool initial) {
    (void)before, (void)after, (void)initial;
    enqueue(ctx, JOB_SUBNETS, CC_HOST_TABLE_NAME);
    enqueue(ctx, JOB_MTU, CC_HOST_TABLE_NAME);
}

CC_NO_YIELD static void on_removal(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                   bool initial) {
    (void)before, (void)initial;
    if (after && *op_removal_node(after))
        enqueue(ctx, JOB_KEEP_AGENT, op_removal_node(after));
}

CC_NO_YIELD static void on_request(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                   bool initial) {
    (void)before, (void)initial;
    if (after && op_approval_is_due(ctx, after))
        enqueue(ctx, JOB_APPROVAL, after->meta.name);
}

/* The Warning goes to the object that the job writes. */
static void warn(const struct op_fleet *fleet, const char *key, const char *name, const struct cc_err *err) {
    bool is_table = cc_text_starts_with(key, JOB_SUBNETS) || cc_text_starts_with(key, JOB_MTU);
    bool is_request = cc_text_starts_with(key, JOB_APPROVAL);
    const struct cc_cache *nodes = cc_text_starts_with(key, JOB_TAINT) ? fleet->options.virtual_nodes : fleet->nodes;
    const struct cc_object *object = is_table ? cc_cache_get(fleet->table, fleet->options.node_namespace, name)
                                              : cc_cache_get(is_request ? fleet->requests : nodes, "", name);

    op_failure_warn(fleet->options.events,
                    is_table     ? &cc_host_table_resource
                    : is_request ? &op_request_resource
                                 : &cc_node_resource,
                    object ? &object->meta : NULL, err);
    cc_object_unref(object);
}

CC_YIELDS static int reconcile(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err) {
    const struct op_fleet *fleet = ctx;
    const char *name = key + strcspn(key, "/") + 1;
    int rc = cc_text_starts_with(key, JOB_TAINT)
                 ? op_taint_reconcile(fleet->options.kube, fleet->options.events, name, err)
             : cc_text_starts_with(key, JOB_SUBNETS)    ? op_subnets_reconcile(fleet, err)
             : cc_text_starts_with(key, JOB_MTU)        ? op_mtu_reconcile(fleet, err)
             : cc_text_starts_with(key, JOB_KEEP_AGENT) ? op_keep_agent_reconcile(fleet, name, err)
                                                        : op_approval_reconcile(fleet, name, err);

    if (rc != 0)
        warn(fleet, key, name, err);
    ret->requeue = rc == CC_CONFLICT;
    return ret->requeue ? 0 : rc;
}

static struct cc_cache *new_cache(struct op_fleet *fleet, struct cc_kube_selection selection,
                                  cc_cache_handler handler) {
    struct cc_cache *cache =
        cc_cache_new(fleet->loop, &(struct cc_cache_options){.kube = &fleet->kube, .selection = selection});

    if (handler)
        cc_cache_add_handler(cache, handler, fleet);
    return cache;
}

struct op_fleet *op_fleet_new(struct cc_loop *loop, const struct op_fleet_options *options) {
    const struct cc_kube_selection nodes = {&cc_node_resource, "", "type!=virtual-kubelet", NULL};
    const struct cc_kube_selection requests = {&op_request_resource, "", NULL, "spec.signerName=" OP_SIGNER};
    const struct cc_kube_selection table = {&cc_host_table_resource, options->node_namespace, NULL,
                                            "metadata.name=" CC_HOST_TABLE_NAME};
    const struct cc_kube_selection removals = {&op_removal_resource, options->node_namespace, OP_REMOVAL_SELECTOR,
                                               NULL};
    struct op_fleet *fleet = CC_NEW(struct op_fleet);

    fleet->loop = loop;
    fleet->options = *options;
    fleet->kube = *options->kube;
    fleet->kube.unread_of_pods = NULL;
    cc_ignore(cc_host_ranges_parse(options->node_cidrs, &fleet->node_ranges, NULL), "the caller has checked the list");
    fleet->queue = cc_work_queue_new(
        loop, &(struct cc_work_queue_options){.name = "fleet", .backoff_base_ms = 200, .backoff_cap_ms = RETRY_MAX_MS});
    cc_cache_add_handler(options->virtual_nodes, on_virtual_node, fleet);
    if (!cc_text_is_empty(options->guest_range)) {
        fleet->table = new_cache(fleet, table, on_table);
        fleet->removals = new_cache(fleet, removals, on_removal);
    }
    if (!cc_text_is_empty(options->approved_names))
        fleet->requests = new_cache(fleet, requests, on_request);
    if (fleet->table || fleet->requests)
        fleet->nodes = new_cache(fleet, nodes, fleet->table ? on_node : NULL);
    return fleet;
}

int op_fleet_run(struct op_fleet *fleet, struct cc_err *err) {
    struct cc_cache *caches[] = {fleet->nodes, fleet->table, fleet->requests, fleet->removals};
    struct cc_controller_options options = {.name = "fleet",
                                            .kind = "Job",
                                            .queue = fleet->queue,
                                            .workers = 1,
                                            .reconcile = reconcile,
                                            .ctx = fleet,
                                            .metrics = fleet->options.metrics};
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < CC_ARRAY_LENGTH(caches); i++) {
        if (!caches[i])
            continue;
        cc_cache_start(caches[i]);
        rc = cc_cache_wait_synced(caches[i], err);
    }
    if (rc == 0)
        rc = cc_cache_wait_synced(fleet->options.virtual_nodes, err);
    return rc != 0 ? rc : cc_controller_run(fleet->loop, &options, err);
}

void op_fleet_free(struct op_fleet *fleet) {
    if (!fleet)
        return;
    cc_cache_free(fleet->removals);
    cc_cache_free(fleet->requests);
    cc_cache_free(fleet->table);
    cc_cache_free(fleet->nodes);
    cc_work_queue_free(fleet->queue);
    free(fleet);
}

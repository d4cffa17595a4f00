#include "hosts/placeholder.h"

#include <stdlib.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "kube/metadata_only.h"
#include "base/json.h"
#include "base/text.h"
#include "hosts/fit.h"
#include "hosts/guard_objects.h"
#include "kube/work_queue.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "pods/failures.h"

/* The queue's keys are node pools. */
struct op_placeholders {
    struct cc_loop *loop;
    const struct op_hosts_options *options;
    struct cc_work_queue *queue;
    struct cc_cache *virtual_nodes, *templates, *pods;
    size_t waiting_by_pool, templates_by_pool;
};

static const struct cc_kube_resource template_resource = {.api_version = "v1",
                                                          .kind = "PodTemplate",
                                                          .plural = "podtemplates",
                                                          .namespaced = true,
                                                          .decode = cc_object_decode_metadata};

/* --- watches ------------------------------------------------------------------------------------------------------ */

/* "" unless it is a guest's pod that waits for a host. No new host helps one that is pinned to a Node. */
static const char *awaited_pool(const struct cc_object *object) {
    const struct cc_pod *pod = cc_pod_of(object);
    bool is_waiting = pod && cc_text_is_empty(pod->node_name) && cc_pod_unschedulable(pod) &&
                      cc_strmap_has(&object->meta.annotations, CC_KEY_VM_NAME) &&
                      !cc_object_is_deleting(&object->meta) && pod->required_hostname_count == 0;
    return is_waiting ? cc_pod_pool(pod) : "";
}

CC_NO_YIELD static const char *index_waiting(const struct cc_object *object, struct cc_arena *arena) {
    return cc_arena_strdup(arena, awaited_pool(object));
}

CC_NO_YIELD static const char *index_template(const struct cc_object *object, struct cc_arena *arena) {
    return cc_object_is_deleting(&object->meta)
               ? NULL
               : cc_arena_strdup(arena, cc_strmap_text(&object->meta.labels, OP_KEY_PLACEHOLDER));
}

static void enqueue(struct op_placeholders *placeholders, const char *pool) {
    struct cc_object_list templates cc_cleanup(cc_object_list_done);
    cc_cache_by_index(placeholders->templates, placeholders->templates_by_pool, pool, &templates);
    if (templates.count > 0)
        cc_work_queue_add_after(placeholders->queue, pool, OP_PLACEHOLDER_BATCH_MS);
}

CC_NO_YIELD static void on_guest(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                 bool initial) {
    (void)initial;
    if (cc_text_equal(awaited_pool(before), awaited_pool(after)))
        return;
    enqueue(ctx, awaited_pool(before));
    enqueue(ctx, awaited_pool(after));
}

CC_NO_YIELD static void on_labelled(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                    bool initial) {
    (void)initial;
    enqueue(ctx, cc_strmap_text(&(after ? after : before)->meta.labels, OP_KEY_PLACEHOLDER));
}

/* --- the placeholder's host --------------------------------------------------------------------------------------- */

struct survey {
    const char *pool;
    struct cc_fit fit;
    bool needs_another_host;
};

/* A pod that cannot be decoded is left out, as it is from the cache. */
static int survey_pod(void *ctx, const json_t *json, struct cc_err *err CC_UNUSED) {
    struct survey *survey = ctx;
    struct cc_object *pod = NULL;
    if (cc_pod_decode(json, &pod, &(struct cc_err){0}) != 0)
        return 0;
    if (op_pod_is_guest(cc_pod_of(pod)))
        cc_fit_add_guest(&survey->fit, json);
    else if (cc_text_equal(awaited_pool(pod), survey->pool))
        survey->needs_another_host |= op_fit_needs_another_host(&survey->fit, json);
    cc_object_unref(pod);
    return 0;
}

static void forget_guests(void *ctx) {
    struct survey *survey = ctx;
    cc_fit_init(&survey->fit, survey->fit.node);
}

/* From live reads, since the caches keep no affinities. The Node's guests are listed first, so
 * that one which is bound meanwhile does not count as both running and waiting. */
CC_YIELDS static int is_full(const struct cc_kube *kube, const char *virtual_node, const char *pool, bool *ret,
                             struct cc_err *err) {
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *node = NULL;
    int rc = cc_kube_get(kube, &(struct cc_kube_ref){.resource = &cc_node_resource, .name = virtual_node}, &json, err);
    if (rc == 0)
        rc = cc_node_decode(json, &node, err);
    if (rc != 0)
        return rc;
    char *on_node cc_cleanup(cc_free_p) = cc_xasprintf("spec.nodeName=%s", virtual_node);
    struct cc_kube_selection pods = {.resource = &cc_pod_resource, .namespace = "", .field_selector = on_node};
    struct survey survey = {.pool = pool};
    cc_fit_init(&survey.fit, cc_node_of(node));
    rc = cc_kube_list(kube, &pods, survey_pod, forget_guests, &survey, NULL, err);
    pods.field_selector = "spec.nodeName=";
    if (rc == 0 && survey.fit.guest_count > 0)
        rc = cc_kube_list(kube, &pods, survey_pod, NULL, &survey, NULL, err);
    *ret = survey.needs_another_host;
    cc_object_unref(node);
    return rc;
}

/* In the host's arena; NULL if it has none in that pool. */
static const char *virtual_node_of(const struct op_placeholders *placeholders, struct op_host *host, const char *pool) {
    struct cc_object_list nodes cc_cleanup(cc_object_list_done);
    cc_cache_list(placeholders->virtual_nodes, &nodes);
    for (size_t i = 0; i < nodes.count; i++)
        if (op_host_owns(host, cc_node_of(nodes.items[i])) &&
            cc_text_equal(cc_strmap_text(&nodes.items[i]->meta.labels, CC_KEY_POOL), pool))
            return cc_arena_strdup(&host->arena, nodes.items[i]->meta.name);
    return NULL;
}

static void report_stall(struct op_host *host, const struct cc_pod *placeholder, const char *virtual_node,
                         const struct cc_object *guest) {
    const struct cc_object_meta *meta = &placeholder->base.meta;
    const struct cc_condition *scheduled =
        cc_condition_find(placeholder->conditions, placeholder->condition_count, "PodScheduled");
    if (!scheduled ||
        cc_now_wall().ns / CC_NS_PER_MS - scheduled->last_transition.ns / CC_NS_PER_MS < OP_PLACEHOLDER_STALL_MS)
        return;
    struct cc_event_object object = {
        .resource = &cc_pod_resource, .namespace = meta->namespace, .name = meta->name, .uid = meta->uid};
    cc_event_record(host->options->events, &object, CC_EVENT_WARNING, OP_EVENT_SCALE_UP_STALLED,
                    "guests such as %s/%s wait, but no further host is requested, because host %s %s. To try another "
                    "host, cordon this one",
                    guest->meta.namespace, guest->meta.name, host->name,
                    virtual_node ? "would not take them even if it were empty; see the events of their pods"
                                 : "has no virtual Node in their node pool; check its agent and autoscaling.nodePools");
}

/* Whether a scheduled placeholder should ask for another host. guest: one that waits. Kubernetes itself evicts the
 * placeholder from a host that stays not Ready. */
CC_YIELDS static int should_move(const struct op_placeholders *placeholders, const struct cc_pod *placeholder,
                                 const struct cc_object *guest, bool *ret, struct cc_err *err) {
    struct op_host host cc_cleanup(op_host_done) = {.options = placeholders->options, .name = placeholder->node_name};
    int rc = op_host_read(&host, err);
    if (rc != 0 && rc != CC_NOT_FOUND)
        return rc;
    *ret = rc == CC_NOT_FOUND || op_node_is_cordoned(host.node);
    if (*ret)
        return 0;
    const char *pool = awaited_pool(guest), *virtual_node = virtual_node_of(placeholders, &host, pool);
    if (virtual_node)
        rc = is_full(host.options->kube, virtual_node, pool, ret, err);
    if (rc == 0 && !*ret)
        report_stall(&host, placeholder, virtual_node, guest);
    return rc;
}

/* --- reconcile ---------------------------------------------------------------------------------------------------- */

CC_YIELDS static int create(const struct op_hosts_options *options, const char *name, const char *pool,
                            struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &template_resource, .namespace = options->guard_namespace, .name = name};
    json_t *template cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(options->kube, &ref, &template, err);
    if (rc != 0)
        return rc;
    json_t *pod cc_cleanup(cc_json_decref_p) = op_template_pod(template, name);
    cc_json_set_text(cc_json_path(pod, "metadata", "labels", NULL), OP_KEY_PLACEHOLDER, pool);
    ref.resource = &cc_pod_resource;
    rc = cc_kube_create(options->kube, &ref, pod, NULL, err);
    if (rc == 0)
        cc_log_info("placeholder created, because guests wait for a host", CC_KV("pod", name), CC_KV("pool", pool));
    return rc == CC_EXISTS ? 0 : rc;
}

/* Its watch event starts the reconcile that creates the next one. guest: one that waits; NULL = none. */
CC_YIELDS static int delete_if_done(const struct op_placeholders *placeholders, const struct cc_pod *placeholder,
                                    const struct cc_object *guest, struct cc_err *err) {
    const struct cc_object_meta *meta = &placeholder->base.meta;
    bool is_done = !guest || cc_object_is_deleting(meta) || cc_text_equal(placeholder->phase, "Failed") ||
                   cc_text_equal(placeholder->phase, "Succeeded");
    int rc = is_done || !*placeholder->node_name ? 0 : should_move(placeholders, placeholder, guest, &is_done, err);
    if (rc != 0 || !is_done)
        return rc;
    struct cc_kube_ref ref = {.resource = &cc_pod_resource, .namespace = meta->namespace, .name = meta->name};
    return cc_kube_delete(placeholders->options->kube, &ref, &(struct cc_kube_delete_options){.uid = meta->uid}, err);
}

/* A template owns its pod, so the garbage collector deletes the placeholder of a pool that has lost its template. */
CC_YIELDS static int reconcile(void *ctx, const char *pool, struct cc_reconcile_result *ret, struct cc_err *err) {
    const struct op_placeholders *placeholders = ctx;
    const struct op_hosts_options *options = placeholders->options;
    struct cc_object_list templates cc_cleanup(cc_object_list_done);
    struct cc_object_list waiting cc_cleanup(cc_object_list_done);

    cc_cache_by_index(placeholders->templates, placeholders->templates_by_pool, pool, &templates);
    cc_cache_by_index(options->pods, placeholders->waiting_by_pool, pool, &waiting);
    if (templates.count == 0)
        return 0;
    const char *name = templates.items[0]->meta.name;
    const struct cc_object *guest = waiting.count > 0 ? waiting.items[0] : NULL;
    const struct cc_object *placeholder = cc_cache_get(placeholders->pods, options->guard_namespace, name);
    int rc = 0;
    if (placeholder)
        rc = delete_if_done(placeholders, cc_pod_of(placeholder), guest, err);
    else if (guest)
        rc = create(options, name, pool, err);
    cc_object_unref(placeholder);
    if (rc != 0)
        op_failure_warn(options->events, &template_resource, &templates.items[0]->meta, err);
    ret->requeue_after_ms = guest ? OP_PLACEHOLDER_POLL_MS : 0;
    return rc != 0 && cc_kube_is_superseded(err) ? 0 : rc;
}

/* --- life --------------------------------------------------------------------------------------------------------- */

static struct cc_cache *new_cache(struct op_placeholders *placeholders, const struct cc_kube_resource *resource) {
    struct cc_cache_options options = {.kube = placeholders->options->kube,
                                       .selection = {.resource = resource,
                                                     .namespace = placeholders->options->guard_namespace,
                                                     .label_selector = OP_KEY_PLACEHOLDER}};
    struct cc_cache *cache = cc_cache_new(placeholders->loop, &options);
    cc_cache_add_handler(cache, on_labelled, placeholders);
    return cache;
}

struct op_placeholders *op_placeholders_new(struct cc_loop *loop, const struct op_hosts_options *options,
                                            struct cc_cache *virtual_nodes) {
    struct op_placeholders *placeholders = CC_NEW(struct op_placeholders);
    *placeholders = (struct op_placeholders){.loop = loop, .options = options, .virtual_nodes = virtual_nodes};
    placeholders->queue = cc_work_queue_new(
        loop, &(struct cc_work_queue_options){
                  .name = "placeholder", .backoff_cap_ms = OP_PLACEHOLDER_POLL_MS, .metrics = options->metrics});
    placeholders->pods = new_cache(placeholders, &cc_pod_resource);
    placeholders->templates = new_cache(placeholders, &template_resource);
    placeholders->templates_by_pool = cc_cache_add_index(placeholders->templates, index_template);
    placeholders->waiting_by_pool = cc_cache_add_index(options->pods, index_waiting);
    cc_cache_add_handler(options->pods, on_guest, placeholders);
    return placeholders;
}

void op_placeholders_run(void *arg) {
    struct op_placeholders *placeholders = arg;
    struct cc_controller_options options = {.name = "placeholder",
                                            .kind = "Pod",
                                            .queue = placeholders->queue,
                                            .workers = 1,
                                            .reconcile = reconcile,
                                            .ctx = placeholders,
                                            .metrics = placeholders->options->metrics};
    struct cc_err err = {0};
    /* A reconcile is harmless before these are synced: the pod's name is fixed, and each listed object causes another.
     */
    cc_cache_start(placeholders->pods);
    cc_cache_start(placeholders->templates);
    int rc = cc_controller_run(placeholders->loop, &options, &err);
    if (rc != 0 && rc != CC_CANCELED)
        cc_log_error("waiting guests no longer request hosts", CC_KV("error", err.msg));
}

void op_placeholders_free(struct op_placeholders *placeholders) {
    if (!placeholders)
        return;
    cc_cache_free(placeholders->pods); /* its handler reads the templates */
    cc_cache_free(placeholders->templates);
    cc_work_queue_free(placeholders->queue);
    free(placeholders);
}

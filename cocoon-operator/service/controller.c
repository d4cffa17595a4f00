#include "service/controller.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/keys.h"
#include "service/objects.h"

#define WORKERS 4
#define ACTIVATOR_PODS CC_KEY_APP_NAME "=cocoon-activator"
#define LEDGER_KEY "ledger" /* the keys of sets have a slash */
#define LEDGER_DELAY_MS 1000
#define SYNC_LIMIT_MS 30000

struct op_service {
    struct cc_loop *loop;
    struct op_service_context context;
    struct cc_work_queue *queue;
    struct cc_mutex starting;
    bool is_started; /* the context's caches are */
};

/* --- watches ------------------------------------------------------------------------------------------------------ */

static bool has_service(const struct cc_object *set) {
    return set && (cc_cocoonset_of(set)->service.port_count > 0 || cc_cocoonset_of(set)->service.has_status);
}

static void enqueue(struct op_service *controller, const char *namespace, const char *name, bool low_priority) {
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", namespace, name);
    cc_work_queue_add(controller->queue, key, low_priority);
}

static void enqueue_ledger(struct op_service *controller) {
    if (controller->context.activators)
        cc_work_queue_add_after(controller->queue, LEDGER_KEY, LEDGER_DELAY_MS);
}

CC_NO_YIELD static void on_set(void *ctx, const struct cc_object *before, const struct cc_object *after, bool initial) {
    const struct cc_object_meta *meta = &(after ? after : before)->meta;
    if (!has_service(before) && !has_service(after))
        return;
    enqueue(ctx, meta->namespace, meta->name, initial);
    if (before &&
        (!after || before->meta.generation != meta->generation || !cc_text_equal(before->meta.uid, meta->uid)))
        enqueue_ledger(ctx);
}

CC_NO_YIELD static void on_pod(void *ctx, const struct cc_object *before, const struct cc_object *after, bool initial) {
    struct op_service *controller = ctx;
    const struct cc_object_meta *meta = &(after ? after : before)->meta;
    if (initial || !cc_text_ends_with(meta->name, "-0"))
        return;
    char *name cc_cleanup(cc_free_p) = cc_xstrndup(meta->name, strlen(meta->name) - strlen("-0"));
    const struct cc_object *set = cc_cache_get(controller->context.options.sets, meta->namespace, name);
    if (has_service(set))
        enqueue(controller, meta->namespace, name, false);
    cc_object_unref(set);
}

CC_NO_YIELD static void on_object(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                  bool initial) {
    const struct cc_object_meta *meta = &(before ? before : after)->meta;
    const char *set_name = cc_strmap_text(&meta->labels, OP_KEY_SERVICE_OF);
    if (*set_name)
        enqueue(ctx, meta->namespace, set_name, initial);
    enqueue_ledger(ctx);
}

static const char *endpoint_of(const struct cc_object *pod) {
    return pod && op_pod_is_endpoint(cc_pod_of(pod)) ? cc_pod_of(pod)->pod_ip : "";
}

CC_NO_YIELD static void on_activator(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                     bool initial) {
    struct op_service *controller = ctx;
    struct cc_object_list sets cc_cleanup(cc_object_list_done) = {0};
    if (!initial && !cc_text_equal(endpoint_of(before), endpoint_of(after)))
        cc_cache_list(controller->context.options.sets, &sets);
    for (size_t i = 0; i < sets.count; i++)
        if (has_service(sets.items[i]))
            enqueue(controller, sets.items[i]->meta.namespace, sets.items[i]->meta.name, true);
}

/* --- the start of the caches, on first use ------------------------------------------------------------------------ */

CC_YIELDS static int start_caches(struct op_service *controller, struct cc_err *err) {
    struct op_service_context *context = &controller->context;
    struct cc_cache *caches[] = {context->services, context->slices, context->activators};
    CC_DEADLINE_MS(SYNC_LIMIT_MS);

    if (!controller->is_started) {
        controller->is_started = true;
        for (size_t i = 0; i < CC_ARRAY_LENGTH(caches) && caches[i]; i++)
            cc_cache_start(caches[i]);
    }
    for (size_t i = 0; i < CC_ARRAY_LENGTH(caches) && caches[i]; i++) {
        int rc = cc_cache_wait_synced(caches[i], err);
        if (rc != 0)
            return rc;
    }
    return 0;
}

CC_YIELDS static int reconcile(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err) {
    struct op_service *controller = ctx;
    int rc = cc_mutex_lock(&controller->starting, err);
    if (rc != 0)
        return rc;
    rc = start_caches(controller, err);
    cc_mutex_unlock(&controller->starting);
    if (rc != 0)
        return rc;
    if (!cc_text_equal(key, LEDGER_KEY))
        return op_service_reconcile(&controller->context, key, ret, err);
    return op_holding_ports_sync(&controller->context.ports, err);
}

/* --- life --------------------------------------------------------------------------------------------------------- */

static struct cc_cache *new_cache(struct op_service *controller, const struct cc_kube_resource *resource,
                                  const char *namespace, const char *label_selector, cc_cache_handler handler) {
    struct cc_cache_options options = {
        .kube = controller->context.options.kube,
        .limit = controller->context.options.cache_limit,
        .selection = {.resource = resource, .namespace = namespace, .label_selector = label_selector}};
    struct cc_cache *cache = cc_cache_new(controller->loop, &options);
    cc_cache_add_handler(cache, handler, controller);
    return cache;
}

struct op_service *op_service_new(struct cc_loop *loop, const struct op_service_options *options) {
    struct op_service *controller = CC_NEW(struct op_service);
    struct op_service_context *context = &controller->context;
    controller->loop = loop;
    controller->queue =
        cc_work_queue_new(loop, &(struct cc_work_queue_options){.name = "service", .metrics = options->metrics});
    cc_work_queue_prune_by(controller->queue, options->sets);
    context->options = *options;
    context->services = new_cache(controller, &op_service_resource, "", OP_KEY_SERVICE_OF, on_object);
    context->slices = new_cache(controller, &op_slice_resource, "", OP_KEY_SERVICE_OF, on_object);
    if (!cc_text_is_empty(options->activator_namespace))
        context->activators =
            new_cache(controller, &cc_pod_resource, options->activator_namespace, ACTIVATOR_PODS, on_activator);
    context->ports = (struct op_holding_ports){.kube = options->kube,
                                               .namespace = options->activator_namespace,
                                               .sets = options->sets,
                                               .slices = context->slices};
    cc_cache_add_handler(options->sets, on_set, controller);
    cc_cache_add_handler(options->pods, on_pod, controller);
    return controller;
}

int op_service_run(struct op_service *controller, struct cc_err *err) {
    struct cc_controller_options options = {.name = "service",
                                            .kind = "CocoonSet",
                                            .queue = controller->queue,
                                            .workers = WORKERS,
                                            .reconcile = reconcile,
                                            .ctx = controller,
                                            .metrics = controller->context.options.metrics};
    return cc_controller_run(controller->loop, &options, err);
}

void op_service_free(struct op_service *controller) {
    if (!controller)
        return;
    cc_cache_free(controller->context.activators);
    cc_cache_free(controller->context.slices);
    cc_cache_free(controller->context.services);
    op_holding_ports_done(&controller->context.ports);
    cc_work_queue_free(controller->queue);
    free(controller);
}

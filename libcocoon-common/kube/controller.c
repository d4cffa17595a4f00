/* The controller: workers that drain a queue. */
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "aio/fiber.h"
#include "aio/sync.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "kube/uuid.h"
#include "kube/work_queue_internal.h"
#include "obs/log.h"

struct worker {
    struct controller *controller;
    struct cc_fiber *fiber;
    struct worker *prev, *next;
};

struct controller {
    struct cc_loop *loop;
    const struct cc_controller_options *options;
    struct cc_metric *reconcile_total, *errors_total, *seconds, *active_workers;
    struct worker *workers;
    size_t active, idle;
};

static const double reconcile_bounds[] = {
    0.005, 0.01, 0.025, 0.05, 0.1, 0.15, 0.2, 0.25, 0.3, 0.35, 0.4, 0.45, 0.5, 0.6, 0.7, 0.8, 0.9, 1,  1.25, 1.5,
    1.75,  2,    2.5,   3,    3.5, 4,    4.5, 5,    6,   7,    8,   9,    10,  15,  20,  25,  30,  40, 50,   60};

static void declare_metrics(struct controller *controller) {
    static const char *const by_controller[] = {"controller", NULL};
    static const char *const by_result[] = {"controller", "result", NULL};
    static const char *const results[] = {"success", "error", "requeue", "requeue_after"};
    struct cc_metrics *registry = controller->options->metrics;
    const char *name = controller->options->name;
    /* Dashboards for controller-runtime read these. */
    struct cc_metric *unused[] = {
        cc_queue_counter(registry, "controller_runtime_terminal_reconcile_errors_total", "Always 0.", by_controller),
        cc_queue_counter(registry, "controller_runtime_reconcile_panics_total", "Always 0.", by_controller),
        cc_queue_counter(registry, "controller_runtime_reconcile_timeouts_total", "Always 0.", by_controller)};

    controller->reconcile_total =
        cc_queue_counter(registry, "controller_runtime_reconcile_total",
                         "Reconciles, by result: success, error, requeue or requeue_after.", by_result);
    controller->errors_total = cc_queue_counter(registry, "controller_runtime_reconcile_errors_total",
                                                "Reconciles that failed.", by_controller);
    controller->seconds =
        cc_queue_histogram(registry, "controller_runtime_reconcile_time_seconds", "Duration of a reconcile.",
                           by_controller, reconcile_bounds, CC_ARRAY_LENGTH(reconcile_bounds));
    controller->active_workers =
        cc_queue_gauge(registry, "controller_runtime_active_workers", "Workers that run a reconcile.", by_controller);
    cc_metric_set(cc_queue_gauge(registry, "controller_runtime_max_concurrent_reconciles",
                                 "The limit of concurrent reconciles.", by_controller),
                  (double)controller->options->workers, (const char *[]){name});
    for (size_t i = 0; i < CC_ARRAY_LENGTH(results); i++)
        cc_metric_add(controller->reconcile_total, 0, (const char *[]){name, results[i]});
    for (size_t i = 0; i < CC_ARRAY_LENGTH(unused); i++)
        cc_metric_add(unused[i], 0, (const char *[]){name});
    cc_metric_add(controller->errors_total, 0, (const char *[]){name});
    cc_metric_set(controller->active_workers, 0, (const char *[]){name});
}

static void set_context(struct controller *controller, const char *key) {
    char id[CC_UUID_BYTES];
    const char *slash = strchr(key, '/');
    char *namespace cc_cleanup(cc_free_p) = cc_xstrndup(key, slash ? (size_t)(slash - key) : 0);

    cc_fiber_context_set("controller", controller->options->name);
    cc_fiber_context_set("namespace", namespace);
    cc_fiber_context_set("name", slash ? slash + 1 : key);
    cc_fiber_context_set("reconcileID", cc_uuid_random(controller->loop, id));
}

/* What a pass has put into the context of its lines must not be on those of the next one; the first `inherited` pairs
 * are the worker's own. */
static void clear_context(size_t inherited) {
    size_t count;
    const struct cc_fiber_context *pairs = cc_fiber_context(&count);

    while (count > inherited) {
        cc_fiber_context_set(pairs[count - 1].key, "");
        pairs = cc_fiber_context(&count);
    }
}

/* An error beats what the result asks for. Returns the word for the metric. */
static const char *settle(struct controller *controller, const char *key, int rc,
                          const struct cc_reconcile_result *result, const struct cc_err *err) {
    struct cc_work_queue *queue = controller->options->queue;

    if (rc) {
        cc_log_error("Reconciler error", CC_KV("controllerKind", controller->options->kind), CC_KV("object", key),
                     CC_KV("error", err->msg));
        cc_metric_add(controller->errors_total, 1, (const char *[]){controller->options->name});
        cc_work_queue_add_failed(queue, key, err->retry_after_ms);
        return "error";
    }
    if (result->requeue_after_ms > 0) {
        cc_work_queue_forget(queue, key);
        cc_work_queue_add_after(queue, key, result->requeue_after_ms);
        return "requeue_after";
    }
    if (result->requeue) {
        cc_work_queue_add_rate_limited(queue, key);
        return "requeue";
    }
    cc_work_queue_forget(queue, key);
    return "success";
}

static void pass(struct controller *controller, const char *key) {
    const struct cc_controller_options *options = controller->options;
    struct cc_reconcile_result result = {0};
    struct cc_err err = {0};
    struct cc_mono start = cc_now_mono();
    size_t inherited;

    cc_fiber_context(&inherited);
    set_context(controller, key);
    cc_metric_set(controller->active_workers, (double)++controller->active, (const char *[]){options->name});
    int rc = options->reconcile(options->ctx, key, &result, &err);
    cc_metric_set(controller->active_workers, (double)--controller->active, (const char *[]){options->name});
    cc_metric_observe(controller->seconds, (double)(cc_now_mono().ns - start.ns) / 1e9,
                      (const char *[]){options->name});
    /* The pass was stopped with the controller: the next process begins with all keys anyway. */
    if (rc != CC_CANCELED || !cc_fiber_is_canceled()) {
        const char *word = settle(controller, key, rc, &result, &err);
        cc_metric_add(controller->reconcile_total, 1, (const char *[]){options->name, word});
    }
    clear_context(inherited);
}

static void add_worker(struct controller *controller);

/* The queue decides how many keys run, so one fiber is kept waiting for the next. Surplus ones end. */
static void work(void *arg) {
    struct worker *worker = arg;
    struct controller *controller = worker->controller;
    struct cc_work_queue *queue = controller->options->queue;
    const char *key;

    while (cc_work_queue_get(queue, &key, NULL) == 0) {
        if (--controller->idle == 0)
            add_worker(controller);
        pass(controller, key);
        cc_work_queue_done(queue, key);
        if (controller->idle > controller->options->workers && !cc_fiber_is_canceled()) {
            DL_DELETE(controller->workers, worker);
            cc_fiber_detach(worker->fiber);
            free(worker);
            return;
        }
        controller->idle++;
    }
}

/* At the limit of fibers, keys wait for the workers that exist. */
static void add_worker(struct controller *controller) {
    char *name cc_cleanup(cc_free_p) = cc_xasprintf("%s worker", controller->options->name);
    struct worker *worker = CC_NEW(struct worker);

    worker->controller = controller;
    worker->fiber = cc_fiber_start(controller->loop, name, work, worker);
    if (!worker->fiber) {
        free(worker);
        return;
    }
    DL_APPEND(controller->workers, worker);
    controller->idle++;
}

int cc_controller_run(struct cc_loop *loop, const struct cc_controller_options *options, struct cc_err *err) {
    struct controller controller = {.loop = loop, .options = options};
    struct worker *worker, *next;
    struct cc_event never = {0};

    if (options->workers == 0)
        return cc_err_set(err, CC_INVALID, "%s concurrency must be at least 1, got 0", options->name);
    declare_metrics(&controller);
    cc_work_queue_set_workers(options->queue, options->workers);
    for (size_t i = 0; i < options->workers; i++)
        add_worker(&controller);

    int rc = cc_event_wait(&never, err);
    for (worker = controller.workers; worker; worker = worker->next)
        cc_fiber_cancel(worker->fiber);
    for (worker = controller.workers; worker; worker = next) {
        next = worker->next;
        cc_fiber_join(worker->fiber);
        free(worker);
    }
    return rc;
}

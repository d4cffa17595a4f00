#include "hibernation/controller.h"

#include <stdlib.h>

#include "api/cocoonset.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/cached_patch.h"
#include "meta/reclaim_index.h"
#include "pods/failures.h"
#include "pods/node_support.h"
#include "hibernation/collect.h"
#include "hibernation/steps.h"
#include "kube/patch.h"
#include "meta/keys.h"

/* --- watches ------------------------------------------------------------------------------------------------------ */

CC_NO_YIELD const char *op_hibernation_index_by_pod(const struct cc_object *object, struct cc_arena *arena) {
    const char *pod = cc_cocoonhibernation_of(object)->pod_name;
    return cc_text_is_empty(pod) ? NULL : cc_arena_printf(arena, "%s/%s", object->meta.namespace, pod);
}

CC_NO_YIELD static const char *index_by_namespace(const struct cc_object *object, struct cc_arena *arena) {
    return cc_arena_strdup(arena, object->meta.namespace);
}

static void enqueue(struct op_hibernation *controller, const struct cc_object *object, bool initial) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    cc_work_queue_add(controller->queue, cc_object_key(&object->meta, &arena), initial);
}

CC_NO_YIELD static void on_hibernation(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                       bool initial) {
    struct op_hibernation *controller = (struct op_hibernation *)ctx;
    const struct cc_object *object = after ? after : before;
    if (!after) {
        json_object_del(controller->announced, object->meta.uid);
        json_object_del(controller->marked_since, object->meta.uid);
    }
    enqueue(controller, object, initial);
}

/* Every CR that names the pod. */
static void enqueue_of_pod(struct op_hibernation *controller, const struct cc_object *pod, bool initial) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_object_list named;
    cc_cache_by_index(controller->options.hibernations, controller->options.hibernations_by_pod,
                      cc_object_key(&pod->meta, &arena), &named);
    for (size_t i = 0; i < named.count; i++)
        enqueue(controller, named.items[i], initial);
    cc_object_list_done(&named);
}

CC_NO_YIELD static void on_pod(void *ctx, const struct cc_object *before, const struct cc_object *after, bool initial) {
    struct op_hibernation *controller = (struct op_hibernation *)ctx;
    /* Container states are found by the poll, or by the patch that brings the VM's id. */
    if (before && after && cc_text_equal(before->meta.uid, after->meta.uid) &&
        cc_strmap_equal(&before->meta.annotations, &after->meta.annotations))
        return;
    enqueue_of_pod(controller, after ? after : before, initial);
}

/* A set that stops being suspended lets its waiting CRs go on. */
CC_NO_YIELD static void on_set(void *ctx, const struct cc_object *before, const struct cc_object *after, bool initial) {
    struct op_hibernation *controller = (struct op_hibernation *)ctx;
    const struct cc_object *set = after ? after : before;
    if (!set || (before && after && before->meta.generation == after->meta.generation))
        return;
    struct cc_object_list listed;
    cc_cache_by_index(controller->options.hibernations, controller->by_namespace, set->meta.namespace, &listed);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist vm_names = listed.count > 0 ? op_recorded_vm_names(&set->meta, &arena) : (struct cc_strlist){0};
    for (size_t i = 0; i < listed.count; i++) {
        const struct cc_cocoonhibernation *hibernation = cc_cocoonhibernation_of(listed.items[i]);
        if (op_set_owns_pod_name(cc_cocoonset_of(set), hibernation->pod_name, "") ||
            cc_sorted_names_have(&vm_names, cc_text_or(hibernation->vm_name, "")))
            enqueue(controller, listed.items[i], initial);
    }
    cc_object_list_done(&listed);
}

/* --- the controller ----------------------------------------------------------------------------------------------- */

struct op_hibernation *op_hibernation_new(struct cc_loop *loop, const struct op_hibernation_options *options) {
    cc_assert(options->workers >= 1);
    struct op_hibernation *controller = CC_NEW(struct op_hibernation);
    controller->loop = loop;
    controller->options = *options;
    controller->announced = json_object();
    controller->marked_since = json_object();
    controller->failures = op_failures_new();
    if (options->metrics)
        op_hibernation_declare_metrics(controller, options->metrics);
    struct cc_work_queue_options queue = {.name = "cocoonhibernation", .metrics = options->metrics};
    controller->queue = cc_work_queue_new(loop, &queue);
    cc_work_queue_prune_by(controller->queue, options->hibernations);
    controller->by_namespace = cc_cache_add_index(options->hibernations, index_by_namespace);
    op_progress_watch(&controller->progress, options->pods);
    cc_cache_add_handler(options->hibernations, on_hibernation, controller);
    cc_cache_add_handler(options->pods, on_pod, controller);
    cc_cache_add_handler(options->sets, on_set, controller);
    return controller;
}

void op_hibernation_free(struct op_hibernation *controller) {
    if (!controller)
        return;
    cc_work_queue_free(controller->queue);
    json_decref(controller->announced);
    json_decref(controller->marked_since);
    op_failures_free(controller->failures);
    op_progress_done(&controller->progress);
    free(controller);
}

CC_YIELDS static int reconcile(void *ctx, const char *key, struct cc_reconcile_result *ret, struct cc_err *err) {
    return op_hibernation_reconcile((struct op_hibernation *)ctx, key, ret, err);
}

int op_hibernation_run(struct op_hibernation *controller, struct cc_err *err) {
    struct cc_controller_options options = {
        .name = "cocoonhibernation",
        .kind = "CocoonHibernation",
        .queue = controller->queue,
        .workers = controller->options.workers,
        .reconcile = reconcile,
        .ctx = controller,
        .metrics = controller->options.metrics,
    };
    return cc_controller_run(controller->loop, &options, err);
}

/* --- one pass ----------------------------------------------------------------------------------------------------- */

/* No write of status or pod before it is durable. *ret_ends: it was missing, and the pass did nothing else. */
CC_YIELDS static int ensure_finalizer(struct op_hibernation_pass *pass, bool *ret_ends, struct cc_err *err) {
    const struct cc_object_meta *meta = &pass->hibernation->base.meta;
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_add_finalizer(meta, CC_FINALIZER_HIBERNATION);
    *ret_ends = patch != NULL;
    if (!patch)
        return 0;
    struct cc_kube_ref ref = {
        .resource = &cc_cocoonhibernation_resource, .namespace = meta->namespace, .name = meta->name};
    int rc = cc_kube_patch_cached(pass->controller->options.kube, pass->controller->options.hibernations, &ref, patch,
                                  NULL, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "add the finalizer");
}

/* Without a registry a snapshot cannot leave its node, so nothing is begun. Phases of a time with a
 * registry are left alone. */
CC_YIELDS static int refuse_without_registry(struct op_hibernation_pass *pass, struct cc_err *err) {
    static const char message[] = "this operator runs without a registry (OCI_REGISTRY is \"none\"): "
                                  "a CocoonHibernation needs one for its snapshot";
    const struct cc_cocoonhibernation *hibernation = pass->hibernation;
    if (op_is_settled(hibernation) && cc_text_equal(hibernation->desire, OP_DESIRE_WAKE))
        return 0;
    if (op_carries_restore_intent(hibernation->phase) || cc_text_equal(hibernation->phase, OP_CR_HIBERNATING))
        return op_hibernation_mark_waiting(pass, OP_REASON_REGISTRY_REQUIRED, message, err);
    return op_hibernation_mark_failed(pass, OP_REASON_REGISTRY_REQUIRED, message, err);
}

/* Finds the pod and locks its VM. *ret_ends: there is none yet, or it has no VM name. */
CC_YIELDS static int find_vm(struct op_hibernation_pass *pass, bool *ret_ends, struct cc_reconcile_result *ret,
                             struct cc_err *err) {
    const char *pod_name = cc_arena_strdup(&pass->arena, pass->hibernation->pod_name);
    const char *namespace = cc_arena_strdup(&pass->arena, op_hibernation_namespace(pass));
    *ret_ends = true;
    for (;;) {
        int rc = op_hibernation_find_pod(pass, err);
        if (rc != 0)
            return rc;
        const char *vm_name = pass->pod ? cc_pod_annotation(pass->pod, CC_KEY_VM_NAME) : "";
        if (cc_text_is_empty(vm_name)) {
            ret->requeue_after_ms = OP_HIBERNATION_POLL_MS;
            const char *why = pass->pod ? "has no " CC_KEY_VM_NAME " annotation yet" : "not yet present";
            return op_hibernation_mark_pending(
                pass, cc_arena_printf(&pass->arena, "pod %s/%s %s", namespace, pod_name, why), err);
        }
        bool waited = false;
        *ret_ends = false;
        if (!pass->vm_lock)
            rc = op_hibernation_lock_vm(pass, vm_name, &waited, err);
        if (rc != 0 || !waited)
            return rc;
        *ret_ends = true; /* the holder may have changed the pod: look again */
    }
}

static int check_node(const struct op_hibernation_pass *pass, struct cc_err *err) {
    const struct op_hibernation_options *options = &pass->controller->options;
    const struct cc_object *pod =
        cc_cache_get(options->pods, op_hibernation_namespace(pass), pass->hibernation->pod_name);
    int rc = pod ? op_node_check_support(options->virtual_nodes, cc_pod_of(pod)->node_name, err) : 0;

    cc_object_unref(pod);
    return rc;
}

CC_YIELDS static int run_pass(struct op_hibernation_pass *pass, struct cc_reconcile_result *ret, struct cc_err *err) {
    int rc = check_node(pass, err);
    if (rc == 0)
        rc = op_hibernation_await_removal(pass, &ret->requeue_after_ms, err);
    else
        cc_work_queue_add_after(pass->controller->queue, cc_object_key(&pass->hibernation->base.meta, &pass->arena),
                                OP_UNSUPPORTED_RECHECK_MS);
    if (rc != 0 || ret->requeue_after_ms > 0)
        return rc;
    if (cc_object_is_deleting(&pass->hibernation->base.meta))
        return op_hibernation_delete(pass, ret, err);
    if (!op_hibernation_registry(pass))
        return refuse_without_registry(pass, err);
    bool ends = false;
    rc = ensure_finalizer(pass, &ends, err);
    if (rc == 0 && ends)
        ret->requeue = true;
    if (rc != 0 || ends)
        return rc;
    if (cc_text_is_empty(pass->hibernation->pod_name))
        return op_hibernation_mark_failed(pass, OP_REASON_FAILED, "spec.podRef.name is required", err);
    rc = find_vm(pass, &ends, ret, err);
    if (rc != 0 || ends)
        return rc;
    if (op_hibernation_is_removal_pending(pass)) {
        ret->requeue_after_ms = OP_HIBERNATION_POLL_MS;
        return 0;
    }
    switch (op_hibernation_path(pass->hibernation->desire, pass->hibernation->phase)) {
    case OP_PATH_HIBERNATE:
        return op_hibernation_hibernate(pass, ret, err);
    case OP_PATH_WAKE:
        return op_hibernation_wake(pass, ret, err);
    case OP_PATH_UNKNOWN:
        break;
    }
    return op_hibernation_mark_failed(
        pass, OP_REASON_FAILED, cc_arena_printf(&pass->arena, "unknown desire \"%s\"", pass->hibernation->desire), err);
}

/* A pass that fails is run again with growing delays; the end of the deadline must not be missed for that. */
static void watch_deadline(struct op_hibernation_pass *pass, const char *key) {
    const struct cc_condition *ready = op_ready_condition(pass->hibernation);
    bool is_waking = cc_text_equal(pass->hibernation->phase, OP_CR_WAKING);
    if (!ready || (!is_waking && !cc_text_equal(pass->hibernation->phase, OP_CR_HIBERNATING)))
        return;
    int64_t limit_ms = is_waking ? OP_WAKE_LIMIT_MS : OP_HIBERNATE_LIMIT_MS;
    int64_t left_ms = limit_ms - (cc_now_wall().ns - ready->last_transition.ns) / CC_NS_PER_MS;
    int64_t extended_ms = is_waking ? 0 : op_hibernation_progress_left_ms(pass);
    if (extended_ms > left_ms)
        left_ms = extended_ms;
    if (left_ms > 0 && left_ms <= limit_ms)
        cc_work_queue_add_after(pass->controller->queue, key, left_ms + 1000);
}

/* A reconcile that fails before it has written anything for this generation would leave the outcome of the previous
 * desire standing, Ready=True included. Written once a generation: each write causes a reconcile. */
CC_YIELDS static void show_failure(struct op_hibernation_pass *pass, const struct cc_err *failure) {
    const struct cc_object_meta *meta = &pass->hibernation->base.meta;
    const struct cc_condition *ready = op_ready_condition(pass->hibernation);
    struct cc_err ignored = {0};
    if (pass->status_write_failed || cc_object_is_deleting(meta) ||
        !cc_strlist_has(&meta->finalizers, CC_FINALIZER_HIBERNATION) ||
        pass->hibernation->observed_generation == meta->generation ||
        (ready && ready->observed_generation == meta->generation &&
         cc_text_equal(ready->reason, OP_EVENT_RECONCILE_FAILED)))
        return;
    char *message cc_cleanup(cc_free_p) = cc_utf8_publishable(failure->msg, sizeof failure->msg);
    cc_ignore(op_hibernation_mark_waiting(pass, OP_EVENT_RECONCILE_FAILED, message, &ignored),
              "the reconcile has failed already, and is retried");
}

int op_hibernation_reconcile(struct op_hibernation *controller, const char *key, struct cc_reconcile_result *ret,
                             struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *namespace;
    const char *name;
    cc_object_key_split(key, &arena, &namespace, &name);
    const struct cc_object *hibernation = cc_cache_get(controller->options.hibernations, namespace, name);
    *ret = (struct cc_reconcile_result){0};
    if (!hibernation) {
        op_failures_clear(controller->failures, key);
        return 0;
    }
    struct op_hibernation_pass pass = {.controller = controller, .hibernation = cc_cocoonhibernation_of(hibernation)};
    struct cc_err failure = {0};
    int rc = run_pass(&pass, ret, &failure);
    if (rc == 0)
        op_failures_clear(controller->failures, key);
    else if (op_failures_note(controller->failures, key, &failure))
        op_hibernation_event(&pass, CC_EVENT_WARNING, OP_EVENT_RECONCILE_FAILED, "%s", failure.msg);
    if (rc != 0 && rc != CC_CANCELED && rc != CC_CONFLICT)
        show_failure(&pass, &failure);
    if (rc != 0 && rc != CC_CANCELED)
        watch_deadline(&pass, key);
    op_hibernation_pass_done(&pass);
    if (rc != 0 && err)
        *err = failure;
    return rc;
}

#include "cocoonset/pass/pass.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/work_queue.h"
#include "meta/host_loss.h"
#include "meta/keys.h"
#include "meta/reclaim_index.h"
#include "pods/failures.h"
#include "pods/live.h"
#include "store/namespaces.h"

#define WAIT_MESSAGE_BYTES_MAX 1024

/* Records that were edited by hand count as empty; whoever did it must be able to see that. */
static void report_malformed(struct op_pass *pass, const char *key, const char *wanted) {
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_MALFORMED_ANNOTATION, "annotation %s is not %s: it counts as empty",
                  key, wanted);
}

void op_pass_init(struct op_pass *pass, struct op_cocoonset *controller, const struct cc_cocoonset *take_set) {
    *pass = (struct op_pass){.controller = controller, .set = take_set, .generation = take_set->base.meta.generation};
    pass->was_suspended = cc_cocoonset_is_suspended(take_set);
    cc_arena_init(&pass->arena);
    struct op_tenant tenant = {controller->options.sets, controller->options.pods, take_set->base.meta.namespace};
    pass->fence.tenant = tenant; /* names are judged without a registry too */
    if (controller->options.registry)
        op_fence_init(&pass->fence, controller->options.registry, tenant, take_set);
    if (!cc_reclaim_parse(cc_strmap_get(&take_set->base.meta.annotations, CC_KEY_HIBERNATE_RECLAIM), &pass->arena,
                          &pass->record))
        report_malformed(pass, CC_KEY_HIBERNATE_RECLAIM, "a record of VM names");
    cc_reclaim_add_index(&pass->record, &pass->arena);
    const char *history = op_pass_set_annotation(pass, CC_KEY_REBUILD_HISTORY);
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    if (*history &&
        (cc_json_parse(history, strlen(history), CC_RECORD_BYTES_MAX, &json, NULL) != 0 || !json_is_object(json)))
        report_malformed(pass, CC_KEY_REBUILD_HISTORY, "a JSON object");
    cc_rebuild_parse(history, &pass->arena, &pass->rebuilds);
    pass->reboot = op_reboot_of(take_set, &pass->arena);
    pass->written.record = op_pass_set_annotation(pass, CC_KEY_HIBERNATE_RECLAIM);
    pass->written.memories = op_pass_set_annotation(pass, CC_KEY_SNAPSHOTS);
    op_record_parse(pass->written.memories, op_pass_set_name(pass), &pass->arena, &pass->memories);
    pass->memories.is_changed = take_set->status.observed_generation != pass->generation; /* slots may have left */
    const struct cc_condition *progressing =
        cc_condition_find(take_set->status.conditions, take_set->status.condition_count, "Progressing");
    if (progressing && progressing->observed_generation == pass->generation &&
        cc_text_equal(progressing->reason, OP_EVENT_RECONCILE_FAILED))
        pass->failure = progressing->message;
}

void op_pass_done(struct op_pass *pass) {
    op_slot_release(&pass->failover_turn);
    op_pods_done(&pass->pods);
    cc_object_list_done(&pass->hibernations);
    cc_object_list_done(&pass->snapshots);
    op_record_done(&pass->memories);
    cc_object_list_done(&pass->retired);
    cc_object_unref(&pass->set->base);
    cc_arena_done(&pass->arena);
}

const char *op_pass_namespace(const struct op_pass *pass) {
    return pass->set->base.meta.namespace;
}

const char *op_pass_set_name(const struct op_pass *pass) {
    return pass->set->base.meta.name;
}

const char *op_pass_set_annotation(const struct op_pass *pass, const char *key) {
    return cc_strmap_text(&pass->set->base.meta.annotations, key);
}

const struct cc_registry *op_pass_registry(const struct op_pass *pass) {
    return pass->controller->options.registry ? &pass->fence.port : NULL;
}

bool op_pass_phase_is(const struct op_pass *pass, const char *phase) {
    return cc_text_equal(pass->set->status.phase, phase);
}

static void list_pods(struct op_pass *pass, bool with_terminating, struct op_pods *ret) {
    const struct op_cocoonset *controller = pass->controller;
    struct cc_object_list listed;
    const char *key = cc_object_key(&pass->set->base.meta, &pass->arena);
    cc_cache_by_index(controller->options.pods, controller->pods_by_set, key, &listed);
    op_classify(pass->set, listed.items, listed.count, with_terminating, &pass->arena, ret);
    cc_object_list_done(&listed);
}

void op_pass_list_pods(struct op_pass *pass, bool with_terminating) {
    op_pods_done(&pass->pods);
    list_pods(pass, with_terminating, &pass->pods);
    const struct cc_cache *nodes = pass->controller->options.virtual_nodes;
    for (size_t i = 0; nodes && i < pass->pods.count; i++) {
        const struct cc_object *node = cc_cache_get(nodes, "", pass->pods.items[i].pod->node_name);
        pass->pods.items[i].is_on_silent_node =
            cc_node_is_silent(cc_node_of(node)) && !cc_node_is_marked_lost(cc_node_of(node));
        pass->pods.items[i].node_uid = node ? cc_arena_strdup(&pass->arena, node->meta.uid) : NULL;
        cc_object_unref(node);
    }
}

void op_pass_all_pods(struct op_pass *pass, struct op_pods *ret) {
    list_pods(pass, true, ret);
}

struct cc_snapshot_owner op_pass_owner(struct op_pass *pass) {
    const char *cluster = cc_text_or(pass->controller->options.cluster_id, "");
    const char *adopts = op_pass_set_annotation(pass, CC_KEY_ADOPT_SNAPSHOTS);
    const char *origin = cc_text_or(pass->record.cluster, cluster);
    const char *uids = op_namespace_uids(pass->controller->options.namespaces, op_pass_namespace(pass), &pass->arena);
    /* A record from another cluster came with a restored backup. */
    if (pass->record.vms.count > 0 && !cc_text_equal(origin, cluster))
        adopts = *adopts ? cc_arena_printf(&pass->arena, "%s,%s", adopts, origin) : origin;
    return (struct cc_snapshot_owner){.cluster = cluster,
                                      .namespace = op_pass_namespace(pass),
                                      .set = op_pass_set_name(pass),
                                      .role = "",
                                      .shared_with = op_pass_set_annotation(pass, CC_KEY_SHARE_SNAPSHOTS),
                                      .adopts = adopts,
                                      .namespace_uids = uids,
                                      .tokens = op_pass_set_annotation(pass, CC_KEY_OWNER_TOKENS),
                                      .shared_uids = op_pass_set_annotation(pass, CC_KEY_SHARED_UIDS)};
}

const struct cc_object_list *op_pass_hibernations(struct op_pass *pass) {
    const struct op_cocoonset *controller = pass->controller;
    if (!pass->hibernations_listed) {
        cc_cache_by_index(controller->options.hibernations, controller->hibernations_by_namespace,
                          op_pass_namespace(pass), &pass->hibernations);
        pass->hibernations_listed = true;
    }
    return &pass->hibernations;
}

const char *op_pass_vm_name(struct op_pass *pass, const char *pod_name) {
    return cc_reclaim_vm_name(&pass->record, op_pass_namespace(pass), pod_name, &pass->arena);
}

bool op_pass_is_overtaken(const struct op_pass *pass) {
    return pass->set->base.meta.generation != pass->generation ||
           cc_cocoonset_is_suspended(pass->set) != pass->was_suspended;
}

int op_pass_begin_transfer(struct op_pass *pass, struct op_slots *slots, struct op_slot *ret, struct cc_err *err) {
    cc_work_queue_move_to_background(pass->controller->queue, cc_object_key(&pass->set->base.meta, &pass->arena));
    return op_slot_acquire(slots, op_pass_namespace(pass), ret, err);
}

void op_pass_recheck_after(struct op_pass *pass, int64_t delay_ms) {
    cc_work_queue_add_after(pass->controller->queue, cc_object_key(&pass->set->base.meta, &pass->arena), delay_ms);
}

void op_pass_wait_for(struct op_pass *pass, const char *reason, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    char *whole cc_cleanup(cc_free_p) = cc_xvasprintf(format, arguments);
    va_end(arguments);
    char *message cc_cleanup(cc_free_p) = cc_utf8_publishable(whole, WAIT_MESSAGE_BYTES_MAX);
    /* Concurrent creates end in any order, and the status must not change with it. */
    if (pass->wait_reason && (!cc_text_equal(pass->wait_reason, reason) || strcmp(pass->wait_message, message) < 0))
        return;
    pass->wait_reason = reason;
    pass->wait_message = cc_arena_strdup(&pass->arena, message);
}

void op_pass_event(struct op_pass *pass, enum cc_event_type type, const char *reason, const char *format, ...) {
    const struct cc_object_meta *meta = &pass->set->base.meta;
    struct cc_event_object object = {.resource = &cc_cocoonset_resource,
                                     .namespace = meta->namespace,
                                     .name = meta->name,
                                     .uid = meta->uid,
                                     .resource_version = meta->resource_version};
    va_list arguments;
    va_start(arguments, format);
    char *message cc_cleanup(cc_free_p) = cc_xvasprintf(format, arguments);
    va_end(arguments);
    cc_event_record(pass->controller->options.events, &object, type, reason, "%s", message);
}

void op_pass_count(struct op_pass *pass, struct cc_metric *family) {
    cc_metric_add(family, 1, (const char *[]){op_pass_namespace(pass), op_pass_set_name(pass)});
}

void op_pass_retire(struct op_pass *pass, const struct cc_object *take_object) {
    struct cc_object_list *list = &pass->retired;
    list->items = cc_xrealloc(list->items, (list->count + 1) * sizeof(const struct cc_object *));
    list->items[list->count++] = take_object;
}

struct op_view op_pass_view(const struct op_pass *pass) {
    return (struct op_view){.set = pass->set,
                            .record = &pass->record,
                            .guests = &pass->guests,
                            .last_node = op_pass_set_annotation(pass, CC_KEY_HIBERNATED_ON_NODE),
                            .now = cc_now_wall(),
                            .has_registry = op_pass_registry(pass) != NULL,
                            .refuses_new_guests = op_gate_refuses(pass->controller->options.gate),
                            .reboot = pass->reboot};
}

struct op_hold op_pass_hold(struct op_pass *pass, const char *pod_name) {
    return op_hold_of(op_pass_hibernations(pass), pod_name);
}

struct cc_kube_ref op_pass_ref(const struct op_pass *pass, const struct cc_kube_resource *resource, const char *name) {
    return (struct cc_kube_ref){resource, op_pass_namespace(pass), name, NULL};
}

int op_pass_find_pod(struct op_pass *pass, const char *name, bool from_cache, const struct cc_pod **ret,
                     struct cc_err *err) {
    const struct op_cocoonset_options *options = &pass->controller->options;
    *ret = from_cache ? cc_pod_of(cc_cache_get(options->pods, op_pass_namespace(pass), name)) : NULL;
    int rc = *ret ? 0 : op_read_live_pod(options->kube, op_pass_namespace(pass), name, ret, err);
    if (*ret)
        op_pass_retire(pass, &(*ret)->base);
    return rc;
}

bool op_memory_is_on(const struct op_pass *pass) {
    return op_pass_registry(pass) && !cc_text_is_empty(pass->controller->options.cluster_id) && pass->set->has_spec;
}

bool op_memory_is_restored(const struct op_pass *pass) {
    return pass->memories.uid && !cc_text_equal(pass->memories.uid, pass->set->base.meta.uid);
}

bool op_pass_is_pod_terminating(const struct op_pass *pass, const char *name) {
    const struct cc_object *cached = cc_cache_get(pass->controller->options.pods, op_pass_namespace(pass), name);
    bool is_terminating = cached && cc_object_is_deleting(&cached->meta);
    cc_object_unref(cached);
    return is_terminating;
}

#include "fleet/relocation.h"

#include <stdio.h>

#include "aio/fiber.h"
#include "base/json.h"
#include "base/text.h"
#include "fleet/subnets.h"
#include "fleet/successor.h"
#include "meta/components.h"
#include "meta/keys.h"
#include "obs/log.h"

static const struct cc_kube_resource replica_sets = {
    .api_version = "apps/v1", .kind = "ReplicaSet", .plural = "replicasets", .namespaced = true};

/* What the leader remembers of a component. The clock is its own, so a new leader starts again. */
struct component {
    const char *name;
    char pod_uid[64];  /* of the pod that is being moved */
    unsigned attempts; /* successors of that pod */
    size_t next_node;  /* where the next search begins, so that one bad Node does not hide the others */
    struct cc_mono not_before, gives_up;
    bool has_deadline; /* gives_up is set */
};

struct pass {
    const struct op_relocation_options *options;
    json_t *pods, *sets; /* of all components */
    bool is_moving;
};

/* One pod on a VM host. */
struct move {
    struct pass *pass;
    struct component *component;
    const json_t *set, *pod;
    const struct cc_object *source; /* its Node; a reference */
};

static void end_move(struct move *move) {
    cc_object_unref(move->source);
}

static const char *metadata_of(const json_t *object, const char *field) {
    return cc_text_or(cc_json_text(cc_json_member(object, "metadata"), field), "");
}

static const char *node_of(const json_t *pod) {
    return cc_text_or(cc_json_text(cc_json_member(pod, "spec"), "nodeName"), "");
}

static struct cc_kube_ref ref_of(const struct move *move, const json_t *pod) {
    return (struct cc_kube_ref){
        .resource = &cc_pod_resource, .namespace = move->pass->options->namespace, .name = metadata_of(pod, "name")};
}

static int append(void *items, const json_t *item, struct cc_err *err CC_UNUSED) {
    cc_json_append_new(items, json_deep_copy(item));
    return 0;
}

static void clear(void *items) {
    json_array_clear(items);
}

CC_YIELDS static int list_into(json_t *items, const struct pass *pass, struct cc_kube_selection selection,
                               struct cc_err *err) {
    return cc_kube_list(pass->options->kube, &selection, append, clear, items, NULL, err);
}

static bool is_vm_host(const struct op_relocation_options *options, const struct cc_object *node) {
    const struct cc_object *watched = cc_cache_get(options->hosts, "", node->meta.name);
    struct cc_object_list virtual_nodes cc_cleanup(cc_object_list_done);
    bool found = watched || (!cc_text_is_empty(options->host_labels) && op_node_has_labels(node, options->host_labels));

    cc_object_unref(watched);
    cc_cache_list(options->virtual_nodes, &virtual_nodes);
    for (size_t i = 0; !found && i < virtual_nodes.count; i++)
        found = cc_text_equal(cc_node_host(cc_node_of(virtual_nodes.items[i])), node->meta.name);
    return found;
}

/* --- the search for a Node ---------------------------------------------------------------------------------------- */

struct search {
    const struct move *move;
    struct cc_arena arena;
    struct cc_object_list nodes; /* that would fit if they were empty; the array is in the arena */
};

static void end_search(struct search *search) {
    for (size_t i = 0; i < search->nodes.count; i++)
        cc_object_unref(search->nodes.items[i]);
    cc_arena_done(&search->arena);
}

static int add_candidate(void *ctx, const json_t *item, struct cc_err *err CC_UNUSED) {
    struct search *search = ctx;
    const struct move *move = search->move;
    struct cc_object *node = NULL;
    struct cc_fit fit;

    if (search->nodes.count == OP_RELOCATION_CANDIDATES_MAX || cc_node_decode(item, &node, &(struct cc_err){0}) != 0)
        return 0;
    cc_fit_init(&fit, cc_node_of(node));
    if (!is_vm_host(move->pass->options, node) && op_successor_fits(move->set, cc_node_of(move->source), &fit))
        search->nodes.items[search->nodes.count++] = node;
    else
        cc_object_unref(node);
    return 0;
}

static int add_requests(void *fit, const json_t *pod, struct cc_err *err CC_UNUSED) {
    cc_fit_add_guest(fit, pod);
    return 0;
}

/* Without this check, a successor of a critical priority would preempt other pods. */
CC_YIELDS static int has_capacity(struct search *search, const struct cc_object *node, bool *ret, struct cc_err *err) {
    const struct move *move = search->move;
    const struct cc_kube_selection pods = {.resource = &cc_pod_resource,
                                           .namespace = "",
                                           .field_selector =
                                               cc_arena_printf(&search->arena, "spec.nodeName=%s", node->meta.name)};
    struct cc_fit fit;

    cc_fit_init(&fit, cc_node_of(node));
    int rc = cc_kube_list(move->pass->options->kube, &pods, add_requests, NULL, &fit, NULL, err);

    *ret = rc == 0 && op_successor_fits(move->set, cc_node_of(move->source), &fit);
    return rc;
}

static bool has_replica(const struct move *move, const struct cc_object *node) {
    const json_t *pod;
    size_t i;

    json_array_foreach (move->pass->pods, i, pod)
        if (op_replica_is_of(pod, move->set) && cc_text_equal(node_of(pod), node->meta.name))
            return true;
    return false;
}

/* *ret: borrowed from the search; NULL = no Node can take the pod. The first successor avoids the Nodes of the other
 * replicas if it can. */
CC_YIELDS static int find_node(struct search *search, const char **ret, struct cc_err *err) {
    const struct move *move = search->move;
    struct component *component = move->component;
    const struct cc_kube_selection nodes = {.resource = &cc_node_resource,
                                            .label_selector = "!" CC_KEY_NODE_ROLE ",type!=virtual-kubelet"};
    int rc = cc_kube_list(move->pass->options->kube, &nodes, add_candidate, NULL, search, NULL, err);

    *ret = NULL;
    for (size_t i = 0; rc == 0 && i < search->nodes.count && i < OP_RELOCATION_NODES_WEIGHED; i++) {
        const struct cc_object *node = search->nodes.items[component->next_node++ % search->nodes.count];
        bool fits = false;

        rc = has_capacity(search, node, &fits, err);
        if (fits)
            *ret = node->meta.name;
        if (fits && (component->attempts > 0 || !has_replica(move, node)))
            break;
    }
    return rc;
}

/* --- the steps of a move ------------------------------------------------------------------------------------------ */

static void delay_next_search(struct component *component) {
    unsigned doublings =
        component->attempts < OP_RELOCATION_DOUBLINGS_MAX ? component->attempts : OP_RELOCATION_DOUBLINGS_MAX;

    component->not_before = cc_mono_add_ms(cc_now_mono(), (int64_t)OP_RELOCATION_RETRY_MS << doublings);
}

CC_YIELDS static int start_successor(const struct move *move, struct cc_err *err) {
    struct component *component = move->component;
    struct search search cc_cleanup(end_search) = {.move = move};
    const char *node_name = NULL;

    search.nodes.items = CC_ARENA_ARRAY(&search.arena, const struct cc_object *, OP_RELOCATION_CANDIDATES_MAX);
    delay_next_search(component);
    int rc = find_node(&search, &node_name, err);

    if (rc != 0 || !node_name)
        return rc;
    const struct cc_kube_ref pods = {.resource = &cc_pod_resource, .namespace = move->pass->options->namespace};
    json_t *successor cc_cleanup(cc_json_decref_p) = op_successor_new(move->set, move->pod, node_name);

    cc_log_info("starting a successor for a pod on a VM host", CC_KV("pod", metadata_of(move->pod, "name")),
                CC_KV("node", node_name));
    component->attempts++;
    move->pass->is_moving = true;
    return cc_kube_create(move->pass->options->kube, &pods, successor, NULL, err);
}

/* The cost comes first, or the ReplicaSet would delete its newest pod, which is the successor. */
CC_YIELDS static int hand_over(const struct move *move, const json_t *successor, struct cc_err *err) {
    const struct cc_kube *kube = move->pass->options->kube;
    const struct cc_kube_ref old_ref = ref_of(move, move->pod), new_ref = ref_of(move, successor);
    json_t *retirement cc_cleanup(cc_json_decref_p) = op_successor_retirement(move->pod);
    json_t *adoption cc_cleanup(cc_json_decref_p) = op_successor_adoption(move->set, successor);
    int rc = cc_kube_patch(kube, &old_ref, CC_PATCH_MERGE, retirement, NULL, err);

    if (rc == 0)
        rc = cc_kube_patch(kube, &new_ref, CC_PATCH_MERGE, adoption, NULL, err);
    if (rc == 0)
        cc_log_info("pod on a VM host replaced", CC_KV("pod", old_ref.name), CC_KV("successor", new_ref.name));
    return rc;
}

CC_YIELDS static int drop_successor(const struct move *move, const json_t *successor, const char *cause,
                                    struct cc_err *err) {
    const struct cc_kube_ref ref = ref_of(move, successor);
    const struct cc_kube_delete_options options = {.uid = metadata_of(successor, "uid"), .grace_s = -1};

    cc_log_warn("pod stays on a VM host", CC_KV("pod", metadata_of(move->pod, "name")), CC_KV("successor", ref.name),
                CC_KV("error", cause));
    delay_next_search(move->component);
    int rc = cc_kube_delete(move->pass->options->kube, &ref, &options, err);

    return rc == CC_NOT_FOUND ? 0 : rc;
}

CC_YIELDS static int follow_successor(const struct move *move, const json_t *successor, struct cc_err *err) {
    struct component *component = move->component;

    if (!component->has_deadline)
        component->gives_up = cc_mono_add_ms(cc_now_mono(), OP_RELOCATION_READY_MS);
    component->has_deadline = true;
    move->pass->is_moving = true;
    if (!cc_component_pod_is_live(successor))
        return drop_successor(move, successor, "its successor has ended", err);
    if (op_replica_is_ready(successor))
        return hand_over(move, successor, err);
    if (op_successor_is_unschedulable(successor))
        return drop_successor(move, successor, "the scheduler has refused its successor", err);
    if (cc_mono_is_before(cc_now_mono(), component->gives_up))
        return 0;
    return drop_successor(move, successor, "its successor has not become Ready", err);
}

/* --- one component ------------------------------------------------------------------------------------------------ */

static const json_t *successor_of(const struct pass *pass, const json_t *pod) {
    const json_t *other;
    size_t i;

    json_array_foreach (pass->pods, i, other)
        if (op_successor_is_for(other, pod) && !*metadata_of(other, "deletionTimestamp"))
            return other;
    return NULL;
}

static int64_t replicas_of(const json_t *set) {
    return cc_json_int(cc_json_member(set, "spec"), "replicas", 0);
}

/* The component's only ReplicaSet that wants pods; NULL also during a rollout, which replaces the pods anyway. */
static const json_t *set_of(const struct pass *pass, const char *name) {
    const json_t *set, *found = NULL;
    size_t i, count = 0;

    json_array_foreach (pass->sets, i, set) {
        if (replicas_of(set) > 0 &&
            cc_text_equal(cc_json_text(cc_json_path(set, "metadata", "labels", NULL), CC_COMPONENT_LABEL), name)) {
            found = set;
            count++;
        }
    }
    return count == 1 ? found : NULL;
}

static bool is_member(const json_t *pod, const json_t *set) {
    return op_replica_is_of(pod, set) && cc_component_pod_is_live(pod);
}

/* A ReplicaSet deletes a pod that is not Ready before it compares costs. */
static bool is_steady(const struct pass *pass, const json_t *set) {
    int64_t members = 0, ready = 0;
    const json_t *pod;
    size_t i;

    json_array_foreach (pass->pods, i, pod) {
        members += is_member(pod, set);
        ready += is_member(pod, set) && op_replica_is_ready(pod);
    }
    return members == replicas_of(set) && ready == members;
}

/* Sets move->source if the pod is on a VM host. */
CC_YIELDS static int read_source(struct move *move, struct cc_err *err) {
    const struct op_relocation_options *options = move->pass->options;
    const struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = node_of(move->pod)};
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *node = NULL;
    int rc = cc_kube_get(options->kube, &ref, &json, err);

    if (rc == 0)
        rc = cc_node_decode(json, &node, err);
    if (rc == 0 && is_vm_host(options, node))
        move->source = cc_object_ref(node);
    cc_object_unref(node);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

static void remember(struct component *component, const json_t *pod) {
    const char *uid = metadata_of(pod, "uid");

    if (cc_text_equal(component->pod_uid, uid))
        return;
    *component = (struct component){.name = component->name, .next_node = component->next_node};
    snprintf(component->pod_uid, sizeof component->pod_uid, "%s", uid);
}

CC_YIELDS static int reconcile(struct pass *pass, struct component *component, struct cc_err *err) {
    struct move move cc_cleanup(end_move) = {pass, component, .set = set_of(pass, component->name)};
    size_t i;

    if (!move.set)
        return 0;
    json_array_foreach (pass->pods, i, move.pod) {
        const json_t *successor = is_member(move.pod, move.set) ? successor_of(pass, move.pod) : NULL;

        if (successor) {
            remember(component, move.pod);
            return follow_successor(&move, successor, err);
        }
    }
    component->has_deadline = false;
    if (!is_steady(pass, move.set))
        return 0;
    json_array_foreach (pass->pods, i, move.pod) {
        int rc = is_member(move.pod, move.set) ? read_source(&move, err) : 0;

        if (rc != 0)
            return rc;
        if (move.source) {
            remember(component, move.pod);
            return cc_mono_is_before(cc_now_mono(), component->not_before) ? 0 : start_successor(&move, err);
        }
    }
    return 0;
}

static void report(int rc, const struct cc_err *why) {
    if (rc != 0 && rc != CC_CANCELED)
        cc_log_warn("moving the operator's pods off VM hosts failed, trying again", CC_KV("error", why->msg));
}

/* Returns the delay until the next one. */
CC_YIELDS static int64_t run_pass(const struct op_relocation_options *options, struct component *components,
                                  size_t count) {
    json_t *pods cc_cleanup(cc_json_decref_p) = json_array(), *sets cc_cleanup(cc_json_decref_p) = json_array();
    struct pass pass = {.options = options, .pods = pods, .sets = sets};
    struct cc_kube_selection selection = {
        .resource = &replica_sets, .namespace = options->namespace, .label_selector = CC_COMPONENT_SELECTOR};
    struct cc_err why = {0};
    int rc = list_into(sets, &pass, selection, &why);

    selection.resource = &cc_pod_resource;
    if (rc == 0 && json_array_size(sets) > 0)
        rc = list_into(pods, &pass, selection, &why);
    report(rc, &why);
    for (size_t i = 0; rc == 0 && i < count; i++)
        report(reconcile(&pass, &components[i], &why), &why);
    return pass.is_moving ? OP_RELOCATION_STEP_MS : OP_RELOCATION_POLL_MS;
}

int op_relocation_run(const struct op_relocation_options *options, struct cc_err *err) {
    struct component components[] = {
        {.name = CC_COMPONENT_OPERATOR}, {.name = CC_COMPONENT_ACTIVATOR}, {.name = CC_COMPONENT_E2B}};
    struct op_relocation_options whole = *options;
    struct cc_kube kube = *options->kube;
    int rc = 0;

    /* The scheduler counts fields of a pod that the operator's other controllers leave unread. */
    kube.unread_of_pods = NULL;
    whole.kube = &kube;
    while (rc == 0)
        rc = cc_sleep_ms(run_pass(&whole, components, CC_ARRAY_LENGTH(components)), err);
    return rc;
}

#include "cocoonset/pass/drain_target.h"

#include "api/pod_requests.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/drain_target.h"
#include "meta/keys.h"
#include "meta/node_fit.h"
#include "meta/platform.h"
#include "pods/node_support.h"

#define CANDIDATES_MAX 3 /* Nodes that are read from the API server for one choice */
#define READ_MS 3000     /* the time for all those reads, which delay the eviction */

struct choice {
    struct op_pass *pass;
    const struct cc_pod *pod;
    const char *platform;
    const char *only;     /* the node to which the set's agents go; NULL = any */
    json_t *memory, *cpu; /* by node: what is left after its pods, and after those that are on their way to it */
};

/* The cache has decoded pods, which cc_pod_request cannot read. A fork's size is in the request of the whole pod. */
static int64_t request_of(const struct cc_pod *pod, const char *resource) {
    int64_t whole = cc_amount_of(resource, cc_resource_get(&pod->resources.requests, resource)), sum = 0;

    for (size_t i = 0; i < pod->container_count; i++)
        sum = cc_amount_add(sum,
                            cc_amount_of(resource, cc_resource_get(&pod->containers[i].resources.requests, resource)));
    return whole > sum ? whole : sum;
}

static void take(json_t *left, const char *node_name, int64_t amount) {
    int64_t before = cc_json_int(left, node_name, -1);

    if (before >= 0)
        cc_json_set_int(left, node_name, before - amount);
}

static void take_pod(struct choice *choice, const char *node_name, const struct cc_pod *pod) {
    if (cc_text_is_empty(node_name) || !json_object_get(choice->memory, node_name))
        return;
    take(choice->memory, node_name, request_of(pod, "memory"));
    take(choice->cpu, node_name, request_of(pod, "cpu"));
}

/* Finds the candidates and what they have left, from the caches, which have neither taints nor affinities. The drained
 * pod counts on every candidate. */
static void survey(struct choice *choice) {
    const struct op_cocoonset_options *options = &choice->pass->controller->options;
    struct cc_object_list nodes cc_cleanup(cc_object_list_done) = {0}, pods cc_cleanup(cc_object_list_done) = {0};

    cc_cache_list(options->virtual_nodes, &nodes);
    for (size_t i = 0; i < nodes.count; i++) {
        const struct cc_node *node = cc_node_of(nodes.items[i]);
        const char *name = node->base.meta.name;

        if (cc_text_equal(name, choice->pod->node_name) || (choice->only && !cc_text_equal(name, choice->only)) ||
            op_node_is_unsupported(node) || !cc_node_may_serve(node, choice->pod, choice->platform))
            continue;
        cc_json_set_int(choice->memory, name, cc_amount_of("memory", node->allocatable_memory));
        cc_json_set_int(choice->cpu, name, cc_amount_of("cpu", node->allocatable_cpu));
        take_pod(choice, name, choice->pod);
    }
    cc_cache_list(options->pods, &pods);
    for (size_t i = 0; i < pods.count; i++) {
        const struct cc_pod *pod = cc_pod_of(pods.items[i]);

        take_pod(choice, pod->node_name, pod);
        take_pod(choice, cc_pod_destination(pod), pod);
    }
}

/* Takes the candidate with the most free memory off the list, since the scheduler also prefers the emptiest Node. */
static const char *next_candidate(struct choice *choice) {
    const char *best = NULL, *name;
    json_t *left;

    json_object_foreach (choice->memory, name, left)
        if (json_integer_value(left) > (best ? cc_json_int(choice->memory, best, 0) : -1) &&
            cc_json_int(choice->cpu, name, -1) >= 0)
            best = name;
    best = best ? cc_arena_strdup(&choice->pass->arena, best) : NULL;
    if (best)
        json_object_del(choice->memory, best);
    return best;
}

/* The target checks its capacity exactly before it imports anything. */
CC_YIELDS static const char *confirm_candidate(struct choice *choice) {
    struct cc_kube kube = *choice->pass->controller->options.kube;
    const struct cc_object_meta *meta = &choice->pod->base.meta;
    const struct cc_kube_ref ref = {&cc_pod_resource, meta->namespace, meta->name, NULL};
    const char *name = next_candidate(choice);
    json_t *pod cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err err = {0};
    CC_DEADLINE_MS(READ_MS);

    kube.unread_of_pods = NULL; /* the operator otherwise skips a pod's tolerations */
    if (!name || cc_kube_get(&kube, &ref, &pod, &err) != 0)
        return NULL;
    for (int i = 0; name && i < CANDIDATES_MAX; i++, name = next_candidate(choice)) {
        json_t *node cc_cleanup(cc_json_decref_p) = NULL;
        struct cc_fit fit;

        if (cc_kube_get(&kube, &(struct cc_kube_ref){.resource = &cc_node_resource, .name = name}, &node, &err) != 0)
            return NULL;
        cc_fit_init(&fit, node);
        if (!cc_fit_obstacle_for_successor(&fit, pod, choice->platform))
            return name;
    }
    return NULL;
}

/* Drained pods are terminating, so they are not among the pass's own pods. */
static const char *target_of_drained_agents(struct op_pass *pass) {
    struct op_pods pods = {0};
    const char *target = NULL;

    op_pass_all_pods(pass, &pods);
    for (size_t i = 0; i < pods.count && !target; i++)
        if (pods.items[i].kind != OP_POD_TOOLBOX)
            target = cc_pod_drain_target(pods.items[i].pod);
    target = target ? cc_arena_strdup(&pass->arena, target) : NULL;
    op_pods_done(&pods);
    return target;
}

/* Sub-agents follow their main agent, so all agents of a set get one target. */
static const char *node_of_agents(struct op_pass *pass, const struct op_owned_pod *owned) {
    const struct op_owned_pod *main = pass->pods.main;

    if (owned->kind == OP_POD_TOOLBOX)
        return NULL;
    if (!cc_text_is_empty(pass->set->node_name))
        return pass->set->node_name;
    if (main && !cc_text_equal(main->pod->node_name, owned->pod->node_name) && !cc_pod_is_drained(main->pod))
        return main->pod->node_name;
    return target_of_drained_agents(pass);
}

static const char *platform_of(struct op_pass *pass, const struct cc_pod *pod) {
    const struct cc_object *source = cc_cache_get(pass->controller->options.virtual_nodes, "", pod->node_name);
    const char *platform = cc_platform_of_guest(cc_pod_annotation(pod, CC_KEY_PLATFORM),
                                                source ? &source->meta.labels : &(struct cc_strmap){0}, &pass->arena);

    cc_object_unref(source);
    return platform;
}

const char *op_drain_target_choose(struct op_pass *pass, const struct op_owned_pod *owned) {
    if (!pass->controller->options.virtual_nodes || !op_pass_registry(pass) || !cc_pod_is_drained(owned->pod) ||
        cc_cocoonset_is_suspended(pass->set))
        return NULL;
    json_t *memory cc_cleanup(cc_json_decref_p) = json_object(), *cpu cc_cleanup(cc_json_decref_p) = json_object();
    struct choice choice = {pass, owned->pod, platform_of(pass, owned->pod), node_of_agents(pass, owned), memory, cpu};

    survey(&choice);
    return confirm_candidate(&choice);
}

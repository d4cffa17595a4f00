#include "cocoonset/pass/drain_target.h"

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/pass/host_search.h"
#include "meta/drain_target.h"
#include "meta/keys.h"
#include "meta/platform.h"
#include "pods/host_survey.h"
#include "pods/node_support.h"

#define READ_MS 3000 /* for the read of the pod, which delays the eviction */

/* A Node's guests include those that are on their way to it. */
static void count_guests(const struct op_pass *pass, struct op_host_survey *survey) {
    struct cc_object_list pods cc_cleanup(cc_object_list_done) = {0};

    cc_cache_list(pass->controller->options.pods, &pods);
    for (size_t i = 0; i < pods.count; i++) {
        const struct cc_pod *pod = cc_pod_of(pods.items[i]);

        op_host_survey_add_guest(survey, pod->node_name, pod);
        op_host_survey_add_guest(survey, cc_pod_destination(pod), pod);
    }
}

/* Prefers the Node with the most free memory, as the scheduler does. The target checks its capacity again before it
 * imports anything. only: the one candidate; NULL = any but the pod's own Node. */
static const char *find_emptiest(struct op_pass *pass, const struct cc_pod *pod, const struct cc_need *need,
                                 const char *only) {
    struct op_host_survey survey cc_cleanup(op_host_survey_done);
    const struct cc_fit *best = NULL;

    op_host_survey_init(&survey, pass->controller->options.virtual_nodes);
    count_guests(pass, &survey);
    for (const struct cc_fit *fit = survey.fits; fit < survey.fits + survey.nodes.count; fit++) {
        const char *name = fit->node->base.meta.name;

        if (cc_text_equal(name, pod->node_name) || (only && !cc_text_equal(name, only)) ||
            op_node_is_unsupported(fit->node) || cc_fit_obstacles(fit, need))
            continue;
        if (!best || cc_fit_left(fit, "memory") > cc_fit_left(best, "memory"))
            best = fit;
    }
    return best ? cc_arena_strdup(&pass->arena, best->node->base.meta.name) : NULL;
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
    const char *platform = platform_of(pass, owned->pod), *only = node_of_agents(pass, owned);
    const struct cc_need cached = cc_need_of_cached_pod(owned->pod, platform, &pass->arena);
    json_t *pod cc_cleanup(cc_json_decref_p) = NULL;
    CC_DEADLINE_MS(READ_MS);

    /* The read is saved where no Node has room anyway. */
    if (!find_emptiest(pass, owned->pod, &cached, only) ||
        op_pass_read_whole_pod(pass, owned->pod->base.meta.name, &pod, &(struct cc_err){0}) != 0)
        return NULL;
    const struct cc_need need = cc_need_of_successor(pod, platform, &pass->arena);

    return find_emptiest(pass, owned->pod, &need, only);
}

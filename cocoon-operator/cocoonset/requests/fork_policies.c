#include "cocoonset/requests/fork_policies.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/pass/status_writes.h"
#include "meta/fork.h"
#include "meta/keys.h"
#include "meta/pod_factory.h"
#include "policy/network_policy.h"

struct labels {
    struct cc_strmap source, fork;
};
struct survey {
    struct cc_arena *arena;
    struct labels *pods; /* for each seed */
    size_t count;
    struct cc_strlist left; /* names of policies; one more than are named at most */
};

/* The labels that the set gives to its pod of that name. False if the spec has no such pod. */
static bool labels_in_set(const struct cc_cocoonset *set, const char *pod_name, struct cc_arena *arena,
                          struct cc_strmap *ret) {
    const char *prefix = cc_arena_printf(arena, "%s-", set->base.meta.name);
    json_t *pod cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err ignored = {0};
    int32_t slot;

    if (!cc_text_starts_with(pod_name, prefix))
        return false;
    const char *suffix = pod_name + strlen(prefix);
    int rc = cc_parse_int32(suffix, 0, CC_REPLICAS_MAX, &slot) ? cc_build_agent_pod(set, slot, NULL, &pod, &ignored)
                                                               : CC_NOT_FOUND;

    for (size_t i = 0; i < set->toolbox_count && rc != 0; i++)
        if (cc_text_equal(set->toolboxes[i].name, suffix))
            rc = cc_build_toolbox_pod(set, &set->toolboxes[i], false, &pod, &ignored);
    cc_json_strmap(cc_json_path(pod, "metadata", "labels", NULL), arena, ret);
    return rc == 0;
}

/* The source's are those of its pod, else those of its set. If both are gone, only its name and what the snapshot's
 * template says are known to differ. template: its spec, or NULL. */
static struct labels labels_of(struct op_pass *pass, const char *source_set, const json_t *template,
                               const struct op_seed *seed) {
    const struct op_cocoonset_options *options = &pass->controller->options;
    const struct cc_object *pod = cc_cache_get(options->pods, op_pass_namespace(pass), seed->member->pod_name);
    const struct cc_object *set = cc_cache_get(options->sets, op_pass_namespace(pass), source_set);
    struct cc_arena *arena = &pass->arena;
    struct labels labels = {0};
    const char *key;
    json_t *value;

    labels_in_set(pass->set, seed->pod_name, arena, &labels.fork);
    if (pod) {
        cc_strmap_copy(&labels.source, arena, &pod->meta.labels);
    } else if (!set || !labels_in_set(cc_cocoonset_of(set), seed->member->pod_name, arena, &labels.source)) {
        cc_strmap_copy(&labels.source, arena, &labels.fork);
        cc_strmap_set(&labels.source, arena, CC_KEY_SET_NAME, source_set);
        cc_strmap_set(&labels.source, arena, CC_KEY_APP_NAME, source_set);
        cc_strmap_set(&labels.source, arena, CC_KEY_FAMILY,
                      cc_text_or(cc_json_text(cc_json_member(template, "fork"), "family"),
                                 cc_text_or(pass->set->fork.family, source_set)));
        json_object_foreach (cc_json_path(template, "podMetadata", "labels", NULL), key, value)
            cc_strmap_set(&labels.source, arena, key, cc_text_or(json_string_value(value), ""));
    }
    cc_object_unref(set);
    cc_object_unref(pod);
    return labels;
}

static int add_policy(void *ctx, const json_t *policy, struct cc_err *err CC_UNUSED) {
    struct survey *survey = ctx;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_selector selector = {0};

    cc_ignore(cc_selector_decode(cc_json_path(policy, "spec", "podSelector", NULL), &arena, &selector, NULL),
              "nodes apply such a policy to every pod");
    for (size_t i = 0; i < survey->count && survey->left.count <= OP_FORK_POLICIES_NAMED_MAX; i++)
        if (cc_selector_matches(&selector, &survey->pods[i].source) &&
            !cc_selector_matches(&selector, &survey->pods[i].fork))
            cc_strlist_add_unique(&survey->left, survey->arena,
                                  cc_json_text_dup(cc_json_member(policy, "metadata"), "name", survey->arena));
    return 0;
}

static const char *describe(struct op_pass *pass, const struct cc_strlist *left, bool is_fork) {
    const char *names = left->items[0];

    for (size_t i = 1; i < left->count; i++)
        names = cc_arena_printf(&pass->arena, "%s, %s", names,
                                i < OP_FORK_POLICIES_NAMED_MAX ? left->items[i] : "and more");
    const char *remedy =
        is_fork ? cc_arena_printf(&pass->arena, "select on the label " CC_KEY_FAMILY "=%s, which forks inherit",
                                  pass->set->fork.family)
                : "spec.fromSnapshot alone inherits no label and no family, so select on a label in the "
                  "spec.podMetadata of both";

    return cc_arena_printf(&pass->arena,
                           "it would be outside NetworkPolicies that select its source: %s; %s, or accept that with "
                           "spec.acceptMissingPolicies or the client's option of that name",
                           names, remedy);
}

int op_fork_check_policies(struct op_pass *pass, const struct op_seeds *seeds, const char **ret_missed,
                           struct cc_err *err) {
    const struct cc_kube *kube = pass->controller->options.kube;
    const struct cc_kube_selection policies = {.resource = &cc_network_policy_resource,
                                               .namespace = op_pass_namespace(pass)};
    struct cc_kube_ref ref = op_pass_ref(pass, &cc_cocoonsnapshot_resource, seeds->snapshot->base.meta.name);
    struct survey survey = {.arena = &pass->arena,
                            .pods = CC_ARENA_ARRAY(&pass->arena, struct labels, seeds->count),
                            .count = seeds->count};
    json_t *snapshot cc_cleanup(cc_json_decref_p) = NULL;
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    bool is_fork = !cc_text_is_empty(pass->set->fork.family);
    /* A fork has the template's labels already. */
    int rc = is_fork ? 0 : cc_kube_get(kube, &ref, &snapshot, err);

    for (size_t i = 0; i < seeds->count; i++)
        survey.pods[i] = labels_of(pass, seeds->snapshot->status.set_name,
                                   cc_json_path(snapshot, "status", "forkTemplate", "spec", NULL), &seeds->items[i]);
    if (rc == 0)
        rc = cc_kube_list(kube, &policies, add_policy, NULL, &survey, NULL, err);
    ref = op_pass_ref(pass, &cc_cocoonset_resource, op_pass_set_name(pass));
    if (rc == 0 && survey.left.count > 0)
        rc = cc_kube_get(kube, &ref, &set, err);
    if (set && !cc_json_bool(cc_json_member(set, "spec"), "acceptMissingPolicies"))
        *ret_missed = describe(pass, &survey.left, is_fork);
    if (rc != 0 || *ret_missed || !is_fork)
        return rc;
    /* The plugin and the E2B server of 0.8.0 wait for this. */
    return op_pass_write_fields(pass,
                                json_pack("{s:{s:s, s:o*}}", "fork", "warning", "", "denyIngress",
                                          pass->set->denies_ingress ? json_true() : NULL),
                                err);
}

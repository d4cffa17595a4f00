#include "cocoonset/pass/host_search.h"

#include "api/cocoonpool.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/traits.h"
#include "meta/vm_name.h"
#include "pods/host_survey.h"
#include "pods/node_support.h"

int op_pass_read_whole_pod(struct op_pass *pass, const char *name, json_t **ret, struct cc_err *err) {
    struct cc_kube kube = *pass->controller->options.kube;
    const struct cc_kube_ref ref = op_pass_ref(pass, &cc_pod_resource, name);

    kube.unread_of_pods = NULL;
    return cc_kube_get(&kube, &ref, ret, err);
}

static bool makes_room(const struct op_pass *pass, const struct cc_object_meta *pod, const char *main_name) {
    return cc_object_is_deleting(pod) ||
           (cc_text_equal(pod->namespace, pass->set->base.meta.namespace) &&
            (cc_text_equal(pod->name, main_name) || cc_strmap_has(&pod->labels, CC_KEY_POOL_NAME)));
}

static void count_guests(const struct op_pass *pass, const char *main_name, struct op_host_survey *survey) {
    struct cc_object_list pods cc_cleanup(cc_object_list_done) = {0};

    cc_cache_list(pass->controller->options.pods, &pods);
    for (size_t i = 0; i < pods.count; i++)
        if (!makes_room(pass, &pods.items[i]->meta, main_name))
            op_host_survey_add_guest(survey, cc_pod_of(pods.items[i])->node_name, cc_pod_of(pods.items[i]));
}

static bool may_use(const struct op_pass *pass, const struct cc_node *node) {
    return !op_node_is_unsupported(node) &&
           cc_text_equal(cc_text_or(pass->set->node_name, node->base.meta.name), node->base.meta.name);
}

/* Names the obstacle of the host that comes closest. */
static const char *describe_lack(struct op_pass *pass, const struct op_host_survey *survey,
                                 const struct cc_need *need) {
    const char *shortage = NULL;
    bool is_any_full = false, is_any_closed = false;

    for (const struct cc_fit *fit = survey->fits; fit < survey->fits + survey->nodes.count; fit++) {
        unsigned obstacles = cc_fit_obstacles(fit, need);

        if (!may_use(pass, fit->node) || (obstacles & CC_FIT_LABELS))
            continue;
        if (!obstacles)
            return NULL;
        if (obstacles & CC_FIT_TOO_SMALL)
            shortage = cc_fit_shortage(fit, need);
        else if (obstacles == CC_FIT_FULL)
            is_any_full = true;
        else
            is_any_closed = true;
    }
    if (is_any_full)
        return "the guest needs a new pod, and other guests leave too little on each host that could take it; ask for "
               "less, suspend other sets, or add a host";
    if (is_any_closed)
        return "the guest needs a new pod, and each host that could take it is cordoned or short of memory, is not "
               "Ready, or has a taint that the pod does not tolerate";
    if (shortage)
        return cc_arena_printf(&pass->arena,
                               "no host that the set may use is large enough: the pod would request more %s than a "
                               "Node has allocatable; ask for less, or add a larger host",
                               shortage);
    return "no host that the set may use has the labels that the new pod selects; a reboot needs " CC_KEY_BOOTS_DISKS;
}

int op_find_lack_of_host(struct op_pass *pass, const json_t *next, const struct op_demand demands[OP_DEMANDS],
                         const char **ret_lack, struct cc_err *err) {
    const char *name = cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena);
    struct cc_need need = cc_need_of_successor(next, NULL, &pass->arena);
    json_t *present cc_cleanup(cc_json_decref_p) = NULL;
    int rc = op_pass_read_whole_pod(pass, name, &present, err);

    if (rc != 0 && rc != CC_NOT_FOUND)
        return rc;
    /* Admission may add tolerations, which only an admitted pod shows. */
    need.tolerations = cc_json_path(present, "spec", "tolerations", NULL);
    for (size_t i = 0; i < OP_DEMANDS; i++)
        cc_need_set_request(&need, demands[i].resource, demands[i].request);
    struct op_host_survey survey cc_cleanup(op_host_survey_done);

    op_host_survey_init(&survey, pass->controller->options.virtual_nodes);
    count_guests(pass, name, &survey);
    *ret_lack = describe_lack(pass, &survey, &need);
    return 0;
}

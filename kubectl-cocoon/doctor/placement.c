/* The part of the check `operator` that finds the cluster's own components on VM hosts. */
#include "doctor/checks.h"

#include "api/node.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/components.h"
#include "meta/keys.h"

struct survey {
    struct kc_doctor *doctor;
    struct cc_strlist hosts; /* those that a virtual Node names */
    const char *found;       /* ", POD on HOST" for each pod */
};

static int add_host(void *ctx, const json_t *node, struct cc_err *err CC_UNUSED) {
    struct survey *survey = ctx;
    struct cc_arena *arena = &survey->doctor->app->arena;
    const char *host = cc_json_text(cc_json_path(node, "metadata", "annotations", NULL), CC_KEY_HOST_NODE);

    if (!cc_text_is_empty(host))
        cc_strlist_add(&survey->hosts, arena, cc_arena_strdup(arena, host));
    return 0;
}

static int add_pod(void *ctx, const json_t *pod, struct cc_err *err CC_UNUSED) {
    struct survey *survey = ctx;
    const char *node = cc_text_or(cc_json_text(cc_json_member(pod, "spec"), "nodeName"), "");

    if (cc_component_pod_is_live(pod) && cc_strlist_has(&survey->hosts, node))
        survey->found = cc_arena_printf(&survey->doctor->app->arena, "%s, %s on %s", survey->found,
                                        cc_text_or(cc_json_text(cc_json_member(pod, "metadata"), "name"), ""), node);
    return 0;
}

void kc_doctor_check_placement(struct kc_doctor *doctor) {
    const struct cc_kube_selection nodes = {.resource = &cc_node_resource, .label_selector = CC_KEY_NODE_ROLE};
    const struct cc_kube_selection pods = {
        .resource = &cc_pod_resource, .namespace = doctor->namespace, .label_selector = CC_COMPONENT_SELECTOR};
    struct survey survey = {.doctor = doctor, .found = ""};
    struct cc_err why = {0};
    int rc = cc_kube_list(&doctor->app->kube, &nodes, add_host, NULL, &survey, NULL, &why);

    if (rc == 0 && survey.hosts.count > 0)
        rc = cc_kube_list(&doctor->app->kube, &pods, add_pod, NULL, &survey, NULL, &why);
    if (rc != 0)
        kc_doctor_add(doctor, KC_CHECK_OPERATOR, KC_SKIPPED, NULL, "pods on VM hosts not checked: %s", why.msg);
    else if (*survey.found)
        kc_doctor_add(doctor, KC_CHECK_OPERATOR, KC_WARNING,
                      "add a node that is not a VM host, and the operator moves them there. If they stay, check that "
                      "node's architecture, taints and free capacity, and the operator's log",
                      "a guest that escapes from its VM can take the tokens of these pods on VM hosts: %s",
                      survey.found + 2);
}

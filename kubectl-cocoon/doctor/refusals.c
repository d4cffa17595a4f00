/* The part of the check `nodes` that finds what admission or a quota has refused: the objects that protect a host, and
 * the pods of the chart's workloads. */
#include "doctor/checks.h"

#include <inttypes.h>

#include "api/node.h"
#include "base/json.h"
#include "base/text.h"
#include "doctor/conditions.h"
#include "meta/host_protection.h"
#include "meta/keys.h"

#define OF_CHART "app.kubernetes.io/part-of=cocoon"
#define EXEMPT "if an admission policy or a quota is the cause, exempt Cocoon from it; the request is retried"

const struct cc_kube_resource kc_daemon_set_resource = {
    .api_version = "apps/v1", .kind = "DaemonSet", .plural = "daemonsets", .namespaced = true};

/* Adds a failure for each object whose condition is True. */
CC_YIELDS static void check_condition(struct kc_doctor *doctor, struct cc_kube_selection selection, const char *type,
                                      const char *noun, const char *verdict) {
    json_t *conditions cc_cleanup(cc_json_decref_p) =
        kc_doctor_list_conditions(doctor, KC_CHECK_NODES, selection, type);
    const char *name;
    json_t *condition;

    json_object_foreach (conditions, name, condition)
        if (cc_text_equal(cc_json_text(condition, "status"), "True"))
            kc_doctor_add(doctor, KC_CHECK_NODES, KC_FAILED, EXEMPT, "%s %s %s: %s", noun, name, verdict,
                          cc_text_or(cc_json_text(condition, "message"), "no cause is given"));
}

/* A DaemonSet has no condition for a refused pod. */
static int check_daemon_set(void *ctx, const json_t *object, struct cc_err *err CC_UNUSED) {
    struct kc_doctor *doctor = ctx;
    const json_t *metadata = cc_json_member(object, "metadata"), *status = cc_json_member(object, "status");
    const char *namespace = cc_text_or(cc_json_text(metadata, "namespace"), "");
    const char *name = cc_text_or(cc_json_text(metadata, "name"), "");
    int64_t wanted = cc_json_int(status, "desiredNumberScheduled", 0);
    int64_t created = cc_json_int(status, "currentNumberScheduled", 0);

    if (created < wanted)
        kc_doctor_add(doctor, KC_CHECK_NODES, KC_FAILED,
                      cc_arena_printf(&doctor->app->arena, "`kubectl describe daemonset -n %s %s` shows why; " EXEMPT,
                                      namespace, name),
                      "DaemonSet %s/%s has only %" PRId64 " of its %" PRId64 " pods", namespace, name, created, wanted);
    return 0;
}

void kc_doctor_check_refusals(struct kc_doctor *doctor) {
    const struct cc_kube_selection hosts = {.resource = &cc_node_resource, .label_selector = "!" CC_KEY_NODE_ROLE};
    struct cc_kube_selection workloads = {
        .resource = &kc_deployment_resource, .namespace = doctor->namespace, .label_selector = OF_CHART};
    struct cc_err why = {0};

    check_condition(doctor, hosts, CC_NODE_CONDITION_UNPROTECTED, "host", "is not protected");
    check_condition(doctor, workloads, "ReplicaFailure", "Deployment", "cannot create a pod");
    /* Any tenant can give a DaemonSet that label, so only the agents' namespace is read. */
    workloads.resource = &kc_daemon_set_resource;
    workloads.namespace = kc_doctor_node_namespace(doctor);
    if (cc_kube_list(&doctor->app->kube, &workloads, check_daemon_set, NULL, doctor, NULL, &why) != 0)
        kc_doctor_add(doctor, KC_CHECK_NODES, KC_SKIPPED, NULL, "not checked: %s", why.msg);
}

/* The check `operator` of `kubectl cocoon doctor`. The leader's Lease proves that an operator runs; the Deployment only
 * helps to explain why none does. */
#include "doctor/checks.h"

#include <inttypes.h>
#include <string.h>

#include "aio/fiber.h"
#include "api/node.h"
#include "base/json.h"
#include "base/text.h"

#define LEASE_NAME "cocoon-operator.cocoonset.cocoonstack.io"
#define DEPLOYMENT_NAME "cocoon-operator"
#define POLL_MS 500
#define RENEWAL_WAIT_MS 15000 /* the Lease's duration; the leader renews it every 2 s */

const struct cc_kube_resource kc_deployment_resource = {
    .api_version = "apps/v1", .kind = "Deployment", .plural = "deployments", .namespaced = true};

CC_YIELDS static int get(struct kc_doctor *doctor, const struct cc_kube_resource *resource, const char *name,
                         json_t **ret, struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = resource, .namespace = doctor->namespace, .name = name};

    return cc_kube_get(&doctor->app->kube, &ref, ret, err);
}

const char *kc_doctor_operator_setting(struct kc_doctor *doctor, const char *name) {
    json_t *deployment cc_cleanup(cc_json_decref_p) = NULL;
    const json_t *container, *variable, *argument;
    size_t i, k;

    if (get(doctor, &kc_deployment_resource, DEPLOYMENT_NAME, &deployment, NULL) != 0)
        return NULL;
    const json_t *containers = cc_json_path(deployment, "spec", "template", "spec", "containers", NULL);
    json_array_foreach (containers, i, container) {
        json_array_foreach (cc_json_member(container, "args"), k, argument) {
            if (cc_text_starts_with(json_string_value(argument), name))
                return cc_arena_strdup(&doctor->app->arena, json_string_value(argument) + strlen(name));
        }
        const json_t *variables = cc_json_member(container, "env");
        json_array_foreach (variables, k, variable) {
            if (cc_text_equal(cc_json_text(variable, "name"), name))
                return cc_arena_strdup(&doctor->app->arena, cc_json_text(variable, "value"));
        }
    }
    return NULL;
}

const char *kc_doctor_node_namespace(struct kc_doctor *doctor) {
    return cc_text_or(kc_doctor_operator_setting(doctor, "--node-namespace="), "cocoon-node");
}

static const char *lease_field(const json_t *lease, const char *name) {
    return cc_json_text(cc_json_member(lease, "spec"), name);
}

/* Waits to see a renewal, because this machine's clock may differ from the leader's. *ret_leader: NULL when there is
 * none, else in the app's arena. */
CC_YIELDS static int find_leader(struct kc_doctor *doctor, const char **ret_leader, struct cc_err *err) {
    json_t *first cc_cleanup(cc_json_decref_p) = NULL;
    int rc = get(doctor, &cc_lease_resource, LEASE_NAME, &first, err);

    *ret_leader = NULL;
    if (rc != 0 || cc_text_is_empty(lease_field(first, "holderIdentity")))
        return rc;
    for (int waited_ms = 0; waited_ms < RENEWAL_WAIT_MS && rc == 0 && !*ret_leader; waited_ms += POLL_MS) {
        json_t *lease cc_cleanup(cc_json_decref_p) = NULL;
        rc = cc_sleep_ms(POLL_MS, err);
        if (rc == 0)
            rc = get(doctor, &cc_lease_resource, LEASE_NAME, &lease, err);
        const char *holder = lease_field(lease, "holderIdentity");
        if (!cc_text_is_empty(holder) &&
            !cc_text_equal(lease_field(lease, "renewTime"), lease_field(first, "renewTime")))
            *ret_leader = cc_arena_strdup(&doctor->app->arena, holder);
    }
    return rc;
}

static void explain_by_deployment(struct kc_doctor *doctor, const json_t *deployment, bool has_lease) {
    struct cc_arena *arena = &doctor->app->arena;
    const char *namespace = doctor->namespace;
    int64_t wanted = cc_json_int(cc_json_member(deployment, "spec"), "replicas", 1);
    int64_t ready = cc_json_int(cc_json_member(deployment, "status"), "readyReplicas", 0);
    const char *remedy;

    if (wanted == 0)
        remedy = cc_arena_printf(arena, "kubectl scale deployment " DEPLOYMENT_NAME " -n %s --replicas=2", namespace);
    else if (ready == 0)
        remedy = cc_arena_printf(arena,
                                 "find the cause with `kubectl describe pods -n %s -l app.kubernetes.io/name=%s`; a "
                                 "wrong image or a missing Secret is common",
                                 namespace, DEPLOYMENT_NAME);
    else
        remedy =
            cc_arena_printf(arena,
                            "read `kubectl logs -n %s deployment/" DEPLOYMENT_NAME "`; it needs to get, create and "
                            "update its Lease%s",
                            namespace, has_lease ? "" : ". If it runs with --leader-elect=false, add --skip=operator");
    kc_doctor_add(doctor, KC_CHECK_OPERATOR, KC_FAILED, remedy,
                  "no operator is the leader; Deployment %s/" DEPLOYMENT_NAME " has %" PRId64 " of %" PRId64
                  " replicas ready",
                  namespace, ready, wanted);
}

struct set_counts {
    size_t all, observed;
};

static int count_set(void *ctx, const json_t *set, struct cc_err *err) {
    struct set_counts *counts = (struct set_counts *)ctx;

    (void)err;
    counts->all++;
    counts->observed += cc_json_int(cc_json_member(set, "status"), "observedGeneration", 0) >=
                        cc_json_int(cc_json_member(set, "metadata"), "generation", 1);
    return 0;
}

/* An operator outside the cluster has neither Lease nor Deployment. Only the sets show its work. */
CC_YIELDS static void explain_by_sets(struct kc_doctor *doctor) {
    struct cc_kube_selection selection = {.resource = &cc_cocoonset_resource, .namespace = ""};
    struct set_counts counts = {0};
    int rc = cc_kube_list(&doctor->app->kube, &selection, count_set, NULL, &counts, NULL, NULL);

    if (rc == 0 && counts.all > 0 && counts.observed == counts.all)
        kc_doctor_add(doctor, KC_CHECK_OPERATOR, KC_WARNING,
                      "name the operator's namespace with -n; if it runs outside the cluster, add --skip=operator",
                      "namespace %s has no operator, but one has reconciled every CocoonSet", doctor->namespace);
    else
        kc_doctor_add(doctor, KC_CHECK_OPERATOR, KC_FAILED,
                      "install the chart, or name its namespace with -n; if the operator runs outside the cluster, add "
                      "--skip=operator",
                      "namespace %s has no operator", doctor->namespace);
}

void kc_doctor_check_operator(struct kc_doctor *doctor) {
    json_t *deployment cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err why = {0};
    const char *leader = NULL;
    int rc = find_leader(doctor, &leader, &why);
    bool has_lease = rc == 0;

    if (leader) {
        kc_doctor_add(doctor, KC_CHECK_OPERATOR, KC_OK, NULL, "%s is the leader and renews its Lease", leader);
        return;
    }
    if (rc == 0 || rc == CC_NOT_FOUND)
        rc = get(doctor, &kc_deployment_resource, DEPLOYMENT_NAME, &deployment, &why);
    if (rc == 0)
        explain_by_deployment(doctor, deployment, has_lease);
    else if (rc != CC_NOT_FOUND)
        kc_doctor_add_unreadable(doctor, KC_CHECK_OPERATOR, &why);
    else if (has_lease)
        kc_doctor_add(doctor, KC_CHECK_OPERATOR, KC_FAILED, "start the operator, or install the chart again",
                      "no operator is the leader, and namespace %s has no Deployment " DEPLOYMENT_NAME,
                      doctor->namespace);
    else
        explain_by_sets(doctor);
}

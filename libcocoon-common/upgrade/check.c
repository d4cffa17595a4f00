#include "upgrade/check.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/host_fitness.h"
#include "meta/keys.h"
#include "upgrade/confirm.h"
#include "upgrade/decide.h"
#include "upgrade/exemptions.h"
#include "upgrade/registry.h"
#include "upgrade/snapshots.h"

#define NODE_NAMESPACE "--node-namespace="

static const struct cc_kube_resource deployments = {
    .api_version = "apps/v1", .kind = "Deployment", .plural = "deployments", .namespaced = true};
static const struct cc_kube_resource daemon_sets = {
    .api_version = "apps/v1", .kind = "DaemonSet", .plural = "daemonsets", .namespaced = true};

/* Leaves *ret NULL if the object is absent. */
CC_YIELDS static int get(const struct cc_kube *kube, struct cc_kube_ref ref, json_t **ret, struct cc_err *err) {
    int rc = cc_kube_get(kube, &ref, ret, err);

    return rc == CC_NOT_FOUND ? 0 : rc;
}

static const json_t *container_of(const json_t *workload) {
    return json_array_get(cc_json_path(workload, "spec", "template", "spec", "containers", NULL), 0);
}

/* Of the chart that has rendered it; NULL without one. */
static const char *release_of(const json_t *workload) {
    return cc_json_text(cc_json_path(workload, "metadata", "labels", NULL), "app.kubernetes.io/version");
}

static int add_node(void *ctx, const json_t *json, struct cc_err *err) {
    struct cc_object *node = NULL;
    int rc = cc_node_decode(json, &node, err);

    if (rc == 0)
        cc_upgrade_add_node(ctx, cc_node_of(node),
                            cc_json_text(cc_json_path(json, "status", "nodeInfo", NULL), "containerRuntimeVersion"));
    cc_object_unref(node);
    return rc;
}

static int allow_emulation(void *ctx, const json_t *node, struct cc_err *err CC_UNUSED) {
    struct cc_upgrade *upgrade = ctx;

    cc_strlist_add(&upgrade->may_emulate, upgrade->arena,
                   cc_json_text_dup(cc_json_member(node, "metadata"), "name", upgrade->arena));
    return 0;
}

static void forget_nodes(void *ctx) {
    ((struct cc_upgrade *)ctx)->nodes = (struct cc_upgrade_nodes){0};
}

/* wanted: the description. deployment: the installed operator; NULL if there is none. */
CC_YIELDS static int check_fleet(const struct cc_kube *kube, const json_t *wanted, const json_t *deployment,
                                 json_t *refusals, struct cc_err *err) {
    /* Other providers' Nodes have no pool. */
    const struct cc_kube_selection nodes = {&cc_node_resource, "", "type=virtual-kubelet," CC_KEY_POOL, NULL};
    const struct cc_kube_selection emulating = {&cc_node_resource, "", CC_KEY_ALLOW_EMULATION "=true", NULL};
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *agents cc_cleanup(cc_json_decref_p) = NULL, *secret cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *network = NULL;
    struct cc_upgrade upgrade = {.arena = &arena,
                                 .wanted = {cc_json_member(wanted, "operator"), cc_json_member(wanted, "agent")},
                                 .values = cc_json_member(wanted, "values")};
    /* A tenant can give objects these names, so only the agents' namespace is read. */
    const char *namespace = cc_text_or(cc_upgrade_setting(container_of(deployment), NODE_NAMESPACE),
                                       cc_upgrade_setting(upgrade.wanted.manager, NODE_NAMESPACE));
    int rc = get(kube, (struct cc_kube_ref){.resource = &daemon_sets, .namespace = namespace, .name = "vk-cocoon"},
                 &agents, err);

    if (rc == 0)
        rc = get(kube,
                 (struct cc_kube_ref){
                     .resource = &cc_host_table_resource, .namespace = namespace, .name = CC_HOST_TABLE_NAME},
                 &secret, err);
    if (rc == 0)
        rc = cc_kube_list(kube, &emulating, allow_emulation, NULL, &upgrade, NULL, err);
    if (rc == 0)
        rc = cc_kube_list(kube, &nodes, add_node, forget_nodes, &upgrade, NULL, err);
    if (rc == 0 && secret)
        rc = cc_host_table_resource.decode(secret, &network, err);
    if (rc != 0)
        return rc;
    upgrade.installed = (struct cc_upgrade_workloads){container_of(deployment), container_of(agents)};
    upgrade.installed_release = release_of(deployment);
    upgrade.installed_environments = cc_json_text(cc_json_path(deployment, "metadata", "annotations", NULL),
                                                  "cocoonstack.io/environment-namespaces");
    upgrade.network = (const struct cc_host_table *)network;
    upgrade.recorded_runtime = cc_text_or(
        cc_json_text(cc_json_path(secret, "metadata", "annotations", NULL), "cocoonstack.io/runtime"), "cli");
    json_t *decided cc_cleanup(cc_json_decref_p) = cc_upgrade_decide(&upgrade);

    json_array_extend(refusals, decided);
    cc_object_unref(network);
    cc_upgrade_check_registry(upgrade.installed.manager, upgrade.wanted.manager, refusals);
    if (cc_json_member(wanted, "defaultExemptions"))
        rc = cc_upgrade_check_exemptions(kube, cc_json_member(wanted, "defaultExemptions"), refusals, err);
    return rc;
}

int cc_upgrade_check(const struct cc_kube *kube, const char *description, enum cc_upgrade_kind kind,
                     json_t **ret_refusals, struct cc_err *err) {
    json_t *wanted cc_cleanup(cc_json_decref_p) = NULL, *deployment cc_cleanup(cc_json_decref_p) = NULL;
    json_t *refusals cc_cleanup(cc_json_decref_p) = json_array();
    int rc = cc_json_parse(description, strlen(description), CC_UPGRADE_BYTES_MAX, &wanted, NULL);
    const char *namespace = cc_json_text(wanted, "namespace");
    const json_t *manager = cc_json_member(wanted, "operator");

    if (rc != 0 || cc_text_is_empty(namespace) || !*cc_upgrade_setting(manager, NODE_NAMESPACE))
        return cc_err_set(err, CC_INVALID, "upgrade.json is not as the chart renders it");
    rc = get(kube, (struct cc_kube_ref){.resource = &deployments, .namespace = namespace, .name = "cocoon-operator"},
             &deployment, err);
    if (rc == 0 && kind == CC_UPGRADE_TO_NEW_VALUES)
        rc = check_fleet(kube, wanted, deployment, refusals, err);
    if (rc == 0)
        rc = cc_upgrade_check_snapshots(kube, cc_upgrade_setting(container_of(deployment), "OCI_REGISTRY"),
                                        cc_upgrade_setting(manager, "OCI_REGISTRY"), refusals, err);
    if (rc != 0)
        return rc;
    if (kind == CC_UPGRADE_TO_NEW_VALUES)
        cc_upgrade_confirm(refusals, cc_json_text(cc_json_member(wanted, "values"), CC_UPGRADE_CONFIRM));
    *ret_refusals = cc_take(refusals);
    return 0;
}

#include "hosts/guard.h"

#include "aio/fiber.h"
#include "base/json.h"
#include "kube/metadata_only.h"
#include "base/text.h"
#include "hosts/evict.h"
#include "hosts/guard_objects.h"
#include "meta/deferred_check.h"
#include "meta/host_loss.h"
#include "meta/only_copy.h"
#include "pods/failures.h"

#define RECHECK_MS 1000
#define NO_TEMPLATE_MS 60000

static const struct cc_kube_resource templates = {
    .api_version = "v1", .kind = "PodTemplate", .plural = "podtemplates", .namespaced = true};
const struct cc_kube_resource op_budget_resource = {.api_version = "policy/v1",
                                                    .kind = "PodDisruptionBudget",
                                                    .plural = "poddisruptionbudgets",
                                                    .namespaced = true,
                                                    .decode = cc_object_decode_metadata};

static struct cc_kube_ref ref_of(const struct op_host *host, const struct cc_kube_resource *resource,
                                 const char *name) {
    return (struct cc_kube_ref){.resource = resource, .namespace = host->options->guard_namespace, .name = name};
}

static const char *name_of(struct op_host *host, enum op_guard_role role) {
    return op_guard_name(role, host->name, &host->arena);
}

static const char *record_of(const struct op_host *host) {
    return cc_strmap_text(&host->node->base.meta.annotations, OP_KEY_GUARDED);
}

CC_YIELDS static int write_record(struct op_host *host, const char *template_uid, struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = json_object();
    if (!cc_text_equal(record_of(host), template_uid))
        op_node_patch_key(patch, "annotations", OP_KEY_GUARDED, template_uid);
    return op_node_patch(host->options->kube, &host->node, patch, err);
}

static void report(struct op_host *host, const char *cause) {
    host->problem = (struct op_host_problem){
        OP_EVENT_GUARD_NOT_RUNNING,
        cc_arena_printf(&host->arena, "a drain of this host would not wait for its VMs: %s", cause)};
}

CC_YIELDS static int create(struct op_host *host, const struct cc_kube_resource *resource, const char *name,
                            json_t *take_object, bool is_dry_run, struct cc_err *err) {
    json_t *object cc_cleanup(cc_json_decref_p) = take_object;
    struct cc_kube_ref ref = ref_of(host, resource, name);
    int rc = is_dry_run ? cc_kube_create_dry_run(host->options->kube, &ref, object, err)
                        : cc_kube_create(host->options->kube, &ref, object, NULL, err);
    if (rc == 0 || rc == CC_EXISTS)
        return 0;
    if (op_failure_needs_person(err))
        report(host, err->msg);
    return rc;
}

/* *ret is NULL when there is none. */
CC_YIELDS static int read_template(const struct op_host *host, json_t **ret, struct cc_err *err) {
    struct cc_kube_ref ref = ref_of(host, &templates, OP_GUARD_TEMPLATE);
    int rc = cc_kube_get(host->options->kube, &ref, ret, err);
    if (rc == 0 && cc_json_path(*ret, "metadata", "deletionTimestamp", NULL))
        cc_json_decref_p(ret);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

/* Without a grace period: the pods hold no state, and the host's kubelet may be down. uid may be NULL. */
CC_YIELDS static int delete_now(const struct op_host *host, const struct cc_kube_resource *resource, const char *name,
                                const char *uid, struct cc_err *err) {
    struct cc_kube_ref ref = ref_of(host, resource, name);
    struct cc_kube_delete_options options = {.uid = uid, .grace_s = 0};
    int rc = cc_kube_delete(host->options->kube, &ref, &options, err);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

/* --- a host without guests ---------------------------------------------------------------------------------------- */

static int find_guest(void *ctx, const json_t *item, struct cc_err *err) {
    struct cc_object *pod = NULL;
    int rc = cc_pod_decode(item, &pod, err);
    if (rc == 0 && op_pod_is_guest(cc_pod_of(pod)))
        *(bool *)ctx = true;
    cc_object_unref(pod);
    return rc;
}

/* An agent announces a check before the guest's pod can go, so the Node is read after its pods. */
CC_YIELDS static int find_local_state(const struct op_host *host, const char *name, bool *ret, struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = name};
    json_t *node cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(host->options->kube, &ref, &node, err);
    const json_t *annotations = cc_json_path(node, "metadata", "annotations", NULL);
    *ret |= cc_json_member(annotations, CC_KEY_PENDING_CHECKS) || cc_json_member(annotations, CC_KEY_ONLY_COPY);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

/* The cache may lack a pod that was bound just before the cordon. */
CC_YIELDS static int has_guests_live(struct op_host *host, bool *ret, struct cc_err *err) {
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < host->virtual_nodes.count; i++) {
        const struct cc_object *node = host->virtual_nodes.items[i];
        struct cc_kube_selection selection = {.resource = &cc_pod_resource,
                                              .namespace = "",
                                              .field_selector =
                                                  cc_arena_printf(&host->arena, "spec.nodeName=%s", node->meta.name)};
        if (!op_host_owns(host, cc_node_of(node)))
            continue;
        rc = cc_kube_list(host->options->kube, &selection, find_guest, NULL, ret, NULL, err);
        if (rc == 0)
            rc = find_local_state(host, node->meta.name, ret, err);
    }
    return rc;
}

/* A dry run shows a refusal before the host has a guest to lose. */
CC_YIELDS static int try_guard(struct op_host *host, struct cc_err *err) {
    const char *name = name_of(host, OP_ROLE_GUARD);
    json_t *template cc_cleanup(cc_json_decref_p) = NULL;
    int rc = read_template(host, &template, err);
    if (rc != 0 || !template)
        return rc;
    rc = create(host, &op_budget_resource, name, op_guard_budget(template, name), true, err);
    return rc != 0 ? rc : create(host, &cc_pod_resource, name, op_guard_pod(template, name, host->name), true, err);
}

CC_YIELDS static int release(struct op_host *host, struct cc_err *err) {
    bool has_guests = false;
    if (!host->guard && !host->sensor && !*record_of(host))
        return op_host_has_virtual_node(host) ? try_guard(host, err) : 0;
    int rc = has_guests_live(host, &has_guests, err);
    if (rc != 0 || has_guests) {
        op_host_requeue(host, RECHECK_MS);
        return rc;
    }
    rc = delete_now(host, &op_budget_resource, name_of(host, OP_ROLE_GUARD), NULL, err);
    if (rc == 0)
        rc = write_record(host, NULL, err);
    if (rc == 0)
        rc = delete_now(host, &cc_pod_resource, name_of(host, OP_ROLE_SENSOR), NULL, err);
    return rc != 0 ? rc : delete_now(host, &cc_pod_resource, name_of(host, OP_ROLE_GUARD), NULL, err);
}

/* --- a host with guests ------------------------------------------------------------------------------------------- */

static bool is_present(const struct cc_pod *pod) {
    return pod && !cc_object_is_deleting(&pod->base.meta);
}

static int64_t age_ms(const struct cc_pod *pod) {
    return cc_now_wall().ns / CC_NS_PER_MS - pod->base.meta.creation.ns / CC_NS_PER_MS;
}

static bool has_ended(const struct cc_pod *pod) {
    return cc_text_equal(pod->phase, "Failed") || cc_text_equal(pod->phase, "Succeeded");
}

/* A kubelet ends pods when its host shuts down, and rejects new ones meanwhile: the minimum age prevents a hot loop. */
static bool needs_replacing(struct op_host *host, const struct cc_pod *pod) {
    if (!is_present(pod) || !has_ended(pod))
        return false;
    op_host_requeue(host, OP_GUARD_REPLACE_MS);
    return age_ms(pod) >= OP_GUARD_REPLACE_MS;
}

/* A PodDisruptionBudget does not protect a pod that is Pending or has ended. A kubelet without free capacity fails each
 * new guard pod. */
static void check_guard(struct op_host *host) {
    const struct cc_pod *guard = host->guard;
    bool is_pending = is_present(guard) && cc_text_equal(guard->phase, "Pending");
    host->is_undecided = !is_present(guard) || is_pending;
    if (is_pending)
        op_host_requeue(host, OP_GUARD_START_MS);
    if (is_pending ? age_ms(guard) >= OP_GUARD_START_MS : is_present(guard) && has_ended(guard))
        report(host, cc_arena_printf(&host->arena, "pod %s/%s is %s; see its events, and drain the virtual Node first",
                                     guard->base.meta.namespace, guard->base.meta.name, guard->phase));
}

/* From live reads, in this order. A drain cordons before it evicts, so the host is read after the sensor. Uninstalling
 * deletes the template before its pods, so the template is read last. *ret_template is NULL when there is none. */
CC_YIELDS static int inspect(struct op_host *host, json_t **ret_template, bool *ret_has_sensor, struct cc_err *err) {
    struct cc_kube_ref ref = ref_of(host, &cc_pod_resource, name_of(host, OP_ROLE_SENSOR));
    json_t *sensor cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(host->options->kube, &ref, &sensor, err);
    if (rc != 0 && rc != CC_NOT_FOUND)
        return rc;
    *ret_has_sensor = sensor && !cc_json_path(sensor, "metadata", "deletionTimestamp", NULL);
    rc = op_host_read(host, err);
    return rc != 0 ? rc : read_template(host, ret_template, err);
}

CC_YIELDS static int create_pod(struct op_host *host, const json_t *template, enum op_guard_role role,
                                struct cc_err *err) {
    const char *name = name_of(host, role);
    return create(host, &cc_pod_resource, name, op_guard_pod(template, name, host->name), false, err);
}

CC_YIELDS static int create_guard(struct op_host *host, const json_t *template, struct cc_err *err) {
    const char *name = name_of(host, OP_ROLE_GUARD);
    int rc = 0;
    if (needs_replacing(host, host->guard))
        rc = delete_now(host, &cc_pod_resource, name, host->guard->base.meta.uid, err);
    if (rc == 0)
        rc = create(host, &op_budget_resource, name, op_guard_budget(template, name), false, err);
    return rc != 0 ? rc : create_pod(host, template, OP_ROLE_GUARD, err);
}

CC_YIELDS static int create_sensor(struct op_host *host, const json_t *template, const char *template_uid,
                                   bool has_sensor, struct cc_err *err) {
    bool is_replaced = needs_replacing(host, host->sensor);
    if (has_sensor && !is_replaced)
        return write_record(host, template_uid, err);
    int rc = write_record(host, NULL, err);
    /* One that is still terminating would be taken for the new one. */
    if (rc == 0 && host->sensor)
        rc = delete_now(host, &cc_pod_resource, host->sensor->base.meta.name, host->sensor->base.meta.uid, err);
    if (rc == 0)
        rc = create_pod(host, template, OP_ROLE_SENSOR, err);
    return rc != 0 ? rc : write_record(host, template_uid, err);
}

/* Otherwise the scheduler could put a replacement back onto this host. */
static bool are_virtual_nodes_cordoned(const struct op_host *host) {
    for (size_t i = 0; i < host->virtual_nodes.count; i++) {
        const struct cc_node *node = cc_node_of(host->virtual_nodes.items[i]);
        if (op_host_owns(host, node) && !node->unschedulable)
            return false;
    }
    return true;
}

CC_YIELDS static int hold(struct op_host *host, struct cc_err *err) {
    bool has_guard = is_present(host->guard) && !needs_replacing(host, host->guard) && !host->lacks_budget;
    bool has_sensor = is_present(host->sensor) && !needs_replacing(host, host->sensor);
    json_t *template cc_cleanup(cc_json_decref_p) = NULL;

    check_guard(host);
    if (has_guard && has_sensor && *record_of(host))
        return 0;
    int rc = inspect(host, &template, &has_sensor, err);
    if (rc != 0)
        return rc;
    const char *template_uid = cc_json_text(cc_json_member(template, "metadata"), "uid");
    if (cc_text_is_empty(template_uid)) {
        report(host, "the PodTemplate " OP_GUARD_TEMPLATE " is missing; `helm upgrade` creates it");
        op_host_requeue(host, NO_TEMPLATE_MS);
        return 0;
    }
    bool is_recorded = cc_text_equal(record_of(host), template_uid);
    if (!has_guard || !is_recorded)
        rc = create_guard(host, template, err);
    if (rc != 0)
        return rc;
    if (has_sensor || !is_recorded || !op_node_is_cordoned(host->node))
        return create_sensor(host, template, template_uid, has_sensor, err);
    if (host->guests.count == 0 && op_host_announces(host, CC_KEY_ONLY_COPY))
        op_host_warn(host, OP_EVENT_DRAIN_BLOCKED,
                     "it has the only copy of a VM's files; see the events of its virtual Node. If the agent is gone, "
                     "remove the annotation " CC_KEY_ONLY_COPY " from that Node");
    else if (host->guests.count == 0 && op_host_announces(host, CC_KEY_HOST_LOST))
        op_host_warn(host, OP_EVENT_DRAIN_BLOCKED,
                     "it was out of service, and may have the only copy of a VM's files; remove that taint. If no "
                     "agent will start there, also remove the annotation " CC_KEY_HOST_LOST " from the virtual Node");
    else if (host->guests.count == 0)
        op_host_warn(host, OP_EVENT_DRAIN_BLOCKED,
                     "its agent has not yet read back all snapshots that it pushed; if the agent is gone, "
                     "remove the annotation " CC_KEY_PENDING_CHECKS " from the virtual Node");
    if (are_virtual_nodes_cordoned(host))
        return op_evict_guests(host, err);
    op_host_requeue(host, RECHECK_MS);
    return 0;
}

int op_guard_reconcile(struct op_host *host, struct cc_err *err) {
    if (cc_text_is_empty(host->options->guard_namespace))
        return 0;
    return op_host_is_in_use(host) ? hold(host, err) : release(host, err);
}

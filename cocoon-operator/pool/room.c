#include "pool/room.h"

#include "base/json.h"
#include "base/quantity.h"
#include "base/text.h"
#include "meta/credentials.h"
#include "meta/egress.h"
#include "meta/guest_size.h"
#include "meta/platform.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "pods/host_survey.h"

enum { CPU, MEMORY, RESOURCE_COUNT };
static const char *const NAMES[RESOURCE_COUNT] = {"cpu", "memory"};

static const struct cc_kube_resource quotas = {
    .api_version = "v1", .kind = "ResourceQuota", .plural = "resourcequotas", .namespaced = true};

/* In millicores and bytes. Sums of quantities that users choose would overflow an integer. */
struct demand {
    double requests[RESOURCE_COUNT], limits[RESOURCE_COUNT];
};

static double amount_of(const char *text, int resource) {
    struct cc_quantity quantity;
    if (!text || cc_quantity_parse(text, &quantity, NULL) != 0 || quantity.negative)
        return 0;
    return (double)(resource == CPU ? cc_quantity_millis(&quantity) : cc_quantity_units(&quantity));
}

static struct demand demand_of(const struct cc_resources *resources) {
    struct demand demand;
    for (int i = 0; i < RESOURCE_COUNT; i++) {
        const char *limit = cc_resource_get(&resources->limits, NAMES[i]);
        demand.limits[i] = amount_of(limit, i);
        demand.requests[i] = amount_of(cc_text_or(cc_resource_get(&resources->requests, NAMES[i]), limit), i);
    }
    return demand;
}

/* The least that the pod takes: its spec.resources may state more than its container. */
static struct demand least_of(const struct cc_pod *pod) {
    const struct cc_container *container = cc_pod_agent_container(pod);
    struct demand demand = container ? demand_of(&container->resources) : (struct demand){0};
    if (demand.requests[MEMORY] <= 0)
        demand.requests[MEMORY] = (double)cc_guest_size_of_pod(pod).memory_bytes;
    return demand;
}

/* The most that it takes. */
static void add_most(const struct cc_pod *pod, struct demand *sum) {
    struct demand least = least_of(pod);
    struct cc_guest_size size = cc_guest_size_of_pod(pod);
    const double stated[RESOURCE_COUNT] = {(double)size.cpus * 1000, (double)size.memory_bytes};
    for (int i = 0; i < RESOURCE_COUNT; i++) {
        sum->requests[i] += least.requests[i] > stated[i] ? least.requests[i] : stated[i];
        sum->limits[i] += least.limits[i] > stated[i] ? least.limits[i] : stated[i];
    }
}

static bool is_owned_by(const struct cc_object *pod, const struct cc_object *set) {
    const struct cc_owner_reference *owner = op_owner_of(pod, &cc_cocoonset_resource);
    return owner && cc_text_equal(owner->uid, set->meta.uid);
}

/* The pod is leaving, or belongs to an unclaimed set of that namespace. */
static bool may_go(const struct op_pool *controller, const struct cc_object *pod, const char *namespace) {
    const struct cc_owner_reference *owner = op_owner_of(pod, &cc_cocoonset_resource);
    if (cc_object_is_deleting(&pod->meta))
        return true;
    if (!owner || !cc_text_equal(pod->meta.namespace, namespace))
        return false;
    const struct cc_object *set cc_cleanup(op_object_unref_p) =
        cc_cache_get(controller->options.sets, namespace, owner->name);
    return !set || cc_object_is_deleting(&set->meta) || op_warm_owner(set);
}

/* The smallest of the set's pods that cannot be scheduled; without one, the main pod that is yet to be created. */
static struct demand need_of(const struct cc_object *set, const struct cc_object_list *pods) {
    struct demand need = demand_of(&cc_cocoonset_of(set)->agent.vm.resources);
    bool is_of_pod = false, has_pods = false;
    for (size_t i = 0; i < pods->count; i++) {
        if (!is_owned_by(pods->items[i], set))
            continue;
        struct demand demand = least_of(cc_pod_of(pods->items[i]));
        has_pods = true;
        if (!cc_pod_unschedulable(cc_pod_of(pods->items[i])))
            continue;
        for (int k = 0; k < RESOURCE_COUNT; k++)
            if (!is_of_pod || demand.requests[k] < need.requests[k])
                need.requests[k] = demand.requests[k];
        is_of_pod = true;
    }
    /* The pod that a quota has refused may then be a toolbox of any size. */
    return has_pods && cc_cocoonset_of(set)->toolbox_count > 0 && !is_of_pod ? (struct demand){0} : need;
}

/* --- hosts -------------------------------------------------------------------------------------------------------- */

/* That of the set's pods that cannot be scheduled; NULL if they differ. Borrowed. */
static const char *platform_of(const struct cc_object *set, const struct cc_object_list *pods) {
    const char *platform = NULL;
    for (size_t i = 0; i < pods->count; i++) {
        const struct cc_pod *pod = cc_pod_of(pods->items[i]);
        if (!is_owned_by(&pod->base, set) || !cc_pod_unschedulable(pod))
            continue;
        if (platform && !cc_text_equal(platform, cc_pod_annotation(pod, CC_KEY_PLATFORM)))
            return NULL;
        platform = cc_pod_annotation(pod, CC_KEY_PLATFORM);
    }
    return platform;
}

struct cc_strlist op_hosts_without_room(const struct op_pool *controller, const struct cc_object *set,
                                        struct cc_arena *arena) {
    struct cc_object_list pods cc_cleanup(cc_object_list_done) = {0};
    struct op_host_survey survey cc_cleanup(op_host_survey_done);
    struct cc_strlist names = {0};

    op_host_survey_init(&survey, controller->options.nodes);
    cc_cache_list(controller->options.pods, &pods);
    for (size_t i = 0; i < pods.count; i++)
        if (!may_go(controller, pods.items[i], set->meta.namespace))
            op_host_survey_add_guest(&survey, cc_pod_of(pods.items[i])->node_name, cc_pod_of(pods.items[i]));
    struct demand demand = need_of(set, &pods);
    struct cc_request requests[RESOURCE_COUNT];
    const struct cc_need need = {
        .platform = platform_of(set, &pods), .requests = requests, .request_count = RESOURCE_COUNT};
    bool has_credentials = cc_egress_has_credentials(cc_cocoonset_of(set)->egress);

    for (int i = 0; i < RESOURCE_COUNT; i++)
        requests[i] =
            (struct cc_request){NAMES[i], demand.requests[i] < 0x1p63 ? (int64_t)demand.requests[i] : INT64_MAX};
    for (const struct cc_fit *fit = survey.fits; fit < survey.fits + survey.nodes.count; fit++) {
        const struct cc_object_meta *node = &fit->node->base.meta;

        /* A shortage of memory may end when an unclaimed guest goes. */
        if ((cc_fit_obstacles(fit, &need) & ~(unsigned)CC_FIT_SHORT) ||
            (has_credentials && !cc_strmap_has(&node->labels, CC_KEY_EGRESS_CREDENTIALS)))
            cc_strlist_add(&names, arena, cc_arena_strdup(arena, node->name));
    }
    return names;
}

/* --- quotas ------------------------------------------------------------------------------------------------------- */

struct quota_check {
    struct demand need, freed;
    bool fits;
};

static bool exceeds(const json_t *status, const char *key, int resource, double need, double freed) {
    const char *hard = cc_json_text(cc_json_member(status, "hard"), key);
    double kept = amount_of(cc_json_text(cc_json_member(status, "used"), key), resource) - freed;
    return hard && need > 0 && need + (kept > 0 ? kept : 0) > amount_of(hard, resource);
}

/* A quota with scopes may not apply to the pod. */
static int check_quota(void *ctx, const json_t *quota, struct cc_err *err CC_UNUSED) {
    static const char *const requests[RESOURCE_COUNT] = {"requests.cpu", "requests.memory"};
    static const char *const limits[RESOURCE_COUNT] = {"limits.cpu", "limits.memory"};
    struct quota_check *check = ctx;
    const json_t *spec = cc_json_member(quota, "spec"), *status = cc_json_member(quota, "status");
    if (cc_json_member(spec, "scopes") || cc_json_member(spec, "scopeSelector"))
        return 0;
    for (int i = 0; i < RESOURCE_COUNT; i++)
        if (exceeds(status, NAMES[i], i, check->need.requests[i], check->freed.requests[i]) ||
            exceeds(status, requests[i], i, check->need.requests[i], check->freed.requests[i]) ||
            exceeds(status, limits[i], i, check->need.limits[i], check->freed.limits[i]))
            check->fits = false;
    return 0;
}

bool op_quotas_have_room(const struct op_pool *controller, const struct cc_object *set) {
    const struct cc_kube_selection selection = {.resource = &quotas, .namespace = set->meta.namespace};
    struct cc_object_list pods cc_cleanup(cc_object_list_done) = {0};
    struct cc_err why = {0};
    cc_cache_list(controller->options.pods, &pods);
    struct quota_check check = {.need = need_of(set, &pods), .fits = true};
    for (size_t i = 0; i < pods.count; i++)
        if (cc_text_equal(pods.items[i]->meta.namespace, set->meta.namespace) &&
            may_go(controller, pods.items[i], set->meta.namespace))
            add_most(cc_pod_of(pods.items[i]), &check.freed);
    if (cc_kube_list(controller->options.kube, &selection, check_quota, NULL, &check, NULL, &why) == 0)
        return check.fits;
    if (why.code != CC_CANCELED)
        cc_log_warn("ResourceQuotas not read, a pool may give way in vain", CC_KV("error", why.msg));
    return true;
}

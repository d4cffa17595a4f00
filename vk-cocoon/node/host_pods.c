#include "node/host_pods.h"

#include <stdlib.h>

#include "aio/fiber.h"
#include "api/pod_requests.h"
#include "base/alloc.h"
#include "base/text.h"
#include "kube/watch_cache.h"
#include "obs/log.h"

/* Allocatable storage follows the free space of the disk instead. */
static const char *const resources[] = {"cpu", "memory", "hugepages-2Mi", "hugepages-1Gi"};
#define RESOURCE_COUNT (sizeof resources / sizeof *resources)

struct amounts {
    int64_t of[RESOURCE_COUNT];
};

struct host_pod {
    struct cc_object base;
    struct amounts requests;
};

struct vk_host_pods {
    const struct cc_kube *kube;
    const char *host;
    char *selector;
    struct cc_cache *cache;
    struct amounts left; /* for guests, by the last subtraction; INT64_MAX = not lowered */
    int64_t memory;      /* the bytes that the host's pods requested at the last subtraction */
    bool is_report_due;
};

static int add_requests(void *ctx, const json_t *pod, struct cc_err *err CC_UNUSED) {
    struct amounts *sum = ctx;
    for (size_t i = 0; i < RESOURCE_COUNT; i++)
        sum->of[i] = cc_amount_add(sum->of[i], cc_pod_request(pod, resources[i]));
    return 0;
}

static void clear_requests(void *ctx) {
    *(struct amounts *)ctx = (struct amounts){0};
}

/* Any user may have written the pod, so nothing of unbounded size is kept. */
static int decode(const json_t *json, struct cc_object **ret, struct cc_err *err) {
    struct cc_arena scratch cc_cleanup(cc_arena_done) = {0};
    struct cc_object_meta meta;
    int rc = cc_object_meta_decode(json, &scratch, &meta, err);
    if (rc != 0)
        return rc;
    struct host_pod *pod = CC_NEW(struct host_pod);
    struct cc_arena *arena = &pod->base.arena;
    pod->base.references = 1;
    pod->base.meta = (struct cc_object_meta){.name = cc_arena_strdup(arena, meta.name),
                                             .namespace = cc_arena_strdup(arena, meta.namespace),
                                             .uid = cc_arena_strdup(arena, meta.uid),
                                             .resource_version = cc_arena_strdup(arena, meta.resource_version)};
    *ret = &pod->base;
    return add_requests(&pod->requests, json, err);
}

static const struct cc_kube_resource pod_resource = {
    .api_version = "v1", .kind = "Pod", .plural = "pods", .namespaced = true, .decode = decode};

struct vk_host_pods *vk_host_pods_open(struct cc_loop *loop, const struct cc_kube *kube, const char *host) {
    struct vk_host_pods *pods = CC_NEW(struct vk_host_pods);
    *pods = (struct vk_host_pods){.kube = kube, .host = host, .selector = cc_xasprintf("spec.nodeName=%s", host)};
    for (size_t i = 0; i < RESOURCE_COUNT; i++)
        pods->left.of[i] = INT64_MAX;
    struct cc_cache_options options = {
        .kube = kube, .selection = {.resource = &pod_resource, .namespace = "", .field_selector = pods->selector}};
    pods->cache = cc_cache_new(loop, &options);
    cc_cache_start(pods->cache);

    CC_DEADLINE_MS(VK_HOST_PODS_SYNC_MS);
    struct cc_err err = {0};
    if (cc_cache_wait_synced(pods->cache, &err) != 0 && err.code != CC_CANCELED)
        cc_log_warn("the host's pods are not listed yet, so their requests are not counted", CC_KV("node", host),
                    CC_KV("error", err.msg));
    return pods;
}

void vk_host_pods_free(struct vk_host_pods *pods) {
    if (!pods)
        return;
    cc_cache_free(pods->cache);
    free(pods->selector);
    free(pods);
}

int64_t vk_host_pods_memory(const struct vk_host_pods *pods) {
    return pods ? pods->memory : 0;
}

void vk_host_pods_subtract(struct vk_host_pods *pods, struct vk_capacity *capacity, struct cc_arena *arena) {
    struct cc_object_list list cc_cleanup(cc_object_list_done);
    cc_cache_list(pods->cache, &list);
    for (size_t i = 0; i < RESOURCE_COUNT; i++) {
        int64_t requested = 0;
        for (size_t k = 0; k < list.count; k++)
            requested = cc_amount_add(requested, ((const struct host_pod *)list.items[k])->requests.of[i]);
        if (cc_text_equal(resources[i], "memory"))
            pods->memory = requested;
        int64_t left = vk_capacity_share(capacity, resources[i], requested, arena);
        pods->is_report_due |= left < pods->left.of[i];
        pods->left.of[i] = left;
    }
}

void vk_host_pods_report(struct vk_host_pods *pods, struct cc_event_recorder *events,
                         const struct cc_event_object *node) {
    if (!pods->is_report_due)
        return;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_kube_selection selection = {.resource = &pod_resource,
                                          .namespace = "",
                                          .field_selector = cc_arena_printf(&arena, "spec.nodeName=%s", node->name)};
    struct amounts guests = {0};
    struct cc_err err = {0};
    if (cc_kube_list(pods->kube, &selection, add_requests, clear_requests, &guests, NULL, &err) != 0) {
        cc_log_debug("the guests' requests could not be listed", CC_KV("error", err.msg));
        return;
    }
    pods->is_report_due = false;
    /* Event HostOvercommitted (Warning, virtual Node): The host's other pods leave less than its guests request. */
    for (size_t i = 0; i < RESOURCE_COUNT; i++)
        if (guests.of[i] > pods->left.of[i])
            cc_event_record(events, node, CC_EVENT_WARNING, "HostOvercommitted",
                            "guests request %s of %s, but the pods of Node %s leave only %s. No guest is evicted; "
                            "move those pods, and keep others away with the taint cocoonstack.io/vm-host",
                            vk_amount_format(resources[i], guests.of[i], &arena), resources[i], pods->host,
                            vk_amount_format(resources[i], pods->left.of[i], &arena));
}

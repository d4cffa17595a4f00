/* The runtime's flags, from a pod's requests and limits:
 * - For a run, `--cpu` is the limit, or else the request, rounded up to cores. `--memory` is the request, or else
 *   the limit.
 * - For a run or clone with a CPU limit of m millicores, the period is 100000, and the quota is max(100 m, 1000).
 * - For the weight, m is the request, or else the limit, or else 0. Then shares = min(max(m*1024/1000, 2), 262144),
 *   and weight = 1 + (shares-2)*9999/262142 in integers, so the weight is at least 1. */
#include "runtime/resources.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/quantity.h"
#include "base/text.h"
#include "meta/guest_size.h"

#define MEMORY_MIN_BYTES (INT64_C(512) << 20)
#define STORAGE_MIN_BYTES (INT64_C(10) << 30)
#define CPU_PERIOD_US 100000
#define CPU_QUOTA_MIN_US 1000
/* Limits of the kernel's shares and of cgroup v2 weights. */
#define SHARES_MIN 2
#define SHARES_MAX 262144
#define WEIGHT_MAX 10000
/* Above this many millicores the shares are at their maximum anyway; keeps the products inside int64. */
#define MILLIS_MAX INT64_C(1000000000000)

/* "Unset" is an absent, malformed, negative or zero quantity. */
static bool read_quantity(const struct cc_resource_list *list, const char *name, struct cc_quantity *ret) {
    const char *text = cc_resource_get(list, name);

    return !cc_text_is_empty(text) && cc_quantity_parse(text, ret, NULL) == 0 && !ret->negative &&
           !cc_quantity_is_zero(ret);
}

static int64_t read_millis(const struct cc_resource_list *list) {
    struct cc_quantity quantity;

    if (!read_quantity(list, "cpu", &quantity))
        return 0;
    int64_t millis = cc_quantity_millis(&quantity);
    return millis > MILLIS_MAX ? MILLIS_MAX : millis;
}

static bool states(const struct cc_resources *resources, const char *name) {
    struct cc_quantity quantity;

    return read_quantity(&resources->requests, name, &quantity) || read_quantity(&resources->limits, name, &quantity);
}

/* NULL for a pod without containers. The spec.resources of a counted pod are the operator's report of the guest's size
 * to the scheduler, and must not limit that guest. */
static const struct cc_resources *resources_for(const struct cc_pod *pod, const char *name) {
    const struct cc_container *container = cc_pod_agent_container(pod);

    if (!container)
        return NULL;
    if (states(&pod->resources, name) && !states(&container->resources, name) && !cc_guest_size_of_pod(pod).is_counted)
        return &pod->resources;
    return &container->resources;
}

/* Release 0.5.0 booted pods whose spec.resources are below cocoon's minimum, so those are not refused. */
static int64_t pod_level_memory(const struct cc_resources *resources) {
    int64_t request = cc_resource_units(cc_resource_get(&resources->requests, "memory"));

    return request >= MEMORY_MIN_BYTES ? request : MAX(cc_stated_memory(resources), MEMORY_MIN_BYTES);
}

void vk_cpu_policy_of(const struct cc_pod *pod, struct vk_cpu_policy *ret) {
    const struct cc_resources *resources = resources_for(pod, "cpu");

    *ret = (struct vk_cpu_policy){0};
    if (!resources)
        return;
    int64_t limit = read_millis(&resources->limits);
    int64_t request = read_millis(&resources->requests);
    if (limit > 0) {
        int64_t quota = limit * (CPU_PERIOD_US / 1000);

        ret->quota_us = quota < CPU_QUOTA_MIN_US ? CPU_QUOTA_MIN_US : quota;
        ret->period_us = CPU_PERIOD_US;
    }

    int64_t shares = (request > 0 ? request : limit) * 1024 / 1000;
    if (shares < SHARES_MIN)
        shares = SHARES_MIN;
    if (shares > SHARES_MAX)
        shares = SHARES_MAX;
    ret->weight = 1 + (shares - SHARES_MIN) * (WEIGHT_MAX - 1) / (SHARES_MAX - SHARES_MIN);
}

int64_t vk_cpus_of(const struct cc_pod *pod) {
    const struct cc_resources *resources = resources_for(pod, "cpu");

    if (!resources)
        return 0;
    int64_t millis = read_millis(&resources->limits);
    if (millis == 0)
        millis = read_millis(&resources->requests);
    return (millis + 999) / 1000;
}

const char *vk_memory_flag_of(const struct cc_pod *pod, struct cc_arena *arena) {
    const struct cc_resources *resources = resources_for(pod, "memory");
    struct cc_quantity quantity;

    if (!resources)
        return "";
    if (resources == &pod->resources)
        return cc_arena_printf(arena, "%lld", (long long)pod_level_memory(resources));
    /* The request first. */
    if (read_quantity(&resources->requests, "memory", &quantity))
        return vk_size_flag(cc_resource_get(&resources->requests, "memory"), arena);
    if (read_quantity(&resources->limits, "memory", &quantity))
        return vk_size_flag(cc_resource_get(&resources->limits, "memory"), arena);
    int64_t counted = cc_guest_size_of_pod(pod).memory_bytes;

    return counted > 0 ? cc_arena_printf(arena, "%lld", (long long)counted) : "";
}

int64_t vk_spool_bytes_of(const struct cc_pod *pod, const struct vk_vm *vm) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    int64_t stated = cc_resource_units(vk_memory_flag_of(pod, &arena));

    return vm && vm->memory_bytes > 0 ? MIN(stated, vm->memory_bytes) : stated;
}

int vk_clone_size_check(const struct cc_pod *pod, const struct vk_snapshot_record *source, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (!source || !cc_pod_is_too_small(pod, source->memory_bytes))
        return 0;
    const char *size = cc_quantity_format_bytes(source->memory_bytes, &arena);

    return cc_err_set(err, CC_INVALID,
                      "a clone of %s has %s of memory, and the pod has less; set resources.limits.memory to %s",
                      source->name, size, size);
}

const char *vk_size_flag(const char *text, struct cc_arena *arena) {
    char *trimmed = cc_text_trim(cc_text_or(text, ""));
    const char *flag = cc_arena_strdup(arena, trimmed);
    struct cc_quantity quantity;

    free(trimmed);
    if (flag[0] != '\0' && cc_quantity_parse(flag, &quantity, NULL) == 0 && !quantity.negative &&
        !cc_quantity_is_zero(&quantity))
        flag = cc_arena_printf(arena, "%lld", (long long)cc_quantity_units(&quantity));
    return flag;
}

/* A flag that is no number of bytes is cocoon's to judge. */
static bool is_below(const char *flag, int64_t minimum) {
    int64_t bytes;

    return cc_parse_int64(cc_text_or(flag, ""), 1, minimum - 1, &bytes);
}

int vk_run_sizes_check(const struct vk_run_options *options, struct cc_err *err) {
    if (is_below(options->memory, MEMORY_MIN_BYTES))
        return cc_err_set(err, CC_INVALID,
                          "memory of %s bytes is below cocoon's minimum: set resources.requests.memory (without a "
                          "request, the limit) to at least 512Mi",
                          options->memory);
    if (is_below(options->storage, STORAGE_MIN_BYTES))
        return cc_err_set(err, CC_INVALID,
                          "storage of %s bytes is below cocoon's minimum: set storage to at least 10Gi (10G is less)",
                          options->storage);
    return 0;
}

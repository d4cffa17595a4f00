#include "meta/guest_size.h"

#include <inttypes.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/quantity.h"
#include "base/text.h"

#define MIB (INT64_C(1) << 20)
#define GIB (INT64_C(1) << 30)

struct cc_guest_size cc_guest_size_make(int64_t memory_bytes, int64_t cpus) {
    return (struct cc_guest_size){.is_counted = true,
                                  .memory_bytes =
                                      memory_bytes > 0 && memory_bytes <= CC_GUEST_MEMORY_BYTES_MAX ? memory_bytes : 0,
                                  .cpus = cpus > 0 && cpus <= CC_GUEST_CPUS_MAX ? cpus : 0};
}

struct cc_guest_size cc_guest_size_parse(const char *text) {
    const char *slash = text ? strchr(text, '/') : NULL;
    struct cc_guest_size size = {0};

    if (!slash)
        return size;
    char *memory = cc_xstrndup(text, (size_t)(slash - text));

    size.is_counted = cc_parse_int64(memory, 0, CC_GUEST_MEMORY_BYTES_MAX, &size.memory_bytes) &&
                      cc_parse_int64(slash + 1, 0, CC_GUEST_CPUS_MAX, &size.cpus);
    free(memory);
    return size.is_counted ? size : (struct cc_guest_size){0};
}

const char *cc_guest_size_encode(struct cc_guest_size size, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%" PRId64 "/%" PRId64, size.memory_bytes, size.cpus);
}

struct cc_guest_size cc_guest_size_of_pod(const struct cc_pod *pod) {
    return cc_guest_size_parse(cc_pod_annotation(pod, CC_KEY_GUEST_SIZE));
}

struct cc_guest_size cc_guest_size_default(const char *os) {
    return cc_text_equal_fold(os, "macos") ? cc_guest_size_make(8 * GIB, 4) : cc_guest_size_make(GIB, 2);
}

int64_t cc_resource_units(const char *quantity) {
    struct cc_quantity parsed;

    return quantity && cc_quantity_parse(quantity, &parsed, NULL) == 0 && !parsed.negative ? cc_quantity_units(&parsed)
                                                                                           : 0;
}

int64_t cc_stated_memory(const struct cc_resources *resources) {
    int64_t limit = cc_resource_units(cc_resource_get(&resources->limits, "memory"));

    return limit > 0 ? limit : cc_resource_units(cc_resource_get(&resources->requests, "memory"));
}

static int64_t whole_mib(int64_t bytes) {
    return bytes / MIB + (bytes % MIB > 0);
}

bool cc_memory_exceeds(int64_t bytes, int64_t stated_bytes) {
    return whole_mib(bytes) > whole_mib(stated_bytes);
}

bool cc_pod_is_too_small(const struct cc_pod *pod, int64_t memory_bytes) {
    const struct cc_container *container = cc_pod_agent_container(pod);
    struct cc_guest_size size = cc_guest_size_of_pod(pod);
    int64_t stated = container ? cc_stated_memory(&container->resources) : 0;

    if (size.memory_bytes > stated)
        stated = size.memory_bytes;
    /* A quota admits a memory of "0". */
    bool is_stated = stated > 0 || (container && (cc_resource_get(&container->resources.limits, "memory") ||
                                                  cc_resource_get(&container->resources.requests, "memory")));

    return size.is_counted && is_stated && cc_memory_exceeds(memory_bytes, stated);
}

void cc_pod_state_size(json_t *pod, const struct cc_resources *resources, struct cc_guest_size size) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *memory = cc_quantity_format_bytes(size.memory_bytes, &arena);
    const char *request = cc_resource_get(&resources->requests, "memory");
    bool overcommits = request && cc_resource_units(request) < cc_stated_memory(resources);
    json_t *limits = json_pack("{s:s}", "memory", memory);
    json_t *requests = json_pack("{s:s}", "memory", overcommits ? request : memory);

    /* A quota refuses a container without a CPU limit only in a pod without spec.resources, so the vCPUs are stated
     * too. An absent request would default to that limit. */
    if (!cc_resource_get(&resources->limits, "cpu")) {
        const char *cpu = cc_text_or(cc_resource_get(&resources->requests, "cpu"), "0");
        int64_t cpus = size.cpus > cc_resource_units(cpu) ? size.cpus : cc_resource_units(cpu);

        cc_json_set_text(limits, "cpu", cc_arena_printf(&arena, "%" PRId64, cpus));
        cc_json_set_text(requests, "cpu", cpu);
    }
    cc_json_set_new(json_object_get(pod, "spec"), "resources",
                    json_pack("{s:o, s:o}", "limits", limits, "requests", requests));
}

bool cc_pod_move_size_to_container(json_t *pod) {
    json_t *spec = json_object_get(pod, "spec"), *stated = json_object_get(spec, "resources");

    if (!stated)
        return false;
    json_object_del(json_object_get(stated, "limits"), "cpu");
    json_object_del(json_object_get(stated, "requests"), "cpu");
    json_t *added cc_cleanup(cc_json_decref_p) = json_pack("{s:O}", "resources", stated);

    json_object_update_recursive(json_array_get(json_object_get(spec, "containers"), 0), added);
    json_object_del(spec, "resources");
    return true;
}

#include "plan/summary.h"

#include "api/summary.h"
#include "base/text.h"
#include "meta/guest_size.h"
#include "meta/keys.h"

/* As the node sizes a VM: for CPUs the limit comes first, and for memory the request. */
static struct cc_guest_size stated_size(const struct cc_resources *resources) {
    int64_t cpus = cc_resource_units(cc_resource_get(&resources->limits, "cpu"));
    int64_t memory = cc_resource_units(cc_resource_get(&resources->requests, "memory"));

    return cc_guest_size_make(memory > 0 ? memory : cc_stated_memory(resources),
                              cpus > 0 ? cpus : cc_resource_units(cc_resource_get(&resources->requests, "cpu")));
}

static void fill_unknown(struct cc_summary *summary, struct cc_guest_size size) {
    summary->cpus = summary->cpus > 0 ? summary->cpus : size.cpus;
    summary->memory_bytes = summary->memory_bytes > 0 ? summary->memory_bytes : size.memory_bytes;
}

/* A guest from a snapshot has that snapshot's size, which the pod's annotation has where it is known. */
static void add_size(const struct cc_cocoonset *set, const struct cc_pod *main, struct cc_summary *summary) {
    const struct cc_container *container = main ? cc_pod_agent_container(main) : NULL;

    if (main)
        fill_unknown(summary, cc_guest_size_of_pod(main));
    if (container)
        fill_unknown(summary, stated_size(&container->resources));
    if (!main && cc_cocoonset_is_suspended(set))
        fill_unknown(summary, cc_guest_size_make(set->status.summary.memory_bytes, set->status.summary.cpus));
    if (!main)
        fill_unknown(summary, stated_size(&set->agent.vm.resources));
    if (cc_text_equal_fold(set->agent.mode, "run"))
        fill_unknown(summary, cc_guest_size_default(set->agent.vm.os));
}

struct cc_summary op_summary_compute(const struct cc_cocoonset *set, const struct op_pods *pods,
                                     struct cc_arena *arena) {
    struct cc_summary summary = {.created_by = cc_created_by(&set->base.meta, arena),
                                 .last_use = set->status.summary.last_use,
                                 .end = cc_summary_earlier_end(set->expiry.time, set->fork.deadline)};

    add_size(set, pods->main ? pods->main->pod : NULL, &summary);
    for (size_t i = 0; i < pods->count; i++) {
        struct cc_wall use;

        if (cc_rfc3339_parse(cc_pod_annotation(pods->items[i].pod, CC_KEY_LAST_USE), &use) &&
            use.ns > summary.last_use.ns)
            summary.last_use = use;
    }
    return summary;
}

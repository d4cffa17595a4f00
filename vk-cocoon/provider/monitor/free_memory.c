#include "provider/monitor/free_memory.h"

#include <sys/param.h>

#include "base/text.h"
#include "meta/memory_pressure.h"
#include "obs/log.h"
#include "provider/host/space_rule.h"
#include "provider/monitor/memory_victims.h"

#define MIB (INT64_C(1) << 20)
/* In a shortage, all guests together may still grow by a quarter of the reserve, within these limits for each. */
#define ALLOWANCE_BYTES (64 * MIB)
#define ALLOWANCE_MIN_BYTES (4 * MIB)
#define FASTEST_BYTES_PER_MS (8 * MIB)
/* Guests are assumed to allocate at that rate, or to fill the whole host in this time if that is faster, since a larger
 * host has more CPUs. */
#define FASTEST_FILL_MS 8000

/* --- one guest ---------------------------------------------------------------------------------------------------- */

static bool is_paused(const struct vk_entry *entry) {
    struct vk_guest_disk disk;

    return vk_space_inspect(entry, &disk) && disk.is_paused;
}

/* Returns the guest's oom_score_adj. For each point, the kernel adds a thousandth of the host's memory to what the
 * process has mapped. So the guest's score becomes the host's size plus its use above its request, and stays correct
 * between two polls. */
static int kill_order_of(const struct vk_entry *entry, struct vk_guest_memory used, int64_t total) {
    int64_t request = cc_pod_memory_request(entry->pod);

    if (entry->vm->memory_bytes <= request)
        return VK_KILL_ORDER_DEFAULT;
    return (int)(VK_KILL_ORDER_MAX - MIN(MAX(request - used.unmapped_bytes, 0), total) * VK_KILL_ORDER_MAX / total);
}

static void watch_guest(struct vk_entry *entry, const struct vk_memory_balance *balance) {
    const struct vk_host_memory *port = &entry->provider->options.memory;
    const struct vk_memory_watch *host = &entry->provider->memory;
    struct vk_memory_use *use = &entry->memory;
    uint64_t process = cc_text_hash(entry->vm->id, (uint64_t)entry->vm->pid);
    struct vk_guest_memory used = {0};
    bool is_new = use->process != process;
    bool is_measured = (balance->excess > 0 || host->is_short) && port->ops->describe(port->ctx, entry->vm, &used);
    int order = is_measured ? kill_order_of(entry, used, balance->total) : VK_KILL_ORDER_DEFAULT;

    if (is_new || order != use->kill_order)
        port->ops->set_kill_order(port->ctx, entry->vm, order);
    /* The use is capped at the guest's size, so that the hypervisor's own memory cannot put a guest that requests its
     * full size above its request. */
    use->above_request = MIN(used.bytes, entry->vm->memory_bytes) - cc_pod_memory_request(entry->pod);
    bool may_be_held = host->is_short && (use->above_request > 0 || host->is_critical);
    int64_t allowance = MAX(ALLOWANCE_MIN_BYTES, MIN(ALLOWANCE_BYTES, balance->reserve / 4 / balance->guests));

    if (!may_be_held || is_new || use->bytes == 0 || used.bytes < use->baseline_bytes)
        use->baseline_bytes = used.bytes;
    /* The runtime remembers a pause through a restart, but not its reason. */
    use->is_held =
        may_be_held && (used.bytes - use->baseline_bytes > allowance || (is_new ? is_paused(entry) : use->is_held));
    use->process = process;
    use->bytes = used.bytes;
    use->kill_order = order;
}

/* --- the host ----------------------------------------------------------------------------------------------------- */

static bool has_found_paused_guest(const struct vk_provider *provider) {
    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        if (vk_memory_counts(entry) && (entry->memory.process == 0 || entry->memory.is_held) && is_paused(entry))
            return true;
    return false;
}

/* A guest that is found paused shows that the previous process may have had a shortage. The startup finds the guests
 * one by one, so until it ends, such a host counts as possibly overfilled. */
static void judge_host(struct vk_provider *provider, const struct vk_memory_balance *balance) {
    struct vk_memory_watch *host = &provider->memory;
    bool has_paused = has_found_paused_guest(provider), was_short = host->is_short;
    bool may_be_overfilled = balance->excess > 0 || (has_paused && !host->knows_all_guests);

    host->is_short =
        may_be_overfilled && balance->available < balance->reserve + (was_short || has_paused ? balance->margin : 0);
    host->is_critical = host->is_short && balance->available < balance->reserve / 4 * (host->is_critical ? 3 : 2);
    if (host->is_short && balance->excess > 0)
        host->condition_ends = cc_mono_add_ms(cc_now_mono(), VK_MEMORY_CONDITION_MS);
    if (host->is_short && !was_short)
        cc_log_warn("the guests have overfilled the host, and its memory is below the reserve");
}

int64_t vk_free_memory_poll(struct vk_provider *provider) {
    const struct vk_memory_node *node = &provider->options.memory_node;
    struct vk_memory_balance balance;

    if (!vk_memory_weigh(provider, &balance))
        return INT64_MAX;
    judge_host(provider, &balance);
    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        if (vk_memory_counts(entry))
            watch_guest(entry, &balance);
        else
            entry->memory = (struct vk_memory_use){0};
    if (provider->memory.knows_all_guests)
        vk_memory_choose_victims(provider, &balance);
    node->report(node->ctx, cc_mono_is_before(cc_now_mono(), provider->memory.condition_ends));
    if (balance.excess <= 0)
        return INT64_MAX;
    return (balance.available - balance.reserve) / MAX(FASTEST_BYTES_PER_MS, balance.total / FASTEST_FILL_MS);
}

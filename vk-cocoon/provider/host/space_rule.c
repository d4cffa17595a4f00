#include "provider/host/space_rule.h"

#include "meta/space_reserve.h"

/* --- the reserve -------------------------------------------------------------------------------------------------- */

static bool measure(const struct vk_provider *provider, int64_t *ret_size, int64_t *ret_free) {
    const struct vk_disk_space *port = &provider->options.disk_space;

    return port->ops && port->ops->measure(port->ctx, ret_size, ret_free);
}

bool vk_space_describe(const struct vk_provider *provider, const struct vk_vm *vm, struct vk_guest_disk *ret) {
    const struct vk_disk_space *port = &provider->options.disk_space;

    return port->ops && vm && port->ops->describe(port->ctx, vm, ret);
}

bool vk_space_inspect(const struct vk_entry *entry, struct vk_guest_disk *ret) {
    return entry->vm && cc_pod_is_managed(entry->pod) && vk_space_describe(entry->provider, entry->vm, ret);
}

static int64_t memory_of_guests(const struct vk_provider *provider) {
    struct vk_guest_disk disk;
    int64_t memory = 0;

    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        memory += vk_space_inspect(entry, &disk) ? MIN(entry->vm->memory_bytes, VK_FILE_BYTES_MAX) : 0;
    return memory;
}

int64_t vk_space_reserve(const struct vk_provider *provider, int64_t size) {
    return cc_space_reserve(size, memory_of_guests(provider));
}

int64_t vk_space_spare(const struct vk_provider *provider) {
    int64_t size, available;

    return measure(provider, &size, &available) ? available - vk_space_reserve(provider, size) : INT64_MAX;
}

/* --- claims ------------------------------------------------------------------------------------------------------- */

void vk_space_grant(struct vk_provider *provider, const struct vk_space_demand *demand, struct vk_space_claim *claim) {
    *claim = (struct vk_space_claim){.provider = provider,
                                     .next = provider->space_claims,
                                     .bytes = demand->bytes + demand->push_bytes,
                                     .push_bytes = demand->push_bytes,
                                     .memory_bytes = MAX(demand->memory_bytes, 0)};
    provider->space_claims = claim;
}

void vk_space_release(struct vk_space_claim *claim) {
    if (!claim->provider)
        return;
    struct vk_space_claim **link = &claim->provider->space_claims;

    while (*link != claim)
        link = &(*link)->next;
    *link = claim->next;
    *claim = (struct vk_space_claim){0};
}

bool vk_space_has_temporary_claim(const struct vk_provider *provider) {
    const struct vk_space_claim *claim = provider->space_claims;

    while (claim && !claim->is_temporary)
        claim = claim->next;
    return claim != NULL;
}

void vk_space_note_saved(struct vk_space_claim *claim) {
    claim->bytes = claim->push_bytes;
}

/* --- the rule ----------------------------------------------------------------------------------------------------- */

static struct vk_space_balance balance_of(int64_t bytes, int64_t kept, int64_t available) {
    return (struct vk_space_balance){bytes + kept, kept, bytes + kept - available};
}

struct vk_space_balance vk_space_weigh(const struct vk_provider *provider, const struct vk_space_demand *demand,
                                       bool counts_claims) {
    struct vk_space_balance during = {.missing = INT64_MIN};
    int64_t size, available, memory = demand->memory_bytes;

    if (!measure(provider, &size, &available))
        return during;
    for (const struct vk_space_claim *claim = provider->space_claims; claim && counts_claims; claim = claim->next) {
        available -= claim->bytes;
        memory += claim->memory_bytes;
    }
    int64_t servers = cc_space_for_servers(size),
            floor = MAX(demand->floor_bytes, demand->spares_servers ? servers : 0);

    if (demand->bytes + demand->push_bytes + floor > 0)
        during = balance_of(demand->bytes + demand->push_bytes, floor, available);
    if (demand->lasting_bytes + demand->memory_bytes <= 0 && !demand->is_optional)
        return during;
    memory += memory_of_guests(provider);
    if (demand->undoes_pause && available - cc_space_reserve(size, memory - demand->memory_bytes) > demand->pause_spare)
        return during;
    int64_t kept =
        cc_space_for_shutdown(size, memory) + (demand->is_optional ? servers : MIN(servers, VK_SPACE_FLOOR_BYTES));
    struct vk_space_balance after =
        balance_of(MAX(demand->lasting_bytes, 0), kept + MIN(demand->lasting_bytes, 0), available);

    return after.missing > during.missing ? after : during;
}

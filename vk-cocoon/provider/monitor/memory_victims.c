#include "provider/monitor/memory_victims.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "meta/memory_pressure.h"
#include "provider/publish/events.h"
#include "provider/publish/refresh.h"
#include "provider/state/pods.h"

static const struct cc_pod *pod_of(const struct vk_entry *entry) {
    return vk_entry_newest(entry, entry->pod);
}

static bool is_leaving(const struct vk_entry *entry) {
    return cc_object_is_deleting(&pod_of(entry)->base.meta) || vk_entry_wants_hibernate(entry);
}

static bool is_above(const struct vk_entry *entry) {
    return entry->memory.above_request > 0;
}

/* Whether the guest's save has ended its process, while its VM stays until the push is done. A failed push resumes the
 * guest, perhaps above its request. */
static bool is_being_pushed(const struct vk_entry *entry) {
    return vk_memory_counts(entry) && entry->memory.bytes == 0 && is_leaving(entry);
}

/* A guest takes memory from its launch on, but is measured only once its worker has the record of its process. */
static bool may_be_starting_above(const struct vk_entry *entry) {
    bool is_admitted = cc_mono_is_before(cc_now_mono(), entry->memory_promise.until);
    int64_t size = entry->vm ? entry->vm->memory_bytes : is_admitted ? entry->memory_promise.size : 0;

    return entry->pod && entry->inbox.action != VK_ACTION_NONE && entry->memory.bytes == 0 &&
           size > cc_pod_memory_request(entry->pod);
}

/* A guest whose save has taken too long is no longer expected to free its memory. */
static bool is_candidate(const struct vk_entry *entry, bool is_any_above) {
    if (entry->memory.bytes == 0)
        return false;
    if (is_leaving(entry))
        return entry->victim.since.ns == 0 || cc_mono_diff_ms(cc_now_mono(), entry->victim.since) < VK_VICTIM_SAVE_MS;
    return (is_above(entry) || !is_any_above) && cc_pod_may_be_evicted_for_memory(pod_of(entry), is_above(entry));
}

/* A guest that was already chosen ranks before those that use more by now, since the operator may have acted on it. */
static int compare(const void *first, const void *second) {
    const struct vk_entry *a = *(struct vk_entry *const *)first, *b = *(struct vk_entry *const *)second;

    if (is_leaving(a) != is_leaving(b))
        return is_leaving(a) ? -1 : 1;
    if (a->victim.passed_over.ns != b->victim.passed_over.ns)
        return cc_mono_is_before(a->victim.passed_over, b->victim.passed_over) ? -1 : 1;
    if (!a->victim.request != !b->victim.request)
        return a->victim.request ? -1 : 1;
    if (a->memory.above_request != b->memory.above_request)
        return a->memory.above_request > b->memory.above_request ? -1 : 1;
    return strcmp(a->key, b->key);
}

static void request(struct vk_entry *entry, const char *reason) {
    bool is_new = reason && !entry->victim.request && entry->victim.passed_over.ns == 0;

    if (reason == entry->victim.request)
        return;
    /* Event VMEvictionRequested (Warning, Pod): The node has chosen this guest to leave a host that is short of
     * memory. */
    if (is_new)
        vk_event_warn(entry->provider, entry->pod, CC_CONDITION_EVICTION_REQUESTED,
                      "the host is short of memory; the guest uses %lld MiB, and its pod requests %lld MiB",
                      (long long)(entry->memory.bytes >> 20), (long long)(cc_pod_memory_request(entry->pod) >> 20));
    entry->victim.request = reason;
    if (entry->pod)
        vk_refresh(entry);
}

static void choose(struct vk_entry *entry) {
    static const char *const reasons[] = {CC_REASON_WITHIN_REQUEST, CC_REASON_ABOVE_REQUEST};

    if (entry->victim.since.ns == 0)
        entry->victim.since = cc_now_mono();
    if (!is_leaving(entry))
        request(entry, reasons[is_above(entry)]);
    if (entry->victim.request || vk_pod_is_evicted(pod_of(entry)))
        vk_memory_note_evicted(entry);
}

static void spare(struct vk_entry *entry, bool is_short) {
    request(entry, NULL);
    if (!is_short || entry->memory.bytes == 0)
        entry->victim = (struct vk_memory_victim){0};
    else if (!is_leaving(entry))
        entry->victim.since = (struct cc_mono){0};
}

/* A chosen guest that has not begun to leave in time is ranked last, because a PodDisruptionBudget may refuse its
 * eviction, or the operator may be down or too old. */
static void pass_over_if_overdue(struct vk_entry *entry) {
    if (entry->victim.since.ns == 0 || is_leaving(entry) ||
        cc_mono_diff_ms(cc_now_mono(), entry->victim.since) < VK_VICTIM_EVICTION_MS)
        return;
    entry->victim.since = (struct cc_mono){0};
    entry->victim.passed_over = cc_now_mono();
}

void vk_memory_choose_victims(struct vk_provider *provider, const struct vk_memory_balance *balance) {
    struct vk_entry **ranked = cc_xcalloc(HASH_COUNT(provider->entries) + 1, sizeof(struct vk_entry *));
    int64_t missing = balance->reserve + balance->margin - balance->available, excess = balance->excess;
    bool is_short = provider->memory.is_short, is_any_above = false;
    size_t count = 0;

    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        is_any_above = is_any_above || is_above(entry) || is_being_pushed(entry) || may_be_starting_above(entry);
        excess -= is_being_pushed(entry) ? entry->vm->memory_bytes : 0;
    }
    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        if (is_short && is_candidate(entry, is_any_above)) {
            pass_over_if_overdue(entry);
            ranked[count++] = entry;
        } else {
            spare(entry, is_short);
        }
    }
    qsort(ranked, count, sizeof(struct vk_entry *), compare);
    for (size_t i = 0; i < count; i++) {
        if (missing > 0 && excess > 0)
            choose(ranked[i]);
        else
            spare(ranked[i], is_short);
        missing -= ranked[i]->memory.bytes;
        excess -= ranked[i]->vm->memory_bytes;
    }
    free(ranked);
}

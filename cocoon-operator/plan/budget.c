#include "plan/budget.h"

#include "base/text.h"
#include "guest/state.h"
#include "meta/vm_spec.h"

bool op_rebuild_entry_blocks(const struct cc_rebuild_entry *entry, int64_t generation) {
    return entry && entry->parked && entry->generation == generation;
}

/* What is left of the backoff. A time in the future (another clock wrote it) waits no longer than the whole backoff. */
static int64_t remaining_ms(const struct cc_rebuild_entry *entry, int64_t count, struct cc_wall now) {
    int64_t whole_ms = cc_rebuild_backoff_ms(count);
    if (!entry || !cc_wall_is_set(entry->last_deleted))
        return 0;
    int64_t elapsed_ms = now.ns < entry->last_deleted.ns ? 0 : (now.ns - entry->last_deleted.ns) / CC_NS_PER_MS;
    return elapsed_ms >= whole_ms ? 0 : whole_ms - elapsed_ms;
}

/* What the node agent said last, it said about an older wish: a hibernate that failed and was then taken back leaves a
 * VM that lives, and `failed` stands there until the agent has answered the new wish. */
static bool is_failure_outdated(const struct cc_pod *pod, int64_t generation) {
    int64_t observed = cc_generation_of(&pod->base.meta.annotations, CC_KEY_LIFECYCLE_GENERATION);
    return !cc_pod_is_failed(pod) && observed > 0 && observed < generation;
}

/* Deleting the pod would remove its VM and its local snapshot, while the node keeps retrying and reports `ready` once
 * the cause has gone (decisions 93 and 96). */
static bool may_be_alive(const struct cc_pod *pod) {
    return cc_pod_may_hold_guest(pod) && !op_pod_has_lost_guest(pod);
}

bool op_pod_is_to_be_replaced(const struct cc_pod *pod, int64_t generation) {
    bool is_parked = cc_strmap_has(&pod->base.meta.annotations, CC_KEY_DEAD_LETTER);
    if (!cc_pod_is_terminal(pod) || may_be_alive(pod))
        return false;
    return is_parked || !is_failure_outdated(pod, generation);
}

struct op_rebuild_decision op_rebuild_decide(const struct cc_pod *pod, bool matches,
                                             const struct cc_rebuild_entry *entry, int64_t generation,
                                             struct cc_wall now) {
    const char *dead_letter = cc_strmap_get(&pod->base.meta.annotations, CC_KEY_DEAD_LETTER);
    if (matches && !op_pod_is_to_be_replaced(pod, generation))
        return (struct op_rebuild_decision){.action = OP_REBUILD_NOTHING};
    if (dead_letter) {
        int64_t parked_at;
        /* Older operators wrote `true`, which names no generation: the pod gets a fresh budget. */
        bool now_parked = cc_parse_int64(dead_letter, 0, INT64_MAX, &parked_at) && parked_at == generation;
        return (struct op_rebuild_decision){.action = now_parked ? OP_REBUILD_LEAVE_PARKED : OP_REBUILD_UNPARK};
    }
    /* A count belongs to the generation that it was made at. */
    bool counts = entry && entry->generation == generation;
    int64_t count = counts && entry->count > 0 ? entry->count : 0;
    if (count >= CC_REBUILD_BUDGET)
        return (struct op_rebuild_decision){.action = OP_REBUILD_PARK};
    int64_t wait_ms = remaining_ms(entry, count, now);
    if (wait_ms > 0)
        return (struct op_rebuild_decision){.action = OP_REBUILD_WAIT, .wait_ms = wait_ms};
    return (struct op_rebuild_decision){.action = OP_REBUILD_DELETE, .count = count + 1};
}

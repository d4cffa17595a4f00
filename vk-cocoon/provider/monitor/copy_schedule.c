#include "provider/monitor/copy_schedule.h"

#include <sys/param.h>

#include "base/text.h"

#define CATCH_UP_FACTOR 4
#define CATCH_UP_TURNS_MIN 120 /* in an interval, so that a due guest of a small host waits 30 s and not 15 minutes */

int64_t vk_copy_late_ms(int64_t interval_ms) {
    return interval_ms + interval_ms / 8;
}

enum vk_copy_need vk_copy_need_of(const struct vk_copy_guest *guest, int64_t interval_ms) {
    if (guest->state_age_ms >= interval_ms + interval_ms / 2)
        return VK_COPY_OVERDUE;
    if (guest->state_age_ms >= vk_copy_late_ms(interval_ms))
        return VK_COPY_LATE;
    if (guest->is_checkpointed || guest->age_ms < interval_ms || guest->state_age_ms < interval_ms / 2)
        return VK_COPY_NOT_NEEDED;
    return guest->state_age_ms >= interval_ms ? VK_COPY_DUE : VK_COPY_POSSIBLE;
}

struct load {
    int64_t guests, copying;
    const char *only_namespace; /* of all copies that run; NULL if there are several, or none */
};

static struct load load_of(const struct vk_copy_guest *guests, size_t count, int64_t interval_ms) {
    struct load load = {0};

    for (const struct vk_copy_guest *guest = guests; guest < guests + count; guest++) {
        load.guests += guest->age_ms >= interval_ms && !guest->is_checkpointed;
        if (guest->is_copying)
            load.only_namespace =
                load.copying++ == 0 || cc_text_equal(load.only_namespace, guest->namespace) ? guest->namespace : NULL;
    }
    return load;
}

/* The last place is kept for a second namespace, so that one tenant's long uploads cannot hold up the others. */
static bool has_place(const struct load *load, const struct vk_copy_guest *guest) {
    bool is_only_user = load->only_namespace && cc_text_equal(load->only_namespace, guest->namespace);

    return load->copying < VK_COPIES_AT_ONCE_MAX - is_only_user;
}

static bool may_start(const struct vk_copy_host *host, const struct load *load, const struct vk_copy_guest *guest) {
    enum vk_copy_need need = vk_copy_need_of(guest, host->interval_ms);
    int64_t turns = need >= VK_COPY_DUE ? MAX(load->guests * CATCH_UP_FACTOR, CATCH_UP_TURNS_MIN) : load->guests;

    if (need == VK_COPY_NOT_NEEDED || !guest->can_start || guest->is_copying ||
        host->since_last_start_ms < host->interval_ms / MAX(turns, 1))
        return false;
    return need >= VK_COPY_LATE ? has_place(load, guest) : load->copying == 0 && !host->is_busy;
}

static bool goes_before(const struct vk_copy_guest *guest, const struct vk_copy_guest *other, int64_t interval_ms) {
    bool are_due = MIN(guest->state_age_ms, other->state_age_ms) >= interval_ms;

    if (are_due && guest->since_turn_ms != other->since_turn_ms)
        return guest->since_turn_ms > other->since_turn_ms;
    return guest->state_age_ms > other->state_age_ms;
}

const struct vk_copy_guest *vk_copy_choose(const struct vk_copy_host *host, const struct vk_copy_guest *guests,
                                           size_t count) {
    const struct load load = load_of(guests, count, host->interval_ms);
    const struct vk_copy_guest *first = NULL;

    for (const struct vk_copy_guest *guest = guests; guest < guests + count; guest++)
        if (may_start(host, &load, guest) && (!first || goes_before(guest, first, host->interval_ms)))
            first = guest;
    return first;
}

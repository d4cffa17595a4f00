/* Which guest of a host gets its periodic copy next. Pure. Times are in milliseconds.
 *
 * A host starts one copy in each Nth of the interval, for N guests, and takes the guest with the oldest state. So the
 * copies spread out evenly, and each guest has one in every interval. While a state is older than the interval, as
 * after a restart or when many guests have started together, copies start four times as often. The namespaces
 * that have such a guest then take turns, so that a tenant whose copies never complete cannot use up the starts.
 *
 * A guest whose last checkpoint is at most 1.125 intervals old is not copied. Other operations on the guest
 * interrupt its copy. If that has made the copy an eighth of the interval late, a fork, snapshot or edit waits for
 * it instead. A `base` that another cluster owns prevents all copies, until that tag is deleted or adopted. Once a
 * day, and after a restart of the agent, a copy also downloads the packs that it reuses, to find damage. So damage
 * in the registry can go unnoticed for a day, and all states of that day may share it; a failover skips those. */
#ifndef VK_PROVIDER_MONITOR_COPY_SCHEDULE_H
#define VK_PROVIDER_MONITOR_COPY_SCHEDULE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define VK_COPIES_AT_ONCE_MAX 3 /* of late guests; other copies run alone */

enum vk_copy_need {
    VK_COPY_NOT_NEEDED, /* the guest is younger than the interval, or its state is recent */
    VK_COPY_POSSIBLE,   /* its state is half an interval old */
    VK_COPY_DUE,        /* one interval */
    VK_COPY_LATE,       /* 1.125 intervals: the copy no longer waits for an idle host */
    VK_COPY_OVERDUE,    /* 1.5 intervals: that is reported */
};
int64_t vk_copy_late_ms(int64_t interval_ms); /* the age of a state from which its copy is VK_COPY_LATE */

/* A guest that periodic copies protect. */
struct vk_copy_guest {
    const char *namespace;
    int64_t age_ms;       /* since its VM was created or claimed; a local fork begins at its source's state_age_ms */
    int64_t state_age_ms; /* of its newest state outside the host; at most age_ms */
    bool is_checkpointed; /* it is copied only if its checkpoints are late */
    bool can_start;       /* its worker is free, and no retry delay is pending */
    bool is_copying;
    int64_t since_turn_ms; /* since the host last started a copy in its namespace */
};
enum vk_copy_need vk_copy_need_of(const struct vk_copy_guest *guest, int64_t interval_ms);

struct vk_copy_host {
    int64_t interval_ms;
    int64_t since_last_start_ms; /* of any copy, or since the agent started */
    bool is_busy;                /* with operations that users wait for */
};
/* The guest whose copy starts now, or NULL. */
const struct vk_copy_guest *vk_copy_choose(const struct vk_copy_host *host, const struct vk_copy_guest *guests,
                                           size_t count);

#endif

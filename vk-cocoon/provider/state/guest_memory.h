/* What the guard of the host's memory knows about one guest. Sizes are in bytes. */
#ifndef VK_PROVIDER_STATE_GUEST_MEMORY_H
#define VK_PROVIDER_STATE_GUEST_MEMORY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/time.h"

/* monitor/free_memory.h owns this. It is zeroed while the guest has no process. */
struct vk_memory_use {
    uint64_t process;       /* a hash of the VM and pid that the other fields describe */
    int64_t bytes;          /* that it takes of the host; 0 = unknown, or the host is not overfilled */
    int64_t above_request;  /* negative if it is within its request */
    int64_t baseline_bytes; /* before the shortage */
    bool is_held;           /* it is to be paused */
    int kill_order;
};

/* monitor/memory_victims.h owns this. */
struct vk_memory_victim {
    const char *request;        /* static: the reason of CC_CONDITION_EVICTION_REQUESTED; NULL = none */
    struct cc_mono since;       /* when the guest was chosen to leave; 0 = it is not chosen */
    struct cc_mono passed_over; /* when it had last failed to leave in time; 0 = not in this shortage */
};

/* The memory that counts as taken by a newly admitted guest until `until` (host/memory_rule.h). `bytes` is what the
 * guest is expected to use, and `size` is its memory size. */
struct vk_memory_promise {
    int64_t bytes, size;
    struct cc_mono until;
};

#endif

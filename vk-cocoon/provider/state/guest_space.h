/* What the watchers of free space and of hypervisors (monitor/free_space.h, monitor/guard.h) know about one guest. */
#ifndef VK_PROVIDER_STATE_GUEST_SPACE_H
#define VK_PROVIDER_STATE_GUEST_SPACE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/time.h"
#include "runtime/guard.h"

struct vk_stop_text {
    const char *reason, *message; /* static; of the pod's condition Ready, and of its event */
};
struct vk_stop_text vk_stop_text(enum vk_stop stop);

/* monitor/guard.h owns this. */
struct vk_guest_guard {
    uint64_t process;  /* a hash of the VM and pid that the other fields describe */
    enum vk_stop stop; /* as of the last check */
    bool has_excess, is_limited, is_checking;
    struct cc_mono responded, next_check;
};

enum vk_space_call { VK_SPACE_CALL_NONE, VK_SPACE_CALL_PAUSE, VK_SPACE_CALL_UNPAUSE, VK_SPACE_CALL_COUNT };
struct vk_guest_space {
    enum vk_stop stop;          /* as it is reported on the pod */
    bool needs_clock;           /* it has continued since; the worker clears this */
    uint64_t vm;                /* a hash of the id of the VM that was last measured */
    bool is_held;               /* it is to be paused for lack of space */
    int64_t baseline_bytes;     /* of its disk, before the pressure */
    uint64_t file;              /* that baseline_bytes is of, as in struct vk_guest_disk */
    uint64_t pushed_bases;      /* as in struct vk_guest_disk, if a push can leave them out; host/space.h owns this */
    struct cc_mono next_relief; /* host/space_relief.h */
    enum vk_space_call call;    /* in flight */
    struct cc_mono next_call[VK_SPACE_CALL_COUNT];
    struct cc_mono unpause_due; /* if it stays silent; 0 = in any case, once there is space */
    struct vk_guest_guard guard;
};

#endif

/* What the watcher of free space (monitor/free_space.h) knows about one guest. */
#ifndef VK_PROVIDER_STATE_GUEST_SPACE_H
#define VK_PROVIDER_STATE_GUEST_SPACE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/time.h"

#define VK_MESSAGE_DISK_FULL                                                                                           \
    "the guest is paused because its host's disk is nearly full; it continues when there is space: free some, or "     \
    "delete guests or snapshots"

enum vk_space_call { VK_SPACE_CALL_NONE, VK_SPACE_CALL_PAUSE, VK_SPACE_CALL_UNPAUSE, VK_SPACE_CALL_COUNT };
struct vk_guest_space {
    bool is_stopped;            /* for lack of space */
    bool needs_clock;           /* it has continued since; the worker clears this */
    uint64_t vm;                /* a hash of the id of the VM that was last measured */
    int64_t baseline_bytes;     /* of its disk, before the pressure */
    uint64_t file;              /* that baseline_bytes is of, as in struct vk_guest_disk */
    uint64_t pushed_bases;      /* as in struct vk_guest_disk, if a push can leave them out; host/space.h owns this */
    struct cc_mono next_relief; /* host/space_relief.h */
    enum vk_space_call call;    /* in flight */
    struct cc_mono next_call[VK_SPACE_CALL_COUNT];
    struct cc_mono unpause_due; /* if it stays silent; 0 = in any case, once there is space */
};

#endif

/* A pod's state for snapshots of its running guest. */
#ifndef VK_PROVIDER_STATE_CAPTURES_H
#define VK_PROVIDER_STATE_CAPTURES_H

#include "base/json.h"
#include "base/time.h"

enum vk_pause {
    VK_PAUSE_NONE,
    VK_PAUSE_SAVING,
    VK_PAUSE_UNKNOWN, /* a save that was killed with the last process leaves the guest paused */
};
/* A node runs one capture of each line at a time. A pod with several requests serves them in this order. */
enum vk_capture_line {
    VK_LINE_LOCAL, /* holds its turn only for a save, so it never waits for an upload */
    VK_LINE_NAMED,
    VK_LINE_CHECKPOINT,
};
/* Snapshots of the running guest (ops/capture.h). */
struct vk_capture {
    json_t *next_tries;           /* by tag, monotonic nanoseconds; NULL = none has been tried */
    int64_t delay_ms;             /* after the last failure; 0 = none */
    const char *tag;              /* that is being captured; borrowed from the operation; NULL = none */
    enum vk_capture_line line;    /* of that one, or of the one that waits */
    struct cc_mono waiting_since; /* for its turn; 0 = it does not */
    struct cc_mono not_before;    /* until then a manifest of an earlier capture may still arrive */
    enum vk_pause pause;
    struct cc_mono pre_copy_ends; /* for the present hibernate (ops/pre_copy.h); 0 = none was considered */
    bool is_pre_copying;
    bool is_drafted; /* on the target of its drain */
};

#endif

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
/* The periodic copies of one VM (monitor/periodic_copies.h). */
struct vk_copy_state {
    char vm_id[64];                         /* "" = the pod has no VM */
    struct cc_mono created;                 /* the VM */
    struct cc_mono begun;                   /* when the VM was created, or the guest was last seen unclaimed */
    struct cc_mono covered;                 /* what the guest has done since then exists only on this host */
    struct cc_wall saved, reported;         /* that time, and what the pod shows; unset = there is no state yet */
    struct cc_wall claimed;                 /* a guest from a pool was claimed no later; unset = the pod shows that */
    struct cc_mono claim_due;               /* when that time is written to the pod */
    struct cc_mono not_before, next_report; /* of the next attempt, and of the next write */
    struct cc_mono next_base_check;         /* whether the snapshot that the VM has resumed is its base */
    int64_t delay_ms;                       /* after the last failure; 0 = none */
    int64_t interrupted_ms;                 /* the delay after the last interruption; 0 = none since the last state */
    bool is_overdue, is_overdue_reported;
    bool had_foreign_base;
    bool is_cause_new; /* since the last write */
    bool insists;      /* the copy that runs lets captures and edits wait */
    bool must_yield;   /* another operation needs the space of the copy that runs */
    char cause[256];   /* of the last attempt, if it did not complete */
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
    bool is_drafted;            /* on the target of its drain */
    struct cc_wall latest_save; /* the latest time in a manifest of this guest (ops/save_time.h) */
    struct vk_copy_state copy;
    struct cc_mono copy_turn; /* when the host last started a periodic copy in the pod's namespace */
    json_t *heritage;         /* of a local fork, until it has taken over its source's copy; NULL = none */
};

#endif

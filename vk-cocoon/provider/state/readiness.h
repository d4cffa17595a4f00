/* What the steps between a running VM and `ready` remember from one attempt to the next. */
#ifndef VK_PROVIDER_STATE_READINESS_H
#define VK_PROVIDER_STATE_READINESS_H

#include <stdbool.h>

#include "base/time.h"

/* ops/ready_agent.c */
struct vk_agent_progress {
    bool has_answered;     /* any command */
    bool has_run;          /* the setup command, to its end */
    bool is_done;          /* and it need not run again */
    unsigned warned_parts; /* enum vk_setup_part */
    int64_t timed_out_ms;  /* the limit of the last call that timed out; 0 = none did */
};

/* Progress of state.step (ops/ready.c). */
struct vk_readiness {
    const char *origin; /* "create", "update" or "reconcile", for messages */
    bool is_wake, is_cloud_image;
    bool is_boot;    /* the steps began at the agent: a guest that has booted is `ready` without a lease */
    bool has_failed; /* now or earlier: the wake has been counted */
    struct cc_mono began, next_try;
    int64_t delay_ms, recheck_delay_ms;
    unsigned attempts;
    char *errors; /* of those attempts */
    struct vk_agent_progress agent;
};

#endif

/* The steps between a running VM and lifecycle `ready`, for ready.c and the files that implement them. */
#ifndef VK_PROVIDER_READY_H
#define VK_PROVIDER_READY_H

#include "provider/provider_internal.h"

#define VK_READY_POLL_MS 200

/* One run through the steps. A later run for the same pod supersedes it. */
struct vk_readiness {
    struct vk_job *job;       /* borrowed */
    const char *source_image; /* of the snapshot that was cloned, "" = unknown; borrowed */
    unsigned serial;
    char *failure;   /* message of the `failed` that this run rechecks, owned; NULL = none */
    bool has_failed; /* now or earlier: the operation has been counted */
};

/* The run is the pod's latest, its VM is still the pod's, and the pod is neither hibernating nor being deleted. */
bool vk_ready_may_write(const struct vk_readiness *run);
/* Publishes `failed` and sets run->failure, if the run may write. */
CC_YIELDS void vk_ready_fail(struct vk_readiness *run, const char *message);
/* A probe has reached the guest at its own address, so its network configuration is right. */
bool vk_ready_guest_answers(const struct vk_readiness *run);

/* The steps, in order. True: done, or not needed. False: the run may not write, or the step failed.
 * Without run->failure a step tries for its whole time limit, then warns, counts and calls vk_ready_fail. With it, the
 * step tries once and reports no failure. */
CC_YIELDS bool vk_setup_classify(struct vk_readiness *run);     /* setup_classify.c */
CC_YIELDS bool vk_post_clone(struct vk_readiness *run);         /* post_clone.c */
CC_YIELDS bool vk_static_address_set(struct vk_readiness *run); /* static_address.c */
CC_YIELDS bool vk_address_wait(struct vk_readiness *run);       /* ready_wait.c */

#endif

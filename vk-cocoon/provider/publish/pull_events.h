/* The kubelet's Pulling and Pulled events. cocoon does not say whether a pull downloads anything, so only one that
 * lasts VK_PULL_REPORT_MS is reported, and an image that is already on the host costs no API write. */
#ifndef VK_PROVIDER_PUBLISH_PULL_EVENTS_H
#define VK_PROVIDER_PUBLISH_PULL_EVENTS_H

#include "aio/loop.h"
#include "api/pod.h"
#include "provider/state/context.h"

#define VK_PULL_REPORT_MS 2000

/* Private fields. It lives on the stack of the fiber that pulls, which must call vk_pull_end. */
struct vk_pull {
    struct cc_timer timer;
    struct vk_provider *provider;
    const struct cc_pod *pod;
    const char *image;
    struct cc_mono began;
    bool is_reported;
};

/* pod and image are borrowed until vk_pull_end. */
void vk_pull_begin(struct vk_pull *pull, struct vk_provider *provider, const struct cc_pod *pod, const char *image);
/* Returns rc, the result of the pull. The caller reports a failure. */
CC_MUST_USE int vk_pull_end(struct vk_pull *pull, int rc);

#endif

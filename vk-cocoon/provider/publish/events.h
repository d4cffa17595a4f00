/* Events on pods. They are queued, so nothing yields. A message is cut to 512 bytes. */
#ifndef VK_PROVIDER_PUBLISH_EVENTS_H
#define VK_PROVIDER_PUBLISH_EVENTS_H

#include "api/pod.h"
#include "provider/state/context.h"

void vk_event_warn(struct vk_provider *provider, const struct cc_pod *pod, const char *reason, const char *format, ...)
    CC_PRINTF(4, 5);
void vk_event_normal(struct vk_provider *provider, const struct cc_pod *pod, const char *reason, const char *format,
                     ...) CC_PRINTF(4, 5);

#endif

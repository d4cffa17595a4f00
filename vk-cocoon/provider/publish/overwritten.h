/* A patch that has timed out can still arrive if no later one was needed, or if an earlier release has sent it. The pod
 * then shows another state than the one that was last acknowledged or inherited. */
#ifndef VK_PROVIDER_PUBLISH_OVERWRITTEN_H
#define VK_PROVIDER_PUBLISH_OVERWRITTEN_H

#include "provider/state/entry.h"

/* Marks the annotations that differ in the newest version of the pod as not written, and returns whether there are any.
 * A watch that lags causes a needless write, so callers limit their rate. */
bool vk_mark_overwritten(struct vk_entry *entry);

#endif

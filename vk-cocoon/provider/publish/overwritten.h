/* A proxy can deliver a patch that has timed out after its retry and after later patches. The pod then shows an earlier
 * state than the one that was last acknowledged. */
#ifndef VK_PROVIDER_PUBLISH_OVERWRITTEN_H
#define VK_PROVIDER_PUBLISH_OVERWRITTEN_H

#include "provider/state/entry.h"

/* Marks the annotations that differ in the newest version of the pod as not written, and returns whether there are any.
 * A watch that lags causes a needless write, so callers limit their rate. */
bool vk_mark_overwritten(struct vk_entry *entry);

#endif

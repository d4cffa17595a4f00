/* Removes a draft (snapshots/drafts.h) when its move has ended, its set or key is gone, or the host is short of space.
 */
#ifndef VK_PROVIDER_RECOVERY_DRAFT_REVIEW_H
#define VK_PROVIDER_RECOVERY_DRAFT_REVIEW_H

#include "base/attributes.h"

#define VK_DRAFT_REVIEW_MS 10000

/* Runs until cancelled. */
CC_YIELDS void vk_draft_review_loop(void *provider);

#endif

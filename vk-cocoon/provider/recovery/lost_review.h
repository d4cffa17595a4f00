/* Reviews the VMs that have no pod, lists them on the Node, and takes the administrator's requests from there. After
 * its start, it makes no request while there are none. */
#ifndef VK_PROVIDER_RECOVERY_LOST_REVIEW_H
#define VK_PROVIDER_RECOVERY_LOST_REVIEW_H

#include "provider/state/context.h"

/* Runs until cancelled. */
CC_YIELDS void vk_lost_review_loop(void *provider);

#endif

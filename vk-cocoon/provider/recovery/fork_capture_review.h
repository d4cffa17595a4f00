/* Keeps, uploads or removes each local capture, as its CocoonSnapshot asks. Unknown means that it stays. After its
 * start, it makes no request while there are none. */
#ifndef VK_PROVIDER_RECOVERY_FORK_CAPTURE_REVIEW_H
#define VK_PROVIDER_RECOVERY_FORK_CAPTURE_REVIEW_H

#include "provider/state/context.h"

/* A capture stays this long after its upload, for the pods that name it. */
#define VK_FORK_CAPTURE_DURABLE_MS 60000
/* A capture is removed after this time if its CocoonSnapshot does not list it. */
#define VK_FORK_CAPTURE_UNRECORDED_MS 600000

/* Runs until cancelled. */
CC_YIELDS void vk_fork_capture_review_loop(void *provider);

#endif

/* Has unused images removed from the host (images/space.h). */
#ifndef VK_PROVIDER_RECOVERY_IMAGE_GC_H
#define VK_PROVIDER_RECOVERY_IMAGE_GC_H

#include "base/attributes.h"

/* Also before the first pass, by when a CLI that has outlived the previous process has recorded its VM. */
#define VK_IMAGE_GC_PASS_MS 60000

/* Until cancelled. Failures are logged. */
CC_YIELDS void vk_image_gc_loop(void *provider);

#endif

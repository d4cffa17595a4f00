/* The name that a prepared plain image has on a host. A VM's record and every snapshot and clone of it repeat the name
 * of its image, so that name is what tells a guest with cocoon-guest from one with cocoon-agent. Pure. */
#ifndef VK_RUNTIME_IMAGE_NAME_H
#define VK_RUNTIME_IMAGE_NAME_H

#include <stdbool.h>

/* Snapshots store it. `.invalid` never resolves, so a CLI that tries to pull the name gets no stranger's image. */
#define VK_PLAIN_IMAGE_PREFIX "prepared.invalid/plain"

/* name may be NULL. */
bool vk_image_is_plain(const char *name);

#endif

/* Responds to CC_KEY_PREPARE_REQUEST (meta/reboot.h). A download may take an hour, so it has a fiber of its own, and
 * the worker goes on serving the guest. The fiber ends when the request is changed or removed. */
#ifndef VK_PROVIDER_OPS_REBOOT_IMAGES_H
#define VK_PROVIDER_OPS_REBOOT_IMAGES_H

#include "provider/state/entry.h"

#define VK_PREPARE_RETRY_MS 15000
#define VK_PREPARE_ATTEMPTS 12 /* after transient errors; any other error is reported at once */

/* For the worker, after any action: starts that fiber if a request has no result. Does not yield. */
void vk_reboot_images_notice(struct vk_entry *entry);

#endif

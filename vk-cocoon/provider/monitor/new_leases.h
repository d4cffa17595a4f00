/* Lets a guest that waits for its address go on as soon as the lease is written. The polls of the steps towards ready
 * and of the probe remain for hosts where the file cannot be watched. */
#ifndef VK_PROVIDER_MONITOR_NEW_LEASES_H
#define VK_PROVIDER_MONITOR_NEW_LEASES_H

#include "base/attributes.h"

/* Runs until cancelled. The network port must have await_leases. */
CC_YIELDS void vk_new_leases_loop(void *provider);

#endif

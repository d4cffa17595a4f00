/* Removes the VMs that were set aside, one at a time. The order is: the journal, the upload, the VM, its local
 * snapshots, and then the report to the operator. Only an administrator's request skips the upload. */
#ifndef VK_PROVIDER_RECOVERY_LOST_REMOVAL_H
#define VK_PROVIDER_RECOVERY_LOST_REMOVAL_H

#include "provider/state/context.h"

/* Runs until cancelled. */
CC_YIELDS void vk_lost_removal_loop(void *provider);

#endif

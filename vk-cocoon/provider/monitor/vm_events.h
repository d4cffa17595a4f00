/* The host's stream of VM events. A VM that may have stopped is reported to its pod's worker,
 * which inspects it. */
#ifndef VK_PROVIDER_MONITOR_VM_EVENTS_H
#define VK_PROVIDER_MONITOR_VM_EVENTS_H

#include "provider/state/context.h"

/* Until cancelled. */
CC_YIELDS void vk_vm_events_loop(void *provider);

#endif

/* Runs the pending checks (host/pending_checks.h), one at a time, and has damaged snapshots repaired. */
#ifndef VK_PROVIDER_RECOVERY_DEFERRED_CHECK_H
#define VK_PROVIDER_RECOVERY_DEFERRED_CHECK_H

#include "base/attributes.h"

/* Until cancelled. A check that fails is retried without limit. The node must have a registry. */
CC_YIELDS void vk_deferred_check_loop(void *provider);

#endif

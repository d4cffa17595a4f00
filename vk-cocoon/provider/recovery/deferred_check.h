/* Runs the pending checks (host/pending_checks.h), one at a time, and has damaged snapshots repaired.
 *
 * Damage from the last 24 hours loses a guest if its host's copy is lost before this check has repaired it. A
 * shutdown does not wait for the check, which continues after the reboot. If `vk-cocoon.checks` is deleted while the
 * agent is down, the check never runs, and the copy is collected later. If checkpoints are turned on while such a
 * guest is hibernated, its first checkpoint copies the damage, and is not repaired. The guest is then lost if its
 * host or VM fails before the second checkpoint. */
#ifndef VK_PROVIDER_RECOVERY_DEFERRED_CHECK_H
#define VK_PROVIDER_RECOVERY_DEFERRED_CHECK_H

#include "base/attributes.h"

/* Until cancelled. A check that fails is retried without limit. The node must have a registry. */
CC_YIELDS void vk_deferred_check_loop(void *provider);

#endif

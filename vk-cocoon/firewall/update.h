/* Makes the kernel's tables match the model. Changes that arrive during one transaction share the next. */
#ifndef VK_FIREWALL_UPDATE_H
#define VK_FIREWALL_UPDATE_H

#include "firewall/context.h"

/* Returns when an update has seen every change made before the call; table_problem tells how it went. After a failure
 * it is retried with backoff, and calls in between return at once. CANCELED or TIMEOUT while waiting for its turn. */
CC_YIELDS CC_MUST_USE int vk_update_flush(struct vk_firewall *firewall, struct cc_err *err);
/* Has the tables replaced if something has flushed or deleted them. Errors as above. */
CC_YIELDS CC_MUST_USE int vk_update_verify(struct vk_firewall *firewall, struct cc_err *err);
/* For mode Off. */
CC_YIELDS void vk_update_remove_tables(struct vk_firewall *firewall);

#endif

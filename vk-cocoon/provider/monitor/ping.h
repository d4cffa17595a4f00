/* The default probe: whether a guest's network works. A ping proves that. A guest that ignores pings passes if it has
 * answered the ARP request of that ping, and its agent shows a route for its address. */
#ifndef VK_PROVIDER_MONITOR_PING_H
#define VK_PROVIDER_MONITOR_PING_H

#include "provider/state/entry.h"

/* The caller owns `ip` and sets a deadline of more than a second. Returns the ping's error. */
CC_YIELDS CC_MUST_USE int vk_ping_guest(struct vk_entry *entry, const char *ip, struct cc_err *err);

#endif

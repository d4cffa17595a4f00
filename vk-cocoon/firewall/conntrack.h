/* Deletes IPv4 connections from the kernel's connection tracking. */
#ifndef VK_FIREWALL_CONNTRACK_H
#define VK_FIREWALL_CONNTRACK_H

#include "base/attributes.h"
#include "base/error.h"
#include "policy/addresses.h"

/* The sets are borrowed, and NULL is empty. */
struct vk_connection_filter {
    const struct cc_addresses *either_end;
    /* Also what `clients` have opened to port 53, or to an address outside `private`. */
    const struct cc_addresses *clients, *private;
};
typedef CC_NO_YIELD void (*vk_address_fn)(void *ctx, uint32_t address);
/* Scans the whole table on a worker thread. fds: two NETLINK_NETFILTER sockets that nothing else uses meanwhile.
 * on_kept is called on that thread, with both ends of each connection that stays. */
CC_YIELDS CC_MUST_USE int vk_conntrack_delete(const int fds[2], struct vk_connection_filter filter,
                                              vk_address_fn on_kept, void *ctx, struct cc_err *err);

#endif

/* Deletes and labels IPv4 connections in the kernel's connection tracking. */
#ifndef VK_FIREWALL_CONNTRACK_H
#define VK_FIREWALL_CONNTRACK_H

#include "base/attributes.h"
#include "base/error.h"
#include "names/label.h"
#include "names/packet.h"
#include "policy/addresses.h"

/* A client's connections whose label has this entry. */
struct vk_listed_entry {
    uint32_t client, entry;
};
/* The sets are borrowed, and NULL is empty. */
struct vk_connection_filter {
    const struct cc_addresses *either_end;
    /* Also what `clients` have opened to port 53, or to an address outside `private`. */
    const struct cc_addresses *clients, *private;
    /* The exceptions to the latter. */
    const struct vk_listed_entry *listed;
    size_t listed_count;
};
typedef CC_NO_YIELD void (*vk_address_fn)(void *ctx, uint32_t address);
/* Scans the whole table on a worker thread. fds: two NETLINK_NETFILTER sockets that nothing else uses meanwhile.
 * on_kept is called on that thread, with both ends of each connection that stays. */
CC_YIELDS CC_MUST_USE int vk_conntrack_delete(const int fds[2], struct vk_connection_filter filter,
                                              vk_address_fn on_kept, void *ctx, struct cc_err *err);

/* These implement vk_label_store. They block like vk_netlink_call. */
CC_MUST_USE int vk_conntrack_read_label(int fd, struct vk_ends ends, struct vk_label *ret);
CC_MUST_USE int vk_conntrack_write_label(int fd, struct vk_ends ends, struct vk_label label);

#endif

/* Knows addresses that no tracked connection has, so that a guest can get one without a scan of all connections.
 *
 * Before each scan, a table begins to count the packets that open a connection from or to the addresses around those
 * of recent guests. An address is unused while the scan has left it no connection and its count is zero. The table
 * belongs to our socket, so no other program can stop the counting. Before Linux 5.12 no address is known as unused. */
#ifndef VK_FIREWALL_UNUSED_H
#define VK_FIREWALL_UNUSED_H

#include "firewall/conntrack.h"

#define VK_UNUSED_BLOCKS 4
#define VK_UNUSED_BLOCK_SIZE 256U

/* Zeroed storage knows none. Addresses are in host byte order. */
struct vk_unused {
    int fd; /* owns the table; valid if is_open */
    bool is_open, is_known;
    size_t added; /* blocks so far; a new one replaces the oldest */
    struct vk_unused_block {
        uint32_t first;
        bool is_used[VK_UNUSED_BLOCK_SIZE];
    } blocks[VK_UNUSED_BLOCKS];
};

/* As vk_conntrack_delete. From then on the blocks of filter.either_end are watched too. */
CC_YIELDS CC_MUST_USE int vk_unused_scan(struct vk_unused *unused, const int fds[2], struct vk_connection_filter filter,
                                         struct cc_err *err);
/* True if the address is unused. It then counts as used until the next scan. Does not yield. */
bool vk_unused_take(struct vk_unused *unused, uint32_t address);
/* Removes the table. */
void vk_unused_done(struct vk_unused *unused);

#endif

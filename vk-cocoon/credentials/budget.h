/* Chooses the connections to reset when the data that waits in the proxy exceeds its budget. The proxy shares a memory
 * limit with vk-cocoon, and has no setting for the kernel's buffers as a whole. Pure.
 *
 * A cooperating server can prolong a namespace's use of its share of connections by an hour or more. Other
 * namespaces keep their connections, but get fewer new ones. Once two namespaces have used up their shares, each
 * guest of the others gets 16 connections. */
#ifndef VK_CREDENTIALS_BUDGET_H
#define VK_CREDENTIALS_BUDGET_H

#include <linux/inet_diag.h>
#include <stddef.h>
#include <stdint.h>

#define VK_BUDGET_BYTES (UINT64_C(256) << 20)

/* A TCP socket of the proxy. Its peer is a guest or a server. */
struct vk_socket_use {
    struct inet_diag_sockid id;
    uint32_t send_bytes, receive_bytes; /* memory of its queues */
    uint64_t peer_bytes;                /* for vk_budget_choose */
};
/* Moves those to reset to the front, and returns their number: the fullest sockets of the peers that use the most. */
size_t vk_budget_choose(struct vk_socket_use *sockets, size_t count, uint64_t budget_bytes);

#endif

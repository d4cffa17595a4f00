/* A queue of nfnetlink_queue, in which packets wait for this process. The kernel drops those that do not fit, and all
 * of them while no process has the queue. Nothing yields. */
#ifndef VK_FIREWALL_QUEUE_H
#define VK_FIREWALL_QUEUE_H

#include "firewall/netlink.h"

#define VK_QUEUE_BYTES (2 << 20)                   /* of waiting packets, in the kernel */
#define VK_QUEUE_MESSAGE_BYTES (UINT16_MAX + 4096) /* a packet with its attributes */

struct vk_queue {
    int fd; /* non-blocking */
    uint16_t number;
};
struct vk_queued {
    uint32_t id;
    struct vk_bytes packet; /* in the caller's buffer; from the IP header on */
};

/* The caller closes ret->fd. DENIED: another program has that number. */
CC_MUST_USE int vk_queue_open(uint16_t number, struct vk_queue *ret, struct cc_err *err);
/* False when no packet waits. Each one needs a verdict. */
bool vk_queue_take(const struct vk_queue *queue, uint8_t buffer[VK_QUEUE_MESSAGE_BYTES], struct vk_queued *ret);
/* verdict: NF_ACCEPT, NF_DROP, or NF_REPEAT, with which the packet passes its base chain again. */
void vk_queue_decide(const struct vk_queue *queue, uint32_t id, uint32_t verdict);

#endif

/* Requests to the kernel over netlink. They block, but only for as long as the kernel computes. */
#ifndef VK_FIREWALL_NETLINK_H
#define VK_FIREWALL_NETLINK_H

#include <libmnl/libmnl.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/attributes.h"
#include "base/error.h"

#define VK_NETLINK_REQUEST_BYTES 512

/* Borrowed. An absent attribute has data NULL. */
struct vk_bytes {
    const uint8_t *data;
    size_t count;
};
struct vk_netlink_request {
    struct nlmsghdr header;
    uint8_t body[VK_NETLINK_REQUEST_BYTES];
};

/* flags: NLM_F_DUMP or NLM_F_ACK. head: the family's fixed header. */
void vk_netlink_init(struct vk_netlink_request *request, uint16_t type, uint16_t flags, const void *head, size_t count);
/* Asserts that it fits. */
void vk_netlink_put(struct vk_netlink_request *request, uint16_t type, const void *data, size_t count);

/* groups: notifications to receive, which makes the socket non-blocking. The caller closes *ret. */
CC_MUST_USE int vk_netlink_open(int protocol, uint32_t groups, int *ret, struct cc_err *err);
typedef CC_NO_YIELD void (*vk_netlink_fn)(void *ctx, struct vk_bytes message);
/* Calls fn (may be NULL) with each response, which starts at the fixed header. NOT_FOUND: no such object or device.
 * CONFLICT: a concurrent change has made the dump incomplete. */
CC_MUST_USE int vk_netlink_call(int fd, const struct vk_netlink_request *request, vk_netlink_fn fn, void *ctx,
                                struct cc_err *err);

/* The attributes after a fixed header of that size. */
struct vk_bytes vk_netlink_attributes(struct vk_bytes message, size_t head_bytes);
/* The next attribute of that type; *rest moves past it. */
struct vk_bytes vk_netlink_next(struct vk_bytes *rest, uint16_t type);
struct vk_bytes vk_netlink_find(struct vk_bytes attributes, uint16_t type);
int32_t vk_bytes_int(struct vk_bytes bytes, int32_t fallback); /* in host byte order */
uint64_t vk_bytes_big_endian(struct vk_bytes bytes);           /* 0 when absent */
bool vk_bytes_equal(struct vk_bytes bytes, const char *text);

#endif

/* What the forwarder knows of the guests: in the agent from the firewall, and in the standby from the agent's last
 * table. The calls are those of firewall/resolved.h. */
#ifndef VK_DNS_GUESTS_H
#define VK_DNS_GUESTS_H

#include "firewall/resolved.h"

struct vk_dns_guests_ops {
    CC_NO_YIELD bool (*find)(void *ctx, uint32_t source, struct vk_firewall_client *ret);
    CC_NO_YIELD bool (*is_public)(void *ctx, uint32_t address);
    CC_YIELDS int (*allow)(void *ctx, uint32_t source, uint64_t serial, struct vk_resolution resolution,
                           struct cc_err *err);
};
struct vk_dns_guests {
    const struct vk_dns_guests_ops *ops;
    void *ctx;
};

#endif

/* Queries to recursive DNS servers. */
#ifndef VK_DNS_UPSTREAM_H
#define VK_DNS_UPSTREAM_H

#include "dns/message.h"
#include "network/guest_options.h"

#define VK_DNS_ATTEMPT_MS 2000
#define VK_DNS_ATTEMPTS 2

struct vk_dns_upstream {
    const struct vk_destinations *servers; /* borrowed; they may change during a query, but not to none */
    size_t preferred;                      /* moves to the next server after a failure */
};

/* Asks over UDP, and over TCP if the response is truncated. On success its code is NOERROR or NXDOMAIN, and it lives in
 * the arena. Otherwise the error of the last attempt, which names the server. It is PROTOCOL if that server has
 * responded, with a failure or with nonsense. */
CC_YIELDS CC_MUST_USE int vk_dns_upstream_ask(struct vk_dns_upstream *upstream, const char *name, uint16_t type,
                                              struct cc_arena *arena, struct vk_dns_response *ret, struct cc_err *err);

#endif

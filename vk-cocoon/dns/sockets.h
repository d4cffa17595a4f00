/* The forwarder's sockets. They pass from an agent to its standby, and from there to the next agent, so the port is
 * never closed while a guest may use it. */
#ifndef VK_DNS_SOCKETS_H
#define VK_DNS_SOCKETS_H

#include <stdint.h>

#include "base/attributes.h"
#include "base/error.h"

#define VK_DNS_HANDOVER_MS 10000 /* how long an agent waits for the standby's sockets */

/* All are non-blocking; -1 = closed. handover: an abstract Unix socket in the host's network namespace, on which a
 * standby waits for the next agent. Both ends talk only to a process of their own user. */
struct vk_dns_sockets {
    int udp, tcp, handover;
};
#define VK_DNS_SOCKETS_CLOSED ((struct vk_dns_sockets){-1, -1, -1})

/* Takes them from a standby, or else binds them on all IPv4 addresses. *ret_standby is -1, or the connection to that
 * standby, which serves until vk_dns_sockets_dismiss. The caller closes all. IO, DENIED, TIMEOUT. */
CC_YIELDS CC_MUST_USE int vk_dns_sockets_open(uint16_t port, struct vk_dns_sockets *ret, int *ret_standby,
                                              struct cc_err *err);
/* Tells the standby to exit, and closes the connection. -1 is fine. */
void vk_dns_sockets_dismiss(int *standby);
/* For a standby: offers the sockets to each agent that connects. 0 once one has dismissed it; an agent that ends
 * earlier leaves the standby serving. Otherwise CANCELED. */
CC_YIELDS CC_MUST_USE int vk_dns_sockets_offer(const struct vk_dns_sockets *sockets, struct cc_err *err);
void vk_dns_sockets_close(struct vk_dns_sockets *sockets);

#endif

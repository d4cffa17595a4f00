/* Makes HAProxy hold a plan, by sending it the differences from the last one. For one fiber at a time.
 *
 * If the Secret has paths, the proxy closes the connection after each request with a body, so that no server can
 * take that body for another request. A server may take an hour for its response, or between two chunks, and gets a
 * TCP keepalive every 30 s meanwhile. Instead of 503, a client that is still sending a large body may see a closed
 * connection. While vk-cocoon is down, has no CA or cannot run the proxy for the guest, relayed connections fail
 * too. Once one side has closed a relayed connection, a minute of silence ends the other direction. Clients do not
 * fall back to a name's second address, because the proxy accepts a connection before it contacts the server. */
#ifndef VK_CREDENTIALS_PROXY_H
#define VK_CREDENTIALS_PROXY_H

#include "credentials/issuer.h"
#include "credentials/proxy_process.h"

/* The owner sets the first two fields and zeroes the others. */
struct vk_proxy {
    struct vk_proxy_options options;
    const struct vk_issuer *issuer; /* borrowed; it must have a CA when a plan has a certificate */

    struct vk_proxy_process *process;
    struct vk_proxy_plan loaded;
    struct cc_fiber *sweeper;
};

bool vk_proxy_is_running(const struct vk_proxy *proxy);
/* Starts the proxy if it is stopped. The connections of an address are reset before it gets another ticket, and when it
 * loses its own. Takes the plan's contents. After an error its state is unknown, so the caller must stop it. */
CC_YIELDS CC_MUST_USE int vk_proxy_apply(struct vk_proxy *proxy, struct vk_proxy_plan *take_plan, struct cc_err *err);
/* Why one of the names with a credential has no certificate, or NULL. Borrowed until the next yield. */
const char *vk_proxy_refusal(const struct vk_proxy *proxy, const struct cc_egress *egress);
/* Also resets its connections. A stopped proxy is fine. */
CC_YIELDS void vk_proxy_stop(struct vk_proxy *proxy);

#endif

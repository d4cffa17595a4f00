/* The DNS server to which the firewall redirects guests' queries, over UDP and TCP. It enforces their domain lists and
 * resolves the cluster's Services. */
#ifndef VK_DNS_FORWARDER_H
#define VK_DNS_FORWARDER_H

#include <stdint.h>

#include "aio/loop.h"
#include "base/attributes.h"
#include "base/error.h"
#include "firewall/resolved.h"
#include "kube/event_recorder.h"
#include "network/guest_options.h"

/* A job is a UDP query in progress or a TCP connection. Beyond these limits queries are dropped and connections closed.
 */
#define VK_DNS_GUEST_JOBS_MAX 64
#define VK_DNS_SHARED_JOBS_MAX 192
#define VK_DNS_GUEST_JOBS_RESERVED 2 /* also when other guests have taken all shared jobs */
#define VK_DNS_TCP_QUERY_MS 10000    /* to receive a query and respond to it */

/* All is borrowed and outlives the forwarder. */
struct vk_dns_options {
    struct cc_loop *loop;
    struct vk_firewall *firewall;
    struct cc_event_recorder *events;
    const struct vk_guest_network_options *network;
    const char *host_root; /* the host's "/" for this process; NULL = ours */
    uint16_t port;         /* on every IPv4 address of the host */
};

struct vk_dns;
/* IO or DENIED when the port cannot be bound. */
CC_MUST_USE int vk_dns_start(const struct vk_dns_options *options, struct vk_dns **ret, struct cc_err *err);
/* Cancels the queries in progress and waits for them. NULL is fine. */
CC_YIELDS void vk_dns_free(struct vk_dns *dns);
/* The guest at `source` (host byte order) was bound, or its list changed. Resolves its exact names in the background,
 * because the guest may have their addresses cached. NULL is fine. */
void vk_dns_refresh(struct vk_dns *dns, uint32_t source);
/* The Warning EgressDenied for the guest at `source`, within the limits of its denied queries. NULL is fine. */
void vk_dns_report_denial(struct vk_dns *dns, uint32_t source, const char *message);

#endif

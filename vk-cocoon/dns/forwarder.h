/* The DNS server to which the firewall redirects guests' queries, over UDP and TCP. It enforces their domain lists and
 * resolves the cluster's Services. */
#ifndef VK_DNS_FORWARDER_H
#define VK_DNS_FORWARDER_H

#include <stdint.h>

#include "aio/loop.h"
#include "base/attributes.h"
#include "dns/guests.h"
#include "dns/servers.h"
#include "dns/sockets.h"
#include "kube/event_recorder.h"

/* A job is a UDP query in progress or a TCP connection. Beyond these limits queries are dropped and connections closed.
 */
#define VK_DNS_GUEST_JOBS_MAX 64
#define VK_DNS_SHARED_JOBS_MAX 192
#define VK_DNS_GUEST_JOBS_RESERVED 2 /* also when other guests have taken all shared jobs */
#define VK_DNS_TCP_QUERY_MS 10000    /* to receive a query and respond to it */
#define VK_DNS_DRAIN_MS 1000

/* All is borrowed and outlives the forwarder. */
struct vk_dns_options {
    struct cc_loop *loop;
    struct vk_dns_guests guests;
    struct cc_event_recorder *events; /* may be NULL if no guest has a pod */
    const struct vk_dns_servers *servers;
    struct vk_dns_sockets sockets;
};

struct vk_dns;
struct vk_dns *vk_dns_start(const struct vk_dns_options *options);
/* Reads no further query, and gives those in progress VK_DNS_DRAIN_MS. NULL is fine. */
CC_YIELDS void vk_dns_free(struct vk_dns *dns);
/* The guest at `source` (host byte order) was bound, or its list changed. Resolves its exact names in the background,
 * because the guest may have their addresses cached. NULL is fine. */
void vk_dns_refresh(struct vk_dns *dns, uint32_t source);
/* The Warning EgressDenied for the guest at `source`, within the limits of its denied queries. NULL is fine. */
void vk_dns_report_denial(struct vk_dns *dns, uint32_t source, const char *message);

#endif

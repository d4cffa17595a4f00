/* The agent's DNS server for its guests: the forwarder on the firewall's model, and the standby that replaces it while
 * the agent is down. */
#ifndef VK_DNS_SERVICE_H
#define VK_DNS_SERVICE_H

#include "dns/forwarder.h"
#include "runtime/host_namespaces.h"

/* All is borrowed and outlives the service, but see vk_dns_service_stop. */
struct vk_dns_service_options {
    struct cc_loop *loop;
    struct vk_firewall *firewall;
    struct cc_event_recorder *events;
    const struct vk_guest_network_options *network;
    struct vk_dns_roots roots;
    const struct vk_host_namespaces_options *namespaces; /* NULL = the agent is in no container */
};

struct vk_dns_service;
/* Gets the sockets. The last agent's standby keeps serving them until the first vk_dns_service_update. Errors as
 * vk_dns_sockets_open. */
CC_YIELDS CC_MUST_USE int vk_dns_service_open(const struct vk_dns_service_options *options, struct vk_dns_service **ret,
                                              struct cc_err *err);
/* The firewall knows all guests, and is about to install their rules. NULL is fine, here and below. */
void vk_dns_service_update(struct vk_dns_service *service);
/* Borrowed; NULL unless this process responds to queries. */
struct vk_dns *vk_dns_service_forwarder(const struct vk_dns_service *service);
/* Stops the forwarder. The firewall may then be freed, and its last updates still reach the standby. */
CC_YIELDS void vk_dns_service_stop(struct vk_dns_service *service);
/* After vk_dns_service_stop. The standby takes over, also the queries that have arrived since. */
CC_YIELDS void vk_dns_service_free(struct vk_dns_service *service);

#endif

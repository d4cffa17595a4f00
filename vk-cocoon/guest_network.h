/* Puts the guests' firewall, their DNS forwarder and their credential proxy together. */
#ifndef VK_GUEST_NETWORK_H
#define VK_GUEST_NETWORK_H

#include "credentials/service.h"
#include "dns/service.h"
#include "firewall/firewall.h"
#include "node/node_object.h"
#include "snapshots/peer_nodes.h"

#define VK_DNS_OPEN_RETRY_MS 2000

/* Zeroed storage is closed. It must not move while it is open. */
struct vk_guest_network {
    const char *host_root; /* the host's "/" for this process; borrowed, and set by the caller */
    const struct vk_host_namespaces_options *namespaces; /* likewise; NULL = this process is in them */
    struct vk_firewall *firewall;
    struct vk_dns_service *dns;
    struct vk_dns_service_options dns_options;
    struct cc_fiber *dns_opener; /* after a failure */
    struct vk_credentials *credentials;
    struct vk_peer_nodes *nodes;
    struct vk_node_condition condition; /* for the Node; its strings last until the close */
    bool adds_credentials;              /* for the Node */
};

/* In the mode Off no rule redirects a query, so this names the administrator's servers in COCOON_DNS, unless that is
 * set. Call it before the runtime's environment is copied. namespaces: as above. */
void vk_guest_network_choose_dns(const struct vk_guest_network_options *options,
                                 const struct vk_host_namespaces_options *namespaces);
/* firewall: all options but the nodes and the callbacks. */
CC_YIELDS void vk_guest_network_open(struct vk_guest_network *network, struct cc_loop *loop,
                                     struct vk_peer_nodes *nodes, struct vk_firewall_options firewall);
/* After the provider and the node controller, before the nodes. */
CC_YIELDS void vk_guest_network_close(struct vk_guest_network *network);

#endif

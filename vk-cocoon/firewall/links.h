/* The host's bridges and their ports. fd is a NETLINK_ROUTE socket. A MAC is a 48-bit number. Nothing yields. */
#ifndef VK_FIREWALL_LINKS_H
#define VK_FIREWALL_LINKS_H

#include <net/if.h>

#include "firewall/netlink.h"

struct vk_link {
    int index;
    int bridge;                     /* 0 = it is a bridge itself */
    int peer_index, peer_namespace; /* of a veth whose other end is in another namespace; otherwise -1 */
    uint32_t address;               /* of a bridge, in host byte order; 0 = none */
    char name[IF_NAMESIZE];
    uint32_t mask; /* of the address */
};
struct vk_links {
    struct vk_link *items; /* the caller frees it, also after an error */
    size_t count;
};
CC_MUST_USE int vk_links_list(int fd, struct vk_links *ret, struct cc_err *err);

/* The MAC of the interface `name` in the peer's namespace, or of the peer if name is NULL. *ret 0 = there is none. */
CC_MUST_USE int vk_link_peer_mac(int fd, const struct vk_link *link, const char *name, uint64_t *ret,
                                 struct cc_err *err);
/* True only if a container runtime has named the peer's namespace. run_directory: the host's /run. */
bool vk_link_is_of_container(int fd, const struct vk_link *link, const char *run_directory);
/* Keeps the bridge from learning MACs from link-local frames, which no rule sees. With `filters`, traffic between its
 * ports also passes the IPv4 hooks, if the module br_netfilter is loaded. */
CC_MUST_USE int vk_bridge_configure(int fd, int bridge, bool filters, struct cc_err *err);

#endif

/* Network interfaces, by name. Addresses are IPv4 in network byte order, and 0 means none. A failure sets errno. */
#ifndef CG_NETWORK_LINK_H
#define CG_NETWORK_LINK_H

#include <net/ethernet.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdbool.h>

#define CG_NICS_MAX 16
/* A clone's new NICs appear before the old ones are gone. */
#define CG_LINKS_MAX (2 * CG_NICS_MAX)
#define CG_RESOLVERS_MAX 3

struct cg_address {
    in_addr_t ip, mask, gateway;
};
struct cg_link {
    int index;
    char name[IFNAMSIZ];
    struct ether_addr mac;
};
struct cg_links {
    struct cg_link items[CG_LINKS_MAX];
    size_t count;
};

/* The hypervisor's NICs, in the order in which they appeared. Virtual interfaces are left out. */
struct cg_links cg_links_list(void);
bool cg_link_find(const struct ether_addr *mac, struct cg_link *ret);
bool cg_mac_equal(const struct ether_addr *a, const struct ether_addr *b);

bool cg_link_set_up(const char *name, bool is_up);
bool cg_link_set_mac(const char *name, const struct ether_addr *mac);
bool cg_link_set_mtu(const char *name, int bytes);
/* Addresses and routes stay. */
bool cg_link_rename(const char *name, const char *new_name);
in_addr_t cg_link_ip(const char *name);
/* Replaces or removes the first address, brings the link up and sets its default route. What already matches is not
 * touched. The default route with the lowest metric is used. */
bool cg_link_configure(const char *name, const struct cg_address *address, int metric);

#endif

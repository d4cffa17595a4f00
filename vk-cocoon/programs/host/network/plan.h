/* The network that a node should have. Pure.
 *
 * Guests are on a bridge of their host. Their traffic with guests and pods of other nodes goes through a VXLAN device,
 * with its addresses unchanged, so that policies see the sender. The rest is masqueraded. */
#ifndef CH_NETWORK_PLAN_H
#define CH_NETWORK_PLAN_H

#include "kube/watch_cache.h"
#include "policy/host_table.h"

#define CH_BRIDGE "cocoon-br"
#define CH_TUNNEL "cocoon-vx"
#define CH_TUNNEL_PORT "8474" /* UDP; flannel and Cilium have 8472, and Calico 4789 */
#define CH_TUNNEL_OVERHEAD_BYTES 50
/* Routing tables: to guests and pods, and for guests' replies to nodes, which have the mark. */
#define CH_ROUTES "8474"
#define CH_REPLY_ROUTES "8475"
#define CH_MARK "0x20"

/* Pods, with only their node and address. */
extern const struct cc_kube_resource ch_pod_resource;
/* Whether such a pod has gained, lost or changed its address. Either version may be NULL. */
bool ch_pod_has_moved(const struct cc_object *before, const struct cc_object *after);

/* Strings live in the arena. */
struct ch_plan {
    struct cc_arena arena;
    const struct cc_host_table *table; /* a reference */
    struct cc_address_range guests;
    const struct cc_host_ranges *pod_ranges; /* borrowed */
    int mtu;
    const char *range, *address;
    const char *subnet, *gateway; /* NULL unless the node is a VM host */
    struct cc_strlist peers;      /* the addresses of the other nodes */
    struct cc_strlist pods;       /* the addresses of this node's pods */
    json_t *routes;               /* "DESTINATION table TABLE" -> the address of a peer */
};

/* Fills in all but `table`, `guests`, `pod_ranges` and `mtu`, which the caller has set. self: the node's entry. */
void ch_plan_build(struct ch_plan *plan, const struct cc_host_entry *self, const struct cc_object_list *pods);
/* Gives the node this subnet instead of the table's. False, with no change, if it is outside the guests' range. */
bool ch_plan_keep_subnet(struct ch_plan *plan, const char *subnet);
void ch_plan_done(struct ch_plan *plan);

/* A node accepts only tunnel packets with this identifier and with its own MAC from ch_plan_mac. Both derive from the
 * table's key, which no pod or guest sees. That also stops pods on nodes whose filter is missing or bypassed. */
unsigned ch_plan_tunnel_id(const struct ch_plan *plan);
const char *ch_plan_mac(struct ch_plan *plan, const char *address);

#endif

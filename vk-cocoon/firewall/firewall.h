/* Enforces the guests' network rules with nftables, in the tables `bridge cocoon` and `inet cocoon`.
 *
 * The CLI creates a guest's port and lets the guest run in one call. So a gate closes first, which blocks every new
 * bridge port until it is bound to a guest or known to be something else. Rules and a closed gate outlive the agent.
 *
 * A guest cannot send DHCP replies, router advertisements or VLAN frames, or use an IPv6 address that derives from
 * another's MAC (EUI-64). The agents' ports are closed at the addresses of other hosts' Nodes and bridges, and not
 * at those of further interfaces. With kube-proxy in IPVS mode, the rules see a Service's endpoint, as in its other
 * modes. The rules overwrite the priority (`meta priority`) of a guest's packets, and leave the packet mark and DSCP
 * unchanged. If the host also has a CNI network without a bridge, a guest with enforced rules and no `network`
 * resumes or is cloned on `node.defaultNetwork`, not on its snapshot's. */
#ifndef VK_FIREWALL_FIREWALL_H
#define VK_FIREWALL_FIREWALL_H

#include "aio/loop.h"
#include "firewall/proxied.h"
#include "firewall/resolved.h"
#include "kube/event_recorder.h"
#include "kube/watch_cache.h"
#include "network/guest_options.h"
#include "network/isolation.h"
#include "network/network.h"
#include "obs/metrics.h"
#include "runtime/macos.h"

#define VK_FIREWALL_CHECK_MS 10000 /* how often the host is inspected; the tables are checked each second */

/* Everything is borrowed until the firewall is freed. */
struct vk_firewall_options {
    const struct vk_guest_network_options *settings;
    const struct cc_kube *kube;
    const struct cc_cache *nodes; /* the cocoon Nodes */
    struct vk_runtime runtime;
    struct vk_macos macos;
    struct vk_network network;
    struct cc_event_recorder *events;
    struct cc_metrics *metrics;
    const char *node_ip, *leases_path, *default_network;
    const char *run_directory, *cni_directory;      /* the host's /run and /etc/cni/net.d */
    uint16_t kubelet_port, metrics_port, peer_port; /* taken to be the same on all hosts */
    /* The Node's condition. The strings stay valid until the next call. */
    CC_NO_YIELD void (*on_status)(void *ctx, bool is_ready, const char *reason, const char *message);
    /* All guests are known, and their rules are about to be installed. */
    CC_NO_YIELD void (*on_clients)(void *ctx);
    /* A guest with a domain list has got that address, or another list. */
    CC_NO_YIELD void (*on_names)(void *ctx, uint32_t source);
    /* A connection of the guest at that address has failed the check of its name. */
    CC_NO_YIELD void (*on_denied)(void *ctx, uint32_t source, const char *message);
    vk_proxy_clients_fn on_proxy_clients; /* after each update */
    void *ctx;
};

/* Changes nothing on the host before the port's `start`. A host that lacks something is reported by on_status. */
struct vk_firewall *vk_firewall_new(struct cc_loop *loop, const struct vk_firewall_options *options);
/* After the provider. The rules stay. NULL is fine. */
CC_YIELDS void vk_firewall_free(struct vk_firewall *firewall);
struct vk_isolation vk_firewall_port(struct vk_firewall *firewall);
/* The DNS forwarder listens, or has failed with this error. First call it before the port's `start`. */
void vk_firewall_set_dns(struct vk_firewall *firewall, const struct cc_err *failure);
/* The cache of Nodes has changed. */
void vk_firewall_notice_nodes(struct vk_firewall *firewall);

#endif

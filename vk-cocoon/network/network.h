/* The network port: DHCP leases of cocoon-net, lease release, and probes. Real adapter:
 * network/host_network.h. */
#ifndef VK_NETWORK_NETWORK_H
#define VK_NETWORK_NETWORK_H

#include <stdbool.h>

#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"

struct cc_readiness_probe;
struct vk_network_ops {
    /* Address leased to this MAC right now, "" when there is no unexpired lease. An unreadable or torn file is an
     * error, never "no lease". Does not yield. */
    CC_NO_YIELD int (*lease)(void *ctx, const char *mac, struct cc_arena *arena, const char **ret_ip,
                             struct cc_err *err);
    /* Waits until the leases may have changed since the previous call returned; for one fiber at a time. NULL = they
     * can only be polled. */
    CC_YIELDS int (*await_leases)(void *ctx, struct cc_err *err);
    /* DELETE of one lease over the control socket; absent = success. 5 s of its own. */
    CC_YIELDS int (*release)(void *ctx, const char *mac, struct cc_err *err);
    /* One echo request and its reply from that address, until the scope's deadline. */
    CC_YIELDS int (*ping)(void *ctx, const char *ip, struct cc_err *err);
    /* As vk_is_neighbor. NULL = only a ping counts. */
    CC_NO_YIELD bool (*is_neighbor)(const char *ip, const char *mac);
    CC_YIELDS int (*tcp_connect)(void *ctx, const char *ip, int port, struct cc_err *err);
    /* Connects and looks at the first bytes that the other side sends (one read of up to VK_BANNER_BYTES): PROTOCOL
     * when they do not start so. */
    CC_YIELDS int (*tcp_banner)(void *ctx, const char *ip, int port, const char *start, struct cc_err *err);
    /* As vk_http_probe. */
    CC_YIELDS int (*http_get)(const char *ip, const struct cc_readiness_probe *probe, struct cc_err *err);
    /* As vk_ip_is_local. NULL = the host has no address but that of its Node. */
    CC_NO_YIELD int (*is_local)(const char *ip, bool *ret, struct cc_err *err);
};
#define VK_BANNER_BYTES 16
struct vk_network {
    const struct vk_network_ops *ops;
    void *ctx;
    bool has_leases;  /* false: no lease file configured */
    bool has_release; /* false: VK_COCOON_NET_CONTROL_SOCKET is "none" */
    bool skips_ping;  /* true: no raw socket, so ping succeeds without asking the guest */
};

#endif

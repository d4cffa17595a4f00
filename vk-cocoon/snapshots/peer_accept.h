/* Connections to the peer port until they are authenticated. A guest reaches that port with its host's address, so all
 * that happens here is bounded, and no byte reaches the HTTP parser before the TLS handshake has ended. */
#ifndef VK_SNAPSHOTS_PEER_ACCEPT_H
#define VK_SNAPSHOTS_PEER_ACCEPT_H

#include <stdbool.h>

#include "base/attributes.h"
#include "http/server.h"

#define VK_PEER_HANDSHAKE_MS 5000 /* from the TCP connection to the end of the handshake */
/* Beyond this many unauthenticated connections, the address that has the most loses its oldest. */
#define VK_PEER_PENDING_MAX 128
#define VK_PEER_HANDSHAKES_PER_S 250 /* after a burst of VK_PEER_PENDING_MAX; further ones wait */

/* The port and ctx are borrowed. */
struct vk_peer_accept_options {
    struct cc_http_security tls;
    CC_NO_YIELD bool (*is_node)(void *ctx, const char *address); /* others are disconnected at once */
    void *ctx;
};

struct vk_peer_accept;
struct vk_peer_accept *vk_peer_accept_new(const struct vk_peer_accept_options *options);
/* All connections must have ended. NULL is fine. */
void vk_peer_accept_free(struct vk_peer_accept *acceptor);
/* For cc_http_server_secure. */
struct cc_http_security vk_peer_accept_port(struct vk_peer_accept *acceptor);

#endif

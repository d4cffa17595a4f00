/* This node among its peers: serves its snapshots and fetches theirs. Puts peer_server, peer_client and peer_nodes
 * together. */
#ifndef VK_SNAPSHOTS_PEERS_H
#define VK_SNAPSHOTS_PEERS_H

#include "aio/loop.h"
#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"
#include "kube/client.h"
#include "runtime/runtime.h"
#include "snapshots/peer_fetch.h"
#include "snapshots/prefetch_request.h"

/* The port to other nodes; a simulated cluster has its own. */
struct vk_peer_port {
    /* What `fetch` needs to find the node, in the arena. Any failure: it cannot be asked. */
    CC_YIELDS int (*locate)(void *ctx, const char *node_name, struct cc_arena *arena, const char **ret_location,
                            struct cc_err *err);
    /* vk_peer_client_restore. */
    CC_YIELDS int (*fetch)(void *ctx, const char *location, const struct vk_peer_fetch *wanted, struct cc_arena *arena,
                           const char **ret_directory, struct cc_err *err);
    void *ctx;
    /* vk_peer_client_prefetch; may be NULL. */
    CC_YIELDS int (*prefetch)(void *ctx, const char *node_name, const struct vk_prefetch_request *request,
                              struct cc_err *err);
};

struct vk_peers;
struct vk_peers_options {
    const struct cc_kube *kube;
    struct vk_runtime runtime;
    const char *store_directory;
    int port;                            /* of every peer */
    struct vk_prefetch_handler prefetch; /* zeroed = such requests get 404 */
};
/* Generates this node's key, and watches the nodes from now on. Errors: those of cc_tls_pinned_new. */
CC_MUST_USE int vk_peers_new(struct cc_loop *loop, const struct vk_peers_options *options, struct vk_peers **ret,
                             struct cc_err *err);
/* The fingerprint that this node must publish on its Node; borrowed. */
const char *vk_peers_key(const struct vk_peers *peers);
struct vk_peer_nodes *vk_peers_nodes(const struct vk_peers *peers); /* borrowed */
CC_MUST_USE int vk_peers_listen(struct vk_peers *peers, const char *address, struct cc_err *err);
struct vk_peer_port vk_peers_port(struct vk_peers *peers);
CC_YIELDS void vk_peers_free(struct vk_peers *peers); /* NULL is fine */

#endif

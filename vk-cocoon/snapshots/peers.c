#include "snapshots/peers.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "http/tls_pinned.h"
#include "http/url.h"
#include "snapshots/peer_accept.h"
#include "snapshots/peer_client.h"
#include "snapshots/peer_nodes.h"
#include "snapshots/peer_server.h"

struct vk_peers {
    struct cc_tls_pinned *tls;
    struct vk_peer_nodes *nodes;
    struct vk_peer_client *client;
    struct vk_peer_accept *acceptor;
    struct vk_peer_server *server;
    int port;
};

static CC_NO_YIELD bool is_node(void *ctx, const char *address) {
    const struct vk_peers *peers = ctx;

    return vk_peer_nodes_have_address(peers->nodes, address);
}

static CC_NO_YIELD bool trusts_key(void *ctx, const char *fingerprint) {
    const struct vk_peers *peers = ctx;

    return vk_peer_nodes_have_key(peers->nodes, fingerprint);
}

/* Checked again for each request, because a connection can outlive its Node. */
static CC_NO_YIELD bool allows_request(void *ctx, const struct cc_http_server_request *request) {
    return request->client && trusts_key(ctx, request->client->common_name);
}

int vk_peers_new(struct cc_loop *loop, const struct vk_peers_options *options, struct vk_peers **ret,
                 struct cc_err *err) {
    struct vk_peers *peers = CC_NEW(struct vk_peers);
    int rc = cc_tls_pinned_new(trusts_key, peers, &peers->tls, err);

    if (rc != 0) {
        free(peers);
        return cc_err_wrap(err, "generate the key for transfers between nodes"), rc;
    }
    peers->port = options->port;
    peers->nodes = vk_peer_nodes_new(loop, options->kube);
    peers->client = vk_peer_client_new(loop, cc_tls_pinned_pair(peers->tls));
    peers->acceptor = vk_peer_accept_new(
        &(struct vk_peer_accept_options){.tls = cc_tls_pinned_port(peers->tls), .is_node = is_node, .ctx = peers});
    struct vk_peer_server_options server = {
        .runtime = options->runtime,
        .store_directory = options->store_directory,
        .security = vk_peer_accept_port(peers->acceptor),
        .allows = allows_request,
        .prefetch = options->prefetch,
        .ctx = peers,
    };
    peers->server = vk_peer_server_new(loop, &server);
    *ret = peers;
    return 0;
}

const char *vk_peers_key(const struct vk_peers *peers) {
    return cc_tls_pinned_fingerprint(peers->tls);
}

struct vk_peer_nodes *vk_peers_nodes(const struct vk_peers *peers) {
    return peers->nodes;
}

int vk_peers_listen(struct vk_peers *peers, const char *address, struct cc_err *err) {
    return vk_peer_server_listen(peers->server, address, err);
}

static int address_request(const struct vk_peers *peers, const char *node_name, struct cc_arena *arena,
                           struct vk_peer_request *request, struct cc_err *err) {
    struct vk_peer_node node;
    int rc = vk_peer_nodes_find(peers->nodes, node_name, arena, &node, err);

    if (rc != 0)
        return rc;
    request->server_key = node.key;
    request->base_url = cc_arena_printf(arena, "https://%s", cc_url_host_port(node.address, peers->port, arena));
    return 0;
}

/* The location is the node's name: its key may change while the transfer waits for its turn. */
static CC_NO_YIELD int locate(void *ctx, const char *node_name, struct cc_arena *arena, const char **ret_location,
                              struct cc_err *err) {
    *ret_location = cc_arena_strdup(arena, node_name);
    return address_request(ctx, node_name, arena, &(struct vk_peer_request){0}, err);
}

static int fetch(void *ctx, const char *location, const struct vk_peer_fetch *wanted, struct cc_arena *arena,
                 const char **ret_directory, struct cc_err *err) {
    const struct vk_peers *peers = ctx;
    struct vk_peer_request request = {.fetch = *wanted};
    int rc = address_request(peers, location, arena, &request, err);

    return rc != 0 ? rc : vk_peer_client_restore(peers->client, &request, arena, ret_directory, err);
}

static int prefetch(void *ctx, const char *node_name, const struct vk_prefetch_request *request, struct cc_err *err) {
    const struct vk_peers *peers = ctx;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_peer_request peer = {0};
    int rc = address_request(peers, node_name, &arena, &peer, err);

    return rc != 0 ? rc : vk_peer_client_prefetch(peers->client, &peer, request, err);
}

struct vk_peer_port vk_peers_port(struct vk_peers *peers) {
    return (struct vk_peer_port){.locate = locate, .fetch = fetch, .prefetch = prefetch, .ctx = peers};
}

void vk_peers_free(struct vk_peers *peers) {
    if (!peers)
        return;
    vk_peer_server_free(peers->server);
    vk_peer_accept_free(peers->acceptor);
    vk_peer_client_free(peers->client);
    vk_peer_nodes_free(peers->nodes);
    cc_tls_pinned_free(peers->tls);
    free(peers);
}

/* The other cocoon nodes, watched: who may fetch snapshots from us, and where to fetch from. */
#ifndef VK_SNAPSHOTS_PEER_NODES_H
#define VK_SNAPSHOTS_PEER_NODES_H

#include <stdbool.h>

#include "aio/loop.h"
#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"
#include "kube/client.h"

struct vk_peer_nodes;
struct vk_peer_nodes *vk_peer_nodes_new(struct cc_loop *loop, const struct cc_kube *kube);
CC_YIELDS void vk_peer_nodes_free(struct vk_peer_nodes *nodes);                /* NULL is fine */
const struct cc_cache *vk_peer_nodes_cache(const struct vk_peer_nodes *nodes); /* borrowed */
/* fn is called when a Node comes, goes or changes an address. NULL ends that. */
void vk_peer_nodes_on_addresses(struct vk_peer_nodes *nodes, CC_NO_YIELD void (*fn)(void *ctx), void *ctx);

/* Whether a Node with the cocoon role label has that InternalIP, or publishes that key. Both are false until the first
 * list. */
bool vk_peer_nodes_have_address(const struct vk_peer_nodes *nodes, const char *address);
bool vk_peer_nodes_have_key(const struct vk_peer_nodes *nodes, const char *fingerprint);

struct vk_peer_node {
    const char *address; /* the first InternalIP */
    const char *key;     /* a fingerprint */
};
/* The strings are in the arena. NOT_FOUND: no such cocoon node, or it has no address; INVALID: its key is missing or
 * malformed; UNAVAILABLE: not known yet. */
CC_MUST_USE int vk_peer_nodes_find(const struct vk_peer_nodes *nodes, const char *node_name, struct cc_arena *arena,
                                   struct vk_peer_node *ret, struct cc_err *err);

/* Whether two textual addresses are the same; ::ffff:a.b.c.d is a.b.c.d. Pure. */
bool vk_same_address(const char *a, const char *b);

#endif

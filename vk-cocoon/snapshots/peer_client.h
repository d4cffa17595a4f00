/* Fetches the raw files of a snapshot from the node that pushed it into a staging directory that a VM can be cloned
 * from. The registry is the trust anchor, never the peer. */
#ifndef VK_SNAPSHOTS_PEER_CLIENT_H
#define VK_SNAPSHOTS_PEER_CLIENT_H

#include <stddef.h>
#include <stdint.h>

#include "aio/loop.h"
#include "base/arena.h"
#include "base/attributes.h"
#include "base/error.h"
#include "http/tls_server.h"
#include "snapshots/peer_fetch.h"
#include "snapshots/prefetch_request.h"

#define VK_PEER_STREAMS_AT_ONCE 16 /* of a restore, over all files */
#define VK_PEER_BUFFER_BYTES ((size_t)1024 * 1024)
#define VK_PEER_HEAD_MS 13000 /* 3 s to connect, 10 s to the head of the answer */
#define VK_PEER_STALL_MS 30000

struct vk_peer_client;
/* pair: this node's, borrowed until the client is freed. */
struct vk_peer_client *vk_peer_client_new(struct cc_loop *loop, const struct cc_tls_pair *pair);
void vk_peer_client_free(struct vk_peer_client *client); /* NULL is fine */

struct vk_peer_request {
    const char *base_url;   /* "https://10.0.0.1:12501" */
    const char *server_key; /* the fingerprint that an https server must have; NULL for http */
    struct vk_peer_fetch fetch;
};
/* The directory has snapshot.json, written last, and is the caller's to remove; *ret_directory in the arena. Any error
 * leaves nothing behind. */
CC_YIELDS CC_MUST_USE int vk_peer_client_restore(struct vk_peer_client *client, const struct vk_peer_request *request,
                                                 struct cc_arena *arena, const char **ret_directory,
                                                 struct cc_err *err);
/* Waits for the peer's download, within the caller's deadline. Uses base_url and server_key of `peer`. */
CC_YIELDS CC_MUST_USE int vk_peer_client_prefetch(struct vk_peer_client *client, const struct vk_peer_request *peer,
                                                  const struct vk_prefetch_request *request, struct cc_err *err);

/* Writes at the offset, leaving out whole buffers' worth of MiBs that are zero: the file must have holes there. Blocks.
 * For tests too. */
CC_MUST_USE int vk_write_sparse(int fd, int64_t offset, const char *bytes, size_t count, struct cc_err *err);
/* "<vm name>-", characters outside A-Za-z0-9-. as '_'; in the arena. */
const char *vk_staging_prefix(const char *vm_name, struct cc_arena *arena);

#endif

/* What a node asks of the peer that pushed a snapshot. Everything is borrowed. */
#ifndef VK_SNAPSHOTS_PEER_FETCH_H
#define VK_SNAPSHOTS_PEER_FETCH_H

#include "oci/snapshot_config.h"

struct vk_peer_fetch {
    const char *vm_name;
    const struct cc_snapshot_config *config; /* of the registry */
    const char *staging_root;                /* absolute; made 0750 */
    /* Called when the files have arrived; its error fails the transfer. With it, only the files that the config lists
     * are fetched. NULL for the formats v1 and v2, whose digests are those of an archive and not of its files. */
    CC_YIELDS int (*verify)(void *ctx, const char *directory, struct cc_err *err);
    void *verify_ctx;
};

#endif

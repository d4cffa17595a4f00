/* The keys of snapshots in the API server. They are created and read, never changed or deleted. Nothing is cached, so a
 * key that is returned has just been seen in the cluster's storage.
 *
 * Copies on hosts are not encrypted, and `node.snapshotOwnerCheck=false` lets other namespaces clone them. A resume
 * from another node needs the key too. The pages of a plain golden snapshot that a clone has not changed stay in
 * their plain packs. */
#ifndef VK_SNAPSHOTS_KEYS_H
#define VK_SNAPSHOTS_KEYS_H

#include "kube/client.h"
#include "meta/encryption_mode.h"
#include "oci/encryption.h"

/* All borrowed. */
struct vk_keys {
    enum cc_encryption_mode mode;
    const struct cc_kube *kube;
    const char *namespace; /* of the Secrets and ConfigMaps */
};

/* Errors of all: PROTOCOL for a missing or wrong key, CANCELED, or else UNAVAILABLE. */

/* Suits a cc_key_source, whose ctx is the vk_keys. */
CC_YIELDS CC_MUST_USE int vk_keys_get(void *keys, const char *name, struct cc_snapshot_key *ret, struct cc_err *err);
/* The same, but a key that is being deleted counts as missing. */
CC_YIELDS CC_MUST_USE int vk_keys_get_durable(const struct vk_keys *keys, const char *name, struct cc_snapshot_key *ret,
                                              struct cc_err *err);
/* The durable key for new snapshots of a namespace. Creates one if the namespace has no ConfigMap. */
CC_YIELDS CC_MUST_USE int vk_keys_current(const struct vk_keys *keys, const char *namespace,
                                          struct cc_snapshot_key *ret, struct cc_err *err);

#endif

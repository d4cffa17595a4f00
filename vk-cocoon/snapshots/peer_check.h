/* Verifies the files that a peer has sent against the page map of a v3 manifest. That needs no pack. */
#ifndef VK_SNAPSHOTS_PEER_CHECK_H
#define VK_SNAPSHOTS_PEER_CHECK_H

#include "oci/page_fetch.h"
#include "oci/snapshot_config.h"

/* The caller sets the first two fields, which are borrowed, and calls vk_peer_check_done in any case. */
struct vk_peer_check {
    struct cc_page_source source;
    const struct cc_snapshot_config *config;
    struct cc_page_table *table;
    struct cc_descriptor map; /* borrowed from the manifest */
};

/* Reads the manifest's list of packs, without a request. PROTOCOL, LIMIT, IO. */
CC_MUST_USE int vk_peer_check_open(struct vk_peer_check *check, const struct cc_manifest *manifest, struct cc_err *err);
/* Whether this node's cache has at least half of the packs, by size. */
CC_YIELDS bool vk_peer_check_is_mostly_cached(const struct vk_peer_check *check);
/* Downloads the map. With a cache it also downloads the indexes, so that the verification leaves page tags for the next
 * push; a damaged index is no error. */
CC_YIELDS CC_MUST_USE int vk_peer_check_load(struct vk_peer_check *check, struct cc_err *err);
/* After vk_peer_check_load; check is a struct vk_peer_check. PROTOCOL unless the directory has exactly the snapshot's
 * files, with their sizes and every byte of their content. */
CC_YIELDS CC_MUST_USE int vk_peer_check_files(void *check, const char *directory, struct cc_err *err);
void vk_peer_check_done(struct vk_peer_check *check);

#endif

/* Packs and indexes that this host has pushed or pulled, kept on its disk so that a pull fetches only what is missing.
 * It is never the only copy of anything: every failure here is a miss. It also holds the packs' page tags
 * (oci/page_tags.h). */
#ifndef CC_OCI_PACK_CACHE_H
#define CC_OCI_PACK_CACHE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/attributes.h"

/* Packs are guest memory, which must not stay for long on a host that the guest has left. */
#define CC_PACK_CACHE_UNUSED_S_MAX INT64_C(86400)
/* By default a kubelet evicts pods when less than 15 % of its disk is free. */
#define CC_PACK_CACHE_FREE_PERCENT 20

/* Zeroed: there is no cache. */
struct cc_pack_cache {
    const char *directory; /* borrowed; 0700, on the spool's file system; made on first use */
    int64_t bytes_max;
    int64_t free_percent_min; /* of the file system; 0 = CC_PACK_CACHE_FREE_PERCENT */
};

static inline bool cc_pack_cache_is_on(const struct cc_pack_cache *cache) {
    return cache->directory && cache->bytes_max > 0;
}

/* origin: the repository that the blob was first pushed to. */

/* A descriptor of the blob, whose size and digest were checked; the caller's. -1 when it is absent. */
CC_YIELDS int cc_pack_cache_open(const struct cc_pack_cache *cache, const char *origin, const char *digest,
                                 int64_t bytes);
/* The same without the check, for a reader that verifies each page, and calls cc_pack_cache_remove if one is wrong. */
CC_YIELDS int cc_pack_cache_open_unchecked(const struct cc_pack_cache *cache, const char *origin, const char *digest);
CC_YIELDS void cc_pack_cache_remove(const struct cc_pack_cache *cache, const char *origin, const char *digest);
/* Gives a name in the cache to the file of cc_scratch_open, which must not change any more. */
CC_YIELDS void cc_pack_cache_put(const struct cc_pack_cache *cache, const char *origin, const char *digest, int fd);
/* The caller's descriptor of a pack's page tags, for reading and writing; an absent file is created. -1 without a
 * cache. Blocks: for the worker pool. */
int cc_pack_cache_open_tags(const struct cc_pack_cache *cache, const char *origin, const char *index_digest);
/* Makes the file of cc_scratch_open the page tags of a new pack. */
CC_YIELDS void cc_pack_cache_put_tags(const struct cc_pack_cache *cache, const char *origin, const char *index_digest,
                                      int fd);
/* Removes what was not used for CC_PACK_CACHE_UNUSED_S_MAX, then the least recently used blobs until the cache is
 * within both of its limits. Page tags stay while they take at most a quarter of bytes_max, however full the disk is.
 */
CC_YIELDS void cc_pack_cache_trim(const struct cc_pack_cache *cache);
/* How many bytes the cache can hold now, those that it has included. */
CC_YIELDS int64_t cc_pack_cache_capacity(const struct cc_pack_cache *cache);
/* Removes the blobs and page tags of that origin; NULL = all. */
CC_YIELDS void cc_pack_cache_forget(const struct cc_pack_cache *cache, const char *origin);

#endif

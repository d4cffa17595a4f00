/* Brings the packs of a table to the local disk, from the cache or the registry, a few ahead of their first use. A pack
 * can be read while it is still arriving: its pages are checked against its index. */
#ifndef CC_OCI_PACK_DOWNLOADS_H
#define CC_OCI_PACK_DOWNLOADS_H

#include "oci/page_fetch.h"

struct cc_pack_downloads;
/* Both are borrowed, and the table has its map. */
struct cc_pack_downloads *cc_pack_downloads_new(const struct cc_page_source *source, const struct cc_page_table *table);
/* Cancels what is under way. NULL is fine. */
CC_YIELDS void cc_pack_downloads_free(struct cc_pack_downloads *downloads);
/* Waits until the first `bytes` of the pack are in *ret_fd, which is borrowed until the pack is released. Fails only
 * when those bytes will not arrive. */
CC_YIELDS CC_MUST_USE int cc_pack_downloads_await(struct cc_pack_downloads *downloads, uint32_t pack, int64_t bytes,
                                                  int *ret_fd, struct cc_err *err);
/* Reports that pages from `fd` were unreadable or wrong. True if that is the cache's copy: the pack then comes from the
 * registry, and the caller awaits it again. Calls must not overlap. */
CC_YIELDS bool cc_pack_downloads_reject(struct cc_pack_downloads *downloads, uint32_t pack, int fd);
/* Reports that all pages of the frame are intact, and that so many of the pack's live pages are no longer needed. The
 * last of them releases the pack. */
CC_YIELDS void cc_pack_downloads_consume(struct cc_pack_downloads *downloads, uint32_t pack, uint32_t frame,
                                         uint32_t pages);
/* True if every frame of the pack came from the registry, and was reported intact. */
bool cc_pack_downloads_is_verified(const struct cc_pack_downloads *downloads, uint32_t pack);

#endif

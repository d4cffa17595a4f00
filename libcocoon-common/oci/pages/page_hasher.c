#include "oci/page_hasher.h"

#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/file.h"
#include "oci/page_tags.h"
#include "oci/scratch.h"

struct cc_page_hasher {
    const struct cc_page_table *base;
    const struct cc_pack_cache *cache;
    struct cc_pack packs[]; /* a copy, because the base's array moves when it grows */
};

/* Where the base has the page at the same position. */
struct place {
    const struct cc_pack *pack; /* NULL = nowhere */
    uint32_t slot;
    bool has_hash;
};

struct cc_page_hasher *cc_page_hasher_new(const struct cc_page_table *base, const struct cc_pack_cache *cache) {
    struct cc_page_hasher *hasher = cc_xmalloc(sizeof *hasher + base->pack_count * sizeof *base->packs);
    hasher->base = base;
    hasher->cache = cache;
    for (uint32_t i = 0; i < base->pack_count; i++)
        hasher->packs[i] = base->packs[i];
    return hasher;
}

/* Skips, by bisection, all but a few of the extents that end before the page. */
static void skip_extents(int map, struct cc_paged_file *file, uint32_t page) {
    for (uint32_t span = file->extent_count; span > CC_EXTENTS_BUFFERED / 2;) {
        uint32_t half = span / 2;
        int64_t middle = file->extents_at + (int64_t)(half * CC_MAP_EXTENT_BYTES);
        uint8_t record[CC_MAP_EXTENT_BYTES];
        if (cc_scratch_read(map, middle, record, sizeof record, NULL) == 0 && cc_extent_parse(record).page <= page) {
            file->extents_at = middle;
            file->extent_count -= half;
        }
        span -= half;
    }
}

static void find_places(const struct cc_page_hasher *hasher, const struct cc_page_batch *batch, struct place *places) {
    const struct cc_paged_file *file = cc_page_table_file(hasher->base, batch->file);
    struct cc_extent_reader extents;
    struct cc_extent extent = {0};
    if (!file || batch->count == 0)
        return;
    struct cc_paged_file rest = *file;
    skip_extents(hasher->base->map, &rest, batch->numbers[0]);
    cc_extents_begin(&extents, hasher->base->map, &rest);
    for (uint32_t i = 0; i < batch->count; i++) {
        uint32_t page = batch->numbers[i];
        while (page >= extent.page + extent.count)
            if (extents.left == 0 || cc_extents_next(&extents, &extent, NULL) != 0)
                return;
        if (page >= extent.page) {
            places[i].pack = &hasher->packs[extent.pack];
            places[i].slot = extent.slot + page - extent.page;
        }
    }
}

/* Takes page `first` together with the later pages in nearby slots of its pack, so that scattered changes cost one read
 * of each pack's tags. Does nothing if the pack's index is unreadable. */
static void hash_with_tags(const struct cc_page_hasher *hasher, struct cc_page_batch *batch, struct place *places,
                           uint32_t first) {
    const struct cc_pack *pack = places[first].pack;
    uint8_t known[CC_FRAME_PAGES * CC_SHA256_BYTES], found[CC_FRAME_PAGES][CC_SHA256_BYTES];
    struct cc_tagged_slots slots = {.pack_key = &pack->key, .first = places[first].slot, .hashes = known};
    for (uint32_t i = first; i < batch->count; i++) {
        uint32_t at = places[i].slot - slots.first;
        if (places[i].pack == pack && !places[i].has_hash && at < CC_FRAME_PAGES) {
            slots.pages[at] = batch->pages + i * CC_PAGE_BYTES;
            slots.count = MAX(slots.count, at + 1);
        }
    }
    if (cc_scratch_read(hasher->base->indexes, pack->index_at + cc_index_hash_offset(slots.first), known,
                        (size_t)slots.count * CC_SHA256_BYTES, NULL) != 0)
        return;
    slots.fd = cc_pack_cache_open_tags(hasher->cache, pack->origin, pack->index_digest);
    batch->hashed += cc_page_tags_hash(&slots, found);
    cc_fd_close(slots.fd);
    for (uint32_t at = 0; at < slots.count; at++) {
        if (!slots.pages[at])
            continue;
        size_t i = (size_t)(slots.pages[at] - batch->pages) / CC_PAGE_BYTES;
        memcpy(batch->hashes[i], found[at], CC_SHA256_BYTES);
        places[i].has_hash = true;
    }
}

void cc_page_hasher_run(const struct cc_page_hasher *hasher, struct cc_page_batch *batch) {
    struct place places[CC_FRAME_PAGES] = {0};
    uint32_t unread = 0;
    batch->hashed = 0;
    for (uint32_t i = 0; i < batch->count; i++) {
        places[i].has_hash = batch->is_unread[i];
        unread += batch->is_unread[i];
    }
    if (hasher && unread < batch->count) {
        find_places(hasher, batch, places);
        for (uint32_t i = 0; i < batch->count; i++)
            if (places[i].pack && !places[i].has_hash)
                hash_with_tags(hasher, batch, places, i);
    }
    for (uint32_t i = 0, run; i < batch->count; i += run + 1) {
        for (run = 0; i + run < batch->count && !places[i + run].has_hash;)
            run++;
        if (run > 0)
            cc_sha256_of_each(batch->pages + i * CC_PAGE_BYTES, CC_PAGE_BYTES, run, batch->hashes[i]);
        batch->hashed += run;
    }
}

void cc_page_hasher_find_reusable(const struct cc_page_hasher *hasher, struct cc_page_batch *batch) {
    struct place places[CC_FRAME_PAGES] = {0};
    if (hasher)
        find_places(hasher, batch, places);
    for (uint32_t i = 0, run; i < batch->count; i += run) {
        const struct cc_pack *pack = places[i].pack;
        for (run = 1; i + run < batch->count && places[i + run].pack == pack &&
                      (!pack || places[i + run].slot == places[i].slot + run);)
            run++;
        size_t bytes = (size_t)run * CC_SHA256_BYTES;
        if (!pack || !pack->is_usable ||
            cc_scratch_read(hasher->base->indexes, pack->index_at + cc_index_hash_offset(places[i].slot),
                            batch->hashes + i, bytes, NULL) != 0)
            memset(batch->hashes + i, 0, bytes);
    }
}

/* Pages are compressed with zstd 1. Packs have about 16 MiB, and twice as much after every 256 packs, or every 16
 * where a manifest may have only 500 layers. Once a snapshot has 64 MiB, its further packs have at least that much,
 * unless uploads are limited.
 *
 * A page that changes stays in its old pack as dead data. When a base stores more than 130 % of its live bytes, the
 * push leaves out the packs with the smallest live share until 115 % remain, and so uploads their live pages again.
 * It also leaves out the smallest generations, so that at most 16 remain. If the result would still exceed 140 %, a
 * second pass over the export repacks at once. The hibernate of a move or an eviction leaves both repacks for dead
 * data to the next push.
 *
 * If the packs exceed the registry's layer limit, a further pass merges the smallest into full ones, until three
 * quarters of the limit remain. A snapshot whose pages do not fit into full packs is pushed as v2, and gets no base.
 *
 * Live bytes are an estimate: a page counts as an equal share of its frame. */
#include "oci/repack.h"

#include "base/alloc.h"

/* The live bytes of a pack that is given up return in a new one. */
static bool exceeds(const struct cc_page_table *table, int64_t percent) {
    int64_t stored = 0, live = 0;
    for (uint32_t i = 0; i < table->pack_count; i++) {
        const struct cc_pack *pack = &table->packs[i];
        live += pack->live_bytes;
        stored += pack->is_usable && pack->live_pages > 0 ? cc_pack_stored_bytes(pack) : pack->live_bytes;
    }
    return stored * 100 > live * percent;
}

bool cc_repack_is_overdue(const struct cc_page_table *table) {
    return exceeds(table, CC_REPACK_PERCENT_MAX);
}

static uint32_t drop_emptiest(struct cc_page_table *table) {
    uint32_t dropped = 0;
    while (exceeds(table, CC_REPACK_PERCENT_GOAL)) {
        struct cc_pack *worst = NULL;
        for (struct cc_pack *pack = table->packs; pack < table->packs + table->pack_count; pack++)
            if (pack->is_usable && (!worst || pack->live_bytes * cc_pack_stored_bytes(worst) <
                                                  worst->live_bytes * cc_pack_stored_bytes(pack)))
                worst = pack;
        if (!worst)
            break;
        worst->is_usable = false;
        dropped++;
    }
    return dropped;
}

struct generation {
    uint32_t number;
    int64_t live_bytes;
};

static int by_size(const void *a, const void *b) {
    const struct generation *x = a, *y = b;
    if (x->live_bytes != y->live_bytes)
        return x->live_bytes < y->live_bytes ? -1 : 1;
    return (x->number > y->number) - (x->number < y->number);
}

uint32_t cc_repack_free_generations(struct cc_page_table *table, uint32_t needed) {
    if (table->pack_count == 0)
        return 0;
    struct generation *all = cc_xcalloc((size_t)table->pack_count + 1, sizeof *all);
    struct cc_pack *end = table->packs + table->pack_count;
    size_t count = 0;
    uint32_t dropped = 0;
    for (const struct cc_pack *pack = table->packs; pack < end; pack++) {
        size_t i = 0;
        if (!pack->is_usable)
            continue;
        while (i < count && all[i].number != pack->generation)
            i++;
        count += i == count;
        all[i].number = pack->generation;
        all[i].live_bytes += pack->live_bytes;
    }
    qsort(all, count, sizeof *all, by_size);
    /* Half at once, so that most pushes merge nothing. */
    for (size_t i = 0; count + needed > CC_GENERATIONS_MAX && count - i > CC_GENERATIONS_MAX / 2; i++) {
        for (struct cc_pack *pack = table->packs; pack < end; pack++) {
            bool goes = pack->is_usable && pack->generation == all[i].number;
            pack->is_usable = pack->is_usable && !goes;
            dropped += goes;
        }
    }
    free(all);
    return dropped;
}

uint32_t cc_repack_choose(struct cc_page_table *table) {
    if (table->pack_count == 0)
        return 0;
    uint32_t dropped = exceeds(table, CC_REPACK_PERCENT_START) ? drop_emptiest(table) : 0;
    return dropped + cc_repack_free_generations(table, 1);
}

/* A pack and its index are two layers, and the map is one. */
uint32_t cc_repack_packs_max(uint32_t limit) {
    return limit > 0 && (limit - 1) / 2 < CC_PACKS_MAX ? (limit - 1) / 2 : CC_PACKS_MAX;
}

/* The free quarter lets the next pushes add packs without merging again. */
uint32_t cc_repack_merge(struct cc_page_table *table, uint32_t packs_max) {
    const uint32_t full = CC_PACK_PAGES_MAX;
    for (uint32_t merged = 0;; merged++) {
        struct cc_pack *smallest = NULL;
        uint64_t kept = 0, moved_pages = 0;
        for (uint32_t i = 0; i < table->pack_count; i++) {
            struct cc_pack *pack = &table->packs[i];
            kept += pack->is_usable;
            moved_pages += pack->is_usable ? 0 : pack->live_pages;
            if (pack->is_usable && pack->live_pages < (smallest ? smallest->live_pages : full))
                smallest = pack;
        }
        if (!smallest || kept + (moved_pages + full - 1) / full <= packs_max * 3 / 4)
            return merged;
        smallest->is_usable = false;
    }
}

#include "oci/layer_limit.h"

#include "base/text.h"

#define RESERVED_LAYERS 64 /* one for each file that follows the large ones */

uint32_t cc_layer_limit_of(const struct cc_registry *registry) {
    return registry->ops->layer_limit ? registry->ops->layer_limit(registry->ctx) : 0;
}

/* No error code means "too many layers". ECR returns 405. */
bool cc_layer_limit_explains(const struct cc_err *refusal, const char *manifest, size_t count) {
    struct cc_manifest *parsed cc_cleanup(cc_manifest_free_p) = NULL;
    if (refusal->status != 405 && refusal->status != CC_REGISTRY_TOO_LARGE &&
        !cc_text_equal(refusal->reason, "MANIFEST_INVALID"))
        return false;
    return cc_manifest_parse(manifest, count, &parsed, NULL) == 0 && parsed->layer_count > CC_LAYER_LIMIT_ECR;
}

int64_t cc_layer_limit_chunk_bytes(uint32_t limit, size_t used, int64_t file_bytes, int64_t chunk_bytes) {
    int64_t chunks = ((int64_t)limit - RESERVED_LAYERS - (int64_t)used) / 2;
    int64_t needed = chunks > 1 ? (file_bytes - 1) / chunks + 1 : file_bytes;
    return limit > 0 && needed > chunk_bytes ? needed : chunk_bytes;
}

/* A pack and its index are two layers, and the map is one. */
uint32_t cc_layer_limit_packs(uint32_t limit) {
    return limit > 0 && (limit - 1) / 2 < CC_PACKS_MAX ? (limit - 1) / 2 : CC_PACKS_MAX;
}

/* The free quarter lets the next pushes add packs without merging again. */
uint32_t cc_layer_limit_merge_packs(struct cc_page_table *table, uint32_t packs_max) {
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

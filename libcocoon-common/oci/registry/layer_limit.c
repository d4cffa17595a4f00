#include "oci/layer_limit.h"

#include "base/text.h"
#include "oci/manifest.h"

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

/* The manifest or index of a container image. */
#include "fuzz/fuzz.h"
#include "images/manifest.h"
#include "oci/image_merge.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_image_manifest manifest;
    int64_t bytes = 0;

    if (vk_image_manifest_parse((const char *)data, size, &arena, &manifest, NULL) != 0)
        return 0;
    fuzz_require(manifest.child ? cc_digest_is_valid(manifest.child) : manifest.blob_count > 0);
    for (size_t i = 0; i < manifest.blob_count; i++) {
        fuzz_require(cc_digest_is_valid(manifest.blobs[i].digest) && manifest.blobs[i].bytes >= 0);
        bytes += manifest.blobs[i].bytes;
    }
    fuzz_require(bytes == manifest.bytes && bytes <= CC_MERGE_BYTES_MAX &&
                 manifest.blob_count <= CC_MERGE_LAYERS_MAX + 1);
    return 0;
}

/* Any bytes are refused as the image's fault, or give a normalized tar that merges to itself.
 * Input: a line with the config, then a layer. */
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "fuzz/fuzz.h"
#include "support/image/fixture.h"

enum { BLOCK_BYTES = 512, CHECKSUM_OFFSET = 148, CHECKSUM_BYTES = 8, MAGIC_OFFSET = 257 };

/* Or hardly any changed header would be parsed. */
static void repair_checksum(char *block) {
    if (memcmp(block + MAGIC_OFFSET, "ustar", 5) != 0)
        return;
    memset(block + CHECKSUM_OFFSET, ' ', CHECKSUM_BYTES);
    unsigned sum = 0;
    for (size_t i = 0; i < BLOCK_BYTES; i++)
        sum += (uint8_t)block[i];
    snprintf(block + CHECKSUM_OFFSET, CHECKSUM_BYTES, "%06o", sum & 0777777);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *config cc_cleanup(cc_free_p) = fuzz_line(&input);
    char *layer cc_cleanup(cc_free_p) = fuzz_rest(&input, &size);
    for (size_t at = 0; at + BLOCK_BYTES <= size; at += BLOCK_BYTES)
        repair_checksum(layer + at);
    struct image_fixture fixture cc_cleanup(image_fixture_done);
    image_fixture_init(&fixture, config, "d/f:lower l>d");
    fixture.image.layers[fixture.image.layer_count++] = image_fixture_blob(&fixture, layer, size);
    fixture.limits.bytes = 1 << 20;
    fixture.limits.steps = 100000;
    int rc = image_fixture_merge(&fixture);
    fuzz_require_error(rc, &fixture.err);
    fuzz_require(rc != CC_IO);
    return 0;
}

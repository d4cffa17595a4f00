/* Any sequence of entries is refused as the image's fault, or gives a normalized tar that merges to itself.
 * Input: a script of support/image/fixture.h. */
#include "base/alloc.h"
#include "fuzz/fuzz.h"
#include "support/image/fixture.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *script cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct image_fixture fixture cc_cleanup(image_fixture_done);
    image_fixture_init(&fixture, "{}", script);
    fixture.limits.steps = 100000;
    int rc = image_fixture_merge(&fixture);
    fuzz_require_error(rc, &fixture.err);
    fuzz_require(rc != CC_IO);
    return 0;
}

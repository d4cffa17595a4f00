/* Any bundle gets the egress CA once, and keeps its other roots. */
#include <string.h>

#include "fuzz/fuzz.h"
#include "process/trust.h"

#define FIRST CG_TRUST_BEGIN "first\n" CG_TRUST_END
#define SECOND CG_TRUST_BEGIN "second\n" CG_TRUST_END

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *bundle CG_AUTO_FREE = fuzz_rest(&input, NULL);
    char *first CG_AUTO_FREE = cg_trust_merge(bundle, FIRST);
    char *second CG_AUTO_FREE = cg_trust_merge(first, SECOND);
    char *again CG_AUTO_FREE = cg_trust_merge(second, FIRST);

    fuzz_require(cg_after(second, SECOND) || strstr(second, "\n" SECOND));
    fuzz_require(cg_equal(first, again));
    fuzz_require(strstr(bundle, "# BEGIN") || cg_after(first, bundle));
    return 0;
}

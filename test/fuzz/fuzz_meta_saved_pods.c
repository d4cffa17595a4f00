/* Whatever a Node's list of saved pods was, it has a pod that is added, and is bounded then. */
#include <string.h>

#include "base/alloc.h"
#include "fuzz/fuzz.h"
#include "meta/saved_pods.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *list = cc_saved_pods_add(text, "new", "ns", &arena);

    fuzz_require(cc_saved_pods_have(list, "new") && !cc_saved_pods_have(list, ""));
    fuzz_require(cc_saved_pods_have_in(list, "new", "ns") && !cc_saved_pods_have_in(list, "new", "n"));
    fuzz_require(cc_saved_pods_have(text, "a") || !cc_saved_pods_have_in(text, "a", "ns"));
    fuzz_require(strlen(list) < (size_t)CC_SAVED_PODS_MAX * (CC_SAVED_POD_BYTES_MAX + 1));
    fuzz_require(cc_saved_pods_have(text, "a") || !cc_saved_pods_have(list, "a"));
    return 0;
}

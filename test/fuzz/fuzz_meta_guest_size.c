/* The size annotation of a pod or manifest: what is accepted is within the limits, and survives a round trip. */
#include "base/alloc.h"
#include "fuzz/fuzz.h"
#include "meta/guest_size.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_guest_size parsed = cc_guest_size_parse(text);
    struct cc_guest_size bounded = cc_guest_size_make(parsed.memory_bytes, parsed.cpus);
    struct cc_guest_size again = cc_guest_size_parse(cc_guest_size_encode(bounded, &arena));

    fuzz_require(again.is_counted && again.memory_bytes == parsed.memory_bytes && again.cpus == parsed.cpus);
    fuzz_require(parsed.is_counted || (parsed.memory_bytes == 0 && parsed.cpus == 0));
    return 0;
}

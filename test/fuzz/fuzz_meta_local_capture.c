/* A pod's reference to a capture is whole or empty, and is written as it was read. A Node's list never crashes. */
#include <string.h>

#include "base/alloc.h"
#include "fuzz/fuzz.h"
#include "meta/local_capture.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_capture_ref ref = cc_capture_ref_parse(text, &arena);
    struct cc_node node = {0};

    fuzz_require(!*ref.tag == !*ref.id && !*ref.id == !*ref.vm_name);
    fuzz_require(!*ref.tag || strcmp(cc_capture_ref_encode(ref, &arena), text) == 0);
    cc_strmap_set(&node.base.meta.annotations, &arena, CC_KEY_LOCAL_CAPTURES, text);
    struct cc_capture_report report = cc_capture_report_of(&node, "t", &arena);

    fuzz_require(strlen(report.id) + strlen(report.size) + strlen(report.error) <= strlen(text));
    return 0;
}

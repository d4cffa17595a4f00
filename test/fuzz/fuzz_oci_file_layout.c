/* A sparse map: what is accepted ascends, lies within the file and adds up to the body. Input: the file's size, the
 * body's size, the map. */
#include "base/alloc.h"
#include "fuzz.h"
#include "oci/page_format.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_file_layout layout;
    struct cc_err err = {0};
    int64_t file_bytes = (int64_t)fuzz_number(&input), body_bytes = (int64_t)fuzz_number(&input), end = 0, sum = 0;
    char *map cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    int rc = cc_file_layout_parse(map, file_bytes, body_bytes, &arena, &layout, &err);
    fuzz_require_error(rc, &err);
    for (size_t i = 0; rc == 0 && i < layout.count; i++) {
        fuzz_require(layout.segments[i].offset >= end && layout.segments[i].length > 0);
        end = layout.segments[i].offset + layout.segments[i].length;
        sum += layout.segments[i].length;
    }
    fuzz_require(rc != 0 || (end <= file_bytes && sum == body_bytes && file_bytes <= CC_PAGED_FILE_BYTES_MAX));
    return 0;
}

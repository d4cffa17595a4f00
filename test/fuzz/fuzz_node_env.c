/* A variable's name, its value, and a text to expand, one a line. */
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "fuzz/fuzz.h"
#include "provider/ops/env_expand.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *name cc_cleanup(cc_free_p) = fuzz_line(&input);
    char *value cc_cleanup(cc_free_p) = fuzz_line(&input);
    char *text cc_cleanup(cc_free_p) = fuzz_line(&input);
    struct cc_strmap variables = {.items = &(struct cc_pair){name, value}, .count = 1};
    struct cc_buf result cc_cleanup(cc_buf_done);

    cc_buf_init(&result, 1024);
    bool has_reference = vk_env_expand(text, &variables, &result);

    if (cc_buf_check(&result, "result", NULL) != 0)
        return 0;
    if (has_reference)
        fuzz_require(strstr(cc_text_or(result.data, ""), value));
    else
        fuzz_require(strstr(text, "$$") || cc_text_equal(result.data, text));
    return 0;
}

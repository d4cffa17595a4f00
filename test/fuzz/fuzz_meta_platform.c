/* Platforms and refusals: what is accepted makes valid labels, and a host with those labels is not excluded. */
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "fuzz/fuzz.h"
#include "meta/platform.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_refusal refusal = cc_refusal_parse(text, &arena);
    json_t *json cc_cleanup(cc_json_decref_p) = json_object();
    struct cc_strmap labels = {0};

    cc_platform_add_labels(refusal.platform, json);
    cc_json_strmap(json, &arena, &labels);
    for (size_t i = 0; i < labels.count; i++)
        fuzz_require(cc_name_is_label_value(labels.items[i].key + strlen(CC_TRAIT_LABEL_PREFIX)));
    /* The node now has a label for each trait, so the platform excludes it exactly if the platform has exclusions. */
    fuzz_require(cc_platform_excludes(refusal.platform, &labels) ==
                 (*cc_platform_exclusions(refusal.platform, &arena) != '\0'));
    fuzz_require(!*cc_platform_missing(cc_platform_essentials(refusal.platform, &arena), refusal.platform, &arena));
    fuzz_require(!*refusal.platform || cc_text_equal(cc_refusal_encode(refusal, &arena), text));
    return 0;
}

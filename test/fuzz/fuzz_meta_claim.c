/* The record of a claim: what is accepted is bounded, survives being written again, and gives a pod none of the labels
 * by which the operator finds its pods. */
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "fuzz/fuzz.h"
#include "meta/claim.h"
#include "meta/keys.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *metadata cc_cleanup(cc_json_decref_p) = json_object();
    struct cc_object_meta set = {0};
    struct cc_claim_record record, again;
    const char *written;
    bool is_valid = cc_claim_record_parse(text, &arena, &record);

    fuzz_require(is_valid == (*record.uid != '\0') && strlen(record.uid) <= CC_CLAIM_UID_BYTES_MAX);
    fuzz_require(*record.env == '[' && *record.env_from == '[' && record.labels.count <= CC_CLAIM_LABELS_MAX);
    cc_strmap_set(&set.annotations, &arena, CC_KEY_POOLED, CC_POOLED_AHEAD);
    cc_strmap_set(&set.annotations, &arena, CC_KEY_CLAIM_RECORD, text);
    cc_claim_pod_metadata(&set, NULL, metadata);
    fuzz_require(!cc_json_path(metadata, "labels", CC_KEY_SET_NAME, NULL));
    int rc = cc_claim_record_encode(&record, &arena, &written, NULL);

    /* A number may get longer when it is written. */
    fuzz_require(is_valid ? rc == 0 || rc == CC_LIMIT : rc == CC_INVALID);
    if (rc != 0)
        return 0;
    fuzz_require(cc_claim_record_parse(written, &arena, &again));
    fuzz_require(strcmp(again.uid, record.uid) == 0 && strcmp(again.env, record.env) == 0 &&
                 strcmp(again.env_from, record.env_from) == 0 && cc_strmap_equal(&again.labels, &record.labels));
    return 0;
}

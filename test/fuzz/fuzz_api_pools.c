/* One document as a CocoonPool, a CocoonClaim and a claim's terms: texts are never NULL, numbers are bounded, and a
 * status that was written is stable. Otherwise the operator would patch it for ever. */
#include <string.h>

#include "api/cocoonclaim.h"
#include "api/cocoonpool.h"
#include "base/json.h"
#include "fuzz/fuzz.h"

static json_t *check_pool(struct cc_object *object) {
    const struct cc_cocoonpool *pool = cc_cocoonpool_of(object);
    fuzz_require(pool->replicas >= 0 && pool->replicas <= CC_POOL_REPLICAS_MAX && pool->from_snapshot);
    fuzz_require(*pool->warm_spec == '{' && *pool->claimed_spec == '{' && strlen(pool->hash) == CC_POOL_HASH_LENGTH);
    fuzz_require(pool->max_claim_s <= CC_DURATION_SECONDS_MAX && pool->claim_labels.count <= CC_POOL_CLAIM_LABELS_MAX);
    return cc_cocoonpool_status_encode(&pool->status);
}

static json_t *check_claim(struct cc_object *object) {
    const struct cc_cocoonclaim *claim = cc_cocoonclaim_of(object);
    struct cc_claim_terms terms = cc_claim_terms_of(&object->meta, &object->arena);
    fuzz_require(*claim->pool_name && *claim->env == '[' && *claim->env_from == '[');
    fuzz_require(!strchr(claim->recorded_set, '/') && claim->recorded_uid);
    fuzz_require(terms.claim_name && terms.pool_uid && terms.max_claim_s >= 0 &&
                 terms.max_claim_s <= CC_DURATION_SECONDS_MAX);
    return cc_cocoonclaim_status_encode(&claim->status);
}

/* The first two writes may drop what the operator never writes, such as fractions of a second. */
static void read_and_write(const json_t *input, const struct cc_kube_resource *kind,
                           json_t *(*check)(struct cc_object *object)) {
    json_t *json cc_cleanup(cc_json_decref_p) = json_deep_copy(input);
    for (int round = 0; round < 3; round++) {
        struct cc_object *object = NULL;
        struct cc_err err = {0};
        int rc = kind->decode(json, &object, &err);
        fuzz_require_error(rc, &err);
        fuzz_require((rc == 0) == (object != NULL) && (rc == 0 || (rc == CC_INVALID && round == 0)));
        if (rc != 0)
            return;
        json_t *status = check(object);
        fuzz_require(round < 2 || json_equal(status, json_object_get(json, "status")));
        cc_json_set_new(json, "status", status);
        cc_object_unref(object);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    if (cc_json_parse((const char *)data, size, SIZE_MAX, &json, NULL) != 0)
        return 0;
    read_and_write(json, &cc_cocoonpool_resource, check_pool);
    read_and_write(json, &cc_cocoonclaim_resource, check_claim);
    return 0;
}

#include "api/cocoonpool.h"

#include "api/decode_internal.h"
#include "api/ready_condition.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/lean_meta.h"
#include "base/codec.h"

const struct cc_kube_resource cc_cocoonpool_resource = {.api_version = "cocoonset.cocoonstack.io/v1",
                                                        .kind = "CocoonPool",
                                                        .plural = "cocoonpools",
                                                        .namespaced = true,
                                                        .decode = cc_cocoonpool_decode};

static const char *dump(const json_t *value, struct cc_arena *arena) {
    char *text cc_cleanup(cc_free_p) = cc_json_dump_sorted(value);

    return cc_arena_strdup(arena, text);
}

static void decode_boot_snapshot(const json_t *warm_spec, struct cc_cocoonpool *pool) {
    const char *text = cc_strmap_text(&pool->base.meta.annotations, CC_KEY_BOOT_SNAPSHOT);
    json_t *record cc_cleanup(cc_json_decref_p) = NULL;

    if (!*text || cc_json_parse(text, strlen(text), CC_BOOT_SNAPSHOT_BYTES_MAX, &record, NULL) != 0 ||
        !json_equal(cc_json_member(record, "spec"), warm_spec))
        return;
    pool->from_snapshot = cc_api_text(record, "name", &pool->base.arena);
    pool->is_snapshot_optional = true;
}

/* Without denyIngress, a warm guest admits nothing, and a claimed one only the ports of its Service. This is no part of
 * the hash, so an upgrade replaces no warm set. The claim states the field, because its set may be of an earlier
 * template. */
static void close_by_default(json_t *warm, json_t *claimed) {
    json_t *service = cc_json_member(claimed, "service");

    if (cc_json_bool(warm, "denyIngress"))
        cc_json_set_bool(claimed, "denyIngress", true);
    if (cc_json_member(warm, "denyIngress"))
        return;
    cc_json_set_bool(warm, "denyIngress", true);
    cc_json_set_bool(claimed, "denyIngress", !service);
    if (json_is_object(service) && !cc_json_member(service, "exclusive"))
        cc_json_set_bool(service, "exclusive", true);
}

static void decode_template(const json_t *template, struct cc_cocoonpool *pool) {
    struct cc_arena *arena = &pool->base.arena;
    static const char *const added_by_claim[] = {"idle", "checkpoints", "service"};
    json_t *warm cc_cleanup(cc_json_decref_p) = json_deep_copy(template);
    json_t *claimed cc_cleanup(cc_json_decref_p) = json_object();
    char hash[CC_SHA256_HEX_BYTES];

    for (size_t i = 0; i < CC_ARRAY_LENGTH(added_by_claim); i++) {
        json_t *value = cc_json_member(warm, added_by_claim[i]);
        if (value)
            cc_json_set_new(claimed, added_by_claim[i], json_incref(value));
        json_object_del(warm, added_by_claim[i]);
    }
    pool->from_snapshot = cc_api_text(template, "fromSnapshot", arena);
    if (!*pool->from_snapshot)
        decode_boot_snapshot(warm, pool);
    char *hashed cc_cleanup(cc_free_p) = cc_xasprintf("%d%s", pool->starts_on_claim, dump(warm, arena));
    cc_sha256_hex_of(hashed, strlen(hashed), hash);
    pool->hash = cc_arena_strndup(arena, hash, CC_POOL_HASH_LENGTH);
    close_by_default(warm, claimed);
    pool->warm_spec = dump(warm, arena);
    pool->claimed_spec = dump(claimed, arena);
}

static int decode_spec(const json_t *spec, struct cc_cocoonpool *pool, struct cc_err *err) {
    static const struct cc_api_field replicas = {"replicas", CC_API_INT32, offsetof(struct cc_cocoonpool, replicas)};
    const json_t *template = cc_json_path(spec, "template", "spec", NULL);
    const json_t *labels = cc_json_member(spec, "claimLabels"), *duration = cc_json_member(spec, "maxClaimDuration");
    int rc = cc_api_read_fields(spec, "spec", &replicas, 1, &pool->base.arena, pool, err);

    if (rc != 0)
        return rc;
    if (pool->replicas < 0 || pool->replicas > CC_POOL_REPLICAS_MAX)
        return cc_err_set(err, CC_INVALID, "spec.replicas: must be from 0 to %d", CC_POOL_REPLICAS_MAX);
    if (!json_is_object(template))
        return cc_err_set(err, CC_INVALID, "spec.template.spec: must be an object");
    pool->waits_when_empty = cc_text_equal(cc_json_text(spec, "whenEmpty"), "Wait");
    pool->starts_on_claim = cc_text_equal(cc_json_text(spec, "commandStart"), "OnClaim");
    pool->is_rolling = cc_text_equal(cc_json_text(spec, "updateStrategy"), "Rolling");
    if (duration && !cc_duration_parse(json_string_value(duration), &pool->max_claim_s))
        pool->max_claim_s = -1;
    for (size_t i = 0; i < json_array_size(labels) && i < CC_POOL_CLAIM_LABELS_MAX; i++)
        cc_strlist_add(&pool->claim_labels, &pool->base.arena,
                       cc_text_or(json_string_value(json_array_get(labels, i)), ""));
    decode_template(template, pool);
    return 0;
}

static void decode_status(const json_t *json, struct cc_arena *arena, struct cc_cocoonpool_status *ret) {
    ret->observed_generation = cc_json_int(json, "observedGeneration", 0);
    ret->replicas = cc_api_int32(json, "replicas", 0);
    ret->ready_replicas = cc_api_int32(json, "readyReplicas", 0);
    ret->waiting_claims = cc_api_int32(json, "waitingClaims", 0);
    ret->selector = cc_api_text(json, "selector", arena);
    ret->ready = cc_ready_condition_decode(json, arena);
}

int cc_cocoonpool_decode(const json_t *json, struct cc_object **ret, struct cc_err *err) {
    struct cc_cocoonpool *pool = CC_NEW(struct cc_cocoonpool);

    pool->base.references = 1;
    int rc = cc_lean_meta_decode(json, NULL, &pool->base.arena, &pool->base.meta, err);
    if (rc == 0)
        rc = decode_spec(cc_json_member(json, "spec"), pool, err);
    if (rc != 0) {
        cc_object_unref(&pool->base);
        return rc;
    }
    decode_status(cc_json_member(json, "status"), &pool->base.arena, &pool->status);
    *ret = &pool->base;
    return 0;
}

json_t *cc_cocoonpool_status_encode(const struct cc_cocoonpool_status *status) {
    json_t *json = json_object();

    cc_json_set_int(json, "observedGeneration", status->observed_generation);
    cc_json_set_int(json, "replicas", status->replicas);
    cc_json_set_int(json, "readyReplicas", status->ready_replicas);
    cc_json_set_int(json, "waitingClaims", status->waiting_claims);
    cc_json_set_text(json, "selector", status->selector);
    cc_ready_condition_encode(&status->ready, json);
    return json;
}

#include "api/cocoonclaim.h"

#include "api/cocoonset_internal.h"
#include "api/conditions.h"
#include "api/decode_internal.h"
#include "api/ready_condition.h"
#include "api/summary.h"
#include "api/time_limit.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/lean_meta.h"

const struct cc_kube_resource cc_cocoonclaim_resource = {.api_version = "cocoonset.cocoonstack.io/v1",
                                                         .kind = "CocoonClaim",
                                                         .plural = "cocoonclaims",
                                                         .namespaced = true,
                                                         .decode = cc_cocoonclaim_decode};

static const struct cc_api_field SPEC_FIELDS[] = {
    {"env", CC_API_ENV, offsetof(struct cc_cocoonclaim, env)},
    {"envFrom", CC_API_ENV_FROM, offsetof(struct cc_cocoonclaim, env_from)},
    {"egress", CC_API_JSON, offsetof(struct cc_cocoonclaim, egress)},
    {"denyIngress", CC_API_BOOL, offsetof(struct cc_cocoonclaim, denies_ingress)},
};

bool cc_claim_reason_is_error(const char *reason) {
    static const char *const errors[] = {CC_CLAIM_POOL_NOT_FOUND,  CC_CLAIM_INVALID,
                                         CC_CLAIM_TEMPLATE_FAILED, CC_CLAIM_GUEST_FAILED,
                                         CC_CLAIM_SET_DELETED,     "UnsupportedGuest",
                                         "UnsupportedNode",        "IdentityNotConfirmed",
                                         "InvalidClaimRecord",     "Forbidden",
                                         "SourceNotFound",         "TooLarge",
                                         "CommandFailed",          CC_REASON_REGISTRY_OPEN};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(errors); i++)
        if (cc_text_equal(reason, errors[i]))
            return true;
    return false;
}

static void decode_recorded_set(struct cc_cocoonclaim *claim) {
    const char *text = cc_strmap_text(&claim->base.meta.annotations, CC_KEY_CLAIMED_SET);
    char *middle cc_cleanup(cc_free_p) = cc_xasprintf("/%s/", claim->base.meta.name);
    size_t length = strcspn(text, "/");
    bool is_own = cc_text_starts_with(text + length, middle);

    claim->recorded_set = is_own ? cc_arena_strndup(&claim->base.arena, text, length) : "";
    claim->recorded_uid = is_own ? text + length + strlen(middle) : "";
}

static int decode_credentials(const json_t *list, struct cc_cocoonclaim *claim, struct cc_err *err) {
    if ((list && !json_is_array(list)) || json_array_size(list) > CC_CLAIM_CREDENTIALS_MAX)
        return cc_err_set(err, CC_INVALID, "spec.credentials: must be a list of at most %d items",
                          CC_CLAIM_CREDENTIALS_MAX);
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *domain = cc_json_text(json_array_get(list, i), "domain");
        const char *secret_name = cc_json_text(json_array_get(list, i), "secretName");

        if (!domain || !cc_name_is_dns1123_subdomain(secret_name) || cc_strmap_has(&claim->credentials, domain))
            return cc_err_set(err, CC_INVALID, "spec.credentials[%zu]: must have a unique domain and a secretName", i);
        cc_strmap_set(&claim->credentials, &claim->base.arena, domain, secret_name);
    }
    return 0;
}

static int decode_spec(const json_t *spec, struct cc_cocoonclaim *claim, struct cc_err *err) {
    struct cc_arena *arena = &claim->base.arena;
    const json_t *lifecycle = cc_json_member(spec, "lifecycle");

    claim->pool_name = cc_api_text(cc_json_member(spec, "poolRef"), "name", arena);
    if (!cc_name_is_dns1123_subdomain(claim->pool_name))
        return cc_err_set(err, CC_INVALID, "spec.poolRef.name: must be the name of a CocoonPool");
    cc_json_strmap(cc_json_member(spec, "podLabels"), arena, &claim->pod_labels);
    claim->shutdown_time = cc_api_time(lifecycle, "shutdownTime");
    claim->has_unreadable_time = cc_json_member(lifecycle, "shutdownTime") && !cc_wall_is_set(claim->shutdown_time);
    claim->shutdown_duration_s = cc_time_limit_duration(lifecycle);
    decode_recorded_set(claim);
    if (decode_credentials(cc_json_member(spec, "credentials"), claim, err) != 0)
        return CC_INVALID;
    return cc_api_read_fields(spec, "spec", SPEC_FIELDS, CC_ARRAY_LENGTH(SPEC_FIELDS), arena, claim, err);
}

static bool has_failed_condition(const json_t *status) {
    const json_t *conditions = cc_json_member(status, "conditions");

    for (size_t i = 0; i < json_array_size(conditions); i++)
        if (cc_text_equal(cc_json_text(json_array_get(conditions, i), "type"), CC_CONDITION_FAILED))
            return true;
    return false;
}

static void decode_status(const json_t *json, struct cc_arena *arena, struct cc_cocoonclaim_status *ret) {
    ret->set_name = cc_api_text(json, "setName", arena);
    ret->set_uid = cc_api_text(json, "setUID", arena);
    ret->pod_name = cc_api_text(json, "podName", arena);
    ret->pod_ip = cc_api_text(json, "podIP", arena);
    ret->is_warm = cc_json_bool(json, "warm");
    ret->are_credentials_replaced = cc_json_bool(json, "credentialsReplaced");
    ret->is_restricted = cc_json_bool(json, "restricted");
    ret->deadline = cc_api_time(json, "deadline");
    ret->losses = cc_losses_decode(cc_json_member(json, "stateLosses"), arena, &ret->loss_count);
    ret->summary = cc_summary_decode(cc_json_member(json, "summary"), arena);
    ret->ready = cc_ready_condition_decode(json, arena);
    /* 0.8.0 stored an error without the condition Failed. That counts as outdated, so the operator writes it again. */
    if (cc_claim_reason_is_error(ret->ready.reason) && !has_failed_condition(json))
        ret->ready.observed_generation = 0;
}

int cc_cocoonclaim_decode(const json_t *json, struct cc_object **ret, struct cc_err *err) {
    struct cc_cocoonclaim *claim = CC_NEW(struct cc_cocoonclaim);

    claim->base.references = 1;
    int rc = cc_lean_meta_decode(json, NULL, &claim->base.arena, &claim->base.meta, err);
    if (rc == 0)
        rc = decode_spec(cc_json_member(json, "spec"), claim, err);
    if (rc != 0) {
        cc_object_unref(&claim->base);
        return rc;
    }
    decode_status(cc_json_member(json, "status"), &claim->base.arena, &claim->status);
    claim->shutdown_time = cc_time_limit_in_force(cc_json_member(json, "status"), claim->shutdown_time);
    *ret = &claim->base;
    return 0;
}

json_t *cc_cocoonclaim_status_encode(const struct cc_cocoonclaim_status *status) {
    json_t *json = json_object();
    char time[CC_RFC3339_BYTES];

    cc_json_set_text_nonempty(json, "setName", status->set_name);
    cc_json_set_text_nonempty(json, "setUID", status->set_uid);
    cc_json_set_text_nonempty(json, "podName", status->pod_name);
    cc_json_set_text(json, "podIP", cc_text_or(status->pod_ip, NULL));
    if (!cc_text_is_empty(status->set_name))
        cc_json_set_bool(json, "warm", status->is_warm);
    cc_json_set_new(json, "credentialsReplaced", status->are_credentials_replaced ? json_true() : json_null());
    if (status->is_restricted)
        cc_json_set_bool(json, "restricted", true);
    if (cc_wall_is_set(status->deadline))
        cc_json_set_text(json, "deadline", cc_rfc3339_seconds(status->deadline, time));
    cc_json_set_new(json, "stateLosses",
                    status->loss_count > 0 ? cc_losses_encode(status->losses, status->loss_count) : json_null());
    cc_json_set_new(json, "summary",
                    cc_summary_is_empty(&status->summary) ? json_null() : cc_summary_patch(&status->summary));
    cc_ready_condition_encode(&status->ready, json);
    if (cc_claim_reason_is_error(status->ready.reason)) {
        struct cc_condition failed = status->ready;

        failed.type = CC_CONDITION_FAILED;
        failed.status = "True";
        cc_json_append_new(json_object_get(json, "conditions"), cc_condition_encode(&failed));
    }
    return json;
}

struct cc_claim_terms cc_claim_terms_of(const struct cc_object_meta *set, struct cc_arena *arena) {
    const char *text = cc_strmap_get(&set->annotations, CC_KEY_CLAIM_TERMS);
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;

    if (text)
        cc_ignore(cc_json_parse(text, strlen(text), CC_CLAIM_TERMS_BYTES_MAX, &json, NULL), "it then has no fields");
    int64_t seconds = cc_json_int(json, "maxSeconds", 0);
    return (struct cc_claim_terms){cc_api_text(json, "claim", arena), cc_api_text(json, "poolUID", arena),
                                   seconds > 0 && seconds <= CC_DURATION_SECONDS_MAX ? seconds : 0};
}

char *cc_claim_terms_encode(const struct cc_claim_terms *terms) {
    json_t *json cc_cleanup(cc_json_decref_p) = json_object();

    cc_json_set_text(json, "claim", terms->claim_name);
    cc_json_set_text_nonempty(json, "poolUID", terms->pool_uid);
    if (terms->max_claim_s > 0)
        cc_json_set_int(json, "maxSeconds", terms->max_claim_s);
    return cc_json_dump(json);
}

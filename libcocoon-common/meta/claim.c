/* The order of a hand-over:
 * 1. The operator hands a set out only if its main pod is Ready, `ready` and `confirmed`.
 * 2. The operator puts the record, its labels and the domain list on the pod in one patch, and on each later pod at its
 *    creation. With `Ahead`, a record that has only `uid` is not copied.
 * 3. The node installs the network rules for the labels, writes the variables, and then reports. It does so again for
 *    each run of a VM. Besides those of a delivery, the reasons are `NetworkRulesFailed`, `InvalidClaimRecord` and,
 *    once the variables are written, `CredentialsNotReady`.
 * 4. The operator accepts a report whose `reason` is `Delivered`, whose `claim` is the record's `uid`, and whose `vmID`
 *    is the pod's. A pod with a credential also needs the condition `vm.cocoonstack.io/CredentialsReady`. */
#include "meta/claim.h"

#include <string.h>

#include "api/cocoonpool.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/env_report.h"
#include "meta/pod_metadata.h"
#include "meta/vm_spec.h"

#define EMPTY_LIST "[]"

/* --- the record --------------------------------------------------------------------------------------------------- */

static const char *dump(const json_t *value, struct cc_arena *arena) {
    char *text cc_cleanup(cc_free_p) = cc_json_dump_sorted(value);

    return cc_arena_strdup(arena, text);
}

static bool is_uid(const char *text) {
    size_t length = text ? strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.") : 0;

    return length > 0 && length <= CC_CLAIM_UID_BYTES_MAX && text[length] == '\0';
}

bool cc_claim_record_parse(const char *text, struct cc_arena *arena, struct cc_claim_record *ret) {
    json_t *object cc_cleanup(cc_json_decref_p) = NULL;

    *ret = (struct cc_claim_record){.uid = "", .env = EMPTY_LIST, .env_from = EMPTY_LIST};
    if (cc_text_is_empty(text) || cc_json_parse(text, strlen(text), CC_CLAIM_RECORD_BYTES_MAX, &object, NULL) != 0)
        return false;
    const json_t *env = cc_json_member(object, "env"), *env_from = cc_json_member(object, "envFrom");
    const json_t *labels = cc_json_member(object, "labels");

    if (!is_uid(cc_json_text(object, "uid")) || (env && !json_is_array(env)) ||
        (env_from && !json_is_array(env_from)) || (labels && !json_is_object(labels)) ||
        json_object_size(labels) > CC_CLAIM_LABELS_MAX)
        return false;
    ret->uid = cc_json_text_dup(object, "uid", arena);
    ret->env = env ? dump(env, arena) : EMPTY_LIST;
    ret->env_from = env_from ? dump(env_from, arena) : EMPTY_LIST;
    cc_json_strmap(labels, arena, &ret->labels);
    ret->replaces_credentials = cc_json_bool(object, "replacesCredentials");
    return true;
}

bool cc_claim_record_of(const struct cc_object_meta *meta, struct cc_arena *arena, struct cc_claim_record *ret) {
    return cc_claim_record_parse(cc_strmap_text(&meta->annotations, CC_KEY_CLAIM_RECORD), arena, ret);
}

static int add_list(json_t *object, const char *key, const char *text) {
    json_t *list = NULL;

    if (cc_text_is_empty(text) || cc_text_equal(text, EMPTY_LIST))
        return 0;
    int rc = cc_json_parse(text, strlen(text), CC_CLAIM_RECORD_BYTES_MAX, &list, NULL);

    if (rc == 0)
        cc_json_set_new(object, key, list);
    return rc;
}

int cc_claim_record_encode(const struct cc_claim_record *record, struct cc_arena *arena, const char **ret,
                           struct cc_err *err) {
    json_t *object cc_cleanup(cc_json_decref_p) = json_object();
    struct cc_claim_record parsed;
    int rc = add_list(object, "env", record->env);

    if (rc == 0)
        rc = add_list(object, "envFrom", record->env_from);
    cc_json_set_text(object, "uid", record->uid);
    if (record->labels.count > 0)
        cc_json_set_new(object, "labels", cc_json_from_strmap(&record->labels));
    if (record->replaces_credentials)
        cc_json_set_bool(object, "replacesCredentials", true);
    const char *text = dump(object, arena);

    if (rc == CC_LIMIT || strlen(text) > CC_CLAIM_RECORD_BYTES_MAX)
        return cc_err_set(err, CC_LIMIT,
                          "env, envFrom and podLabels take more than %zu bytes; move large values into a ConfigMap",
                          CC_CLAIM_RECORD_BYTES_MAX);
    if (rc != 0 || !cc_claim_record_parse(text, arena, &parsed))
        return cc_err_set(err, CC_INVALID, "a claim needs a UID, lists as env and envFrom, and at most %d podLabels",
                          CC_CLAIM_LABELS_MAX);
    *ret = text;
    return 0;
}

/* --- from the set to the pod -------------------------------------------------------------------------------------- */

bool cc_claim_has_variables(const struct cc_object_meta *meta) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_claim_record record;

    return cc_claim_record_of(meta, &arena, &record) && cc_env_is_declared(record.env_from, record.env);
}

bool cc_pod_has_variables(const struct cc_pod *pod) {
    const struct cc_container *container = cc_pod_agent_container(pod);

    return container &&
           (cc_env_is_declared(container->env_from, container->env) || cc_claim_has_variables(&pod->base.meta));
}

bool cc_is_pooled(const struct cc_object_meta *meta) {
    return *cc_strmap_text(&meta->annotations, CC_KEY_POOLED) != '\0';
}

bool cc_starts_on_claim(const struct cc_object_meta *meta) {
    return cc_text_equal(cc_strmap_text(&meta->annotations, CC_KEY_POOLED), CC_POOLED_ON_CLAIM);
}

static bool needs_node(const struct cc_object_meta *set, const struct cc_claim_record *record) {
    return cc_env_is_declared(record->env_from, record->env) || record->labels.count > 0 ||
           record->replaces_credentials || cc_starts_on_claim(set);
}

static void copy_annotation(const struct cc_object_meta *set, const char *key, const struct cc_object_meta *present,
                            json_t *metadata) {
    cc_pod_metadata_put(metadata, present, "annotations", key, cc_strmap_text(&set->annotations, key));
}

void cc_claim_pod_metadata(const struct cc_object_meta *set, const struct cc_object_meta *present, json_t *metadata) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_claim_record record;

    if (!cc_is_pooled(set))
        return;
    copy_annotation(set, CC_KEY_POOLED, present, metadata);
    if (!cc_claim_record_of(set, &arena, &record) || !needs_node(set, &record))
        return;
    copy_annotation(set, CC_KEY_CLAIM_RECORD, present, metadata);
    cc_pod_metadata_labels(&record.labels, present, metadata);
}

void cc_pool_pod_label(const struct cc_object_meta *set, const struct cc_object_meta *present, json_t *metadata) {
    const struct cc_owner_reference *owner = cc_object_controller(set);

    cc_pod_metadata_put(metadata, present, "labels", CC_KEY_POOL_NAME,
                        owner && cc_text_equal(owner->kind, cc_cocoonpool_resource.kind) ? owner->name : NULL);
}

void cc_claim_keep_labels(const struct cc_object_meta *present, json_t *metadata) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *labels = json_object_get(metadata, "labels");
    struct cc_claim_record record;

    if (!labels || !cc_claim_record_of(present, &arena, &record))
        return;
    for (size_t i = 0; i < record.labels.count; i++)
        json_object_del(labels, record.labels.items[i].key);
    if (json_object_size(labels) == 0)
        json_object_del(metadata, "labels");
}

/* --- what the node has confirmed ---------------------------------------------------------------------------------- */

static struct cc_claim_verdict waiting(const char *message) {
    return (struct cc_claim_verdict){CC_CLAIM_WAITING, CC_ENV_PENDING, message};
}

static struct cc_claim_verdict failed(const char *reason, const char *message) {
    return (struct cc_claim_verdict){CC_CLAIM_FAILED, reason, message};
}

struct cc_claim_verdict cc_claim_judge_identity(const struct cc_pod *pod, struct cc_arena *arena) {
    const char *identity = cc_pod_annotation(pod, CC_KEY_IDENTITY);
    struct cc_lifecycle lifecycle;

    cc_lifecycle_parse(&pod->base.meta.annotations, &lifecycle);
    if (!cc_env_is_deliverable(pod))
        return failed(CC_CLAIM_UNSUPPORTED_GUEST,
                      "only a Linux guest can be given its own identity; use a Linux image in the pool's template");
    if (cc_text_equal(identity, CC_IDENTITY_UNCONFIRMED) && cc_pod_is_lifecycle_failed(pod))
        return failed(CC_CLAIM_IDENTITY_FAILED, cc_arena_strdup(arena, lifecycle.message));
    if (!cc_text_equal(lifecycle.state, CC_STATE_READY))
        return waiting("the guest is not ready");
    if (!cc_text_equal(identity, CC_IDENTITY_CONFIRMED))
        return failed(CC_CLAIM_UNSUPPORTED_NODE,
                      cc_arena_printf(arena, "node %s has not confirmed the identity of pod %s", pod->node_name,
                                      pod->base.meta.name));
    return (struct cc_claim_verdict){CC_CLAIM_CONFIRMED, CC_ENV_DELIVERED, ""};
}

struct cc_claim_verdict cc_claim_judge(const struct cc_object_meta *set, const struct cc_pod *pod,
                                       struct cc_arena *arena) {
    struct cc_claim_verdict identity = cc_claim_judge_identity(pod, arena);
    struct cc_claim_record record;
    struct cc_env_report report;

    if (!cc_claim_record_of(set, arena, &record))
        return failed(CC_CLAIM_INVALID_RECORD,
                      "the set's annotation " CC_KEY_CLAIM_RECORD " is missing or malformed; create a new claim");
    bool has_report = cc_env_report_parse(cc_pod_annotation(pod, CC_KEY_ENVIRONMENT), arena, &report);
    const char *uid = needs_node(set, &record) ? record.uid : "";

    if (identity.state != CC_CLAIM_CONFIRMED || !(*uid || has_report || cc_pod_has_variables(pod)))
        return identity;
    if (!cc_text_equal(report.claim, uid) || cc_text_equal(report.reason, CC_ENV_PENDING) ||
        !cc_text_equal(report.vm_id, cc_pod_annotation(pod, CC_KEY_VM_ID)))
        return waiting(cc_arena_printf(arena, "node %s has not applied the claim yet", pod->node_name));
    return (struct cc_claim_verdict){cc_text_equal(report.reason, CC_ENV_DELIVERED) ? CC_CLAIM_CONFIRMED
                                                                                    : CC_CLAIM_FAILED,
                                     report.reason, report.message};
}

#include "pool/objects.h"

#include "api/summary.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/claim.h"
#include "meta/credential_replace.h"
#include "meta/env_report.h"
#include "pool/narrowing.h"

#define SUFFIX_LENGTH 10

const struct cc_owner_reference *op_owner_of(const struct cc_object *object, const struct cc_kube_resource *kind) {
    const struct cc_owner_reference *owner = object ? cc_object_controller(&object->meta) : NULL;
    return owner && cc_text_equal(owner->kind, kind->kind) ? owner : NULL;
}

bool op_is_owned_by(const struct cc_object *set, const struct cc_cocoonclaim *claim) {
    const struct cc_owner_reference *owner = op_owner_of(set, &cc_cocoonclaim_resource);
    return owner && cc_text_equal(owner->uid, claim->base.meta.uid);
}

const struct cc_owner_reference *op_warm_owner(const struct cc_object *set) {
    const struct cc_owner_reference *owner = op_owner_of(set, &cc_cocoonpool_resource);
    return owner && !cc_object_is_deleting(&set->meta) && !cc_strmap_has(&set->meta.labels, CC_KEY_CLAIM_UID) ? owner
                                                                                                              : NULL;
}

bool op_was_taken_by(const struct cc_object *set, const struct cc_cocoonclaim *claim) {
    return op_is_owned_by(set, claim) &&
           cc_text_equal(cc_strmap_text(&set->meta.labels, CC_KEY_CLAIM_UID), claim->base.meta.uid);
}

bool op_may_adopt(const struct cc_cocoonclaim *claim, const struct cc_object *set) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    return set && set->meta.owner_count == 0 && !cc_object_is_deleting(&set->meta) && *claim->recorded_uid &&
           cc_text_equal(cc_strmap_text(&set->meta.labels, CC_KEY_CLAIM_UID), claim->recorded_uid) &&
           cc_text_equal(cc_claim_terms_of(&set->meta, &arena).claim_name, claim->base.meta.name);
}

bool op_is_surplus(const struct cc_cocoonclaim *claim, const struct cc_object *set) {
    return op_was_taken_by(set, claim) && *claim->status.set_uid &&
           !cc_text_equal(set->meta.uid, claim->status.set_uid);
}

struct op_template op_template_of(const struct cc_cocoonpool *pool, const struct cc_cocoonsnapshot *snapshot,
                                  struct cc_arena *arena) {
    struct op_template template = {.pool = pool, .revision = pool->hash};
    bool exists = snapshot && !cc_object_is_deleting(&snapshot->base.meta);
    if (!*pool->from_snapshot)
        return template;
    /* It only saves the boot, so it is no part of the revision. */
    if (pool->is_snapshot_optional) {
        if (exists && cc_cocoonsnapshot_is_ready(snapshot))
            template.boot_snapshot = pool->from_snapshot;
        return template;
    }
    if (exists && cc_cocoonsnapshot_is_ready(snapshot)) {
        template.revision = cc_arena_printf(arena, "%s.%s", pool->hash, snapshot->base.meta.uid);
        return template;
    }
    template.reason = exists && !cc_cocoonsnapshot_is_finished(snapshot) ? CC_CLAIM_BLOCKED : CC_CLAIM_TEMPLATE_FAILED;
    template.message = cc_arena_printf(arena, "CocoonSnapshot %s, the template of pool %s, is not ready: %s",
                                       pool->from_snapshot, pool->base.meta.name,
                                       exists ? cc_cocoonsnapshot_message(snapshot)
                                              : "it does not exist; create it, or edit the pool");
    return template;
}

const char *op_pool_set_name(const char *pool_name, const char *seed, struct cc_arena *arena) {
    static const char alphabet[] = "0123456789bcdfghjklmnpqrstvwxyza";
    uint8_t hash[CC_SHA256_BYTES];
    char suffix[SUFFIX_LENGTH + 1] = "";
    cc_sha256_of(seed, strlen(seed), hash);
    for (size_t i = 0; i < SUFFIX_LENGTH; i++)
        suffix[i] = alphabet[hash[i] % (sizeof alphabet - 1)];
    return cc_arena_printf(arena, "%s-%s", pool_name, suffix);
}

static json_t *parse(const char *spec) {
    json_t *json = NULL;
    return cc_json_parse(spec, strlen(spec), SIZE_MAX, &json, NULL) == 0 ? json : json_object();
}

bool op_claim_restricts(const struct cc_cocoonclaim *claim) {
    return *claim->egress || claim->denies_ingress;
}

bool op_claim_edits_egress(const struct cc_cocoonclaim *claim) {
    return *claim->egress || claim->credentials.count > 0;
}

static bool has_sub_agents(const json_t *spec) {
    return cc_json_int(cc_json_member(spec, "agent"), "replicas", 0) > 0;
}

bool op_claim_needs_new_set(const struct cc_cocoonclaim *claim, const struct cc_cocoonpool *pool) {
    json_t *spec cc_cleanup(cc_json_decref_p) = op_claim_edits_egress(claim) ? parse(pool->warm_spec) : NULL;
    return has_sub_agents(spec) || json_array_size(cc_json_member(spec, "toolboxes")) > 0;
}

/* *ret: spec.egress of the claim's set. The caller releases it, also after an error. */
static int egress_for(const struct cc_cocoonclaim *claim, const struct cc_cocoonpool *pool, json_t **ret,
                      struct cc_err *err) {
    json_t *spec cc_cleanup(cc_json_decref_p) = parse(pool->warm_spec);
    json_t *wanted cc_cleanup(cc_json_decref_p) = *claim->egress ? parse(claim->egress) : NULL;
    struct cc_err cause = {0};
    if (!wanted)
        *ret = json_incref(cc_json_member(spec, "egress"));
    else if (op_narrow_egress(cc_json_member(spec, "egress"), wanted, ret, &cause) != 0)
        return cc_err_set(err, CC_INVALID, "narrow the domain list of pool %s: %s; claim fewer names, or edit the pool",
                          pool->base.meta.name, cause.msg);
    const char *unknown = cc_credentials_replace(*ret, &claim->credentials);
    if (unknown)
        return cc_err_set(
            err, CC_INVALID,
            "pool %s has no credential for %s that a claim could replace; add one to egress.domains of its template%s",
            pool->base.meta.name, unknown, wanted ? ", and keep that name in the claim's list" : "");
    return 0;
}

int op_claim_admit(const struct cc_cocoonclaim *claim, const struct cc_cocoonpool *pool, struct cc_arena *arena,
                   const char **ret, struct cc_err *err) {
    struct cc_claim_record record = {claim->base.meta.uid, claim->env, claim->env_from, claim->pod_labels,
                                     claim->credentials.count > 0};
    json_t *egress cc_cleanup(cc_json_decref_p) = NULL;
    if (op_claim_edits_egress(claim) && egress_for(claim, pool, &egress, err) != 0)
        return CC_INVALID;
    for (size_t i = 0; i < claim->pod_labels.count; i++) {
        const char *key = claim->pod_labels.items[i].key;
        bool is_marker = op_claim_restricts(claim) && cc_text_equal(key, CC_LABEL_RESTRICTED_CLAIM);
        if (!is_marker && !cc_strlist_has(&pool->claim_labels, key))
            return cc_err_set(err, CC_INVALID, "pool %s does not allow the label %s; add it to the pool's claimLabels",
                              pool->base.meta.name, key);
    }
    if (op_claim_restricts(claim) && record.labels.count == 0) {
        record.labels = (struct cc_strmap){0};
        cc_strmap_set(&record.labels, arena, CC_LABEL_RESTRICTED_CLAIM, "true");
    }
    return cc_claim_record_encode(&record, arena, ret, err);
}

static json_t *owners(const struct cc_kube_resource *kind, const struct cc_object_meta *owner) {
    return json_pack("[{s:s, s:s, s:s, s:s, s:b, s:b}]", "apiVersion", kind->api_version, "kind", kind->kind, "name",
                     owner->name, "uid", owner->uid, "controller", true, "blockOwnerDeletion", true);
}

/* Of Secrets or ConfigMaps. Both are lists, or NULL. */
static bool names_sources(const json_t *env, const json_t *env_from) {
    for (size_t i = 0; i < json_array_size(env); i++) {
        const json_t *from = cc_json_member(json_array_get(env, i), "valueFrom");
        if (cc_json_member(from, "secretKeyRef") || cc_json_member(from, "configMapKeyRef"))
            return true;
    }
    return json_array_size(env_from) > 0;
}

/* Adds the boot snapshot to the spec, and returns the set's CC_KEY_POOLED. The snapshot's command has the values that
 * its sources had then, so it is restarted. Nodes do that only in a main agent, so a set with sub-agents boots. */
static const char *choose_start(const struct op_template *template, bool is_claimed, json_t *spec) {
    const json_t *agent = cc_json_member(spec, "agent");
    bool is_outdated =
        template->boot_snapshot && names_sources(cc_json_member(agent, "env"), cc_json_member(agent, "envFrom"));
    bool skips_boot = template->boot_snapshot && !(is_outdated && has_sub_agents(spec));
    if (skips_boot) {
        cc_json_set_text(spec, "fromSnapshot", template->boot_snapshot);
        /* Its source has only booted from this template, so a guest that boots has the same secrets and is outside the
         * same policies. Holding this set would protect nothing, since the pool would then boot one. Whoever may name
         * another snapshot here may also set this field in the template, and forks do not inherit it. */
        cc_json_set_bool(spec, "acceptMissingPolicies", true);
    }
    if (template->pool->starts_on_claim || (skips_boot && is_outdated && is_claimed))
        return CC_POOLED_ON_CLAIM;
    return skips_boot && is_outdated ? CC_POOLED_RESTART : CC_POOLED_AHEAD;
}

static json_t *new_set(const struct op_template *template, const char *name, bool is_claimed) {
    const struct cc_cocoonpool *pool = template->pool;
    json_t *metadata = json_pack("{s:s, s:s}", "name", name, "namespace", pool->base.meta.namespace);
    cc_json_set_new(metadata, "ownerReferences", owners(&cc_cocoonpool_resource, &pool->base.meta));
    cc_json_set_new(
        metadata, "labels",
        json_pack("{s:s, s:s}", CC_KEY_POOL_NAME, pool->base.meta.name, CC_KEY_POOL_REVISION, template->revision));
    json_t *spec = parse(pool->warm_spec);
    cc_json_set_new(metadata, "annotations",
                    json_pack("{s:s}", CC_KEY_POOLED, choose_start(template, is_claimed, spec)));
    return json_pack("{s:s, s:s, s:o, s:o}", "apiVersion", cc_cocoonset_resource.api_version, "kind",
                     cc_cocoonset_resource.kind, "metadata", metadata, "spec", spec);
}

json_t *op_warm_set(const struct op_template *template, const char *name) {
    return new_set(template, name, false);
}

/* Returns `set`, which is a manifest or a patch. */
static json_t *add_claim(json_t *set, const struct cc_cocoonpool *pool, const char *pool_uid,
                         const struct cc_cocoonclaim *claim, const char *record) {
    const struct cc_object_meta *meta = &claim->base.meta;
    char *terms cc_cleanup(cc_free_p) =
        cc_claim_terms_encode(&(struct cc_claim_terms){meta->name, pool_uid, pool->max_claim_s});
    json_t *metadata = json_object();
    cc_json_set_new(metadata, "ownerReferences", owners(&cc_cocoonclaim_resource, meta));
    cc_json_set_new(metadata, "labels", json_pack("{s:s}", CC_KEY_CLAIM_UID, meta->uid));
    cc_json_set_new(metadata, "annotations",
                    json_pack("{s:s, s:s}", CC_KEY_CLAIM_RECORD, record, CC_KEY_CLAIM_TERMS, terms));
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    cc_json_set_text_nonempty(json_object_get(metadata, "annotations"), CC_KEY_CREATED_BY, cc_created_by(meta, &arena));
    json_t *added cc_cleanup(cc_json_decref_p) =
        json_pack("{s:o, s:o}", "metadata", metadata, "spec", parse(pool->claimed_spec));
    json_object_update_recursive(set, added);
    if (op_claim_edits_egress(claim)) {
        json_t *egress = NULL;
        cc_ignore(egress_for(claim, pool, &egress, &(struct cc_err){0}), "op_claim_admit has checked the domains");
        cc_json_set_new(json_object_get(set, "spec"), "egress", egress);
    }
    if (claim->denies_ingress)
        cc_json_set_bool(json_object_get(set, "spec"), "denyIngress", true);
    return set;
}

json_t *op_claimed_set(const struct op_template *template, const char *name, const struct cc_cocoonclaim *claim,
                       const char *record) {
    return add_claim(new_set(template, name, true), template->pool, "", claim, record);
}

json_t *op_owner_patch(const struct cc_object *set, const struct cc_cocoonclaim *claim) {
    return json_pack("{s:{s:s, s:o}}", "metadata", "resourceVersion", set->meta.resource_version, "ownerReferences",
                     owners(&cc_cocoonclaim_resource, &claim->base.meta));
}

static bool reads_sources(const struct cc_agent_spec *agent) {
    json_t *env cc_cleanup(cc_json_decref_p) = parse(cc_text_or(agent->env, "[]"));
    json_t *env_from cc_cleanup(cc_json_decref_p) = parse(cc_text_or(agent->env_from, "[]"));
    return names_sources(env, env_from);
}

/* A Secret may have changed since the guest started. Nodes read all sources again for a claim that has any, so one
 * without gets an empty source. Unlike a new field, that means the same to the daemons of 0.3.0. */
static const char *with_fresh_sources(const struct cc_cocoonset *set, const char *text, struct cc_arena *arena) {
    struct cc_claim_record record;
    if (!reads_sources(&set->agent) || !cc_claim_record_parse(text, arena, &record) ||
        cc_env_is_declared(record.env_from, record.env))
        return text;
    record.env_from = "[{}]";
    cc_ignore(cc_claim_record_encode(&record, arena, &text, NULL), "labels alone are far below the limit");
    return text;
}

json_t *op_hand_over_patch(const struct cc_cocoonpool *pool, const struct cc_object *set,
                           const struct cc_cocoonclaim *claim, const char *record) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    return add_claim(op_owner_patch(set, claim), pool, pool->base.meta.uid, claim,
                     with_fresh_sources(cc_cocoonset_of(set), record, &arena));
}

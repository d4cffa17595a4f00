#include "meta/fork.h"

#include <string.h>

#include "api/time_limit.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/claim.h"
#include "meta/env_report.h"
#include "meta/vm_name.h"

const char *cc_family_of(const struct cc_cocoonset *set) {
    return cc_text_or(set->fork.family, set->base.meta.name);
}

/* Creates it if it is absent. Borrowed. */
static json_t *object_in(json_t *parent, const char *key) {
    if (!json_is_object(json_object_get(parent, key)))
        cc_json_set_new(parent, key, json_object());
    return json_object_get(parent, key);
}

/* The maxClaimDuration of the source's pool. */
static void inherit_deadline(const struct cc_fork_source *source, struct cc_wall now, json_t *fork) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_owner_reference *owner = cc_object_controller(&source->set->base.meta);
    int64_t limit_s = cc_claim_terms_of(&source->set->base.meta, &arena).max_claim_s;
    struct cc_wall deadline = source->set->fork.deadline;
    char text[CC_RFC3339_BYTES];

    /* Whether or not a claim owns the set: after a restore from a backup, that takes a moment. */
    if (limit_s > 0)
        cc_json_set_int(fork, CC_FIELD_DURATION, limit_s);
    if (limit_s > 0 && owner && cc_text_equal(owner->kind, cc_cocoonclaim_resource.kind))
        deadline = source->claim && cc_wall_is_set(source->claim->status.deadline)
                       ? source->claim->status.deadline
                       : (struct cc_wall){now.ns + (limit_s * CC_NS_PER_S)};
    if (cc_wall_is_set(deadline))
        cc_json_set_text(fork, "deadline", cc_rfc3339_seconds(deadline, text));
}

/* A claim's limit deletes the set, so it counts unless the set's own does that earlier. */
static void inherit_lifecycle(const struct cc_fork_source *source, json_t *spec) {
    const struct cc_cocoonclaim *claim = source->claim;
    const char *deadline = cc_json_text(cc_json_member(spec, "fork"), "deadline");
    struct cc_expiry_spec end = source->set->expiry;
    char text[CC_RFC3339_BYTES];

    if (claim && cc_wall_is_set(claim->shutdown_time) &&
        !(end.deletes && cc_wall_is_set(end.time) && end.time.ns < claim->shutdown_time.ns))
        end = (struct cc_expiry_spec){
            .time = claim->shutdown_time, .deletes = true, .duration_s = claim->shutdown_duration_s};
    if (cc_wall_is_set(end.time))
        cc_json_set_new(spec, "lifecycle",
                        json_pack("{s:s, s:s, s:o*}", "shutdownTime", cc_rfc3339_seconds(end.time, text),
                                  "shutdownPolicy", end.deletes ? "Delete" : "Suspend", CC_FIELD_DURATION,
                                  end.duration_s > 0 ? json_integer(end.duration_s) : NULL));
    else if (deadline)
        cc_json_set_new(spec, "lifecycle",
                        json_pack("{s:s, s:s}", "shutdownTime", deadline, "shutdownPolicy", "Delete"));
}

/* The operator writes these, so none may be one that Cocoon acts on. */
static void inherit_labels(const struct cc_object_meta *sandbox, json_t *metadata) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    char *keys = cc_arena_strdup(&arena, cc_strmap_text(&sandbox->annotations, CC_KEY_INHERITED_LABELS));

    for (const char *key; (key = strsep(&keys, ","));)
        if (cc_strmap_has(&sandbox->labels, key) && !cc_text_contains(key, "cocoonstack.io/"))
            cc_json_set_text(object_in(metadata, "labels"), key, cc_strmap_text(&sandbox->labels, key));
}

/* A claim applies to the main agent alone, and its envFrom overrides the spec's env. No spec can say that, so the fork
 * keeps the claim's record. Labels go to the spec, where users can edit them, if that gives them to no other pod. */
static void inherit_claim(const struct cc_fork_source *source, json_t *spec, json_t *annotations) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_cocoonsnapshot_status *snapshot = source->snapshot;
    const struct cc_object_meta *set = &source->set->base.meta;
    bool is_of_other_pod =
        snapshot->member_count == 1 &&
        !cc_text_equal(snapshot->members[0].pod_name, cc_agent_pod_name(snapshot->set_name, 0, &arena));
    struct cc_claim_record record;

    if (is_of_other_pod || !cc_is_pooled(set) || !cc_claim_record_of(set, &arena, &record))
        return;
    const char *text = cc_strmap_text(&set->annotations, CC_KEY_CLAIM_RECORD);

    if (record.labels.count > 0 && cc_json_int(cc_json_member(spec, "agent"), "replicas", 0) == 0 &&
        json_array_size(cc_json_member(spec, "toolboxes")) == 0) {
        json_object_update_new(object_in(object_in(spec, "podMetadata"), "labels"),
                               cc_json_from_strmap(&record.labels));
        record.labels = (struct cc_strmap){0};
        cc_ignore(cc_claim_record_encode(&record, &arena, &text, NULL), "the record has only become shorter");
    }
    /* A command that was started for a claim keeps running only in a guest with that claim's record. */
    bool starts_on_claim = cc_starts_on_claim(set);

    if (starts_on_claim || record.labels.count > 0 || cc_env_is_declared(record.env_from, record.env)) {
        cc_json_set_text(annotations, CC_KEY_POOLED, starts_on_claim ? CC_POOLED_ON_CLAIM : CC_POOLED_AHEAD);
        cc_json_set_text(annotations, CC_KEY_CLAIM_RECORD, text);
    }
}

json_t *cc_fork_template(const struct cc_fork_source *source, struct cc_wall now) {
    static const char *const requests_to_source[] = {
        "suspend", "nodeName", "restore", "lifecycle", "confirmEgress", "copyOf", "acceptMissingPolicies"};
    json_t *spec = json_deep_copy(source->spec), *metadata = json_pack("{s:{}}", "annotations");
    json_t *fork = object_in(spec, "fork");

    for (size_t i = 0; i < CC_ARRAY_LENGTH(requests_to_source); i++)
        json_object_del(spec, requests_to_source[i]);
    cc_json_set_text(spec, "fromSnapshot", source->snapshot_name);
    if (!cc_json_text(fork, "family"))
        cc_json_set_text(fork, "family", source->snapshot->set_name);
    if (source->set) {
        inherit_deadline(source, now, fork);
        inherit_lifecycle(source, spec);
        inherit_labels(source->claim ? &source->claim->base.meta : &source->set->base.meta, metadata);
        inherit_claim(source, spec, json_object_get(metadata, "annotations"));
    }
    return json_pack("{s:o, s:o}", "metadata", metadata, "spec", spec);
}

void cc_fork_template_of_copy(json_t *template) {
    json_object_del(cc_json_path(template, "spec", "fork", NULL), "deadline");
    json_object_del(cc_json_member(template, "spec"), "lifecycle");
    json_object_del(cc_json_member(template, "metadata"), "labels");
}

void cc_fork_offer_labels(json_t *metadata, const json_t *labels) {
    const char *key;
    json_t *value;

    json_object_foreach ((json_t *)labels, key, value) {
        json_t *annotations = object_in(metadata, "annotations");
        const char *keys = cc_text_or(cc_json_text(annotations, CC_KEY_INHERITED_LABELS), "");

        cc_json_set_new(annotations, CC_KEY_INHERITED_LABELS, json_pack("s++", keys, *keys ? "," : "", key));
    }
}

bool cc_variables_add(json_t *holder, const json_t *added) {
    static const char *const lists[] = {"env", "envFrom"};
    json_t *item = NULL;
    size_t at;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(lists); i++)
        json_array_foreach (cc_json_member(added, lists[i]), at, item) {
            if (!json_is_array(json_object_get(holder, lists[i])))
                cc_json_set_new(holder, lists[i], json_array());
            json_t *list = json_object_get(holder, lists[i]);

            for (size_t k = json_array_size(list); k-- > 0;)
                if (json_equal(json_array_get(list, k), item) ||
                    json_equal(json_object_get(json_array_get(list, k), "name"), json_object_get(item, "name")))
                    json_array_remove(list, k);
            cc_json_append_new(list, json_deep_copy(item));
        }
    return item != NULL;
}

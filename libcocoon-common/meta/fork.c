#include "meta/fork.h"

#include "api/time_limit.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/claim.h"
#include "meta/env_report.h"
#include "meta/vm_name.h"

const char *cc_family_of(const struct cc_cocoonset *set) {
    return cc_text_or(set->fork.family, set->base.meta.name);
}

static int64_t time_limit_s(const struct cc_object_meta *set) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    return cc_claim_terms_of(set, &arena).max_claim_s;
}

const char *cc_limited_claim_of(const struct cc_object_meta *set) {
    const struct cc_owner_reference *owner = cc_object_controller(set);

    return owner && cc_text_equal(owner->kind, cc_cocoonclaim_resource.kind) && time_limit_s(set) > 0 ? owner->name
                                                                                                      : NULL;
}

/* Creates it if it is absent. Borrowed. */
static json_t *object_in(json_t *parent, const char *key) {
    if (!json_is_object(json_object_get(parent, key)))
        cc_json_set_new(parent, key, json_object());
    return json_object_get(parent, key);
}

static void inherit_deadline(const struct cc_fork_source *source, struct cc_wall now, json_t *spec) {
    json_t *fork = object_in(spec, "fork");
    char text[CC_RFC3339_BYTES];

    /* Whether or not a claim owns the set: after a restore from a backup, that takes a moment. */
    if (source->set && time_limit_s(source->set) > 0)
        cc_json_set_int(fork, CC_FIELD_DURATION, time_limit_s(source->set));
    if (cc_wall_is_set(source->deadline))
        cc_json_set_text(fork, "deadline", cc_rfc3339_seconds(source->deadline, text));
    if (source->set && cc_limited_claim_of(source->set)) {
        now.ns += time_limit_s(source->set) * CC_NS_PER_S;
        cc_json_set_text(fork, "deadline",
                         cc_text_or(cc_json_text(cc_json_member(source->claim, "status"), "deadline"),
                                    cc_rfc3339_seconds(now, text)));
    }
    /* Older operators and clients know only spec.lifecycle. */
    if (cc_json_text(fork, "deadline"))
        cc_json_set_new(
            spec, "lifecycle",
            json_pack("{s:s, s:s}", "shutdownTime", cc_json_text(fork, "deadline"), "shutdownPolicy", "Delete"));
}

/* A claim applies to the main agent alone, and its envFrom overrides the spec's env. No spec can say that, so the fork
 * keeps the claim's record. Labels go to the spec, where users can edit them, if that gives them to no other pod. */
static void inherit_claim(const struct cc_fork_source *source, json_t *spec, json_t *annotations) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_cocoonsnapshot_status *snapshot = source->snapshot;
    bool is_of_other_pod =
        snapshot->member_count == 1 &&
        !cc_text_equal(snapshot->members[0].pod_name, cc_agent_pod_name(snapshot->set_name, 0, &arena));
    struct cc_claim_record record;

    if (is_of_other_pod || !source->set || !cc_is_pooled(source->set) ||
        !cc_claim_record_of(source->set, &arena, &record))
        return;
    const char *text = cc_strmap_text(&source->set->annotations, CC_KEY_CLAIM_RECORD);

    if (record.labels.count > 0 && cc_json_int(cc_json_member(spec, "agent"), "replicas", 0) == 0 &&
        json_array_size(cc_json_member(spec, "toolboxes")) == 0) {
        json_object_update_new(object_in(object_in(spec, "podMetadata"), "labels"),
                               cc_json_from_strmap(&record.labels));
        record.labels = (struct cc_strmap){0};
        cc_ignore(cc_claim_record_encode(&record, &arena, &text, NULL), "the record has only become shorter");
    }
    /* A command that was started for a claim keeps running only in a guest with that claim's record. */
    bool starts_on_claim = cc_starts_on_claim(source->set);

    if (starts_on_claim || record.labels.count > 0 || cc_env_is_declared(record.env_from, record.env)) {
        cc_json_set_text(annotations, CC_KEY_POOLED, starts_on_claim ? CC_POOLED_ON_CLAIM : CC_POOLED_AHEAD);
        cc_json_set_text(annotations, CC_KEY_CLAIM_RECORD, text);
    }
}

json_t *cc_fork_template(const struct cc_fork_source *source, struct cc_wall now) {
    static const char *const requests_to_source[] = {"suspend", "nodeName", "restore", "lifecycle", "confirmEgress"};
    json_t *spec = json_deep_copy(source->spec), *annotations = json_object();
    json_t *fork = object_in(spec, "fork");

    for (size_t i = 0; i < CC_ARRAY_LENGTH(requests_to_source); i++)
        json_object_del(spec, requests_to_source[i]);
    cc_json_set_text(spec, "fromSnapshot", source->snapshot_name);
    if (!cc_json_text(fork, "family"))
        cc_json_set_text(fork, "family", source->snapshot->set_name);
    inherit_deadline(source, now, spec);
    inherit_claim(source, spec, annotations);
    return json_pack("{s:{s:o}, s:o}", "metadata", "annotations", annotations, "spec", spec);
}

void cc_fork_template_drop_deadline(json_t *template) {
    json_object_del(cc_json_path(template, "spec", "fork", NULL), "deadline");
    json_object_del(cc_json_member(template, "spec"), "lifecycle");
}

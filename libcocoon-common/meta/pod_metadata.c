#include "meta/pod_metadata.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/built_from.h"
#include "meta/program.h"
#include "meta/records.h"

#define LABELS "labels"
#define ANNOTATIONS "annotations"
#define OWN_DOMAIN "cocoonstack.io/"

bool cc_os_can_hibernate(const char *os) {
    return !cc_text_equal_fold(os, "macos");
}

/* value NULL = absent. */
static void put(json_t *metadata, const struct cc_object_meta *present, const char *field, const char *key,
                const char *value) {
    const char *now =
        present ? cc_strmap_get(cc_text_equal(field, LABELS) ? &present->labels : &present->annotations, key) : NULL;

    if (value && now ? strcmp(value, now) == 0 : value == now)
        return;
    if (!json_object_get(metadata, field))
        cc_json_set_new(metadata, field, json_object());
    cc_json_set_new(json_object_get(metadata, field), key, value ? json_string(value) : json_null());
}

void cc_pod_metadata_put(json_t *metadata, const struct cc_object_meta *present, const char *field, const char *key,
                         const char *value) {
    put(metadata, present, field, key, cc_text_is_empty(value) ? NULL : value);
}

void cc_pod_metadata_disruption(const struct cc_cocoonset *set, bool is_movable, const struct cc_object_meta *present,
                                json_t *metadata) {
    bool keeps = !cc_text_equal(set->disruption_policy, CC_DISRUPTION_DISCARD);

    put(metadata, present, ANNOTATIONS, CC_KEY_DISRUPTION_POLICY,
        keeps ? CC_DISRUPTION_HIBERNATE : CC_DISRUPTION_DISCARD);
    put(metadata, present, LABELS, CC_KEY_REFUSES_EVICTION, keeps && !is_movable ? "true" : NULL);
}

static void put_program(const struct cc_agent_spec *agent, const struct cc_object_meta *present, json_t *metadata) {
    char *command cc_cleanup(cc_free_p) = NULL;

    if (!cc_text_is_empty(agent->command) || !cc_text_is_empty(agent->args) || !cc_text_is_empty(agent->working_dir))
        command = cc_xasprintf("{\"command\":%s,\"args\":%s,\"workingDir\":%s%s}", cc_text_or(agent->command, "null"),
                               cc_text_or(agent->args, "[]"), cc_text_or(agent->working_dir, "\"/\""),
                               cc_text_equal(agent->working_dir, "\"/\"") ? ",\"workingDirIsSet\":true" : "");
    cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_COMMAND, command);
    cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_READINESS_PROBE, agent->readiness_probe);
}

void cc_pod_metadata_guest_setup(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox,
                                 const struct cc_object_meta *present, json_t *metadata) {
    const struct cc_vm_options *options = toolbox ? &toolbox->vm : &set->agent.vm;

    cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_AGENT_TIMEOUT, options->agent_timeout);
    cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_LOCK_ROOT, options->lock_root_password);
    if (!toolbox)
        put_program(&set->agent, present, metadata);
    if (!present && !cc_text_is_empty(set->from_snapshot))
        put(metadata, NULL, ANNOTATIONS, CC_KEY_FROM_SNAPSHOT, "true");
}

void cc_pod_metadata_settings(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox,
                              const struct cc_object_meta *present, json_t *metadata) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_built_from wanted;

    if (cc_built_from_spec(set, toolbox, &arena, &wanted, NULL) != 0)
        return;
    cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_SNAPSHOT_POLICY, wanted.vm.snapshot_policy);
    cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_CONN_TYPE, wanted.vm.conn_type);
    cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_PROBE_PORT, wanted.vm.probe_port);
    cc_pod_metadata_put(metadata, present, ANNOTATIONS, CC_KEY_FORCE_PULL, wanted.vm.force_pull ? "true" : "");
    cc_pod_metadata_guest_setup(set, toolbox, present, metadata);
}

/* Admission refuses them too, but may be turned off, and such a key could make a pod restore another's snapshot. */
static bool is_own_key(const char *field, const char *key) {
    const char *domain = strstr(key, OWN_DOMAIN);

    return (domain && (domain == key || domain[-1] == '.')) ||
           (cc_text_equal(field, LABELS) && cc_text_equal(key, CC_KEY_APP_NAME));
}

void cc_pod_metadata_labels(const struct cc_strmap *labels, const struct cc_object_meta *present, json_t *metadata) {
    for (size_t i = 0; i < labels->count; i++)
        if (!is_own_key(LABELS, labels->items[i].key))
            put(metadata, present, LABELS, labels->items[i].key, labels->items[i].value);
}

/* before: the keys that the pod has from the spec. They are replaced in `after`. */
static void apply_custom(const char *field, const struct cc_strmap *wanted, const json_t *before, json_t *after,
                         const struct cc_object_meta *present, json_t *metadata) {
    json_t *keys cc_cleanup(cc_json_decref_p) = json_array();
    const json_t *old_keys = cc_json_member(before, field);

    for (size_t i = 0; i < json_array_size(old_keys); i++) {
        const char *key = json_string_value(json_array_get(old_keys, i));

        if (key && !is_own_key(field, key) && !cc_strmap_has(wanted, key))
            put(metadata, present, field, key, NULL);
    }
    for (size_t i = 0; i < wanted->count; i++) {
        if (is_own_key(field, wanted->items[i].key))
            continue;
        put(metadata, present, field, wanted->items[i].key, wanted->items[i].value);
        cc_json_append_new(keys, json_string(wanted->items[i].key));
    }
    if (json_array_size(keys) > 0)
        cc_json_set_new(after, field, json_incref(keys));
}

void cc_pod_metadata_custom(const struct cc_cocoonset *set, const struct cc_object_meta *present, json_t *metadata) {
    const char *text = present ? cc_strmap_text(&present->annotations, CC_KEY_POD_METADATA) : "";
    json_t *before cc_cleanup(cc_json_decref_p) = NULL;

    if (!*text && set->pod_labels.count == 0 && set->pod_annotations.count == 0)
        return;
    json_t *after cc_cleanup(cc_json_decref_p) = json_object();

    cc_ignore(cc_json_parse(text, strlen(text), CC_RECORD_BYTES_MAX, &before, NULL),
              "a malformed list removes nothing");
    apply_custom(LABELS, &set->pod_labels, before, after, present, metadata);
    apply_custom(ANNOTATIONS, &set->pod_annotations, before, after, present, metadata);
    char *keys cc_cleanup(cc_free_p) = json_object_size(after) > 0 ? cc_json_dump(after) : NULL;
    put(metadata, present, ANNOTATIONS, CC_KEY_POD_METADATA, keys);
}

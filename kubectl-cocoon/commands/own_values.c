#include "commands/own_values.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/claim.h"

static struct cc_pair split_assignment(const char *text, struct cc_arena *arena) {
    size_t length = strcspn(text, "=");

    return (struct cc_pair){cc_arena_strndup(arena, text, length), text + length + 1};
}

/* Creates the field with `make` if it is absent. Borrowed. */
static json_t *field_of(json_t *parent, const char *key, json_t *(*make)(void)) {
    if (!cc_json_member(parent, key))
        cc_json_set_new(parent, key, make());
    return cc_json_member(parent, key);
}

json_t *kc_own_labels(const struct kc_values *given) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *labels = json_object();

    for (int i = 0; i < given->count; i++) {
        struct cc_pair pair = split_assignment(given->items[i], &arena);
        cc_json_set_text(labels, pair.key, pair.value);
    }
    return labels;
}

static void add_sources(const struct kc_values *names, const char *kind, json_t *holder) {
    for (int i = 0; i < names->count; i++) {
        json_t *sources = field_of(holder, "envFrom", json_array);
        json_t *source = json_pack("{s:{s:s}}", kind, "name", names->items[i]);

        for (size_t k = json_array_size(sources); k-- > 0;)
            if (json_equal(json_array_get(sources, k), source))
                json_array_remove(sources, k);
        cc_json_append_new(sources, source);
    }
}

void kc_own_variables_add(const struct kc_claim_arguments *given, json_t *holder) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    for (int i = 0; i < given->env.count; i++) {
        struct cc_pair pair = split_assignment(given->env.items[i], &arena);
        json_t *env = field_of(holder, "env", json_array);

        for (size_t k = json_array_size(env); k-- > 0;)
            if (cc_text_equal(cc_json_text(json_array_get(env, k), "name"), pair.key))
                json_array_remove(env, k);
        cc_json_append_new(env, json_pack("{s:s, s:s}", "name", pair.key, "value", pair.value));
    }
    add_sources(&given->config_maps, "configMapRef", holder);
    add_sources(&given->secrets, "secretRef", holder);
}

/* record: that of the source's claim, whose labels override the spec's; may be NULL. */
static int add_labels(const struct kc_claim_arguments *given, json_t *spec, const json_t *record, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    for (int i = 0; i < given->pod_labels.count; i++) {
        struct cc_pair pair = split_assignment(given->pod_labels.items[i], &arena);
        json_t *labels = field_of(field_of(spec, "podMetadata", json_object), "labels", json_object);
        const char *claimed = cc_json_text(cc_json_member(record, "labels"), pair.key);
        const char *present = claimed ? claimed : cc_json_text(labels, pair.key);

        if (present && !cc_text_equal(present, pair.value))
            return cc_err_set(err, CC_INVALID,
                              "--pod-label %s: a fork keeps its source's label %s=%s, because a NetworkPolicy may "
                              "select it; use another key",
                              given->pod_labels.items[i], pair.key, present);
        cc_json_set_text(labels, pair.key, pair.value);
    }
    return 0;
}

int kc_own_values_add_to_fork(const struct kc_claim_arguments *given, json_t *template, struct cc_err *err) {
    json_t *spec = cc_json_member(template, "spec");
    json_t *annotations = cc_json_path(template, "metadata", "annotations", NULL);
    const char *text = cc_json_text(annotations, CC_KEY_CLAIM_RECORD);
    json_t *record cc_cleanup(cc_json_decref_p) = NULL;

    if (text && cc_json_parse(text, strlen(text), CC_CLAIM_RECORD_BYTES_MAX, &record, NULL) != 0)
        return cc_err_set(err, CC_INVALID, "the source's annotation " CC_KEY_CLAIM_RECORD " is malformed");
    kc_own_variables_add(given, cc_json_member(spec, "agent"));
    /* The variables of the source's claim override the spec's, so the fork's own go there too. */
    if (json_is_object(record) && given->env.count + given->config_maps.count + given->secrets.count > 0) {
        kc_own_variables_add(given, record);
        char *edited cc_cleanup(cc_free_p) = cc_json_dump_sorted(record);

        if (strlen(edited) > CC_CLAIM_RECORD_BYTES_MAX)
            return cc_err_set(err, CC_INVALID,
                              "the variables of the fork and of its source's claim exceed %zu bytes; use --secret",
                              CC_CLAIM_RECORD_BYTES_MAX);
        cc_json_set_text(annotations, CC_KEY_CLAIM_RECORD, edited);
    }
    return add_labels(given, spec, record, err);
}

#include "commands/own_values.h"

#include <string.h>

#include "base/json.h"
#include "meta/fork.h"

static struct cc_pair split_assignment(const char *text, struct cc_arena *arena) {
    size_t length = strcspn(text, "=");

    return (struct cc_pair){cc_arena_strndup(arena, text, length), text + length + 1};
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

void kc_own_variables_add(const struct kc_claim_arguments *given, json_t *holder) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *added cc_cleanup(cc_json_decref_p) = json_pack("{s:[], s:[]}", "env", "envFrom");
    json_t *env = json_object_get(added, "env"), *sources = json_object_get(added, "envFrom");

    for (int i = 0; i < given->env.count; i++) {
        struct cc_pair pair = split_assignment(given->env.items[i], &arena);

        cc_json_append_new(env, json_pack("{s:s, s:s}", "name", pair.key, "value", pair.value));
    }
    for (int i = 0; i < given->config_maps.count; i++)
        cc_json_append_new(sources, json_pack("{s:{s:s}}", "configMapRef", "name", given->config_maps.items[i]));
    for (int i = 0; i < given->secrets.count; i++)
        cc_json_append_new(sources, json_pack("{s:{s:s}}", "secretRef", "name", given->secrets.items[i]));
    cc_variables_add(holder, added);
}

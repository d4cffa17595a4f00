#include "meta/kept_program.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "meta/program.h"

json_t *cc_kept_program_record(const struct cc_pod *pod) {
    json_t *annotations = json_object();

    cc_json_set_text(annotations, CC_KEY_COMMAND, cc_pod_annotation(pod, CC_KEY_COMMAND));
    cc_json_set_text_nonempty(annotations, CC_KEY_READINESS_PROBE, cc_pod_annotation(pod, CC_KEY_READINESS_PROBE));
    return annotations;
}

/* New reference; NULL if the annotation is absent, empty or malformed. */
static json_t *parse(const struct cc_object_meta *snapshot, const char *key) {
    const char *text = cc_strmap_text(&snapshot->annotations, key);
    json_t *json = NULL;

    return cc_json_parse(text, strlen(text), CC_PROGRAM_BYTES_MAX, &json, NULL) == 0 ? json : NULL;
}

static void put(json_t *agent, const char *key, json_t *value, bool is_stated) {
    if (is_stated)
        cc_json_set_new(agent, key, json_incref(value));
    else
        json_object_del(agent, key);
}

void cc_kept_program_apply(const struct cc_object_meta *snapshot, json_t *spec) {
    json_t *agent = cc_json_member(spec, "agent");

    if (!json_is_object(agent) || !cc_strmap_has(&snapshot->annotations, CC_KEY_COMMAND))
        return;
    json_t *program cc_cleanup(cc_json_decref_p) = parse(snapshot, CC_KEY_COMMAND);
    json_t *probe cc_cleanup(cc_json_decref_p) = parse(snapshot, CC_KEY_READINESS_PROBE);
    json_t *command = cc_json_member(program, "command"), *args = cc_json_member(program, "args");
    json_t *directory = cc_json_member(program, "workingDir");

    put(agent, "command", command, json_is_array(command));
    put(agent, "args", args, json_array_size(args) > 0);
    put(agent, "workingDir", directory,
        json_is_string(directory) && (!cc_text_equal(json_string_value(directory), "/") ||
                                      json_is_true(cc_json_member(program, "workingDirIsSet"))));
    put(agent, "readinessProbe", probe, json_is_object(probe));
}

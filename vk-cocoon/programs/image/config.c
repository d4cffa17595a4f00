#include "config.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "bounds.h"

#ifdef __aarch64__
#define ARCHITECTURE "arm64"
#else
#define ARCHITECTURE "amd64"
#endif

static const char *text_or(const json_t *object, const char *field, const char *fallback) {
    const char *text = cc_json_text(object, field);
    return text && *text ? text : fallback;
}

/* Tools such as `crane append` state no platform, and the cocoon CLI boots their images. */
static int check_platform(const json_t *image, struct cc_err *err) {
    const char *os = text_or(image, "os", "linux"), *architecture = text_or(image, "architecture", ARCHITECTURE);
    if (strcmp(os, "linux") == 0 && strcmp(architecture, ARCHITECTURE) == 0)
        return 0;
    return cc_err_set(err, CC_UNSUPPORTED, "the image is for %.32s/%.32s; use one for linux/" ARCHITECTURE, os,
                      architecture);
}

static bool is_c_string(const json_t *value) {
    return json_is_string(value) && strlen(json_string_value(value)) == json_string_length(value);
}

static void add_record(struct cc_buf *records, const char *key, const char *value) {
    cc_buf_printf(records, "%s=%s", key, value);
    cc_buf_putc(records, '\0');
}

static bool add_string(struct cc_buf *records, const char *key, const json_t *value) {
    if (json_string_length(value))
        add_record(records, key, json_string_value(value));
    return is_c_string(value);
}

static bool add_words(struct cc_buf *records, const char *key, const json_t *list) {
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *word = json_array_get(list, i);
        if (!is_c_string(word))
            return false;
        add_record(records, key, json_string_value(word));
    }
    return json_is_array(list);
}

/* ENTRYPOINT [""] clears that of the base image. */
static bool add_entrypoint(struct cc_buf *records, const char *key, const json_t *list) {
    return json_array_size(list) == 1 ? add_string(records, key, json_array_get(list, 0))
                                      : add_words(records, key, list);
}

static bool add_keys(struct cc_buf *records, const char *key, const json_t *set) {
    const char *name;
    json_t *unused;
    json_object_foreach ((json_t *)set, name, unused) {
        add_record(records, key, name);
    }
    return json_is_object(set);
}

/* Only exports read labels, so one that a record cannot hold is left out, and does not keep the image from booting. */
static bool add_labels(struct cc_buf *records, const char *key, const json_t *labels) {
    const char *name;
    json_t *value;
    json_object_foreach ((json_t *)labels, name, value) {
        if (is_c_string(value) && !strchr(name, '=')) {
            cc_buf_printf(records, "%s=%s=%s", key, name, json_string_value(value));
            cc_buf_putc(records, '\0');
        }
    }
    return true;
}

static int add_records(const json_t *config, struct cc_buf *records, struct cc_err *err) {
    static const struct {
        const char *field, *key, *type;
        bool (*add)(struct cc_buf *records, const char *key, const json_t *value);
    } fields[] = {
        {"Env", "env", "list of strings", add_words},
        {"Entrypoint", "entrypoint", "list of strings", add_entrypoint},
        {"Cmd", "cmd", "list of strings", add_words},
        {"WorkingDir", "workdir", "string", add_string},
        {"User", "user", "string", add_string},
        {"Volumes", "volume", "map of paths", add_keys},
        {"StopSignal", "stopsignal", "string", add_string},
        {"ExposedPorts", "port", "map of ports", add_keys},
        {"Labels", "label", "map of strings", add_labels},
        {"Shell", "shell", "list of strings", add_words},
        {"OnBuild", "onbuild", "list of strings", add_words},
    };
    for (size_t i = 0; i < CC_ARRAY_LENGTH(fields); i++) {
        const json_t *value = cc_json_member(config, fields[i].field);
        if (value && !fields[i].add(records, fields[i].key, value))
            return cc_err_set(err, CC_PROTOCOL, "%s must be a %s without NUL", fields[i].field, fields[i].type);
    }
    return cc_buf_check(records, "the command with its environment", err);
}

int ci_config_read(struct ci_extent config, struct cc_buf *records, struct cc_err *err) {
    if (config.bytes > CC_MERGE_CONFIG_BYTES_MAX)
        return cc_err_set(err, CC_LIMIT, "larger than %d bytes", CC_MERGE_CONFIG_BYTES_MAX);
    size_t bytes = (size_t)config.bytes;
    char *text cc_cleanup(cc_free_p) = cc_xcalloc(1, bytes + 1);
    json_t *image cc_cleanup(cc_json_decref_p) = NULL;
    int rc = ci_extent_take(&config, text, bytes, err);
    if (rc == 0)
        rc = cc_json_parse(text, bytes, CC_MERGE_CONFIG_BYTES_MAX, &image, err);
    if (rc == 0)
        rc = json_is_object(image) ? check_platform(image, err) : cc_err_set(err, CC_PROTOCOL, "not a JSON object");
    return rc < 0 ? rc : add_records(cc_json_member(image, "config"), records, err);
}

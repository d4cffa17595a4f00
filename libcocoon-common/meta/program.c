#include "meta/program.h"

#include <ctype.h>
#include <string.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/vm_spec.h"

#define LETTERS_AND_DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

/* --- parsing ------------------------------------------------------------------------------------------------------ */

static int parse_object(const char *text, json_t **ret, struct cc_err *err) {
    if (cc_json_parse(text, strlen(text), CC_PROGRAM_BYTES_MAX, ret, NULL) == 0 && json_is_object(*ret))
        return 0;
    return cc_err_set(err, CC_INVALID, "must be a JSON object of at most %zu bytes", CC_PROGRAM_BYTES_MAX);
}

/* NULL unless it is a string without a NUL. */
static const char *text_of(const json_t *value, struct cc_arena *arena) {
    const char *text = json_string_value(value);

    return text && strlen(text) == json_string_length(value) ? cc_arena_strdup(arena, text) : NULL;
}

static const char *field_or(const json_t *object, const char *key, const char *fallback, struct cc_arena *arena) {
    return cc_json_member(object, key) ? text_of(cc_json_member(object, key), arena) : fallback;
}

static int read_words(const json_t *object, bool needs_program, struct cc_arena *arena, struct cc_words *ret,
                      struct cc_err *err) {
    static const char *const keys[] = {"command", "args"};

    *ret =
        (struct cc_words){.items = CC_ARENA_ARRAY(arena, const char *, CC_ARRAY_LENGTH(keys) * CC_PROGRAM_WORDS_MAX)};
    for (size_t k = 0; k < CC_ARRAY_LENGTH(keys); k++) {
        const json_t *list = cc_json_member(object, keys[k]);
        bool is_valid = !list || (json_is_array(list) && json_array_size(list) <= CC_PROGRAM_WORDS_MAX);

        for (size_t i = 0; is_valid && i < json_array_size(list); i++) {
            ret->items[ret->count] = text_of(json_array_get(list, i), arena);
            is_valid = ret->items[ret->count++] != NULL;
        }
        if (!is_valid)
            return cc_err_set(err, CC_INVALID, "%s must be a list of at most %d strings without NUL", keys[k],
                              CC_PROGRAM_WORDS_MAX);
        /* bash would read a dash as an option of exec. */
        if (needs_program && (ret->count == 0 || ret->items[0][0] == '\0' || ret->items[0][0] == '-'))
            return cc_err_set(err, CC_INVALID, "command must begin with the name or path of a program");
    }
    return 0;
}

int cc_image_command_parse(const char *text, struct cc_arena *arena, struct cc_command *ret, struct cc_err *err) {
    json_t *object cc_cleanup(cc_json_decref_p) = NULL;

    if (parse_object(cc_text_or(text, "{}"), &object, err) != 0)
        return CC_INVALID;
    ret->uses_entrypoint = !cc_json_member(object, "command");
    if (read_words(object, !ret->uses_entrypoint, arena, &ret->words, err) != 0)
        return CC_INVALID;
    ret->working_dir = field_or(object, "workingDir", "/", arena);
    if (!ret->working_dir || ret->working_dir[0] != '/')
        return cc_err_set(err, CC_INVALID, "workingDir must be an absolute path");
    ret->has_working_dir = ret->working_dir[1] || json_is_true(cc_json_member(object, "workingDirIsSet"));
    return 0;
}

int cc_command_parse(const char *text, struct cc_arena *arena, struct cc_command *ret, struct cc_err *err) {
    int rc = cc_image_command_parse(text, arena, ret, err);

    if (rc == 0 && ret->uses_entrypoint)
        return cc_err_set(err, CC_INVALID, "args and workingDir require command, except in a plain container image");
    return rc;
}

static int read_timing(const json_t *object, struct cc_readiness_probe *into, struct cc_err *err) {
    const struct {
        const char *key;
        int32_t least, most, fallback, *value;
    } fields[] = {{"initialDelaySeconds", 0, 3600, 0, &into->initial_delay_s},
                  {"periodSeconds", 1, 3600, 10, &into->period_s},
                  {"timeoutSeconds", 1, 60, 1, &into->timeout_s},
                  {"successThreshold", 1, 1000, 1, &into->success_threshold},
                  {"failureThreshold", 1, 1000, 3, &into->failure_threshold}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(fields); i++) {
        int64_t value =
            cc_json_int(object, fields[i].key, cc_json_member(object, fields[i].key) ? -1 : fields[i].fallback);

        if (value < fields[i].least || value > fields[i].most)
            return cc_err_set(err, CC_INVALID, "%s must be from %d to %d", fields[i].key, fields[i].least,
                              fields[i].most);
        *fields[i].value = (int32_t)value;
    }
    return 0;
}

static int read_port(const json_t *handler, const struct cc_pod_ports *ports, int32_t *ret, struct cc_err *err) {
    const char *name = cc_json_text(handler, "port");
    int64_t port = cc_json_int(handler, "port", 0);

    if (!cc_text_is_empty(cc_json_text(handler, "host")))
        return cc_err_set(err, CC_INVALID, "host must be empty, because a probe reaches only its own guest");
    for (size_t i = 0; name && i < ports->count; i++) {
        if (cc_text_equal(ports->items[i].name, name) && cc_text_equal(ports->items[i].protocol, "TCP"))
            port = ports->items[i].port;
    }
    if (port < 1 || port > UINT16_MAX)
        return cc_err_set(err, CC_INVALID,
                          "port must be from 1 to 65535, or the name of a TCP port in spec.agent.ports");
    *ret = (int32_t)port;
    return 0;
}

/* The slash ends the URL's authority, so that no path can name another host. */
static const char *target_of(const char *path, struct cc_arena *arena) {
    struct cc_buf target cc_cleanup(cc_buf_done);

    cc_buf_init(&target, 3 * strlen(path) + 1);
    cc_buf_putc(&target, '/');
    for (const char *at = path + (*path == '/'); *at; at++)
        cc_buf_printf(&target, strchr(LETTERS_AND_DIGITS "-._~!$&'()*+,;=:@/?%", *at) ? "%c" : "%%%02X",
                      (unsigned char)*at);
    return cc_arena_strdup(arena, target.data);
}

static bool is_header(struct cc_pair header) {
    if (!header.key || !*header.key || header.key[strspn(header.key, LETTERS_AND_DIGITS "-")] || !header.value)
        return false;
    while (isprint((unsigned char)*header.value))
        header.value++;
    return *header.value == '\0';
}

static int read_request(const json_t *get, struct cc_arena *arena, struct cc_readiness_probe *into,
                        struct cc_err *err) {
    const char *path = field_or(get, "path", "/", arena), *scheme = field_or(get, "scheme", "HTTP", arena);
    const json_t *headers = cc_json_member(get, "httpHeaders");

    into->is_https = cc_text_equal(scheme, "HTTPS");
    if (!into->is_https && !cc_text_equal(scheme, "HTTP"))
        return cc_err_set(err, CC_INVALID, "scheme must be HTTP or HTTPS");
    if (!path)
        return cc_err_set(err, CC_INVALID, "path must be a string without NUL");
    into->target = target_of(path, arena);
    for (size_t i = 0; i < json_array_size(headers); i++) {
        const json_t *item = json_array_get(headers, i);
        struct cc_pair header = {field_or(item, "name", NULL, arena), field_or(item, "value", "", arena)};

        if (i == CC_PROBE_HEADERS_MAX || !is_header(header))
            return cc_err_set(err, CC_INVALID, "httpHeaders must be at most %d headers in printable ASCII",
                              CC_PROBE_HEADERS_MAX);
        into->headers[into->header_count++] = header;
    }
    return 0;
}

int cc_readiness_probe_parse(const char *text, const struct cc_pod_ports *ports, struct cc_arena *arena,
                             struct cc_readiness_probe *ret, struct cc_err *err) {
    json_t *object cc_cleanup(cc_json_decref_p) = NULL;

    *ret = (struct cc_readiness_probe){.kind = CC_PROBE_EXEC};
    if (parse_object(text, &object, err) != 0 || read_timing(object, ret, err) != 0)
        return CC_INVALID;
    const json_t *exec = cc_json_member(object, "exec"), *get = cc_json_member(object, "httpGet");
    const json_t *tcp = cc_json_member(object, "tcpSocket");

    if ((exec != NULL) + (get != NULL) + (tcp != NULL) != 1)
        return cc_err_set(err, CC_INVALID, "exactly one of exec, httpGet and tcpSocket is required");
    if (exec)
        return read_words(exec, true, arena, &ret->words, err);
    ret->kind = get ? CC_PROBE_HTTP : CC_PROBE_TCP;
    int rc = read_port(get ? get : tcp, ports, &ret->port, err);

    return rc == 0 && get ? read_request(get, arena, ret, err) : rc;
}

/* --- the pod ------------------------------------------------------------------------------------------------------ */

static const struct cc_condition *ready_of(const struct cc_pod *pod) {
    return cc_condition_find(pod->conditions, pod->condition_count, "Ready");
}

const struct cc_condition *cc_pod_program_problem(const struct cc_pod *pod) {
    const struct cc_condition *ready = ready_of(pod);
    const char *reason = ready && !cc_pod_is_ready(pod) ? ready->reason : "";
    bool is_of_program = cc_text_equal(reason, CC_READY_COMMAND_PENDING) ||
                         cc_text_equal(reason, CC_READY_COMMAND_FAILED) || cc_text_equal(reason, CC_READY_PROBE_FAILED);

    return is_of_program ? ready : NULL;
}

bool cc_pod_guest_is_ready(const struct cc_pod *pod) {
    return cc_pod_is_ready(pod) || cc_pod_program_problem(pod);
}

bool cc_pod_program_is_ready(const struct cc_pod *pod) {
    bool has_program = *cc_pod_annotation(pod, CC_KEY_COMMAND) || *cc_pod_annotation(pod, CC_KEY_READINESS_PROBE);

    return cc_pod_is_ready(pod) && (!has_program || cc_text_equal(ready_of(pod)->reason, CC_READY_PROGRAM));
}

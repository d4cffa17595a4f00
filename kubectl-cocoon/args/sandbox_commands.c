#include "args/sandbox_commands.h"

#include <string.h>

#include "args/domains.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

#define IDLE_S_MIN 10 /* these two are in the CRD */
#define IDLE_S_MAX (INT64_C(30) * 24 * 3600)
#define MOUNTS_MAX 16 /* likewise */
#define COPY_SYNTAX "cp takes SANDBOX:PATH LOCAL-PATH, or LOCAL-PATH SANDBOX:PATH"

bool kc_command_runs_program(enum kc_command command) {
    return command == KC_EXEC || command == KC_SHELL;
}

bool kc_command_is_session(enum kc_command command) {
    return kc_command_runs_program(command) || command == KC_CP || command == KC_PORT_FORWARD || command == KC_LOGS;
}

/* As in Docker, a path that begins with / or . is local, whatever follows. */
static bool is_remote(const char *word) {
    return strchr(word, ':') && *word != '/' && *word != '.';
}

static int split_copy(struct kc_arguments *arguments, struct cc_err *err) {
    struct kc_session_arguments *session = &arguments->session;

    if (arguments->name_count != 2)
        return cc_err_set(err, CC_INVALID, COPY_SYNTAX);
    session->is_upload = !is_remote(arguments->names[0]);
    const char *remote = arguments->names[session->is_upload], *colon = strchr(remote, ':');

    session->local_path = arguments->names[!session->is_upload];
    if (!colon || !is_remote(remote) || is_remote(session->local_path))
        return cc_err_set(err, CC_INVALID, COPY_SYNTAX "; begin a local path that has a colon with ./ or /");
    if (!colon[1] || !*session->local_path || cc_text_equal(session->local_path, "-"))
        return cc_err_set(err, CC_INVALID, "cp needs a path on each side; for a stream, run tar with `exec -i`");
    session->remote = remote;
    arguments->name_count = 0;
    return 0;
}

/* [LOCAL]:REMOTE or PORT. */
static bool is_port_mapping(const char *word) {
    const char *colon = strchr(word, ':');
    char *local cc_cleanup(cc_free_p) = cc_xstrndup(word, colon ? (size_t)(colon - word) : 0);

    return !strpbrk(word, "+-") && (!*local || cc_parse_int32(local, 0, UINT16_MAX, &(int32_t){0})) &&
           cc_parse_int32(colon ? colon + 1 : word, 1, UINT16_MAX, &(int32_t){0});
}

static int split_ports(struct kc_arguments *arguments, struct cc_err *err) {
    struct kc_values *ports = &arguments->session.ports;

    if (arguments->name_count < 2 || arguments->name_count - 1 > KC_VALUES_MAX)
        return cc_err_set(err, CC_INVALID, "port-forward takes SANDBOX [LOCAL-PORT:]PORT..., with at most %d ports",
                          KC_VALUES_MAX);
    for (int i = 1; i < arguments->name_count; i++) {
        if (!is_port_mapping(arguments->names[i]))
            return cc_err_set(err, CC_INVALID,
                              "\"%s\" is not a port: expected 8000, 9000:8000, or :8000 for a free one",
                              arguments->names[i]);
        ports->items[ports->count++] = arguments->names[i];
    }
    arguments->name_count = 1;
    return 0;
}

int kc_session_split_words(struct kc_arguments *arguments, struct cc_err *err) {
    if (arguments->command == KC_CP)
        return split_copy(arguments, err);
    return arguments->command == KC_PORT_FORWARD ? split_ports(arguments, err) : 0;
}

int kc_create_add_mount(struct kc_create_arguments *create, const char *value, struct cc_err *err) {
    const char *equals = strrchr(value, '=');

    if (value[0] != '/' || !equals || !equals[1] || !cc_utf8_is_valid(value, strlen(value)))
        return cc_err_set(err, CC_INVALID, "--mount: expected an absolute path and an image, such as /data=weights:v1");
    if (create->mounts.count == MOUNTS_MAX)
        return cc_err_set(err, CC_INVALID, "--mount is given more than %d times", MOUNTS_MAX);
    create->mounts.items[create->mounts.count++] = value;
    return 0;
}

int kc_check_label(const char *pair, struct cc_err *err) {
    const char *value = strchr(pair, '=') + 1;
    char *key cc_cleanup(cc_free_p) = cc_xstrndup(pair, (size_t)(value - 1 - pair));
    const char *slash = strchr(key, '/'), *name = slash ? slash + 1 : key;
    char *prefix cc_cleanup(cc_free_p) = cc_xstrndup(key, slash ? (size_t)(slash - key) : 0);

    if (!*name || !cc_name_is_label_value(name) || !cc_name_is_label_value(value) ||
        (slash && !cc_name_is_dns1123_subdomain(prefix)))
        return cc_err_set(err, CC_INVALID,
                          "--label takes one KEY=VALUE, each of at most 63 letters, digits, -, _ and ., such as "
                          "--label run=exp-1");
    if (cc_text_equal(prefix, "cocoonstack.io") || cc_text_ends_with(prefix, ".cocoonstack.io") ||
        cc_text_equal(key, KC_KEY_MANAGED_BY) || cc_text_equal(key, "kustomize.toolkit.fluxcd.io/name"))
        return cc_err_set(err, CC_INVALID, "--label %s: Cocoon itself uses that key; choose another one", key);
    return 0;
}

static int check_create(const struct kc_arguments *arguments, struct cc_err *err) {
    const struct kc_create_arguments *create = &arguments->create;
    const struct kc_size_arguments *size = &arguments->size;
    json_t *domains cc_cleanup(cc_json_decref_p) = NULL;

    if (!!create->image + !!create->pool + !!create->snapshot != 1)
        return cc_err_set(err, CC_INVALID,
                          "create needs one of --image, --pool and --snapshot, as in `create dev --image python:3.12`");
    if (create->image && (strchr(create->image, ' ') || !cc_utf8_is_valid(create->image, strlen(create->image))))
        return cc_err_set(err, CC_INVALID, "--image: expected the name of a container image, such as python:3.12");
    if (!create->image && (size->cpu || size->memory || size->storage))
        return cc_err_set(err, CC_INVALID,
                          "--cpu, --memory and --storage need --image, because a pool or a snapshot has its own size; "
                          "resize the sandbox afterwards with `reboot`");
    if (arguments->name_count > 0 && !cc_name_is_label_value(arguments->names[0]))
        return cc_err_set(err, CC_INVALID, "the name of a sandbox has at most 63 characters; choose a shorter one");
    if (create->idle_s > 0 && (create->idle_s < IDLE_S_MIN || create->idle_s > IDLE_S_MAX))
        return cc_err_set(err, CC_INVALID, "--idle: expected a duration from 10s to 30d, such as 30m");
    if (!create->image && create->mounts.count > 0)
        return cc_err_set(err, CC_INVALID, "--mount needs --image, because a pool or a snapshot has its own mounts");
    if (create->pool && create->idle_s > 0)
        return cc_err_set(err, CC_INVALID,
                          "--idle cannot be combined with --pool; a claim gets spec.idle from the pool's template");
    if (create->has_no_egress && arguments->credential.domain_count + arguments->credential.replacement_count > 0)
        return cc_err_set(err, CC_INVALID, "--no-egress cannot be combined with --domain or --credential");
    return kc_domains_parse(&arguments->credential, &domains, err);
}

int kc_check_sandbox_command(const struct kc_arguments *arguments, struct cc_err *err) {
    enum kc_command command = arguments->command;

    if (command == KC_CREATE)
        return check_create(arguments, err);
    if (command == KC_DELETE && (arguments->output == KC_OUTPUT_JSON || arguments->output == KC_OUTPUT_YAML))
        return cc_err_set(err, CC_INVALID, "delete prints no object; use -o name");
    /* The API server would select everything. */
    if (command == KC_DELETE && arguments->selector && !arguments->selector[strspn(arguments->selector, " ")])
        return cc_err_set(err, CC_INVALID, "-l is blank; give labels such as run=exp-1, or use --all");
    if (command == KC_EXEC && arguments->claim.command_count == 0)
        return cc_err_set(err, CC_INVALID, "a command is missing: exec SANDBOX COMMAND...; for a shell, use `shell`");
    if (kc_command_is_session(command) &&
        (arguments->dry_run || arguments->has_wait || arguments->wait || arguments->output != KC_OUTPUT_TEXT))
        return cc_err_set(err, CC_INVALID, "exec, shell, cp, port-forward and logs have no --dry-run, --wait or -o");
    return 0;
}

#include "args/arguments.h"

#include <stdio.h>
#include <string.h>

#include "args/sandbox_commands.h"
#include "args/sizes.h"
#include "base/alloc.h"
#include "base/quantity.h"
#include "base/text.h"
#include "base/time.h"

#define DIGITS "0123456789"

const char *kc_check_name(enum kc_check check) {
    static const char *const names[KC_CHECK_COUNT] = {"crds",    "operator", "nodes",   "cli",  "kubelet", "registry",
                                                      "network", "drain",    "upgrade", "keys", "sandbox"};

    return names[check];
}

/* True when the first `length` bytes of text are exactly `word`. */
static bool is_word(const char *text, size_t length, const char *word) {
    return strlen(word) == length && strncmp(text, word, length) == 0;
}

/* --- values ------------------------------------------------------------------------------------------------------- */

/* Reads digits with an optional fraction, and advances *text. False when there is no digit. */
static bool read_number(const char **text, double *ret) {
    const char *at = *text;
    double value = 0, scale = 1;
    bool has_digit = false, in_fraction = false;

    for (; (*at >= '0' && *at <= '9') || (*at == '.' && !in_fraction); at++) {
        if (*at == '.') {
            in_fraction = true;
            continue;
        }
        has_digit = true;
        scale = in_fraction ? scale / 10 : scale;
        value = in_fraction ? value + (*at - '0') * scale : value * 10 + (*at - '0');
    }
    *text = at;
    *ret = value;
    return has_digit;
}

/* A duration in Go's syntax, such as 1m30s or 1.5h, or with the days that kubectl prints. Only a zero gives 0. */
static bool parse_duration(const char *text, int64_t max_ms, int64_t *ret_ms) {
    static const struct {
        const char *name;
        double ms;
    } units[] = {{"ns", 1e-6}, {"us", 1e-3}, {"µs", 1e-3}, {"ms", 1},
                 {"s", 1e3},   {"m", 6e4},   {"h", 36e5},  {"d", 864e5}};
    double total = 0;

    if (cc_text_equal(text, "0"))
        text = "0s";
    do {
        double number, unit = 0;
        if (!read_number(&text, &number))
            return false;
        size_t length = strcspn(text, DIGITS ".");
        for (size_t i = 0; i < CC_ARRAY_LENGTH(units); i++)
            unit = is_word(text, length, units[i].name) ? units[i].ms : unit;
        total += number * unit;
        if (unit <= 0 || total > (double)max_ms)
            return false;
        text += length;
    } while (*text);
    *ret_ms = total > 0 && total < 1 ? 1 : (int64_t)(total + 0.5);
    return true;
}

static int set_timeout(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    if (!parse_duration(value, KC_TIMEOUT_MAX_MS, &arguments->timeout_ms))
        return cc_err_set(err, CC_INVALID, "--timeout=%s: expected a duration up to 168h, such as 90s or 1m30s", value);
    arguments->has_timeout = true;
    if (arguments->timeout_ms == 0)
        arguments->timeout_ms = KC_TIMEOUT_MAX_MS;
    return 0;
}

/* kubectl reads a bare number as seconds here, and only here. */
static int set_limit(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *text = kc_size_quantity(value, &arena);
    struct cc_quantity quantity;

    if (!text || cc_quantity_parse(text, &quantity, nullptr) != 0)
        return cc_err_set(err, CC_INVALID, "--limit=%s: expected a size of at least 1Mi, such as 20Gi", value);
    arguments->session.limit_bytes = cc_quantity_units(&quantity);
    return 0;
}

static int set_request_timeout(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    int64_t seconds;

    if (cc_parse_int64(value, 0, KC_TIMEOUT_MAX_MS / 1000, &seconds))
        arguments->request_timeout_ms = seconds * 1000;
    else if (!parse_duration(value, KC_TIMEOUT_MAX_MS, &arguments->request_timeout_ms))
        return cc_err_set(err, CC_INVALID, "--request-timeout=%s: expected seconds or a duration, such as 5 or 500ms",
                          value);
    return 0;
}

static int set_seconds(const char *flag, const char *value, int64_t *ret_s, struct cc_err *err) {
    int64_t ms = 0;

    if (!parse_duration(value, CC_DURATION_SECONDS_MAX * 1000, &ms) || ms < 1000)
        return cc_err_set(err, CC_INVALID, "--%s=%s: expected a duration from 1s to 87600h, such as 1h30m or 7d", flag,
                          value);
    *ret_s = (ms + 999) / 1000;
    return 0;
}

static int set_ttl(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    return set_seconds("ttl", value, &arguments->ttl_s, err);
}

static int set_idle(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    return set_seconds("idle", value, &arguments->create.idle_s, err);
}

static int set_registry(struct kc_arguments *arguments, const char *value, struct cc_err *err CC_UNUSED) {
    arguments->registry = value + (cc_text_starts_with(value, "https://") ? strlen("https://") : 0);
    return 0;
}

static int set_count(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    if (!cc_parse_int32(value, 1, KC_FORKS_MAX, &arguments->fork_count))
        return cc_err_set(err, CC_INVALID, "--count=%s: expected a number from 1 to %d", value, KC_FORKS_MAX);
    return 0;
}

static int set_output(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    static const char *const formats[] = {
        [KC_OUTPUT_JSON] = "json", [KC_OUTPUT_YAML] = "yaml", [KC_OUTPUT_NAME] = "name", [KC_OUTPUT_WIDE] = "wide"};

    for (enum kc_output output = KC_OUTPUT_JSON; output <= KC_OUTPUT_WIDE; output++) {
        if (cc_text_equal_fold(value, formats[output])) {
            arguments->output = output;
            return 0;
        }
    }
    return cc_err_set(err, CC_INVALID,
                      "unable to match a printer suitable for the output format \"%s\", allowed formats are: "
                      "json,name,wide,yaml; for templates, use `kubectl get cocoonsets`",
                      value);
}

/* A client-side dry run is sent to the server too: the commands read from it anyway. */
static int set_dry_run(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    if (cc_text_equal(value, "server") || cc_text_equal(value, "client") || cc_text_equal(value, "none"))
        arguments->dry_run = !cc_text_equal(value, "none");
    else if (!cc_parse_bool(value, &arguments->dry_run))
        return cc_err_set(err, CC_INVALID, "--dry-run=%s: expected none, server or client", value);
    return 0;
}

static int set_verbosity(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    if (!cc_parse_int32(value, 0, INT32_MAX, &arguments->verbosity))
        return cc_err_set(err, CC_INVALID, "-v=%s: expected a number", value);
    return 0;
}

static int add_group(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    struct kc_connection *connection = &arguments->connection;

    if (connection->as_group_count == KC_GROUPS_MAX)
        return cc_err_set(err, CC_INVALID, "--as-group is given more than %d times", KC_GROUPS_MAX);
    connection->as_groups[connection->as_group_count++] = value;
    return 0;
}

static int add_domain(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    return kc_arguments_add_domain(&arguments->credential, value, err);
}

static int add_repository(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    return kc_arguments_add_repository(&arguments->credential, value, err);
}

static int add_credential(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    return kc_arguments_add_credential(&arguments->credential, value, err);
}

static int add_mount(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    return kc_create_add_mount(&arguments->create, value, err);
}

static int add_skips(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    for (const char *at = value; *at;) {
        size_t length = strcspn(at, ", ");
        enum kc_check check = KC_CHECK_CRDS;
        while (check < KC_CHECK_COUNT && !is_word(at, length, kc_check_name(check)))
            check++;
        if (check >= KC_CHECK_UPGRADE)
            return cc_err_set(err, CC_INVALID,
                              "--skip=%s: the checks are crds,operator,nodes,cli,kubelet,registry,network,drain",
                              value);
        arguments->skip[check] = true;
        at += length + strspn(at + length, ", ");
    }
    return 0;
}

static int refuse_entry(struct kc_arguments *arguments, const char *value, struct cc_err *err) {
    (void)arguments;
    (void)value;
    return cc_err_set(err, CC_INVALID, "--cluster and --user are not supported; select both with --context");
}

/* --- flags -------------------------------------------------------------------------------------------------------- */

struct scope {
    unsigned commands;
    const char *names;
};
static const struct scope of_create = {KC_ONLY(KC_CREATE), "create"};
static const struct scope of_new_sets = {KC_ONLY(KC_CREATE) | KC_ONLY(KC_FORK), "create and fork"};
static const struct scope of_exec = {KC_ONLY(KC_EXEC) | KC_ONLY(KC_SHELL), "exec and shell"};
static const struct scope of_copy = {KC_ONLY(KC_CP), "cp"};
static const struct scope of_port_forward = {KC_ONLY(KC_PORT_FORWARD), "port-forward"};
static const struct scope of_logs = {KC_ONLY(KC_LOGS), "logs"};

struct flag {
    const char *name;
    char letter;    /* 0 = none */
    bool is_switch; /* takes a value only after '=' */
    bool is_list;   /* may be repeated */
    bool is_pair;   /* of a list: KEY=VALUE */
    size_t offset;  /* of the bool, string or kc_values, unless there is a function */
    int (*set)(struct kc_arguments *arguments, const char *value, struct cc_err *err);
    /* The commands that have it, which it must follow; NULL = it is checked after all flags are read. */
    const struct scope *scope;
};

#define AT(field) offsetof(struct kc_arguments, field)
/* Of two flags with the same name or letter, the one with a scope comes first. */
static const struct flag flags[] = {
    {"image", .offset = AT(create.image), .scope = &of_create},
    {"pool", .offset = AT(create.pool), .scope = &of_create},
    {"snapshot", .offset = AT(create.snapshot), .scope = &of_create},
    {"idle", .set = set_idle, .scope = &of_create},
    {"no-egress", .is_switch = true, .offset = AT(create.has_no_egress), .scope = &of_create},
    {"mount", .set = add_mount, .scope = &of_create},
    {"label", .is_list = true, .is_pair = true, .offset = AT(labels), .scope = &of_new_sets},
    {"accept-missing-policies", .is_switch = true, .offset = AT(create.accepts_missing_policies),
     .scope = &of_new_sets},
    {"workdir", 'w', .offset = AT(session.workdir), .scope = &of_exec},
    {"user", 'u', .offset = AT(session.user), .scope = &of_exec},
    {"interactive", .is_switch = true, .offset = AT(claim.has_stdin), .scope = &of_exec},
    {"limit", .set = set_limit, .scope = &of_copy},
    {"address", .offset = AT(session.address), .scope = &of_port_forward},
    {"follow", 'f', .is_switch = true, .offset = AT(session.follows), .scope = &of_logs},
    {"tail", .offset = AT(session.tail), .scope = &of_logs},
    {"since", .offset = AT(session.since), .scope = &of_logs},
    {"namespace", 'n', .offset = AT(namespace)},
    {"all-namespaces", 'A', .is_switch = true, .offset = AT(all_namespaces)},
    {"selector", 'l', .offset = AT(selector)},
    {"all", .is_switch = true, .offset = AT(all)},
    {"output", 'o', .set = set_output},
    {"no-headers", .is_switch = true, .offset = AT(no_headers)},
    {"watch", 'w', .is_switch = true, .offset = AT(watch)},
    {"wait", .is_switch = true, .offset = AT(wait)},
    {"timeout", .set = set_timeout},
    {"dry-run", .is_switch = true, .set = set_dry_run},
    {"field-manager", .offset = AT(field_manager)},
    {"wake", .is_switch = true, .offset = AT(wake)},
    {"ttl", .set = set_ttl},
    {"count", .set = set_count},
    {"node", .offset = AT(node)},
    {"cpu", .offset = AT(size.cpu)},
    {"memory", .offset = AT(size.memory)},
    {"storage", .offset = AT(size.storage)},
    {"env", 'e', .is_list = true, .is_pair = true, .offset = AT(claim.env)},
    {"pod-label", .is_list = true, .is_pair = true, .offset = AT(claim.pod_labels)},
    {"secret", .is_list = true, .offset = AT(claim.secrets)},
    {"configmap", .is_list = true, .offset = AT(claim.config_maps)},
    {"credential", .set = add_credential},
    {"domain", .set = add_domain},
    {"git", .set = add_repository},
    {"header", .offset = AT(credential.header)},
    {"username", .offset = AT(credential.username)},
    {"bearer", .is_switch = true, .offset = AT(credential.is_bearer)},
    {"stdin", 'i', .is_switch = true, .offset = AT(claim.has_stdin)},
    {"tty", 't', .is_switch = true, .offset = AT(claim.has_tty)},
    {"registry", .set = set_registry},
    {"shared", .is_switch = true, .offset = AT(is_shared)},
    {"skip", .set = add_skips},
    {"direct-kubelet", .is_switch = true, .offset = AT(direct_kubelet)},
    {"keys", .offset = AT(keys)},
    {"sandbox", .offset = AT(sandbox)},
    {"node-pool", .offset = AT(node_pool)},
    {"upgrade", .offset = AT(upgrade)},
    {"client", .is_switch = true, .offset = AT(client)},
    {"kubeconfig", .offset = AT(connection.kubeconfig)},
    {"context", .offset = AT(connection.context)},
    {"cluster", .set = refuse_entry},
    {"user", .set = refuse_entry},
    {"server", 's', .offset = AT(connection.server)},
    {"certificate-authority", .offset = AT(connection.certificate_authority)},
    {"tls-server-name", .offset = AT(connection.tls_server_name)},
    {"insecure-skip-tls-verify", .is_switch = true, .offset = AT(connection.insecure)},
    {"token", .offset = AT(connection.token)},
    {"client-certificate", .offset = AT(connection.client_certificate)},
    {"client-key", .offset = AT(connection.client_key)},
    {"as", .offset = AT(connection.as_user)},
    {"as-uid", .offset = AT(connection.as_uid)},
    {"as-group", .set = add_group},
    {"request-timeout", .set = set_request_timeout},
    {"v", 'v', .set = set_verbosity},
};

struct parser {
    char *const *argv;
    int argc, index;
    struct kc_arguments arguments; /* its command is KC_HELP until one is read */
};

static bool has_control_character(const char *text) {
    for (; *text; text++) {
        if ((unsigned char)*text < ' ' || *text == 0x7f)
            return true;
    }
    return false;
}

/* Whether KEY of KEY[=VALUE] is a name that Kubernetes takes: printable ASCII. */
static bool is_container_variable(const char *pair) {
    size_t length = strcspn(pair, "=");

    for (size_t i = 0; i < length; i++) {
        if (pair[i] < ' ' || pair[i] > '~')
            return false;
    }
    return length > 0;
}

static int add_value(enum kc_command command, const struct flag *flag, struct kc_values *values, const char *value,
                     struct cc_err *err) {
    /* As in Docker, a name alone passes on the caller's own variable. */
    bool is_of_program = kc_command_runs_program(command) && cc_text_equal(flag->name, "env");

    if (is_of_program && !is_container_variable(value))
        return cc_err_set(err, CC_INVALID, "--env: expected KEY=VALUE or KEY, with a KEY of printable ASCII");
    if (values->count == KC_VALUES_MAX)
        return cc_err_set(err, CC_INVALID, "--%s is given more than %d times", flag->name, KC_VALUES_MAX);
    size_t type_length = strlen(flag->name);

    /* secret/NAME, as `kubectl get -o name` prints it. */
    if (!flag->is_pair && strncmp(value, flag->name, type_length) == 0 && value[type_length] == '/')
        value += type_length + 1;
    else if (cc_text_equal(flag->name, "configmap") && cc_text_starts_with(value, "cm/"))
        value += strlen("cm/");
    if (cc_text_equal(flag->name, "env") && !is_of_program && *value != '=' && strchr(value, '=') &&
        !is_container_variable(value))
        return cc_err_set(err, CC_INVALID, "--env: expected KEY=VALUE, with a KEY of printable ASCII");
    if (cc_text_equal(flag->name, "pod-label") && strchr(value, ','))
        return cc_err_set(err, CC_INVALID, "--pod-label takes one label; repeat it: --pod-label a=1 --pod-label b=2");
    if (flag->is_pair && !is_of_program &&
        (*value == '=' || !strchr(value, '=') || !cc_utf8_is_valid(value, strlen(value))))
        return cc_err_set(err, CC_INVALID, "--%s: expected KEY=VALUE in UTF-8, such as --%s mode=test", flag->name,
                          flag->name);
    if (!flag->is_pair && !cc_name_is_dns1123_subdomain(value))
        return cc_err_set(err, CC_INVALID, "--%s: expected the name of one object; repeat the flag for several",
                          flag->name);
    values->items[values->count++] = value;
    return cc_text_equal(flag->name, "label") ? kc_check_label(value, err) : 0;
}

/* With `credential`, a key may follow a flag's "=". Flags may also precede the command. */
static bool may_hold_key(const struct parser *parser) {
    for (int i = 1; i < parser->argc; i++)
        if (cc_text_equal(parser->argv[i], "credential"))
            return true;
    return false;
}

/* How much of the current flag an error may quote. */
static int quotable_bytes(const struct parser *parser) {
    return (int)strcspn(parser->argv[parser->index], may_hold_key(parser) ? "=" : "");
}

static bool applies(const struct flag *flag, enum kc_command command) {
    return !flag->scope || (flag->scope->commands & KC_ONLY(command));
}

/* By its name, or by its letter if the name is empty. One of another command is returned if there is no other. */
static const struct flag *find_flag(const struct parser *parser, const char *name, size_t length, char letter) {
    const struct flag *found = NULL;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(flags) && !(found && applies(found, parser->arguments.command)); i++)
        if (is_word(name, length, flags[i].name) || (letter && flags[i].letter == letter))
            found = &flags[i];
    return found;
}

/* value: what was attached to the flag, or NULL. A flag that needs one takes the next argument then. */
static int set_flag(struct parser *parser, const struct flag *flag, const char *value, struct cc_err *err) {
    void *field = (char *)&parser->arguments + flag->offset;

    if (!applies(flag, parser->arguments.command))
        return cc_err_set(err, CC_INVALID, "--%s belongs to %s, and comes after the command", flag->name,
                          flag->scope->names);
    if (!value && flag->is_switch)
        value = "true";
    if (!value && parser->index + 1 >= parser->argc)
        return cc_err_set(err, CC_INVALID, "flag needs an argument: %s", parser->argv[parser->index]);
    if (!value)
        value = parser->argv[++parser->index];
    if (*value == '\0')
        return cc_err_set(err, CC_INVALID, "--%s needs a value", flag->name);
    if (flag->is_list)
        return add_value(parser->arguments.command, flag, (struct kc_values *)field, value, err);
    /* Some values become HTTP headers. */
    if (has_control_character(value))
        return cc_err_set(err, CC_INVALID, "the value of --%s contains a control character", flag->name);
    if (flag->set)
        return flag->set(&parser->arguments, value, err);
    parser->arguments.has_wait |= field == &parser->arguments.wait;
    if (!flag->is_switch)
        *(const char **)field = value;
    else if (!cc_parse_bool(value, (bool *)field))
        return cc_err_set(err, CC_INVALID, "--%s%s%s: expected true or false", flag->name,
                          may_hold_key(parser) ? "" : "=", may_hold_key(parser) ? "" : value);
    return 0;
}

/* --name, --name=value or --name value. */
static int read_long_flag(struct parser *parser, struct cc_err *err) {
    const char *name = parser->argv[parser->index] + 2;
    size_t length = strcspn(name, "=");
    const struct flag *flag = find_flag(parser, name, length, 0);

    if (flag)
        return set_flag(parser, flag, name[length] == '=' ? name + length + 1 : NULL, err);
    return cc_err_set(err, CC_INVALID, "unknown flag: %.*s", quotable_bytes(parser), parser->argv[parser->index]);
}

/* -n value, -nvalue or -n=value, after any number of switches: -Awojson. */
static int read_short_flags(struct parser *parser, struct cc_err *err) {
    const char *argument = parser->argv[parser->index];
    int rc = 0;

    for (const char *at = argument + 1; *at && rc == 0; at++) {
        const struct flag *flag = find_flag(parser, "", 0, *at);
        if (!flag)
            return cc_err_set(err, CC_INVALID, "unknown flag: %.*s", quotable_bytes(parser), argument);
        if (!flag->is_switch || at[1] == '=')
            return set_flag(parser, flag, at[1] ? at + 1 + (at[1] == '=') : NULL, err);
        rc = set_flag(parser, flag, NULL, err);
    }
    return rc;
}

/* --- commands and their names ------------------------------------------------------------------------------------- */

struct type {
    const char *singular, *plural, *short_name;
    const char *group; /* NULL = core */
    const char *alias; /* a spelling of the plugin's own, also with an s; may be NULL */
};
static const struct type set_type = {"cocoonset", "cocoonsets", "cs", "cocoonset.cocoonstack.io", NULL};
static const struct type snapshot_type = {"cocoonsnapshot", "cocoonsnapshots", "csnap", "cocoonset.cocoonstack.io",
                                          "snapshot"};
static const struct type pool_type = {"cocoonpool", "cocoonpools", "cpool", "cocoonset.cocoonstack.io", NULL};
static const struct type claim_type = {"cocoonclaim", "cocoonclaims", "cclaim", "cocoonset.cocoonstack.io", "claim"};
static const struct type pod_type = {"pod", "pods", "po", NULL, NULL};
static const struct type secret_type = {"secret", "secrets", "secret", NULL, NULL};
static const struct type node_type = {"node", "nodes", "no", NULL, NULL};

static const struct command {
    const char *name;
    enum kc_command command;
    int names_min, names_max;
    const struct type *type; /* of its first name */
    const char *syntax;
    const struct type *other_type; /* of the names after the first */
} commands[] = {
    {"status", KC_STATUS, 0, KC_NAMES_MAX, &set_type, "[SET...]", &set_type},
    {"get", KC_STATUS, 0, KC_NAMES_MAX, &set_type, "[SET...]", &set_type},
    {"list", KC_LIST, 0, 0, NULL, "no name; for one sandbox, use `status NAME`", NULL},
    {"ls", KC_LIST, 0, 0, NULL, "no name; for one sandbox, use `status NAME`", NULL},
    {"suspend", KC_SUSPEND, 1, KC_NAMES_MAX, &set_type, "SET..., -l LABELS or --all", &set_type},
    {"pause", KC_SUSPEND, 1, KC_NAMES_MAX, &set_type, "SET..., -l LABELS or --all", &set_type},
    {"wake", KC_WAKE, 1, KC_NAMES_MAX, &set_type, "SET..., -l LABELS or --all", &set_type},
    {"resume", KC_WAKE, 1, KC_NAMES_MAX, &set_type, "SET..., -l LABELS or --all", &set_type},
    {"migrate", KC_MIGRATE, 2, 2, &set_type, "SET NODE", &node_type},
    {"hibernate", KC_HIBERNATE, 1, KC_NAMES_MAX, &pod_type, "POD...", &pod_type},
    {"snapshot", KC_SNAPSHOT, 1, 2, &set_type, "SET [NAME] or pod/POD [NAME]", &snapshot_type},
    {"restore", KC_RESTORE, 2, 2, &set_type, "SET SNAPSHOT", &snapshot_type},
    {"reboot", KC_REBOOT, 1, 1, &set_type, "SET", &set_type},
    {"fork", KC_FORK, 2, KC_NAMES_MAX, &snapshot_type, "SNAPSHOT NEWSET..., SET NEWSET..., or either and --count N",
     &set_type},
    {"claim", KC_CLAIM, 1, 1, &pool_type, "POOL [-- COMMAND...]", NULL},
    {"credential", KC_CREDENTIAL, 1, 1, &secret_type,
     "NAME --domain DOMAIN or --git URL, and the key on standard input", NULL},
    {"snapshots", KC_SNAPSHOTS, 0, 1, &set_type, "SET, or no name", &set_type},
    {"create", KC_CREATE, 0, 1, NULL, "[NAME], and --image IMAGE, --pool POOL or --snapshot SNAPSHOT", NULL},
    {"exec", KC_EXEC, 1, 1, &set_type, "SANDBOX COMMAND...", NULL},
    {"shell", KC_SHELL, 1, 1, &set_type, "SANDBOX; for a command, use `exec`", NULL},
    {"cp", KC_CP, 0, 0, NULL, "SOURCE DESTINATION", NULL},
    {"port-forward", KC_PORT_FORWARD, 1, 1, &set_type, "SANDBOX PORT...", NULL},
    {"logs", KC_LOGS, 1, 1, &set_type, "SANDBOX", NULL},
    {"delete", KC_DELETE, 1, KC_NAMES_MAX, NULL, "SANDBOX..., snapshot/NAME..., -l LABELS or --all", NULL},
    {"rm", KC_DELETE, 1, KC_NAMES_MAX, NULL, "SANDBOX..., snapshot/NAME..., -l LABELS or --all", NULL},
    {"build", KC_BUILD, 0, 0, NULL, "-t NAME DIRECTORY", NULL},
    {"diff", KC_DIFF, 0, 0, NULL, "SANDBOX", NULL},
    {"export", KC_EXPORT, 0, 0, NULL, "SANDBOX FILE", NULL},
    {"image", KC_IMAGE_LOAD, 1, 3, NULL, "load SOURCE [NAME[:TAG]], or unused", NULL},
    {"doctor", KC_DOCTOR, 0, 0, NULL, "no argument", NULL},
    {"version", KC_VERSION, 0, 0, NULL, "no argument", NULL},
    {"help", KC_HELP, 0, 1, NULL, "[COMMAND]", NULL},
};

/* For the verbs of kubectl, Docker and the Python client that are no command here; "" for other words. */
static const char *remedy_for_verb(const char *name) {
    static const char *const remedies[][2] = {
        {" kill remove rmi ", "; use `kubectl cocoon delete`"},
        {" attach connect ssh ", "; use `kubectl cocoon shell`"},
        {" describe inspect ", "; use `kubectl cocoon status`"},
        {" apply run new ", "; use `kubectl cocoon create`"},
        {" images builds ", "; use `kubectl cocoon snapshots`"},
        {" stop sleep ", "; use `kubectl cocoon suspend`"},
        {" start unpause ", "; use `kubectl cocoon wake`"},
        {" clone copy ", "; use `kubectl cocoon fork`"},
        {" rollback ", "; use `kubectl cocoon restore`"},
        {" resize restart ", "; use `kubectl cocoon reboot`"},
        {" ps sandboxes ", "; use `kubectl cocoon list`"},
    };
    char word[32];

    snprintf(word, sizeof word, " %s ", name);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(remedies); i++)
        if (strlen(name) + 2 < sizeof word && strstr(remedies[i][0], word))
            return remedies[i][1];
    return "";
}

static int find_command(const char *name, const struct command **ret, struct cc_err *err) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(commands); i++) {
        if (cc_text_equal(commands[i].name, name)) {
            *ret = &commands[i];
            return 0;
        }
    }
    return cc_err_set(err, CC_INVALID, "unknown command \"%s\"%s", name, remedy_for_verb(name));
}

/* The spellings that kubectl knows: CocoonSet, cocoonsets, cs, and each with .GROUP or .v1.GROUP. */
static bool is_type(const char *text, size_t length, const struct type *type) {
    char word[80];

    if (length >= sizeof word)
        return false;
    memcpy(word, text, length);
    word[length] = '\0';
    char *group = strchr(word, '.');
    if (group) {
        *group++ = '\0';
        if (!type->group || !cc_text_equal(group + (cc_text_starts_with(group, "v1.") ? 3 : 0), type->group))
            return false;
    }
    return cc_text_equal_fold(word, type->singular) || cc_text_equal_fold(word, type->plural) ||
           cc_text_equal(word, type->short_name);
}

/* Of TYPE/NAME. Alone, the alias may be a name. */
static bool is_prefix(const char *text, size_t length, const struct type *type) {
    return is_type(text, length, type) ||
           (type->alias && is_word(text, length - (length > 0 && text[length - 1] == 's'), type->alias));
}

/* `snapshot pod/demo-1` or `snapshot pod demo-1`. */
static bool names_a_pod(const struct kc_arguments *arguments) {
    if (arguments->name_count == 0)
        return false;
    size_t length = strcspn(arguments->names[0], "/");
    return (arguments->names[0][length] == '/' || arguments->name_count > 1) &&
           is_type(arguments->names[0], length, &pod_type);
}

static int least_names(const struct command *command, const struct kc_arguments *arguments) {
    return command->command == KC_FORK && arguments->fork_count > 0 ? 1 : command->names_min;
}

/* `suspend cocoonset demo`. A lone word stays a name, so that a set may be called "cs". True if it was dropped. */
static bool drop_leading_type(const struct command *command, const struct type *type, struct kc_arguments *arguments) {
    bool is_selected = arguments->selector || arguments->all || arguments->all_namespaces;
    int least = least_names(command, arguments);
    int following = is_selected ? 0 : least > 1 ? least : 1;

    if (!type || arguments->name_count <= following || !is_type(arguments->names[0], strlen(arguments->names[0]), type))
        return false;
    arguments->name_count--;
    memmove(arguments->names, arguments->names + 1, (size_t)arguments->name_count * sizeof *arguments->names);
    return true;
}

static int read_name(const char **name, const struct type *type, struct cc_err *err) {
    const char *slash = strchr(*name, '/');

    if (slash && !is_prefix(*name, (size_t)(slash - *name), type))
        return cc_err_set(err, CC_INVALID, "\"%s\" is not a name of a %s: expected NAME or %s/NAME", *name,
                          type->singular, type->singular);
    if (slash)
        *name = slash + 1;
    if (!cc_name_is_dns1123_subdomain(*name))
        return cc_err_set(err, CC_INVALID, "\"%s\" is not a name: expected lower-case letters, digits, - and .", *name);
    return 0;
}

/* A name of an existing set, for which that of its claim may stand. leading: the type that came before all names. */
static int read_set_name(const char **name, const struct type *type, enum kc_name_type leading, enum kc_name_type *ret,
                         struct cc_err *err) {
    const char *slash = strchr(*name, '/');
    size_t length = slash ? (size_t)(slash - *name) : 0;

    *ret = !slash ? leading : is_type(*name, length, &set_type) ? KC_NAME_OF_SET : KC_NAME_OF_OTHER;
    if (slash && is_prefix(*name, length, &claim_type)) {
        *ret = KC_NAME_OF_CLAIM;
        *name = slash + 1;
    }
    return read_name(name, *ret == KC_NAME_OF_SET ? &set_type : type, err);
}

static bool is_latest_of_set(const struct command *command, int index, const char *name) {
    if (index != (command->command == KC_FORK      ? 0
                  : command->command == KC_RESTORE ? 1
                                                   : -1) ||
        !cc_text_ends_with(name, KC_LATEST_SUFFIX))
        return false;
    char *set cc_cleanup(cc_free_p) = cc_xstrndup(name, strlen(name) - strlen(KC_LATEST_SUFFIX));

    return cc_name_is_dns1123_subdomain(set);
}

static enum kc_name_type read_leading_type(const struct command *command, const struct type *type,
                                           struct kc_arguments *arguments) {
    if (drop_leading_type(command, type, arguments))
        return type == &set_type ? KC_NAME_OF_SET : KC_NAME_OF_OTHER;
    /* A selector selects sets, so `suspend cocoonclaims --all` would reach more than it says. */
    if (type == &set_type && !arguments->selector && !arguments->all && !arguments->all_namespaces &&
        drop_leading_type(command, &claim_type, arguments))
        return KC_NAME_OF_CLAIM;
    return KC_NAME_UNTYPED;
}

/* The type of a name or a word that `delete` takes. */
static enum kc_name_type deleted_type(const char *text, size_t length) {
    if (is_prefix(text, length, &snapshot_type))
        return KC_NAME_OF_OTHER;
    if (is_prefix(text, length, &claim_type))
        return KC_NAME_OF_CLAIM;
    return is_type(text, length, &set_type) ? KC_NAME_OF_SET : KC_NAME_UNTYPED;
}

/* `delete snapshot before` and `delete snapshots --all`. A lone word stays a name. */
static void read_deleted_type(struct kc_arguments *arguments) {
    if (arguments->name_count <= (arguments->selector || arguments->all ? 0 : 1))
        return;
    arguments->selected = deleted_type(arguments->names[0], strlen(arguments->names[0]));
    if (arguments->selected == KC_NAME_UNTYPED)
        return;
    arguments->name_count--;
    memmove(arguments->names, arguments->names + 1, (size_t)arguments->name_count * sizeof *arguments->names);
}

static int read_deleted_names(struct kc_arguments *arguments, struct cc_err *err) {
    static const struct type *const types[] = {[KC_NAME_UNTYPED] = &set_type,
                                               [KC_NAME_OF_SET] = &set_type,
                                               [KC_NAME_OF_CLAIM] = &claim_type,
                                               [KC_NAME_OF_OTHER] = &snapshot_type};
    int rc = 0;

    for (int i = 0; i < arguments->name_count && rc == 0; i++) {
        const char *name = arguments->names[i], *slash = strchr(name, '/');

        arguments->name_types[i] = slash ? deleted_type(name, (size_t)(slash - name)) : arguments->selected;
        rc = read_name(&arguments->names[i], types[arguments->name_types[i]], err);
    }
    return rc;
}

static int read_create_names(struct kc_arguments *arguments, struct cc_err *err) {
    struct kc_create_arguments *create = &arguments->create;

    if (arguments->name_count > 0 && strpbrk(arguments->names[0], ":/"))
        return cc_err_set(err, CC_INVALID, "\"%s\" is not a name; for an image, write --image %s", arguments->names[0],
                          arguments->names[0]);
    int rc = arguments->name_count > 0 ? read_name(&arguments->names[0], &set_type, err) : 0;

    if (rc == 0 && create->pool)
        rc = read_name(&create->pool, &pool_type, err);
    return rc == 0 && create->snapshot ? read_name(&create->snapshot, &snapshot_type, err) : rc;
}

static int read_copy_name(struct kc_arguments *arguments, struct cc_err *err) {
    struct kc_session_arguments *session = &arguments->session;
    char *typed cc_cleanup(cc_free_p) = cc_xstrndup(session->remote, strcspn(session->remote, ":"));
    const char *name = typed;
    int rc = read_set_name(&name, &set_type, KC_NAME_UNTYPED, &arguments->name_types[0], err);

    session->name_offset = (size_t)(name - typed);
    return rc;
}

static int check_names(const struct command *command, struct kc_arguments *arguments, struct cc_err *err) {
    bool is_selected = arguments->selector || arguments->all;
    bool can_select = command->command == KC_STATUS || command->command == KC_SUSPEND || command->command == KC_WAKE ||
                      command->command == KC_LIST || command->command == KC_DELETE;
    int rc = 0;

    if (command->command == KC_DELETE)
        read_deleted_type(arguments);
    arguments->source_is_pod = command->command == KC_SNAPSHOT && names_a_pod(arguments);
    const struct type *type = arguments->source_is_pod ? &pod_type : command->type;
    enum kc_name_type leading = read_leading_type(command, type, arguments);
    if (command->command == KC_CLAIM && arguments->name_count > 1)
        return cc_err_set(err, CC_INVALID, "claim takes %s; the command follows --", command->syntax);
    if (is_selected && !can_select)
        return cc_err_set(err, CC_INVALID, "-l and --all apply to status, suspend and wake, and to list and delete");
    if (is_selected && arguments->name_count > 0)
        return cc_err_set(err, CC_INVALID, "a name cannot be combined with -l or --all");
    if (!is_selected &&
        (arguments->name_count < least_names(command, arguments) || arguments->name_count > command->names_max))
        return cc_err_set(err, CC_INVALID, "%s takes %s", command->name, command->syntax);
    if (command->command == KC_DELETE)
        return read_deleted_names(arguments, err);
    if (command->command == KC_CREATE)
        return read_create_names(arguments, err);
    if (command->command == KC_CP)
        return read_copy_name(arguments, err);
    for (int i = 0; type && i < arguments->name_count && rc == 0; i++) {
        const struct type *expected = i == 0 ? type : command->other_type;
        bool may_be_set = command->command == KC_FORK ? i == 0 : expected == &set_type;

        arguments->name_types[i] = KC_NAME_OF_OTHER;
        if (is_latest_of_set(command, i, arguments->names[i]))
            continue;
        rc = may_be_set ? read_set_name(&arguments->names[i], expected, leading, &arguments->name_types[i], err)
                        : read_name(&arguments->names[i], expected, err);
    }
    return rc == 0 && arguments->node ? read_name(&arguments->node, &node_type, err) : rc;
}

static int check_connection(const struct kc_connection *connection, struct cc_err *err) {
    if (!connection->client_certificate != !connection->client_key)
        return cc_err_set(err, CC_INVALID, "--client-certificate and --client-key must be given together");
    if (connection->insecure && connection->certificate_authority)
        return cc_err_set(err, CC_INVALID,
                          "--certificate-authority cannot be combined with --insecure-skip-tls-verify");
    return 0;
}

static int check_flags(const struct kc_arguments *arguments, struct cc_err *err) {
    enum kc_command command = arguments->command;
    bool skips = false;

    for (int i = 0; i < KC_CHECK_COUNT; i++)
        skips = skips || arguments->skip[i];
    if (arguments->all_namespaces && arguments->name_count > 0)
        return cc_err_set(err, CC_INVALID, "a resource cannot be retrieved by name across all namespaces");
    if (arguments->all_namespaces && command != KC_STATUS && command != KC_LIST)
        return cc_err_set(err, CC_INVALID, "only status and list work across all namespaces; use -n NAMESPACE");
    if (arguments->namespace && !cc_name_is_dns1123_subdomain(arguments->namespace))
        return cc_err_set(err, CC_INVALID,
                          "-n %s: expected one namespace, in lower-case letters, digits and -; -A is for all",
                          arguments->namespace);
    if (arguments->fork_count > 0 && (command != KC_FORK || arguments->name_count > 2))
        return cc_err_set(err, CC_INVALID,
                          "--count belongs to fork, with at most one prefix: fork SOURCE [PREFIX] --count N");
    if (arguments->wait && command == KC_LIST)
        return cc_err_set(err, CC_INVALID, "list does not wait or watch; use `status --watch`");
    if (arguments->wake && command != KC_HIBERNATE)
        return cc_err_set(err, CC_INVALID, "--wake belongs to hibernate; to resume a set, use `wake SET`");
    if (arguments->is_shared && (command != KC_IMAGE_LOAD || arguments->namespace))
        return cc_err_set(err, CC_INVALID, "--shared belongs to image load, and cannot be combined with -n");
    if (arguments->ttl_s > 0 && command != KC_SNAPSHOT && command != KC_CREATE)
        return cc_err_set(err, CC_INVALID, "--ttl belongs to snapshot and create");
    if (arguments->node && command != KC_FORK)
        return cc_err_set(err, CC_INVALID, "--node belongs to fork; to move a set, use `migrate SET NODE`");
    if (arguments->wait && command == KC_STATUS)
        return cc_err_set(err, CC_INVALID, "status does not wait; use --watch, or `kubectl wait`");
    if (arguments->wait && command == KC_SNAPSHOTS)
        return cc_err_set(err, CC_INVALID, "snapshots does not wait or watch");
    if ((skips || arguments->direct_kubelet) && command != KC_DOCTOR)
        return cc_err_set(err, CC_INVALID, "--skip and --direct-kubelet belong to doctor");
    if (arguments->keys &&
        (command != KC_DOCTOR || arguments->skip[KC_CHECK_REGISTRY] || !cc_name_is_dns1123_subdomain(arguments->keys)))
        return cc_err_set(err, CC_INVALID, "--keys belongs to doctor, takes a namespace and needs the check registry");
    if (arguments->sandbox ? command != KC_DOCTOR : arguments->node_pool != NULL)
        return cc_err_set(err, CC_INVALID, "--sandbox belongs to doctor, and --node-pool to --sandbox");
    if (arguments->upgrade && command != KC_DOCTOR)
        return cc_err_set(err, CC_INVALID, "--upgrade belongs to doctor");
    if (arguments->dry_run && command == KC_DOCTOR)
        return cc_err_set(err, CC_INVALID, "doctor has no dry run; with --skip=registry it writes nothing");
    return check_connection(&arguments->connection, err);
}

static bool makes_sandbox(enum kc_command command) {
    return command == KC_CREATE || command == KC_CLAIM || command == KC_FORK;
}

static int check_claim(const struct kc_arguments *arguments, struct cc_err *err) {
    const struct kc_claim_arguments *claim = &arguments->claim;
    bool runs_program = kc_command_runs_program(arguments->command);

    if (!makes_sandbox(arguments->command) && (runs_program ? 0 : claim->env.count) + claim->secrets.count +
                                                      claim->config_maps.count + claim->pod_labels.count >
                                                  0)
        return cc_err_set(err, CC_INVALID,
                          "--env, --secret, --configmap and --pod-label belong to claim and fork, and to create");
    if (runs_program)
        return 0;
    if ((claim->has_stdin || claim->has_tty) && arguments->command != KC_CLAIM)
        return cc_err_set(err, CC_INVALID, "-i and -t belong to exec, shell and claim");
    if ((claim->command || claim->has_stdin || claim->has_tty) && claim->command_count == 0)
        return cc_err_set(err, CC_INVALID, "a command is missing: claim POOL [-i] [-t] -- COMMAND...");
    if (claim->command && arguments->output != KC_OUTPUT_TEXT)
        return cc_err_set(err, CC_INVALID, "-o cannot be combined with a command");
    return 0;
}

static int check_credentials(const struct kc_arguments *arguments, struct cc_err *err) {
    const struct kc_credential_arguments *own = &arguments->credential;

    if (own->replacement_count > 0 && !makes_sandbox(arguments->command))
        return cc_err_set(err, CC_INVALID, "--credential belongs to claim and fork, and to create");
    if (arguments->command != KC_CREDENTIAL)
        return (own->domain_count > 0 && arguments->command != KC_CREATE) || own->repository_count > 0 || own->header ||
                       own->username || own->is_bearer
                   ? cc_err_set(err, CC_INVALID,
                                "--domain, --git, --header, --username and --bearer belong to credential, and --domain "
                                "also to create")
                   : 0;
    if (own->domain_count + own->repository_count == 0)
        return cc_err_set(err, CC_INVALID,
                          "credential needs --domain for each name that may receive the key, or --git URL");
    if (own->repository_count > 0 && !own->username && !own->is_bearer && !own->header)
        return cc_err_set(err, CC_INVALID, "--git needs --username NAME, or --bearer if the host takes such tokens");
    if (own->username && own->is_bearer)
        return cc_err_set(err, CC_INVALID, "--username cannot be combined with --bearer");
    if (arguments->wait)
        return cc_err_set(err, CC_INVALID, "credential does not wait; running guests use a new key within 90 s");
    return 0;
}

static int check_size(const char *flag, const char *value, const char *example, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (value && !kc_size_quantity(value, &arena))
        return cc_err_set(err, CC_INVALID, "--%s=%s: expected a quantity such as %s", flag, value, example);
    return 0;
}

static int check_sizes(const struct kc_arguments *arguments, struct cc_err *err) {
    const struct kc_size_arguments *size = &arguments->size;

    if (arguments->command != KC_REBOOT && arguments->command != KC_CREATE)
        return size->cpu || size->memory || size->storage
                   ? cc_err_set(err, CC_INVALID, "--cpu, --memory and --storage belong to reboot and create")
                   : 0;
    if (arguments->dry_run && arguments->command == KC_REBOOT)
        return cc_err_set(err, CC_INVALID, "reboot has no dry run; a request that is refused changes nothing");
    struct cc_quantity cpus;
    if (size->cpu && (cc_quantity_parse(size->cpu, &cpus, NULL) != 0 || cc_quantity_units(&cpus) < 1))
        return cc_err_set(err, CC_INVALID, "--cpu=%s: expected a quantity such as 2 or 500m", size->cpu);
    int rc = check_size("memory", size->memory, "4Gi or 512Mi", err);
    return rc == 0 ? check_size("storage", size->storage, "20Gi", err) : rc;
}

/* The first name after `image` chooses the command. */
static int check_image(const struct command *command, struct kc_arguments *arguments, struct cc_err *err) {
    if (!cc_text_equal(arguments->names[0], arguments->name_count == 1 ? "unused" : "load"))
        return cc_err_set(err, CC_INVALID, "image takes %s", command->syntax);
    if (arguments->dry_run || arguments->output != KC_OUTPUT_TEXT)
        return cc_err_set(err, CC_INVALID, "image has no --dry-run or -o; it prints one reference on each line");
    arguments->name_count--;
    memmove(arguments->names, arguments->names + 1, (size_t)arguments->name_count * sizeof *arguments->names);
    arguments->command = arguments->name_count == 0 ? KC_IMAGE_UNUSED : KC_IMAGE_LOAD;
    return 0;
}

static enum kc_command help_topic_of(const char *name) {
    const struct command *command = NULL;

    return name && find_command(name, &command, NULL) == 0 ? command->command : KC_HELP;
}

/* A claim and a reboot are cancelled if they fail, so the plugin always waits for them. */
static bool waits(const struct kc_arguments *arguments) {
    enum kc_command command = arguments->command;
    bool is_change = command == KC_SUSPEND || command == KC_WAKE || command == KC_MIGRATE || command == KC_HIBERNATE ||
                     command == KC_SNAPSHOT || command == KC_RESTORE || command == KC_FORK || command == KC_CREATE ||
                     command == KC_DELETE;

    return arguments->wait || (is_change && !arguments->has_wait) || command == KC_CLAIM || command == KC_REBOOT ||
           (kc_command_is_session(command) && command != KC_LOGS);
}

static int finish(const struct command *command, struct kc_arguments *arguments, struct cc_err *err) {
    arguments->help_topic = help_topic_of(command->command == KC_HELP ? arguments->names[0] : NULL);
    if (arguments->watch && command->command != KC_STATUS) {
        arguments->watch = false;
        arguments->wait = true;
    }
    int rc = kc_session_split_words(arguments, err);
    if (rc == 0)
        rc = check_names(command, arguments, err);
    if (rc == 0 && command->command == KC_IMAGE_LOAD)
        rc = check_image(command, arguments, err);
    if (rc == 0)
        rc = check_flags(arguments, err);
    if (rc == 0)
        rc = check_claim(arguments, err);
    if (rc == 0)
        rc = check_credentials(arguments, err);
    if (rc == 0)
        rc = check_sizes(arguments, err);
    if (rc == 0)
        rc = kc_check_sandbox_command(arguments, err);
    /* What is not stored never completes. */
    arguments->wait = waits(arguments) && !arguments->dry_run;
    return rc;
}

const char *kc_command_script(enum kc_command command) {
    static const char *const scripts[KC_HELP + 1] = {
        [KC_BUILD] = "kubectl-cocoon-build", [KC_DIFF] = "kubectl-cocoon-diff", [KC_EXPORT] = "kubectl-cocoon-export"};

    return scripts[command];
}

/* As in Docker, the command of exec needs no --. Flags may still follow the sandbox's name, as in kubectl. */
static bool begins_guest_command(const struct kc_arguments *arguments, const char *word, bool is_flag) {
    if (arguments->command == KC_EXEC)
        return arguments->name_count > 0 && (!is_flag || cc_text_equal(word, "--"));
    return arguments->command == KC_CLAIM && cc_text_equal(word, "--");
}

static int read_line(struct parser *parser, struct cc_err *err) {
    struct kc_arguments *arguments = &parser->arguments;
    const struct command *command = NULL;
    bool flags_ended = false;
    int rc = 0;

    *arguments = (struct kc_arguments){.command = KC_HELP, .timeout_ms = KC_DEFAULT_TIMEOUT_MS};
    for (parser->index = 1; parser->index < parser->argc && rc == 0; parser->index++) {
        const char *word = parser->argv[parser->index];
        bool is_flag = !flags_ended && word[0] == '-' && word[1];
        bool is_help = cc_text_equal(word, "-h") || cc_text_equal(word, "--help");

        if (is_flag && (is_help || cc_text_equal(word, "--version"))) {
            const char *next = parser->index + 1 < parser->argc ? parser->argv[parser->index + 1] : NULL;

            *arguments = (struct kc_arguments){.command = is_help ? KC_HELP : KC_VERSION,
                                               .help_topic = help_topic_of(command ? command->name : next),
                                               .timeout_ms = KC_DEFAULT_TIMEOUT_MS};
            return 0;
        }
        if (begins_guest_command(arguments, word, is_flag)) {
            int first = parser->index + cc_text_equal(word, "--");

            arguments->claim.command = parser->argv + first;
            arguments->claim.command_count = parser->argc - first;
            break;
        }
        if (is_flag && cc_text_equal(word, "--")) {
            flags_ended = true;
        } else if (is_flag) {
            rc = word[1] == '-' ? read_long_flag(parser, err) : read_short_flags(parser, err);
        } else if (!command) {
            rc = find_command(word, &command, err);
            arguments->command = command ? command->command : KC_HELP;
            arguments->command_index = parser->index;
            if (kc_command_script(arguments->command))
                return 0;
        } else if (arguments->name_count == KC_NAMES_MAX) {
            rc = cc_err_set(err, CC_INVALID, "more than %d names; select sets with -l or --all", KC_NAMES_MAX);
        } else {
            arguments->names[arguments->name_count++] = word;
        }
    }
    if (rc != 0)
        return rc;
    return command ? finish(command, arguments, err) : cc_err_set(err, CC_INVALID, "no command was given");
}

int kc_arguments_parse(int argc, char *const *argv, struct kc_arguments *ret, struct cc_err *err) {
    struct parser parser = {.argv = argv, .argc = argc};
    int rc = read_line(&parser, err);

    if (rc == 0)
        *ret = parser.arguments;
    return rc;
}

enum kc_command kc_arguments_command(int argc, char *const *argv) {
    struct parser parser = {.argv = argv, .argc = argc};

    cc_ignore(read_line(&parser, NULL), "the command is kept");
    return parser.arguments.command;
}

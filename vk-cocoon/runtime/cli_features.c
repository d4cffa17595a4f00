/* Finds out what the installed runtime can do. cocoon-qemu describes itself. Of the cocoon CLI, the help texts are
 * read, because a build from source has no version.
 *
 * cocoon must have `--network`, `snapshot save`, `snapshot export -o` and `snapshot import`. Any other missing
 * command or flag turns off one feature. What an older command leaves out comes from another source:
 * - `vm clone` prints pid 0: `vm inspect`.
 * - an older `vm list` prints `running` for a dead hypervisor: whether its pid exists.
 * - no `console_path`: `console.sock` beside `socket_path`, else `config.console.file` of `GET /api/v1/vm.info` on
 *   that socket.
 * - no cgroup for a VM: the CPU time in `/proc/PID/stat`.
 *
 * v0.4.1 refuses `:` and `/` in snapshot names. With a cocoon that lacks the CPU flags, a clone source of such a
 * name is pulled by its digest, so each clone reads the manifest.
 *
 * The check reads the word after `Version:` of `cocoon version`, and the help of each verb that differs between
 * releases. A verb exists if a line under `Usage:` names it (for an unknown verb cocoon prints its parent's help and
 * exits with 0), and a flag if it has an entry under `Flags:`. A call that fails or prints no usage leaves the last
 * result in place. */
#include "base/text.h"
#include "runtime/cli_internal.h"
#include "runtime/cli_phrases.h"
#include "runtime/cli_platform.h"
#include "runtime/qemu_description.h"

/* The commands and flags of cli_arguments.c that differ between releases. The rows of one command are adjacent. */
static const struct requirement {
    const char *group, *verb;
    const char *flag; /* NULL = only the command */
    enum vk_feature feature;
} requirements[] = {
    {"vm", "run", "--network", VK_FEATURE_GUESTS},
    {"vm", "run", "--output", VK_FEATURE_JSON_OUTPUT},
    {"vm", "run", "--cpu-weight", VK_FEATURE_CPU_LIMITS},
    {"vm", "run", "--cpu-quota-us", VK_FEATURE_CPU_LIMITS},
    {"vm", "run", "--cpu-period-us", VK_FEATURE_CPU_LIMITS},
    {"vm", "run", "--no-direct-io", VK_FEATURE_BUFFERED_IO},
    {"vm", "run", "--password", VK_FEATURE_PASSWORD},
    /* No help text says which names are valid, so a flag of the recommended release stands in. */
    {"vm", "run", "--cpu-weight", VK_FEATURE_TAGGED_NAMES},
    {"vm", "clone", "--network", VK_FEATURE_GUESTS},
    {"vm", "clone", "--output", VK_FEATURE_JSON_OUTPUT},
    {"vm", "clone", "--cpu-weight", VK_FEATURE_CPU_LIMITS},
    {"vm", "clone", "--cpu-quota-us", VK_FEATURE_CPU_LIMITS},
    {"vm", "clone", "--cpu-period-us", VK_FEATURE_CPU_LIMITS},
    {"vm", "clone", "--no-direct-io", VK_FEATURE_BUFFERED_IO},
    {"vm", "clone", "--pull", VK_FEATURE_CLONE_PULL},
    {"vm", "clone", "--restore-mode", VK_FEATURE_RESTORE_MODE},
    {"vm", "clone", "--nics", VK_FEATURE_NICS},
    {"vm", "clone", "--from-dir", VK_FEATURE_FROM_DIR},
    {"vm", "exec", "-e", VK_FEATURE_EXEC},
    {"vm", "exec", "-i", VK_FEATURE_STDIN_FLAG},
    {"vm", "logs", "--tail", VK_FEATURE_LOGS},
    {"vm", "net", "--nics", VK_FEATURE_NICS},
    {"vm", "reconcile-stale-create", "-o", VK_FEATURE_RECLAIM},
    {"vm", "status", "--event", VK_FEATURE_EVENTS},
    {"vm", "status", "--format", VK_FEATURE_EVENTS},
    {"vm", "hibernate", "--name", VK_FEATURE_HIBERNATE},
    {"vm", "hibernate", "--description", VK_FEATURE_HIBERNATE},
    {"vm", "restore", NULL, VK_FEATURE_HIBERNATE},
    {"vm", "restore", "--restore-mode", VK_FEATURE_RESTORE_MODE},
    {"snapshot", "save", "--name", VK_FEATURE_GUESTS},
    {"snapshot", "save", "--description", VK_FEATURE_DESCRIPTION},
    {"snapshot", "export", "-o", VK_FEATURE_GUESTS},
    {"snapshot", "import", "--name", VK_FEATURE_GUESTS},
};
static_assert(CC_ARRAY_LENGTH(requirements) <= 64, "each row is a bit of a uint64_t");

/* What users notice without a feature. Those that are not listed have a full substitute. */
static const struct {
    enum vk_feature feature;
    const char *text;
} consequences[] = {
    {VK_FEATURE_GUESTS, "no guest is started"},
    {VK_FEATURE_CPU_LIMITS, "CPU limits and weights are not enforced"},
    {VK_FEATURE_HIBERNATE, "a guest cannot be stopped at its snapshot"},
    {VK_FEATURE_RESTORE_MODE, "a resume copies all memory first"},
    {VK_FEATURE_RECLAIM, "a VM whose creation was interrupted must be removed with `cocoon vm rm`"},
    {VK_FEATURE_EXEC, "kubectl exec, environment variables and the setup of cloned guests fail"},
    {VK_FEATURE_LOGS, "kubectl logs fails"},
    {VK_FEATURE_NICS, "Windows guests cannot hibernate or resume"},
    {VK_FEATURE_FROM_DIR, "no clone from a directory, and snapshots come from the registry instead of other nodes"},
    {VK_FEATURE_CLONE_PULL, "the base image of a snapshot is pulled by its tag only"},
    {VK_FEATURE_BUFFERED_IO, "noDirectIO is ignored"},
    {VK_FEATURE_PASSWORD, "cloud images get no random root password"},
    {VK_FEATURE_DESCRIPTION, "a local snapshot does not record why it was taken"},
    {VK_FEATURE_EVENTS, "a stopped VM is noticed by polling"},
};

/* *ret: the help text, in the arena; "" when cocoon lacks the verb. */
static int read_help(struct vk_cocoon_cli *cli, const char *group, const char *verb, struct cc_arena *arena,
                     const char **ret, struct cc_err *err) {
    const char *name = cc_arena_printf(arena, "%s %s", group, verb);
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, name, "--help");
    vk_arguments_help(&call.arguments, group, verb);
    int rc = vk_cli_ask_combined(cli, &call, err);
    const char *text = vk_cli_call_text(&call);
    if (rc != 0 && !(rc == CC_IO && vk_output_says(text, VK_PHRASE_UNKNOWN_WORD)))
        return rc;
    if (rc == 0 && !cc_text_contains(text, "Usage:"))
        return cc_err_set(err, CC_PROTOCOL, "cocoon %s --help: %s printed no usage", name, cli->binary);
    *ret = rc == 0 && vk_help_has_verb(text, name) ? cc_arena_strdup(arena, text) : "";
    return 0;
}

CC_YIELDS static int describe_qemu(struct vk_cocoon_cli *cli, struct cc_arena *arena, struct vk_cli_features *ret,
                                   const char **ret_platform, struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, "host describe", "");
    vk_arguments_describe(&call.arguments);
    int rc = vk_cli_ask_json(cli, &call, VK_QEMU_DESCRIPTION_BYTES_MAX, err);
    if (rc == 0 && vk_qemu_description_parse(call.out.data, call.out.len, arena, ret, ret_platform, err) != 0)
        return cc_err_wrap(err, "%s host describe", cli->binary);
    return rc;
}

/* A cocoon-qemu that has not described itself must not pass for the CLI, so its failure is returned again. */
CC_YIELDS static int read_version(struct vk_cocoon_cli *cli, const struct cc_err *qemu_failure,
                                  struct vk_cli_features *features, struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, "version", "");
    vk_arguments_version(&call.arguments);
    int rc = vk_cli_ask_combined(cli, &call, err);
    if (rc != 0)
        return rc;
    if (vk_version_is_of_qemu(vk_cli_call_text(&call)))
        return cc_err_set(err, qemu_failure->code, "%s", qemu_failure->msg);
    vk_version_parse(vk_cli_call_text(&call), features->version);
    return 0;
}

static bool is_same_command(const struct requirement *a, const struct requirement *b) {
    return cc_text_equal(a->group, b->group) && cc_text_equal(a->verb, b->verb);
}

CC_YIELDS static int read_help_texts(struct vk_cocoon_cli *cli, struct cc_arena *arena,
                                     struct vk_cli_features *features, struct cc_err *err) {
    const char *help = "";

    for (size_t i = 0; i < CC_ARRAY_LENGTH(requirements); i++) {
        const struct requirement *row = &requirements[i];
        int rc =
            i == 0 || !is_same_command(row, row - 1) ? read_help(cli, row->group, row->verb, arena, &help, err) : 0;

        if (rc != 0)
            return rc;
        if (*help && (!row->flag || vk_help_has_flag(help, row->flag)))
            continue;
        features->missing |= row->feature;
        *(*help ? &features->rows_without_flag : &features->rows_without_command) |= UINT64_C(1) << i;
    }
    return 0;
}

int vk_cocoon_cli_check(struct vk_cocoon_cli *cli, struct vk_cli_features *ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_cli_features features = {0};
    struct cc_err qemu_failure = {0};
    const char *platform = NULL;

    if (describe_qemu(cli, &arena, &features, &platform, &qemu_failure) != 0) {
        int rc = read_version(cli, &qemu_failure, &features, err);

        if (rc == 0)
            rc = read_help_texts(cli, &arena, &features, err);
        if (rc != 0)
            return rc;
    }
    vk_cli_platform_update(cli, platform);
    *ret = cli->features = features;
    cli->has_features = true;
    return 0;
}

void vk_cli_check_if_unknown(struct vk_cocoon_cli *cli) {
    struct vk_cli_features features;

    if (!cli->has_features)
        cc_ignore(vk_cocoon_cli_check(cli, &features, NULL), "the next call reports a cocoon that does not work");
}

/* The first command or flag that a missing feature lacks. The others came with the same release. */
static const char *first_missing(const struct vk_cli_features *features, enum vk_feature feature,
                                 struct cc_arena *arena) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(requirements); i++) {
        const struct requirement *row = &requirements[i];

        if (row->feature == feature && (features->rows_without_command >> i & 1))
            return cc_arena_printf(arena, "%s %s", row->group, row->verb);
        if (row->feature == feature && (features->rows_without_flag >> i & 1))
            return cc_arena_printf(arena, "%s %s %s", row->group, row->verb, row->flag);
    }
    return "";
}

const char *vk_cli_describe_missing(const struct vk_cli_features *features, unsigned wanted, struct cc_arena *arena) {
    const char *text = "";

    for (size_t i = 0; i < CC_ARRAY_LENGTH(consequences); i++)
        if (features->missing & wanted & consequences[i].feature)
            text = cc_arena_printf(arena, "%s%s`%s` (%s)", text, *text ? ", " : "",
                                   first_missing(features, consequences[i].feature, arena), consequences[i].text);
    return text;
}

int vk_cli_require(void *ctx, enum vk_feature feature, struct cc_err *err) {
    const struct vk_cocoon_cli *cli = ctx;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (!(cli->features.missing & feature))
        return 0;
    if (feature == VK_FEATURE_CPU_LIMITS && *cli->features.hypervisor)
        return cc_err_set(
            err, CC_UNSUPPORTED,
            "cocoon-qemu cannot enforce CPU limits here; boot the host with cgroup v2 and its CPU controller");
    return cc_err_set(err, CC_UNSUPPORTED, "the host's cocoon lacks %s; " VK_CLI_INSTALL,
                      vk_cli_describe_missing(&cli->features, feature, &arena));
}

const char *vk_cli_hypervisor(void *ctx) {
    const struct vk_cocoon_cli *cli = ctx;

    return cli->has_features ? cli->features.hypervisor : NULL;
}

/* The absence of this flag is never taken from the last check: a cocoon that was upgraded since would run the command
 * with empty input and report success. */
int vk_cli_has_stdin_flag(struct vk_cocoon_cli *cli, bool *ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    bool had_flag = !(cli->features.missing & VK_FEATURE_STDIN_FLAG);
    const char *help = "";
    int rc = had_flag ? 0 : read_help(cli, "vm", "exec", &arena, &help, err);

    *ret = had_flag || vk_help_has_flag(help, "-i");
    return rc;
}

const char *vk_cli_restore_mode(const struct vk_cocoon_cli *cli, const char *backend, const char *os) {
    const char *mode = cli->restores_by_copy ? "copy" : cli->restore_mode;

    /* Cloud Hypervisor before version 54 refuses mmap. */
    if (cc_text_equal(mode, "auto"))
        mode = *cli->features.hypervisor ? "mmap" : "copy";
    return cli->features.missing & VK_FEATURE_RESTORE_MODE ? "" : vk_restore_mode_for(backend, os, mode);
}

/* Finds out which verbs and flags the installed cocoon has. Its version does not tell: builds from source have none. */
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "runtime/cli_internal.h"
#include "runtime/cli_phrases.h"

#define FLAGS_MAX 12

/* The verbs that differ between releases of cocoon, with the flags that cli_arguments.c gives them. */
static const struct requirement {
    const char *group, *verb;
    const char *flags[FLAGS_MAX];
} requirements[] = {
    {"vm", "run", {"--output", "--network", "--cpu-weight", "--cpu-quota-us", "--cpu-period-us"}},
    {"vm",
     "clone",
     {"--output", "--network", "--pull", "--restore-mode", "--nics", "--from-dir", "--cpu-weight", "--cpu-quota-us",
      "--cpu-period-us"}},
    {"vm", "exec", {"-i", "-e"}},
    {"vm", "logs", {"--tail"}},
    {"vm", "net", {"--nics"}},
    {"vm", "reconcile-stale-create", {"-o"}},
    {"vm", "status", {"--event", "--format"}},
    {"snapshot", "export", {"-o"}},
    {"snapshot", "import", {"--name"}},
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

static int read_version(struct vk_cocoon_cli *cli, struct vk_cli_features *features, struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);

    vk_cli_call_init(&call, "version", "");
    vk_arguments_version(&call.arguments);
    int rc = vk_cli_ask_combined(cli, &call, err);
    if (rc == 0)
        vk_version_parse(vk_cli_call_text(&call), features->version);
    return rc;
}

/* flag NULL: the verb itself. */
static void add_missing(struct vk_cli_features *features, const struct requirement *requirement, const char *flag) {
    size_t used = strlen(features->missing);

    snprintf(features->missing + used, sizeof features->missing - used, "%s`%s %s%s%s`", used > 0 ? ", " : "",
             requirement->group, requirement->verb, flag ? " " : "", cc_text_or(flag, ""));
}

static int read_required(struct vk_cocoon_cli *cli, struct vk_cli_features *features, struct cc_err *err) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(requirements); i++) {
        const struct requirement *requirement = &requirements[i];
        struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
        const char *help = "";
        int rc = read_help(cli, requirement->group, requirement->verb, &arena, &help, err);

        if (rc != 0)
            return rc;
        if (!*help)
            add_missing(features, requirement, NULL);
        for (size_t k = 0; *help && k < FLAGS_MAX && requirement->flags[k]; k++)
            if (!vk_help_has_flag(help, requirement->flags[k]))
                add_missing(features, requirement, requirement->flags[k]);
    }
    return 0;
}

static int read_optional(struct vk_cocoon_cli *cli, struct vk_cli_features *features, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *save = "", *hibernate = "", *restore = "";
    int rc = read_help(cli, "snapshot", "save", &arena, &save, err);

    if (rc == 0)
        rc = read_help(cli, "vm", "hibernate", &arena, &hibernate, err);
    if (rc == 0)
        rc = read_help(cli, "vm", "restore", &arena, &restore, err);
    features->has_save_description = vk_help_has_flag(save, "--description");
    features->has_hibernate =
        vk_help_has_flag(hibernate, "--name") && vk_help_has_flag(hibernate, "--description") && *restore;
    features->has_restore_mode = vk_help_has_flag(restore, "--restore-mode");
    return rc;
}

int vk_cocoon_cli_check(struct vk_cocoon_cli *cli, struct vk_cli_features *ret, struct cc_err *err) {
    struct vk_cli_features features = {0};
    int rc = read_version(cli, &features, err);

    if (rc == 0)
        rc = read_required(cli, &features, err);
    if (rc == 0)
        rc = read_optional(cli, &features, err);
    if (rc != 0)
        return rc;
    *ret = cli->features = features;
    cli->has_features = true;
    return 0;
}

int vk_cli_features(struct vk_cocoon_cli *cli, struct vk_cli_features *ret, struct cc_err *err) {
    if (!cli->has_features)
        return vk_cocoon_cli_check(cli, ret, err);
    *ret = cli->features;
    return 0;
}

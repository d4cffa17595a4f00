#include "cli_check.h"

#include <stdio.h>

#include "base/text.h"
#include "obs/log.h"

#define SAVE_CONSEQUENCE "hibernation uses `snapshot save`, so what a guest does while its snapshot is pushed is lost"

static struct vk_node_condition hibernate_condition(const struct vk_cli_check *check,
                                                    const struct vk_cli_features *features) {
    if (check->saves_only)
        return (struct vk_node_condition){"False", "DisabledBySetting",
                                          "VK_HIBERNATE_METHOD is save: " SAVE_CONSEQUENCE};
    if (!features)
        return (struct vk_node_condition){"Unknown", "CocoonCheckFailed",
                                          "the help texts of cocoon could not be read; see the log of vk-cocoon"};
    if (!features->has_hibernate)
        return (struct vk_node_condition){"False", "CocoonLacksHibernate",
                                          "cocoon lacks `vm hibernate` or `vm restore`: " SAVE_CONSEQUENCE
                                          "; upgrade cocoon"};
    return (struct vk_node_condition){"True", "CocoonHasHibernate", "a guest is stopped at its snapshot"};
}

static void set_hibernate(struct vk_cli_check *check, const struct vk_cli_features *features) {
    struct vk_node_condition condition = hibernate_condition(check, features);

    if (cc_text_equal(condition.status, "False") && !cc_text_equal(condition.reason, check->status.hibernate.reason))
        cc_log_warn("guests are not stopped at their snapshot", CC_KV("reason", condition.message));
    check->status.hibernate = condition;
}

static void set_problem(struct vk_cli_check *check, const struct vk_cli_features *features) {
    char problem[VK_NODE_PROBLEM_BYTES] = "";

    if (*features->missing)
        snprintf(problem, sizeof problem,
                 "cocoon %s (%.200s) lacks %s; install a newer cocoon on this host, it is detected without a restart",
                 features->version, check->binary, features->missing);
    if (*problem && !cc_text_equal(problem, check->status.problem))
        cc_log_error("the node is not ready", CC_KV("error", problem));
    snprintf(check->status.problem, sizeof check->status.problem, "%s", problem);
}

void vk_cli_check_run(struct vk_cli_check *check) {
    struct vk_cli_features features;
    struct cc_err err = {0};
    int rc = vk_cocoon_cli_check(check->cli, &features, &err);

    if (rc != 0) {
        if (rc != CC_CANCELED)
            cc_log_warn("the cocoon CLI could not be checked", CC_KV("error", err.msg));
        if (!check->has_result)
            set_hibernate(check, NULL);
        return;
    }
    char version[sizeof check->status.version];
    snprintf(version, sizeof version, "cocoon://%s", features.version);
    if (!cc_text_equal(version, check->status.version))
        cc_log_info("cocoon CLI found", CC_KV("version", features.version), CC_KV("path", check->binary));
    snprintf(check->status.version, sizeof check->status.version, "%s", version);
    set_problem(check, &features);
    set_hibernate(check, &features);
    check->has_result = true;
}

int vk_cli_check_next(struct vk_cli_check *check, struct cc_err *err) {
    int rc = cc_sleep_ms(vk_cli_check_has_passed(check) ? VK_CLI_CHECK_MS : VK_CLI_RECHECK_MS, err);

    if (rc == 0)
        vk_cli_check_run(check);
    return rc;
}

bool vk_cli_check_has_passed(const struct vk_cli_check *check) {
    return !*check->status.problem;
}

#include "cli_check.h"

#include <stdio.h>

#include "base/text.h"
#include "meta/host_fitness.h"
#include "obs/log.h"

#define SAVE_CONSEQUENCE "hibernation uses `snapshot save`, so what a guest does while its snapshot is pushed is lost"

static const struct vk_node_condition check_failed = {"Unknown", "CocoonCheckFailed",
                                                      "the runtime could not be checked; see the log of vk-cocoon"};
static const struct vk_node_condition unsupported = {"False", "CocoonTooOld", "see the condition Ready"};

static struct vk_node_condition hibernate_condition(const struct vk_cli_check *check,
                                                    const struct vk_cli_features *features) {
    if (check->saves_only)
        return (struct vk_node_condition){"False", "DisabledBySetting",
                                          "VK_HIBERNATE_METHOD is save: " SAVE_CONSEQUENCE};
    if (!features)
        return check_failed;
    if (features->missing & VK_FEATURE_HIBERNATE)
        return (struct vk_node_condition){
            "False", "CocoonLacksHibernate",
            "cocoon lacks `vm hibernate` or `vm restore`, so no guest is hibernated; upgrade cocoon, or set "
            "node.hibernateMethod (VK_HIBERNATE_METHOD) to save, with which " SAVE_CONSEQUENCE};
    return (struct vk_node_condition){"True", "CocoonHasHibernate", "a guest is stopped at its snapshot"};
}

static void set_hibernate(struct vk_cli_check *check, const struct vk_cli_features *features) {
    struct vk_node_condition condition = hibernate_condition(check, features);

    if (cc_text_equal(condition.status, "False") && !cc_text_equal(condition.reason, check->status.hibernate.reason))
        cc_log_warn("guests are not stopped at their snapshot", CC_KV("reason", condition.message));
    check->status.hibernate = condition;
}

static void set_problem(struct vk_cli_check *check, const struct vk_cli_features *features) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    char problem[VK_NODE_PROBLEM_BYTES] = "";

    if (features->missing & VK_FEATURE_GUESTS)
        snprintf(problem, sizeof problem,
                 "cocoon %s (%.200s) lacks %s; " VK_CLI_INSTALL " on this host, it is detected without a restart",
                 features->version, check->binary, vk_cli_describe_missing(features, VK_FEATURE_GUESTS, &arena));
    if (*problem && !cc_text_equal(problem, check->status.problem))
        cc_log_error("the node is not ready", CC_KV("error", problem));
    snprintf(check->status.problem, sizeof check->status.problem, "%s", problem);
}

static const char *reason_for_missing(const struct vk_cli_features *features) {
    if (!*features->hypervisor)
        return "CocoonLacksFeatures";
    return features->missing & VK_FEATURE_CPU_LIMITS ? CC_FEATURES_REASON_NO_CPU_CONTROLLER : CC_FEATURES_REASON_QEMU;
}

static void set_features(struct vk_cli_check *check, const struct vk_cli_features *features) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *missing = vk_cli_describe_missing(features, features->missing, &arena);
    const char *message = *missing ? cc_arena_printf(&arena, "cocoon lacks %s; " VK_CLI_INSTALL, missing)
                                   : "cocoon has every feature that is used";

    if (*missing && *features->hypervisor)
        message = cc_arena_printf(&arena, "cocoon-qemu lacks %s; only the cocoon CLI has these", missing);
    if (*missing && !cc_text_equal(message, check->features_message))
        cc_log_warn("features are turned off", CC_KV("reason", message));
    snprintf(check->features_message, sizeof check->features_message, "%s", message);
    check->status.features =
        *missing ? (struct vk_node_condition){"False", reason_for_missing(features), check->features_message}
                 : (struct vk_node_condition){"True", "CocoonHasFeatures", check->features_message};
}

void vk_cli_check_run(struct vk_cli_check *check) {
    struct vk_cli_features features;
    struct cc_err err = {0};
    int rc = vk_cocoon_cli_check(check->cli, &features, &err);

    if (rc != 0) {
        if (rc != CC_CANCELED)
            cc_log_warn("the cocoon CLI could not be checked", CC_KV("error", err.msg));
        check->failure = err;
        if (!check->has_result) {
            set_hibernate(check, NULL);
            check->status.features = check_failed;
        }
        return;
    }
    char version[sizeof check->status.version];
    snprintf(version, sizeof version, "cocoon://%s", features.version);
    if (!cc_text_equal(version, check->status.version))
        cc_log_info("cocoon CLI found", CC_KV("version", features.version), CC_KV("path", check->binary));
    snprintf(check->status.version, sizeof check->status.version, "%s", version);
    set_problem(check, &features);
    if (vk_cli_check_has_passed(check)) {
        set_hibernate(check, &features);
        set_features(check, &features);
    } else {
        check->status.hibernate = check->status.features = unsupported;
    }
    check->features = features;
    check->has_result = true;
}

int vk_cli_check_next(struct vk_cli_check *check, struct cc_err *err) {
    int rc =
        cc_sleep_ms(check->has_result && vk_cli_check_has_passed(check) ? VK_CLI_CHECK_MS : VK_CLI_RECHECK_MS, err);

    if (rc == 0)
        vk_cli_check_run(check);
    return rc;
}

bool vk_cli_check_has_passed(const struct vk_cli_check *check) {
    return !*check->status.problem;
}

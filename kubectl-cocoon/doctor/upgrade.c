/* The check `upgrade` of `kubectl cocoon doctor`, for manifests that are applied without the chart's hook. */
#include "doctor/checks.h"

#include <string.h>

#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "base/yaml.h"
#include "upgrade/check.h"

#define KEY "upgrade.json"

/* Finds the hook's ConfigMap among the documents. *ret: in the app's arena. */
static int read_description(struct kc_app *app, const char **ret, struct cc_err *err) {
    struct cc_buf text cc_cleanup(cc_buf_done);

    cc_buf_init(&text, (size_t)CC_YAML_BYTES_MAX);
    int rc = cc_file_read(app->arguments.upgrade, &text, err);
    if (rc != 0)
        return rc;
    for (const char *at = text.data, *end = NULL; at; at = end) {
        json_t *document cc_cleanup(cc_json_decref_p) = NULL;

        end = *at ? strstr(at + 1, "\n---") : NULL;
        size_t bytes = end ? (size_t)(end - at) : strlen(at);
        if (memmem(at, bytes, KEY ":", strlen(KEY ":")) && cc_yaml_parse(at, bytes, &document, err) != 0)
            return cc_err_wrap(err, "%s", app->arguments.upgrade);
        *ret = cc_json_text_dup(cc_json_member(document, "data"), KEY, &app->arena);
        if (**ret)
            return 0;
    }
    return cc_err_set(err, CC_INVALID,
                      "%s lacks the ConfigMap cocoon-apply-crds: write it in UTF-8 with `helm template`, without "
                      "--no-hooks",
                      app->arguments.upgrade);
}

int kc_doctor_check_upgrade(struct kc_doctor *doctor, struct cc_err *err) {
    json_t *refusals cc_cleanup(cc_json_decref_p) = NULL, *refusal;
    const char *description = NULL;
    struct cc_err why = {0};
    size_t i;
    int rc = read_description(doctor->app, &description, err);

    if (rc != 0)
        return rc;
    if (cc_upgrade_check(&doctor->app->kube, description, CC_UPGRADE_TO_NEW_VALUES, &refusals, &why) != 0)
        kc_doctor_add(doctor, KC_CHECK_UPGRADE, KC_FAILED, "correct that, and run doctor again before the upgrade",
                      "not checked: %s", why.msg);
    else if (json_array_size(refusals) == 0)
        kc_doctor_add(doctor, KC_CHECK_UPGRADE, KC_OK, NULL, "the agents are supported, and the values suit the fleet");
    json_array_foreach (refusals, i, refusal)
        kc_doctor_add(doctor, KC_CHECK_UPGRADE,
                      json_is_true(cc_json_member(refusal, "warning")) ? KC_WARNING : KC_FAILED,
                      cc_json_text(refusal, "remedy"), "%s", cc_json_text(refusal, "message"));
    return 0;
}

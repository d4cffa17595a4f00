#include "doctor/doctor.h"

#include "aio/fiber.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "cluster/notice.h"
#include "doctor/checks.h"

#define RETRY_MS 2000

/* Without the API server every check would report the same error, each after its own timeout. */
CC_YIELDS static int check_api_server(struct kc_app *app, struct cc_err *err) {
    struct kc_response response;
    int rc = kc_get_path(app, "/version", KC_CALL_MS, &response, err);

    if (rc != 0)
        cc_err_wrap(err, "cannot reach the API server (check the kubeconfig and --context)");
    else if (response.status == 401)
        rc =
            cc_err_set(err, CC_DENIED, "the API server rejects the credentials; log in again, or check the kubeconfig");
    return rc;
}

CC_YIELDS static void check_cluster_once(struct kc_doctor *doctor) {
    const bool *skip = doctor->app->arguments.skip;

    json_array_clear(doctor->findings);
    if (!skip[KC_CHECK_CRDS])
        kc_doctor_check_crds(doctor);
    if (!skip[KC_CHECK_OPERATOR]) {
        kc_doctor_check_operator(doctor);
        kc_doctor_check_placement(doctor);
    }
    if (!skip[KC_CHECK_NODES] || !skip[KC_CHECK_CLI] || !skip[KC_CHECK_KUBELET])
        kc_doctor_check_nodes(doctor);
    if (!skip[KC_CHECK_KUBELET] && !doctor->app->arguments.direct_kubelet)
        kc_doctor_check_certificates(doctor);
    if (!skip[KC_CHECK_NODES])
        kc_doctor_check_refusals(doctor);
    if (!skip[KC_CHECK_NODES] && !skip[KC_CHECK_NETWORK]) {
        kc_doctor_check_network(doctor);
        kc_doctor_check_allowances(doctor);
    }
}

/* --wait serves `helm test` right after an installation, when the daemons are still starting. */
CC_YIELDS static int check_cluster(struct kc_doctor *doctor, struct cc_err *err) {
    const struct kc_arguments *arguments = &doctor->app->arguments;
    struct cc_mono start = cc_now_mono();
    bool is_wanted = false;

    for (int check = 0; check < KC_CHECK_REGISTRY; check++)
        is_wanted = is_wanted || !arguments->skip[check];
    int rc = is_wanted ? check_api_server(doctor->app, err) : 0;
    struct kc_notice notice cc_cleanup(kc_notice_end);

    kc_notice_begin(&notice, doctor->app->progress, "the checks of the operator and the nodes to %s",
                    arguments->wait ? "pass; without --wait, doctor shows what fails" : "end");
    while (rc == 0) {
        check_cluster_once(doctor);
        if (!arguments->wait || kc_doctor_count(doctor, KC_FAILED) == 0 ||
            cc_mono_diff_ms(cc_now_mono(), start) + RETRY_MS > arguments->timeout_ms)
            break;
        rc = cc_sleep_ms(RETRY_MS, err);
    }
    return rc;
}

CC_YIELDS static int check_installation(struct kc_doctor *doctor, struct cc_err *err) {
    struct kc_app *app = doctor->app;
    int rc = check_cluster(doctor, err);

    if (rc != 0)
        return rc;
    if (!app->arguments.skip[KC_CHECK_NODES] && !app->arguments.skip[KC_CHECK_DRAIN])
        kc_doctor_check_drain(doctor);
    if (!app->arguments.skip[KC_CHECK_REGISTRY]) {
        struct kc_notice notice cc_cleanup(kc_notice_end);

        kc_notice_begin(&notice, app->progress, "the check of the registry");
        kc_doctor_check_registry(doctor);
    }
    if (app->arguments.sandbox && kc_doctor_count(doctor, KC_FAILED) > 0)
        kc_doctor_add(doctor, KC_CHECK_SANDBOX, KC_SKIPPED, NULL, "another check has failed");
    else if (app->arguments.sandbox)
        kc_doctor_check_sandbox(doctor);
    if (cc_fiber_is_canceled())
        return cc_err_set(err, CC_CANCELED, "interrupted");
    for (enum kc_check check = KC_CHECK_CRDS; check < KC_CHECK_COUNT; check++) {
        if (app->arguments.skip[check])
            kc_doctor_add(doctor, check, KC_SKIPPED, NULL, "named in --skip");
    }
    return 0;
}

int kc_doctor(struct kc_app *app, struct cc_err *err) {
    json_t *findings cc_cleanup(cc_json_decref_p) = json_array();
    struct kc_doctor doctor = {
        .app = app, .namespace = cc_text_or(app->arguments.namespace, KC_DOCTOR_NAMESPACE), .findings = findings};
    int rc = app->arguments.upgrade ? kc_doctor_check_upgrade(&doctor, err) : check_installation(&doctor, err);

    if (rc != 0)
        return rc;
    kc_doctor_print(&doctor);
    fflush(app->out);
    int failed = kc_doctor_count(&doctor, KC_FAILED);
    return failed ? cc_err_set(err, CC_UNAVAILABLE, "found %d problem%s", failed, failed == 1 ? "" : "s") : 0;
}

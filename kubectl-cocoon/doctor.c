#include "doctor.h"

#include <stdarg.h>
#include <stdlib.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster.h"
#include "output.h"

#define MESSAGE_BYTES 2048
#define RETRY_MS 2000

static const char *const verdict_names[] = {
    [KC_OK] = "ok", [KC_SKIPPED] = "skipped", [KC_WARNING] = "warning", [KC_FAILED] = "failed"};

void kc_doctor_add(struct kc_doctor *doctor, enum kc_check check, enum kc_verdict verdict, const char *remedy,
                   const char *format, ...) {
    char text[MESSAGE_BYTES];
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    char *message cc_cleanup(cc_free_p) = cc_utf8_publishable(text, sizeof text);
    json_t *finding = json_object();
    cc_json_set_text(finding, "check", kc_check_name(check));
    cc_json_set_text(finding, "status", verdict_names[verdict]);
    cc_json_set_text(finding, "message", message);
    cc_json_set_text_nonempty(finding, "remedy", remedy);
    cc_json_append_new(doctor->findings, finding);
}

void kc_doctor_add_unreadable(struct kc_doctor *doctor, enum kc_check check, const struct cc_err *why) {
    const char *remedy = "check the API server and the connection to it, and run doctor again";

    if (why->code == CC_DENIED)
        remedy = cc_arena_printf(&doctor->app->arena, "run doctor as a user with this permission, or add --skip=%s",
                                 kc_check_name(check));
    kc_doctor_add(doctor, check, KC_FAILED, remedy, "not checked: %s", why->msg);
}

static int count(const struct kc_doctor *doctor, enum kc_verdict verdict) {
    const json_t *finding;
    size_t i;
    int found = 0;

    json_array_foreach (doctor->findings, i, finding)
        found += cc_text_equal(cc_json_text(finding, "status"), verdict_names[verdict]);
    return found;
}

/* --- running ------------------------------------------------------------------------------------------------------ */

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
    if (!skip[KC_CHECK_OPERATOR])
        kc_doctor_check_operator(doctor);
    if (!skip[KC_CHECK_NODES] || !skip[KC_CHECK_CLI] || !skip[KC_CHECK_KUBELET])
        kc_doctor_check_nodes(doctor);
}

/* --wait serves `helm test` right after an installation, when the daemons are still starting. */
CC_YIELDS static int check_cluster(struct kc_doctor *doctor, struct cc_err *err) {
    const struct kc_arguments *arguments = &doctor->app->arguments;
    struct cc_mono start = cc_now_mono();
    bool is_wanted = false;

    for (int check = 0; check < KC_CHECK_REGISTRY; check++)
        is_wanted = is_wanted || !arguments->skip[check];
    int rc = is_wanted ? check_api_server(doctor->app, err) : 0;
    while (rc == 0) {
        check_cluster_once(doctor);
        if (!arguments->wait || count(doctor, KC_FAILED) == 0 ||
            cc_mono_diff_ms(cc_now_mono(), start) + RETRY_MS > arguments->timeout_ms)
            break;
        rc = cc_sleep_ms(RETRY_MS, err);
    }
    return rc;
}

/* --- printing ----------------------------------------------------------------------------------------------------- */

/* New reference. The findings of one check keep their order. */
static json_t *sorted_findings(const struct kc_doctor *doctor) {
    json_t *sorted = json_array();
    json_t *finding;
    size_t i;

    for (enum kc_check check = KC_CHECK_CRDS; check < KC_CHECK_COUNT; check++) {
        json_array_foreach (doctor->findings, i, finding) {
            if (cc_text_equal(cc_json_text(finding, "check"), kc_check_name(check)))
                cc_json_append_new(sorted, json_incref(finding));
        }
    }
    return sorted;
}

static void print_row(FILE *out, const char *check, const char *status, const char *prefix, const char *message) {
    fprintf(out, "%-11s%-10s%s", check, status, prefix);
    kc_print_inline(out, message);
    fputc('\n', out);
}

static void print(const struct kc_doctor *doctor) {
    struct kc_app *app = doctor->app;
    json_t *document cc_cleanup(cc_json_decref_p) =
        json_pack("{s:b, s:o}", "healthy", count(doctor, KC_FAILED) == 0, "checks", sorted_findings(doctor));
    const json_t *findings = cc_json_member(document, "checks");
    const json_t *finding;
    size_t i;

    if (kc_output_is_document(app->arguments.output)) {
        kc_print_document(app->out, app->arguments.output, document);
        return;
    }
    if (!app->arguments.no_headers)
        print_row(app->out, "CHECK", "STATUS", "", "MESSAGE");
    json_array_foreach (findings, i, finding) {
        print_row(app->out, cc_json_text(finding, "check"), cc_json_text(finding, "status"), "",
                  cc_json_text(finding, "message"));
        if (cc_json_text(finding, "remedy"))
            print_row(app->out, "", "", "Remedy: ", cc_json_text(finding, "remedy"));
    }
}

int kc_doctor(struct kc_app *app, struct cc_err *err) {
    json_t *findings cc_cleanup(cc_json_decref_p) = json_array();
    struct kc_doctor doctor = {
        .app = app, .namespace = cc_text_or(app->arguments.namespace, KC_DOCTOR_NAMESPACE), .findings = findings};
    int rc = check_cluster(&doctor, err);

    if (rc != 0)
        return rc;
    if (!app->arguments.skip[KC_CHECK_REGISTRY])
        kc_doctor_check_registry(&doctor);
    if (cc_fiber_is_canceled())
        return cc_err_set(err, CC_CANCELED, "interrupted");
    for (enum kc_check check = KC_CHECK_CRDS; check < KC_CHECK_COUNT; check++) {
        if (app->arguments.skip[check])
            kc_doctor_add(&doctor, check, KC_SKIPPED, NULL, "named in --skip");
    }
    print(&doctor);
    fflush(app->out);
    int failed = count(&doctor, KC_FAILED);
    return failed ? cc_err_set(err, CC_UNAVAILABLE, "found %d problem%s", failed, failed == 1 ? "" : "s") : 0;
}

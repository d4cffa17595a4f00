#include "doctor/report.h"

#include <stdarg.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "view/output.h"

#define MESSAGE_BYTES 2048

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

int kc_doctor_count(const struct kc_doctor *doctor, enum kc_verdict verdict) {
    const json_t *finding;
    size_t i;
    int found = 0;

    json_array_foreach (doctor->findings, i, finding)
        found += cc_text_equal(cc_json_text(finding, "status"), verdict_names[verdict]);
    return found;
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

void kc_doctor_print(const struct kc_doctor *doctor) {
    struct kc_app *app = doctor->app;
    json_t *document cc_cleanup(cc_json_decref_p) =
        json_pack("{s:b, s:o}", "healthy", kc_doctor_count(doctor, KC_FAILED) == 0, "checks", sorted_findings(doctor));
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

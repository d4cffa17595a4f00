/* Goal: the condition EnvironmentDelivered is True only on the word of the node about each running agent's present VM.
 */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "plan/environment.h"
#include "plan/inputs.h"
#include "meta/env_report.h"
#include "meta/keys.h"
#include "meta/mounts.h"
#include "meta/pod_factory.h"
#include "support/api_objects.h"

#define SPEC(members) "{'agent':{'image':'i','replicas':1" members "}}"
#define WITH_ENV SPEC(",'env':[{'name':'A','value':'1'}]")
#define EDITED SPEC(",'env':[{'name':'A','value':'2'}]")
#define EXPANDS SPEC(",'expandEnv':true,'env':[{'name':'A','value':'1'}]")
#define WINDOWS SPEC(",'os':'windows','envFrom':[{'secretRef':{'name':'s'}}]")
#define REPORT(reason, vm) "{\"reason\":\"" reason "\",\"message\":\"why\",\"vmID\":\"" vm "\"}"
#define GOOD {"ready", REPORT("Delivered", "VM")}

struct agent {
    const char *state, *report; /* state NULL: there is no pod */
};
static const struct row {
    const char *spec, *pod_spec;
    struct agent agents[2];
    const char *status, *reason, *message;
} ROWS[] = {
    {WITH_ENV, WITH_ENV, {GOOD, GOOD}, "True", "Delivered", "every running agent"},
    {WITH_ENV, WITH_ENV, {GOOD, {"hibernated", ""}}, "True", "Delivered", ""},
    {WITH_ENV, WITH_ENV, {{"ready", REPORT("CredentialsNotReady", "VM")}}, "True", "Delivered", ""},
    {WITH_ENV, WITH_ENV, {{NULL, NULL}}, "Unknown", "NotRunning", ""},
    {WITH_ENV, WITH_ENV, {{"hibernated", REPORT("Delivered", "VM")}}, "Unknown", "NotRunning", ""},
    {WITH_ENV, WITH_ENV, {GOOD, {"creating", REPORT("Delivered", "VM")}}, "Unknown", "Pending", "pod demo-1"},
    {EDITED, WITH_ENV, {GOOD, GOOD}, "Unknown", "Pending", "being replaced"},
    {EXPANDS, WITH_ENV, {GOOD}, "Unknown", "Pending", "being replaced"},
    {EXPANDS, EXPANDS, {GOOD}, "False", "NotReported", "has not applied expandEnv"},
    {WITH_ENV, WITH_ENV, {{"creating", ""}, {"ready", REPORT("Forbidden", "VM")}}, "False", "Forbidden", "demo-1: why"},
    {WITH_ENV, WITH_ENV, {GOOD, {"ready", ""}}, "False", "NotReported", "has reported no delivery"},
    {WITH_ENV, WITH_ENV, {{"ready", REPORT("Delivered", "EARLIER")}}, "False", "NotReported", ""},
    {WITH_ENV, WITH_ENV, {{"ready", REPORT("no reason", "VM")}}, "False", "NotReported", ""},
    {WINDOWS, WINDOWS, {{"ready", ""}}, "False", "UnsupportedGuest", "only Linux guests"},
};

static const struct cc_object *pod_of(const char *spec, int32_t slot, const struct agent *agent) {
    const struct cc_cocoonset *set = api_set("ns", "demo", 1, spec);
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;

    ck_assert_int_eq(cc_build_agent_pod(set, slot, &(struct cc_pod_build_options){.main_vm_name = "m"}, &json, NULL),
                     0);
    json_t *annotations = api_at(json, "metadata", "annotations", NULL);

    cc_json_set_text(annotations, CC_KEY_VM_ID, "VM");
    cc_json_set_text(annotations, CC_KEY_LIFECYCLE_STATE, agent->state);
    cc_json_set_text(annotations, CC_KEY_ENVIRONMENT, agent->report);
    api_set_free(set);
    return &api_pod_of(json)->base;
}

START_TEST(environment__condition) {
    const struct row *row = &ROWS[_i];
    const struct cc_cocoonset *set = api_set("ns", "demo", 2, row->spec), *plain = api_set("ns", "demo", 3, SPEC(""));
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_cocoonset_status before = {0}, status = {0};
    const struct cc_object *listed[2] = {NULL};
    struct op_pods pods;
    size_t count = 0;

    for (; count < 2 && row->agents[count].state; count++)
        listed[count] = pod_of(row->pod_spec, (int32_t)count, &row->agents[count]);
    op_classify(set, listed, count, false, &arena, &pods);
    op_environment_put_condition(set, &pods, (struct cc_wall){CC_NS_PER_S}, &arena, &status);
    ck_assert_uint_eq(status.condition_count, 1);
    ck_assert_str_eq(status.conditions[0].status, row->status);
    ck_assert_str_eq(status.conditions[0].reason, row->reason);
    ck_assert_msg(strstr(status.conditions[0].message, row->message), "%s", status.conditions[0].message);
    ck_assert_pstr_eq(op_environment_warning(&before, &status),
                      strcmp(row->status, "False") == 0 ? status.conditions[0].message : NULL);
    ck_assert_ptr_null(op_environment_warning(&status, &status));
    op_environment_put_condition(plain, &pods, (struct cc_wall){CC_NS_PER_S}, &arena, &status);
    ck_assert_uint_eq(status.condition_count, 0);
    op_pods_done(&pods);
    for (size_t i = 0; i < count; i++)
        cc_object_unref(listed[i]);
    api_set_free(set);
    api_set_free(plain);
}
END_TEST

#define HEX(digits) digits digits digits digits digits digits digits digits
#define PREPARED "prepared.invalid/plain:" HEX("0123abcd")
#define MOUNTING SPEC(",'mounts':[{'image':'data','mountPath':'/data'}]")
#define SOURCES(reason, vm) "{\"reason\":\"" reason "\",\"sources\":\"digest\",\"vmID\":\"" vm "\"}"

static const struct inputs_row {
    const char *spec, *ready, *image_id, *mounted, *report;
    int images; /* 0 = unknown; rows with the same number have the same digest */
    const char *variables;
} INPUTS[] = {
    {SPEC(""), "True", PREPARED, "", "", 1, ""},
    {SPEC(""), "True", PREPARED, "[]", "", 1, ""},
    {SPEC(""), "True", "sha256:" HEX("4567abcd"), "", "", 2, ""},
    {SPEC(""), "True", "app:v1", "", "", 0, ""},
    {SPEC(""), "False", PREPARED, "", "", 0, ""},
    {MOUNTING, "True", PREPARED, "[{\"prepared\":\"one\"}]", "", 3, ""},
    {MOUNTING, "True", PREPARED, "[{\"prepared\":\"two\"}]", "", 4, ""},
    {MOUNTING, "True", PREPARED, "", "", 0, ""},
    {WITH_ENV, "True", PREPARED, "", SOURCES("Delivered", "VM"), 1, "digest"},
    {WITH_ENV, "True", PREPARED, "", SOURCES("Delivered", "EARLIER"), 0, ""},
    {WITH_ENV, "True", PREPARED, "", SOURCES("Forbidden", "VM"), 0, ""},
    {WITH_ENV, "True", PREPARED, "", REPORT("Delivered", "VM"), 0, ""}, /* from a node of 0.8.0 */
};

static struct cc_agent_inputs inputs_of(const struct inputs_row *row, struct cc_arena *arena) {
    const struct cc_cocoonset *set = api_set("ns", "demo", 1, row->spec);
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;

    ck_assert_int_eq(cc_build_agent_pod(set, 0, &(struct cc_pod_build_options){0}, &json, NULL), 0);
    json_t *annotations = api_at(json, "metadata", "annotations", NULL);

    cc_json_set_text(annotations, CC_KEY_VM_ID, "VM");
    cc_json_set_text(annotations, CC_KEY_MOUNTED, row->mounted);
    cc_json_set_text(annotations, CC_KEY_ENVIRONMENT, row->report);
    cc_json_set_new(json, "status",
                    json_pack("{s:s,s:[{s:s,s:s}],s:[{s:s}]}", "phase", "Running", "conditions", "type", "Ready",
                              "status", row->ready, "containerStatuses", "imageID", row->image_id));
    const struct cc_pod *pod = api_pod_of(json);
    struct cc_agent_inputs inputs = op_inputs_of(pod, arena);

    cc_object_unref(&pod->base);
    api_set_free(set);
    return inputs;
}

START_TEST(inputs__are_reported_only_if_all_are_known) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_agent_inputs inputs = inputs_of(&INPUTS[_i], &arena);

    ck_assert_str_eq(inputs.variables, INPUTS[_i].variables);
    ck_assert_int_eq(*inputs.images != '\0', INPUTS[_i].images != 0);
    for (int other = 0; other < _i; other++)
        ck_assert_int_eq(strcmp(inputs.images, inputs_of(&INPUTS[other], &arena).images) == 0,
                         INPUTS[_i].images == INPUTS[other].images);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("environment");
    TCase *tcase = tcase_create("environment");

    tcase_add_loop_test(tcase, environment__condition, 0, CC_ARRAY_LENGTH(ROWS));
    tcase_add_loop_test(tcase, inputs__are_reported_only_if_all_are_known, 0, CC_ARRAY_LENGTH(INPUTS));
    suite_add_tcase(suite, tcase);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* Goal: spec.egress and ports reach the pods, and NetworkPolicyEnforced is True only if every running guest's is. */
#include "plan/network.h"

#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/credentials.h"
#include "meta/guest_network.h"
#include "meta/keys.h"
#include "meta/pod_factory.h"
#include "meta/pod_network.h"
#include "plan/predicates.h"
#include "support/api_objects.h"
#include "support/runner.h"

#define PLAIN "{'agent':{'image':'i','replicas':1}}"
#define LIST "{'agent':{'image':'i','replicas':1},'egress':{'domains':[{'name':'a.example'}]}}"
#define EMPTY_LIST "{'agent':{'image':'i','replicas':1},'egress':{}}"
#define PORTS "{'agent':{'image':'i','ports':[{'name':'dns','containerPort':53,'protocol':'UDP'}]}}"

struct guest {
    const char *state;  /* NULL = there is no pod */
    const char *reason; /* of the pod's condition; NULL = it has none */
};
static const struct row {
    const char *spec, *pod_spec;
    struct guest guests[2];
    const char *status, *reason, *message; /* status NULL = the set has no condition */
} ROWS[] = {
    {PLAIN, PLAIN, {{"ready", NULL}, {"creating", NULL}}, NULL, NULL, NULL},
    {PLAIN, PLAIN, {{"hibernated", "Audit"}}, NULL, NULL, NULL},
    {PLAIN, PLAIN, {{"ready", NULL}, {"ready", "Enforced"}}, "True", "Enforced", "in force"},
    {PLAIN, PLAIN, {{"ready", "Enforced"}, {"ready", "Audit"}}, "False", "Audit", "pod demo-1: why"},
    {PLAIN, PLAIN, {{"ready", "Enforced"}, {"creating", "Pending"}}, "Unknown", "Pending", "pod demo-1"},
    {PLAIN, PLAIN, {{"creating", "NotEnforced"}, {"ready", "Pending"}}, "False", "NotEnforced", "pod demo-0"},
    {LIST, LIST, {{NULL, NULL}}, "Unknown", "NotRunning", ""},
    {LIST, LIST, {{"creating", NULL}}, "Unknown", "Pending", "not running"},
    {LIST, LIST, {{"ready", "Enforced"}, {"hibernated", NULL}}, "True", "Enforced", ""},
    {EMPTY_LIST, EMPTY_LIST, {{"ready", "Enforced"}, {"ready", NULL}}, "Unknown", "NotReported", "pod demo-1"},
    {EMPTY_LIST, LIST, {{"ready", "Enforced"}}, "Unknown", "Pending", "current spec.egress"},
};

static const struct cc_pod *pod_of(const char *spec, int32_t slot, struct guest guest) {
    const struct cc_cocoonset *set = api_set("ns", "demo", 1, spec);
    struct cc_pod_build_options options = {.main_vm_name = "m"};
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;

    ck_assert_int_eq(cc_build_agent_pod(set, slot, &options, &json, NULL), 0);
    json_t *annotations = api_at(json, "metadata", "annotations", NULL);
    json_t *status = json_pack("{s:[{s:{s:{}}}]}", "containerStatuses", "state", "running");

    cc_json_set_text(annotations, CC_KEY_LIFECYCLE_STATE, guest.state);
    if (cc_text_equal(guest.state, "ready"))
        cc_json_set_text(annotations, CC_KEY_VM_ID, "VM");
    if (cc_text_equal(guest.state, "hibernated"))
        cc_json_set_text(annotations, CC_KEY_HIBERNATE, "true");
    if (guest.reason)
        cc_json_set_new(status, "conditions",
                        json_pack("[{s:s, s:s, s:s, s:s}]", "type", CC_POD_CONDITION_NETWORK_POLICY, "status",
                                  cc_text_equal(guest.reason, "Enforced") ? "True" : "False", "reason", guest.reason,
                                  "message", "why"));
    cc_json_set_new(json, "status", status);
    api_set_free(set);
    return api_pod_of(json);
}

START_TEST(network__condition) {
    const struct row *row = &ROWS[_i];
    const struct cc_cocoonset *set = api_set("ns", "demo", 2, row->spec);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_cocoonset_status before = {0}, status = {0};
    struct op_owned_pod items[2] = {0};
    struct op_pods pods = {.items = items};

    for (int32_t slot = 0; slot < 2 && row->guests[slot].state; slot++)
        items[pods.count++].pod = pod_of(row->pod_spec, slot, row->guests[slot]);
    op_network_put_condition(set, &pods, (struct cc_wall){1}, &arena, &status);
    const struct cc_condition *condition = op_network_changed_condition(&before, &status);

    ck_assert_pstr_eq(condition ? condition->status : NULL, row->status);
    ck_assert_pstr_eq(condition ? condition->reason : NULL, row->reason);
    ck_assert(!condition || cc_text_contains(condition->message, row->message));
    ck_assert_ptr_null(op_network_changed_condition(&status, &status));
    for (size_t i = 0; i < pods.count; i++)
        cc_pod_unref(items[i].pod);
    api_set_free(set);
}
END_TEST

#define WITH_KEY(name)                                                                                                 \
    "{'agent':{'image':'i'},'egress':{'domains':[{'name':'a','credential':{'secretName':'" name "'}}]}}"
#define REPORT(is, why) {.type = CC_POD_CONDITION_CREDENTIALS, .status = (is), .reason = (why), .message = "why"}
static const struct {
    const char *spec, *state;
    struct cc_condition of_pod;
    const char *status, *reason;
} CREDENTIALS[] = {
    {LIST, "ready", REPORT("False", "SecretNotFound"), NULL, NULL},
    {WITH_KEY("old"), "ready", REPORT("True", "Ready"), "True", "Ready"},
    {WITH_KEY("new"), "ready", REPORT("True", "Ready"), "Unknown", "Pending"},
    {WITH_KEY("old"), "ready", REPORT("False", "SecretNotFound"), "False", "SecretNotFound"},
    {WITH_KEY("old"), "hibernated", REPORT("False", "SecretNotFound"), "Unknown", "NotRunning"},
    {WITH_KEY("old"), "ready", {.type = CC_POD_CONDITION_NETWORK_POLICY, .status = "True"}, "Unknown", "NotReported"},
    {WITH_KEY("old"),
     "",
     {.type = "PodScheduled", .status = "False", .reason = "Unschedulable", .message = "why"},
     "Unknown",
     "Unschedulable"},
};

START_TEST(network__credentials) {
    const struct cc_cocoonset *set = api_set("ns", "demo", 2, CREDENTIALS[_i].spec);
    const struct cc_pod *before = pod_of(WITH_KEY("old"), 0, (struct guest){CREDENTIALS[_i].state, NULL});
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_condition of_pod = CREDENTIALS[_i].of_pod;
    struct cc_cocoonset_status status = {0};
    struct cc_pod pod = *before;
    struct op_owned_pod owned = {.pod = &pod};

    pod.conditions = &of_pod;
    pod.condition_count = 1;
    op_network_put_condition(set, &(struct op_pods){.items = &owned, .count = 1}, (struct cc_wall){1}, &arena, &status);
    const struct cc_condition *found =
        cc_condition_find(status.conditions, status.condition_count, CC_SET_CONDITION_CREDENTIALS);

    ck_assert_pstr_eq(found ? found->status : NULL, CREDENTIALS[_i].status);
    ck_assert_pstr_eq(found ? found->reason : NULL, CREDENTIALS[_i].reason);
    if (found && cc_text_equal(found->reason, "Unschedulable"))
        ck_assert(cc_text_contains(found->message, "CONFIG_INET_DIAG_DESTROY"));
    ck_assert(op_pod_update_is_relevant(before, &pod));
    cc_pod_unref(before);
    api_set_free(set);
}
END_TEST

START_TEST(network__only_credentials_need_the_label) {
    const struct cc_pod *pod = pod_of(_i ? WITH_KEY("key") : LIST, 0, (struct guest){"ready", NULL});

    ck_assert_int_eq(cc_strmap_has(&pod->node_selector, CC_KEY_EGRESS_CREDENTIALS), _i);
    cc_pod_unref(pod);
}
END_TEST

START_TEST(network__a_new_report_causes_a_reconcile) {
    const struct cc_pod *before = pod_of(PLAIN, 0, (struct guest){"ready", _i ? "Enforced" : NULL});
    const struct cc_pod *after = pod_of(PLAIN, 0, (struct guest){"ready", "Audit"});

    ck_assert(op_pod_update_is_relevant(before, after));
    ck_assert(!op_pod_update_is_relevant(after, after));
    cc_pod_unref(before);
    cc_pod_unref(after);
}
END_TEST

START_TEST(network__a_static_toolbox_is_not_called_restricted) {
    const struct cc_cocoonset *set =
        api_set("ns", "demo", 1, "{'egress':{},'toolboxes':[{'name':'t','mode':'static','staticIP':'192.0.2.1'}]}");
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_cocoonset_status status = {0};
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;

    ck_assert_int_eq(cc_build_toolbox_pod(set, &set->toolboxes[0], false, &json, NULL), 0);
    struct op_owned_pod owned = {.pod = api_pod_of(json)};

    ck_assert(!cc_strmap_has(&owned.pod->node_selector, CC_KEY_GUEST_FIREWALL));
    op_network_put_condition(set, &(struct op_pods){.items = &owned, .count = 1}, (struct cc_wall){1}, &arena, &status);
    ck_assert_str_eq(status.conditions[0].reason, "StaticToolbox");
    cc_pod_unref(owned.pod);
    api_set_free(set);
}
END_TEST

static const struct {
    const char *owner, *more, *denied, *exclusive;
} INGRESS[] = {
    {"CocoonPool", "", CC_DENY_INGRESS_ALL, NULL},
    {"CocoonPool", ",'denyIngress':false", NULL, NULL},
    {"CocoonClaim", "", NULL, NULL},
    {"CocoonClaim", ",'service':{'ports':[{'port':80}]}", NULL, NULL},
    {"CocoonClaim", ",'service':{'ports':[{'port':80}],'exclusive':true}", NULL, "true"},
};

/* The pod exists already, as that of a warm set of 0.7.0 does. */
START_TEST(network__a_running_pod_gets_its_labels_for_ingress) {
    char *text cc_cleanup(cc_free_p) =
        cc_xasprintf("{'metadata':{'namespace':'ns','name':'demo','ownerReferences':[{'kind':'%s','name':'o',"
                     "'uid':'u','controller':true}]},'spec':{'agent':{'image':'i'}%s}}",
                     INGRESS[_i].owner, INGRESS[_i].more);
    json_t *json cc_cleanup(cc_json_decref_p) = api_json(text), *patch cc_cleanup(cc_json_decref_p) = json_object();
    const struct cc_cocoonset *set = api_set_of(json);
    const struct cc_pod *pod = pod_of(PLAIN, 0, (struct guest){"ready", NULL});

    cc_pod_network_metadata(set, NULL, &pod->base.meta, patch);
    ck_assert_pstr_eq(cc_json_text(cc_json_member(patch, "labels"), CC_KEY_DENY_INGRESS), INGRESS[_i].denied);
    ck_assert_pstr_eq(cc_json_text(cc_json_member(patch, "labels"), CC_KEY_EXCLUSIVE_SERVICE), INGRESS[_i].exclusive);
    cc_pod_unref(pod);
    api_set_free(set);
}
END_TEST

START_TEST(network__removed_ports_do_not_return_from_the_container) {
    const struct cc_cocoonset *set = api_set("ns", "demo", 1, PORTS), *edited = api_set("ns", "demo", 2, PLAIN);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;

    ck_assert_int_eq(cc_build_agent_pod(set, 0, NULL, &json, NULL), 0);
    const struct cc_pod *pod = api_pod_of(json);

    ck_assert_uint_eq(pod->ports.count, 1);
    ck_assert_str_eq(pod->ports.items[0].protocol, "UDP");
    cc_pod_network_metadata(edited, NULL, &pod->base.meta, api_at(json, "metadata", NULL));
    ck_assert_uint_eq(cc_pod_ports_decode(json, &arena).count, 0);
    json_object_del(api_at(json, "metadata", "annotations", NULL), CC_KEY_PORTS);
    ck_assert_uint_eq(cc_pod_ports_decode(json, &arena).count, 1);
    cc_pod_unref(pod);
    api_set_free(set);
    api_set_free(edited);
}
END_TEST

static const char *const BAD_PORTS[] = {"[",
                                        "{}",
                                        "[1]",
                                        "[{\"containerPort\":80}]",
                                        "[{\"name\":\"a\",\"containerPort\":65616}]",
                                        "[{\"name\":\"a\",\"containerPort\":80,\"protocol\":6}]"};

START_TEST(network__a_malformed_port_has_no_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    ck_assert_uint_eq(cc_pod_ports_parse(BAD_PORTS[_i], &arena).count, 0);
}
END_TEST

#define CONFIRMED(egress) "{'agent':{'image':'i'},'confirmEgress':true" egress "}"
#define ONLY(name) ",'egress':{'domains':[{'name':'" name "'}]}"
#define OF_A "-a4b5f15988352ee0" /* the first digits of SHA-256 of the list's JSON */

/* The pod was built in generation 1 with the list "a". */
static const struct {
    const char *spec, *number; /* in generation 3; the pod's value after the operator's patch, NULL = unchanged */
} NUMBERS[] = {
    {CONFIRMED(ONLY("a")), NULL},
    {CONFIRMED(ONLY("b")), "3-1d5a0048d7206f95"},
    {CONFIRMED(""), "3-e3b0c44298fc1c14"},
    {"{'agent':{'image':'i'}" ONLY("a") "}", ""},
};

START_TEST(network__only_another_list_gets_another_number) {
    const struct cc_cocoonset *set = api_set("ns", "demo", 3, NUMBERS[_i].spec);
    const struct cc_pod *pod = pod_of(CONFIRMED(ONLY("a")), 0, (struct guest){"ready", NULL});
    json_t *metadata cc_cleanup(cc_json_decref_p) = json_object();

    ck_assert_str_eq(cc_pod_annotation(pod, CC_KEY_EGRESS_GENERATION), "1" OF_A);
    cc_pod_network_metadata(set, NULL, &pod->base.meta, metadata);
    const json_t *written = json_object_get(json_object_get(metadata, "annotations"), CC_KEY_EGRESS_GENERATION);

    ck_assert_pstr_eq(json_is_null(written) ? "" : json_string_value(written), NUMBERS[_i].number);
    cc_pod_unref(pod);
    api_set_free(set);
}
END_TEST

/* The set is in generation 3 and has the list "a". */
static const struct {
    int64_t pod_generation;
    const char *pod_spec, *node, *status, *number;
    bool is_terminating;
    enum op_confirmation_state state;
} CONFIRMATIONS[] = {
    {3, CONFIRMED(ONLY("a")), "n", "True", "3" OF_A, false, OP_CONFIRMED},
    {3, CONFIRMED(ONLY("a")), "", NULL, NULL, false, OP_CONFIRMED},
    {3, CONFIRMED(ONLY("a")), "n", NULL, NULL, false, OP_CONFIRMATION_PENDING},
    {3, CONFIRMED(ONLY("a")), "n", "True", "1" OF_A, false, OP_CONFIRMATION_PENDING},
    {3, CONFIRMED(ONLY("a")), "n", "False", "1" OF_A, false, OP_CONFIRMATION_PENDING},
    {3, CONFIRMED(ONLY("a")), "n", "False", "3" OF_A, false, OP_CONFIRMATION_REFUSED},
    {3, CONFIRMED(ONLY("a")), "n", "True", "3" OF_A, true, OP_CONFIRMATION_PENDING},
    {3, CONFIRMED(ONLY("b")), "n", "True", "3" OF_A, false, OP_CONFIRMATION_PENDING},
    {3, CONFIRMED(ONLY("b")), "", NULL, NULL, false, OP_CONFIRMATION_PENDING},
    {1, CONFIRMED(ONLY("a")), "n", "True", "1" OF_A, false, OP_CONFIRMATION_PENDING},
    {3, "{'agent':{'image':'i'}" ONLY("a") "}", "n", "True", "", false, OP_CONFIRMATION_PENDING},
};

START_TEST(network__confirmation) {
    const struct cc_cocoonset *set = api_set("ns", "demo", 3, CONFIRMED(ONLY("a")));
    const struct cc_cocoonset *source =
        api_set("ns", "demo", CONFIRMATIONS[_i].pod_generation, CONFIRMATIONS[_i].pod_spec);
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;

    ck_assert_int_eq(cc_build_agent_pod(source, 0, &(struct cc_pod_build_options){0}, &json, NULL), 0);
    cc_json_set_text(api_at(json, "spec", NULL), "nodeName", CONFIRMATIONS[_i].node);
    if (CONFIRMATIONS[_i].is_terminating)
        cc_json_set_text(api_at(json, "metadata", NULL), "deletionTimestamp", "2030-01-01T00:00:00Z");
    const struct cc_pod *before = api_pod_of(json);

    if (CONFIRMATIONS[_i].status)
        cc_json_set_new(json, "status",
                        json_pack("{s:[{s:s, s:s, s:s}]}", "conditions", "type", CC_POD_CONDITION_EGRESS_CONFIRMED,
                                  "status", CONFIRMATIONS[_i].status, "message", CONFIRMATIONS[_i].number));
    const struct cc_pod *pod = api_pod_of(json);

    ck_assert_int_eq(op_network_confirmation_of(set, pod).state, CONFIRMATIONS[_i].state);
    ck_assert_int_eq(op_pod_update_is_relevant(before, pod), CONFIRMATIONS[_i].status != NULL);
    cc_pod_unref(before);
    cc_pod_unref(pod);
    api_set_free(source);
    api_set_free(set);
}
END_TEST

/* The pod was built without a list, and has been given one. An older operator writes it without the other annotation.
 */
START_TEST(network__a_later_list_is_not_confirmed_early) {
    const struct cc_cocoonset *set = api_set("ns", "demo", 3, CONFIRMED(ONLY("a")));
    const struct cc_cocoonset *source = api_set("ns", "demo", 3, CONFIRMED(""));
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    bool is_of_older_operator = _i == 1;

    ck_assert_int_eq(cc_build_agent_pod(source, 0, &(struct cc_pod_build_options){0}, &json, NULL), 0);
    json_t *annotations = api_at(json, "metadata", "annotations", NULL);

    cc_json_set_text(annotations, CC_KEY_EGRESS, set->egress);
    if (is_of_older_operator)
        cc_json_set_text(api_at(json, "spec", NULL), "nodeName", "n");
    else
        cc_json_set_text(annotations, CC_KEY_EGRESS_GENERATION, "3" OF_A);
    cc_json_set_new(json, "status",
                    json_pack("{s:[{s:s, s:s, s:s}]}", "conditions", "type", CC_POD_CONDITION_EGRESS_CONFIRMED,
                              "status", "True", "message", cc_json_text(annotations, CC_KEY_EGRESS_GENERATION)));
    const struct cc_pod *pod = api_pod_of(json);

    ck_assert_int_eq(op_network_confirmation_of(set, pod).state, OP_CONFIRMATION_PENDING);
    cc_pod_unref(pod);
    api_set_free(source);
    api_set_free(set);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("network");

    tcase_add_loop_test(tcase, network__condition, 0, CC_ARRAY_LENGTH(ROWS));
    tcase_add_loop_test(tcase, network__a_new_report_causes_a_reconcile, 0, 2);
    tcase_add_test(tcase, network__a_static_toolbox_is_not_called_restricted);
    tcase_add_loop_test(tcase, network__a_running_pod_gets_its_labels_for_ingress, 0, CC_ARRAY_LENGTH(INGRESS));
    tcase_add_test(tcase, network__removed_ports_do_not_return_from_the_container);
    tcase_add_loop_test(tcase, network__a_malformed_port_has_no_name, 0, CC_ARRAY_LENGTH(BAD_PORTS));
    tcase_add_loop_test(tcase, network__credentials, 0, CC_ARRAY_LENGTH(CREDENTIALS));
    tcase_add_loop_test(tcase, network__only_credentials_need_the_label, 0, 2);
    tcase_add_loop_test(tcase, network__only_another_list_gets_another_number, 0, CC_ARRAY_LENGTH(NUMBERS));
    tcase_add_loop_test(tcase, network__confirmation, 0, CC_ARRAY_LENGTH(CONFIRMATIONS));
    tcase_add_loop_test(tcase, network__a_later_list_is_not_confirmed_early, 0, 2);
    return cc_test_main("network", tcase);
}

/* The ledger of holding ports, and which endpoints a set's Service gets. */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "service/ledger.h"
#include "service/objects.h"
#include "support/runner.h"

#define NOW_TEXT "2026-08-30T12:00:00Z"
#define NOW ((struct cc_wall){INT64_C(1788091200) * CC_NS_PER_S})

static const struct {
    const char *before;
    struct op_port_claim claims[2];
    size_t published;
    const char *after;
    bool is_stored;
} updates[] = {
    {"", {{"a", 80, 0}, {"a", 22, 0}}, 0, "20000 a 80\n20001 a 22\n", true},
    {"20005 a 80\n", {{"a", 80, 0}}, 0, "20005 a 80\n", false},
    /* The ledger decides, not a status that was copied from another set. */
    {"20005 a 80\n", {{"b", 80, 20005}, {"a", 80, 20005}}, 0, "20000 b 80\n20005 a 80\n", true},
    /* It was deleted. */
    {"", {{"b", 80, 0}, {"a", 80, 20000}}, 0, "20000 a 80\n20001 b 80\n", true},
    {"20000 a 80\n", {{"b", 80, 20000}}, 0, "20000 freed " NOW_TEXT "\n20001 b 80\n", true},
    {"20000 a 80\n", {{0}}, 20000, "20000 a 80\n", false},
    {"20000 freed 2026-08-30T11:00:00Z\n", {{"b", 80, 0}}, 0, "20000 freed 2026-08-30T11:00:00Z\n20001 b 80\n", true},
    {"20000 freed 2026-08-30T10:59:59Z\n", {{"b", 80, 0}}, 0, "20000 b 80\n", true},
    {"20000 freed 2026-08-30T10:59:59Z\n", {{0}}, 0, "", false},
};

START_TEST(ledger__updates) {
    int32_t published = (int32_t)updates[_i].published;
    struct op_port_demand demand = {updates[_i].claims, 0, &published, 1};
    struct op_ledger *ledger = NULL;

    while (demand.claim_count < 2 && demand.claims[demand.claim_count].uid)
        demand.claim_count++;
    ck_assert_int_eq(op_ledger_parse(updates[_i].before, &ledger, NULL), 0);
    ck_assert_int_eq(op_ledger_update(ledger, &demand, NOW, 0), updates[_i].is_stored);
    char *text cc_cleanup(cc_free_p) = op_ledger_format(ledger);
    ck_assert_str_eq(text, updates[_i].after);
    ck_assert(!op_ledger_update(ledger, &demand, NOW, 7));
    op_ledger_free(ledger);
}
END_TEST

START_TEST(ledger__a_full_one_gives_no_port_twice_and_fits_a_config_map) {
    enum { COUNT = OP_HOLDING_PORT_COUNT + 1 };
    static const char uid[] = "123456789-123456789-123456789-123456789";
    struct op_port_claim *claims cc_cleanup(cc_free_p) = cc_xcalloc(COUNT, sizeof *claims);
    struct op_ledger *ledger = NULL, *again = NULL;

    for (int32_t i = 0; i < COUNT; i++)
        claims[i] = (struct op_port_claim){uid, 50000 + i, OP_HOLDING_PORT_FIRST + i % OP_HOLDING_PORT_COUNT};
    ck_assert_int_eq(op_ledger_parse("", &ledger, NULL), 0);
    ck_assert(op_ledger_update(ledger, &(struct op_port_demand){.claims = claims, .claim_count = COUNT}, NOW, 1234));
    char *text cc_cleanup(cc_free_p) = op_ledger_format(ledger);
    ck_assert_uint_lt(strlen(text), 1024 * 1024);
    ck_assert_int_eq(op_ledger_parse(text, &again, NULL), 0);
    for (int32_t i = 0; i < COUNT; i++)
        ck_assert_int_eq(op_ledger_find(again, &claims[i]), i < OP_HOLDING_PORT_COUNT ? claims[i].known : 0);
    op_ledger_free(again);
    op_ledger_free(ledger);
}
END_TEST

static const char *const malformed[] = {
    "20001",        "20001 a",       "19999 a 80", "30000 a 80", "20001 a 0",
    "20001 a 80 x", "20001 freed x", "20000 b 80", "20001  80",  "20001 123456789-123456789-123456789-123456789- 80"};

START_TEST(ledger__a_malformed_line_is_named) {
    char *text cc_cleanup(cc_free_p) = cc_xasprintf("20000 a 80\n%s\n", malformed[_i]);
    struct op_ledger *ledger = NULL;
    struct cc_err err;

    ck_assert_int_eq(op_ledger_parse(text, &ledger, &err), CC_INVALID);
    ck_assert(cc_text_starts_with(err.msg, "line 2 "));
}
END_TEST

#define SET                                                                                                            \
    "{'metadata':{'name':'demo','namespace':'n','uid':'u'},'status':{},"                                               \
    "'spec':{'agent':{'image':'i'},'service':{'ports':[{'port':80,'targetPort':8080}]}}}"
#define MAIN                                                                                                           \
    "{'metadata':{'name':'demo-0','annotations':{'vm.cocoonstack.io/id':'vm','cocoonset.cocoonstack.io/"               \
    "managed':'true'},"                                                                                                \
    "'ownerReferences':[{'uid':'u','controller':true}]},'status':{'podIP':'10.0.0.9',"                                 \
    "'conditions':[{'type':'Ready','status':'True'}],'containerStatuses':[{'state':{'running':{}}}]}}"
#define DELETING "{'metadata':{'deletionTimestamp':'" NOW_TEXT "'}}"
#define MOVING(node, state)                                                                                            \
    "{'metadata':{'annotations':{'vm.cocoonstack.io/hibernate':'true',"                                                \
    "'vm.cocoonstack.io/move-to':'" node "','vm.cocoonstack.io/lifecycle-state':'" state "'}}}"
#define IDLE "{'status':{'suspendReason':'Idle'}}"
#define GUEST "10.0.0.9:8080 "
#define HELD "10.1.0.1:20007 10.1.0.2:20007 "

/* Single quotes stand for double ones. */
static json_t *parse(const char *text) {
    char *copy cc_cleanup(cc_free_p) = cc_xstrdup(text);
    json_t *json = NULL;
    for (char *quote = copy; (quote = strchr(quote, '\''));)
        *quote = '"';
    ck_assert_int_eq(cc_json_parse(copy, strlen(copy), 4096, &json, NULL), 0);
    return json;
}

static struct cc_object *decode_with(const struct cc_kube_resource *resource, json_t *take_json, const char *change) {
    json_t *json cc_cleanup(cc_json_decref_p) = take_json;
    json_t *patch cc_cleanup(cc_json_decref_p) = parse(change);
    struct cc_object *object = NULL;
    ck_assert_int_eq(json_object_update_recursive(json, patch), 0);
    ck_assert_int_eq(resource->decode(json, &object, NULL), 0);
    return object;
}

static const struct {
    const char *set, *main; /* changes; main NULL = no pod */
    size_t activators;
    int32_t holding_port;
    const char *endpoints;
} decisions[] = {
    {"{}", "{}", 2, 20007, GUEST},
    {"{}", "{}", 0, 0, GUEST},
    {"{}", NULL, 2, 20007, HELD},
    {"{}", DELETING, 2, 20007, HELD},
    {"{}", "{'status':{'conditions':[]}}", 2, 20007, HELD},
    {"{}", "{'status':{'podIP':''}}", 2, 20007, HELD},
    {"{}", "{'metadata':{'ownerReferences':[{'uid':'other','controller':true}]}}", 2, 20007, HELD},
    {"{}", "{'metadata':{'annotations':{'vm.cocoonstack.io/hibernate':'true'}}}", 2, 20007, HELD},
    {"{}", "{'metadata':{'annotations':{'vm.cocoonstack.io/lifecycle-state':'hibernating'}}}", 2, 20007, HELD},
    {"{}", "{'metadata':{'annotations':{'vm.cocoonstack.io/id':''}}}", 2, 20007, HELD},
    {"{}", "{'metadata':{'annotations':{'cocoonset.cocoonstack.io/managed':'false'}}}", 2, 20007, HELD},
    {"{}",
     "{'status':{'conditions':[{'type':'Ready','status':'True'},{'type':'vm.cocoonstack.io/"
     "Unmanaged','status':'True'}]}}",
     2, 20007, HELD},
    {"{}", "{'metadata':{'annotations':{'vm.cocoonstack.io/ip':'10.0.0.10'}}}", 2, 20007, GUEST},
    {"{}", "{'status':{'hostIP':'10.0.0.9'}}", 2, 20007, HELD},
    {"{}", "{'status':{'podIP':'127.0.0.1'}}", 2, 20007, HELD},
    {"{}", MOVING("b", "ready"), 2, 20007, GUEST},
    {"{}", MOVING("b", "hibernating"), 2, 20007, HELD},
    {"{}", MOVING("-", "ready"), 2, 20007, HELD},
    {IDLE, "{}", 2, 20007, HELD},
    {IDLE, "{}", 0, 20007, ""},
    {IDLE, "{}", 2, 0, ""},
    {"{'spec':{'suspend':true},'status':{'suspendReason':'Idle'}}", "{}", 2, 20007, ""},
    {"{'status':{'suspendReason':'Expired'}}", "{}", 2, 20007, ""},
    {"{'spec':{'lifecycle':{'shutdownTime':'" NOW_TEXT "'}}}", "{}", 2, 20007, ""},
    {"{'spec':{'lifecycle':{'shutdownTime':'2026-08-30T12:00:01Z'}}}", "{}", 2, 20007, GUEST},
    {DELETING, "{}", 2, 20007, ""},
};

START_TEST(endpoints__follow_the_set_and_its_main) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_object *set = decode_with(&cc_cocoonset_resource, parse(SET), decisions[_i].set);
    struct cc_object *main = decisions[_i].main ? decode_with(&cc_pod_resource, parse(MAIN), decisions[_i].main) : NULL;
    const struct cc_object *pods[] = {decode_with(&cc_pod_resource, parse(MAIN), "{'status':{'podIP':'10.1.0.1'}}"),
                                      decode_with(&cc_pod_resource, parse(MAIN), "{'status':{'podIP':'10.1.0.2'}}")};
    struct cc_object_list activators = {pods, decisions[_i].activators};
    struct op_endpoints endpoints = {op_route_of(cc_cocoonset_of(set), cc_pod_of(main), NOW), cc_pod_of(main),
                                     &activators, &decisions[_i].holding_port};
    json_t *slice cc_cleanup(cc_json_decref_p) = op_slice_build(cc_cocoonset_of(set), &endpoints);
    const json_t *list = cc_json_member(slice, "endpoints"), *port = json_array_get(cc_json_member(slice, "ports"), 0);
    const char *text = "";

    for (size_t i = 0; i < json_array_size(list); i++)
        text =
            cc_arena_printf(&arena, "%s%s:%d ", text,
                            json_string_value(json_array_get(cc_json_member(json_array_get(list, i), "addresses"), 0)),
                            (int)cc_json_int(port, "port", 0));
    ck_assert_str_eq(text, decisions[_i].endpoints);
    cc_object_unref(pods[0]);
    cc_object_unref(pods[1]);
    cc_object_unref(main);
    cc_object_unref(set);
}
END_TEST

START_TEST(addresses__special_ones_are_not_routable) {
    static const char *const refused[] = {
        "",          "0.0.0.0",         "0.1.2.3", "127.255.0.1",     "169.254.0.0", "169.254.255.255", "224.0.0.1",
        "239.1.1.1", "255.255.255.255", "::1",     "::ffff:10.0.0.9", "0x7f.1",      "localhost"};
    static const char *const accepted[] = {"10.0.0.9",        "126.255.255.255", "128.0.0.1",
                                           "169.253.255.255", "169.255.0.0",     "240.0.0.9"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(refused); i++)
        ck_assert_msg(!op_address_is_routable(refused[i]), "%s", refused[i]);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(accepted); i++)
        ck_assert_msg(op_address_is_routable(accepted[i]), "%s", accepted[i]);
}
END_TEST

#define OWNER(kind, uid)                                                                                               \
    "{'metadata':{'ownerReferences':[{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'" kind "','name':'demo',"     \
    "'uid':'" uid "','controller':true}]}}"
static const struct {
    const char *change;
    bool is_ours, matches;
} services[] = {
    {"{'spec':{'clusterIP':'10.96.0.5','type':'NodePort'},'metadata':{'labels':{'a':'b'}}}", true, true},
    {"{'spec':{'selector':{'a':'b'}}}", true, false},
    {"{'spec':{'ports':[]}}", true, false},
    {OWNER("CocoonSet", "earlier"), true, false},
    {OWNER("Other", "other"), false, false},
    {"{'metadata':{'ownerReferences':[]}}", true, false},
    {"{'metadata':{'ownerReferences':[],'labels':null}}", false, false},
};

START_TEST(service__whose_it_is_and_whether_it_needs_a_write) {
    struct cc_object *set = decode_with(&cc_cocoonset_resource, parse(SET), "{}");
    json_t *wanted cc_cleanup(cc_json_decref_p) = op_service_build(cc_cocoonset_of(set));
    struct cc_object *stored = decode_with(&op_service_resource, json_deep_copy(wanted), services[_i].change);

    ck_assert_int_eq(op_service_object_is_ours(stored, "demo"), services[_i].is_ours);
    ck_assert_int_eq(op_service_object_matches(stored, wanted), services[_i].matches);
    cc_object_unref(stored);
    cc_object_unref(set);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, ledger__updates, 0, CC_ARRAY_LENGTH(updates));
    tcase_add_test(tests, ledger__a_full_one_gives_no_port_twice_and_fits_a_config_map);
    tcase_add_loop_test(tests, ledger__a_malformed_line_is_named, 0, CC_ARRAY_LENGTH(malformed));
    tcase_add_loop_test(tests, endpoints__follow_the_set_and_its_main, 0, CC_ARRAY_LENGTH(decisions));
    tcase_add_loop_test(tests, service__whose_it_is_and_whether_it_needs_a_write, 0, CC_ARRAY_LENGTH(services));
    tcase_add_test(tests, addresses__special_ones_are_not_routable);
    return cc_test_main("operator service", tests);
}

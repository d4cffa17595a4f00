/* From objects to verdicts. The pod under test is a/web. */
#include <check.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/guest_network.h"
#include "meta/keys.h"
#include "policy/compile.h"
#include "policy/connection.h"
#include "support/api_objects.h"
#include "support/policy_objects.h"
#include "support/runner.h"

#define VM "'vm.cocoonstack.io/name':'n','vm.cocoonstack.io/id':'i'"
#define MANAGED "'cocoonset.cocoonstack.io/managed':'true'"
#define FROM(peer) "'ingress':[{'from':[" peer "]}]"
#define PORT(port) "'ingress':[{'ports':[" port "]}]"
#define EGRESS(rule) "'policyTypes':['Egress'],'egress':[" rule "]"
#define ANYWHERE(expression) "{'namespaceSelector':{},'podSelector':{'matchExpressions':[{" expression "}]}}"
#define ADDRESS(number) (0x0a000000U + (number))

enum { WEB = 1, DB, FOREIGN_DB, FOREIGN_POD, OUTSIDER, ACTIVATOR };

static struct cc_inventory inventory;
static const struct cc_peer *web;
static struct cc_pod_rules rules;

CC_PRINTF(2, 3) static const struct cc_object *put(enum cc_inventory_kind kind, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    char *text cc_cleanup(cc_free_p) = cc_xvasprintf(format, arguments);
    va_end(arguments);
    json_t *json cc_cleanup(cc_json_decref_p) = api_json(text);
    return policy_put(&inventory, kind, json);
}

static const struct cc_object *put_pod(const char *namespace, int number, const char *labels, bool is_guest, int http) {
    return put(
        CC_INVENTORY_POD,
        "{'metadata':{'namespace':'%s','name':'%d','labels':{%s},'annotations':{%s}},"
        "'spec':{'containers':[{'ports':[{'name':'http','containerPort':%d}]}]},'status':{'podIP':'10.0.%d.%d'}}",
        namespace, number, labels, is_guest ? VM "," MANAGED : "", http, number / 256, number % 256);
}

static void put_policy(const char *namespace, const char *name, const char *spec) {
    put(CC_INVENTORY_POLICY, "{'metadata':{'namespace':'%s','name':'%s'},'spec':{%s}}", namespace, name, spec);
}

static void put_set(const char *namespace, const char *name, int holding_port) {
    put(CC_INVENTORY_SET,
        "{'metadata':{'namespace':'%s','name':'%s'},'spec':{'podMetadata':{'labels':{'app':'%s'}},"
        "'agent':{'image':'i','ports':[{'name':'http','containerPort':8080}]},"
        "'service':{'ports':[{'port':80,'targetPort':8080}]}},"
        "'status':{'service':{'ports':[{'port':80,'holdingPort':%d}]}}}",
        namespace, name, name, holding_port);
}

static void set_up(void) {
    put(CC_INVENTORY_NAMESPACE, "{'metadata':{'name':'a'}}");
    put(CC_INVENTORY_NAMESPACE, "{'metadata':{'name':'b','labels':{'team':'b'}}}");
    web = cc_peer_of(
        put_pod("a", WEB, "'cocoonset.cocoonstack.io/name':'web','cocoonset.cocoonstack.io/role':'main'", true, 80));
    put_pod("a", DB, "'app':'db'", true, 81);
    put_pod("b", FOREIGN_DB, "'app':'db'", true, 80);
    put_pod("b", FOREIGN_POD, "", false, 81);
    put(CC_INVENTORY_ACTIVATOR, "{'metadata':{'namespace':'system','name':'x'},'status':{'podIP':'10.0.0.6'}}");
    put_set("a", "web", 20000);
    put_set("a", "db", 20001);
    put_set("b", "db", 20002);
}

static void tear_down(void) {
    cc_pod_rules_done(&rules);
    cc_inventory_done(&inventory);
}

static void compile(bool isolates_namespaces) {
    struct cc_policy_compiler compiler = {
        .inventory = &inventory, .activator_namespace = "system", .isolates_namespaces = isolates_namespaces};
    cc_pod_rules_done(&rules);
    cc_policy_compile(&compiler, web, &rules);
    cc_policy_compiler_done(&compiler);
}

static bool allows(enum cc_direction direction, unsigned peer, uint16_t port) {
    return cc_rules_allow(&rules, direction, ADDRESS(peer), CC_IP_TCP, port);
}

/* Verdicts on TCP port 80 for DB, FOREIGN_DB, FOREIGN_POD and OUTSIDER. */
static const struct {
    const char *spec, *ingress, *egress, *problem;
} policies[] = {
    {"", "----", "++++", NULL},
    {"'podSelector':{'matchLabels':{'app':'db'}}", "++++", "++++", NULL},
    {"'ingress':[{}]", "++++", "++++", NULL},
    {"'egress':[{'to':[{'podSelector':{}}]}]", "----", "+---", NULL},
    {"'policyTypes':['Egress'],'ingress':[]", "++++", "----", NULL},
    {FROM("{'podSelector':{}}"), "+---", "++++", NULL},
    {FROM("{'namespaceSelector':{}}"), "+++-", "++++", NULL},
    {FROM("{'namespaceSelector':{'matchLabels':{'team':'b'}}}"), "-++-", "++++", NULL},
    {FROM(ANYWHERE("'key':'app','operator':'In','values':['z','y','db']")), "++--", "++++", NULL},
    {FROM(ANYWHERE("'key':'app','operator':'NotIn','values':['db']")), "--+-", "++++", NULL},
    {FROM(ANYWHERE("'key':'app','operator':'Exists'")), "++--", "++++", NULL},
    {FROM(ANYWHERE("'key':'app','operator':'DoesNotExist'")), "--+-", "++++", NULL},
    {FROM("{'ipBlock':{'cidr':'0.0.0.0/0','except':['10.0.0.5/32','10.0.0.0/30']}}"), "--+-", "++++", NULL},
    {FROM("{'ipBlock':{'cidr':'10.0.0.9/8','except':['10.0.0.2/31']}},{'podSelector':{}}"), "+-++", "++++", NULL},
    {FROM("{'ipBlock':{'cidr':'::/0'}}"), "----", "++++", NULL},
    {PORT("{'port':70,'endPort':80}"), "++++", "++++", NULL},
    {PORT("{'port':70,'endPort':79},{'port':81,'endPort':90}"), "----", "++++", NULL},
    {PORT("{'protocol':'UDP'},{'protocol':'SCTP','port':80}"), "----", "++++", NULL},
    {PORT("{'port':'http'}"), "++++", "++++", NULL},
    {PORT("{'port':'other'},{'port':'http','protocol':'UDP'}"), "----", "++++", NULL},
    {EGRESS("{'ports':[{'port':'http'}]}"), "++++", "-+--", NULL},
    {FROM("{}"), "----", "++++", "either an ipBlock or selectors"},
    {FROM("{'podSelector':{},'serviceAccount':'x'}"), "----", "++++", "unsupported field \"serviceAccount\""},
    {FROM(ANYWHERE("'key':'app','operator':'NotIn'")), "----", "++++", "operator \"NotIn\""},
    {FROM("{'ipBlock':{'cidr':'0.0.0.0/0','except':['010.0.0.0/8']}}"), "----", "++++", "except \"010"},
    {FROM("{'ipBlock':{'cidr':'::ffff:10.0.0.0/104'}}"), "----", "++++", "ambiguous"},
    {PORT("{'port':65616}"), "----", "++++", "not a range"},
    {PORT("{'port':'http','endPort':90}"), "----", "++++", "not a range"},
    {PORT("{'protocol':'ICMP'}"), "----", "++++", "protocol \"ICMP\""},
    {"'ingress':[{},{'from':'x'}]", "----", "++++", "wrong type"},
    {"'policyTypes':['Sideways'],'ingress':[{}]", "----", "----", "Sideways"},
    {"'podSelector':{'matchNames':['db']},'ingress':[{}]", "----", "----", "matchNames"},
};

START_TEST(compile__policies) {
    const struct cc_connection_checks checks = {.isolates_namespaces = false};

    put_policy("a", "p", policies[_i].spec);
    put_policy("elsewhere", "invalid", "'x':1");
    compile(false);
    for (unsigned peer = DB; peer <= OUTSIDER; peer++) {
        ck_assert_int_eq(allows(CC_INGRESS, peer, 80), policies[_i].ingress[peer - DB] == '+');
        ck_assert_int_eq(allows(CC_EGRESS, peer, 80), policies[_i].egress[peer - DB] == '+');
    }
    for (unsigned peer = FOREIGN_DB; peer <= OUTSIDER; peer++)
        ck_assert_int_eq(cc_connection_check(&inventory, &checks, ADDRESS(peer), web, 80, NULL) == 0,
                         allows(CC_INGRESS, peer, 80));
    ck_assert_msg(policies[_i].problem ? cc_text_contains(rules.problem, policies[_i].problem) : !rules.problem, "%s",
                  cc_text_or(rules.problem, "no problem"));
}
END_TEST

START_TEST(compile__an_unreadable_policy_isolates_and_others_still_allow) {
    put(CC_INVENTORY_POLICY, "{'metadata':{'namespace':'a','name':'big'},'" CC_OBJECT_UNREADABLE "':'too large'}");
    put_policy("a", "p", FROM("{'podSelector':{}}"));
    compile(false);
    ck_assert(allows(CC_INGRESS, DB, 80) && !allows(CC_EGRESS, DB, 80));
    ck_assert(cc_text_contains(rules.problem, "NetworkPolicy big allows nothing"));
}
END_TEST

static const struct {
    const char *annotations, *spec, *status;
    bool is_selected;
} pods[] = {
    {VM "," MANAGED, "", "'podIP':'10.0.0.5'", true},
    {"", "", "'podIP':'fd00::1','podIPs':[{'ip':'fd00::1'},{'ip':'10.0.0.5'}]", true},
    {VM, "", "'podIP':'10.0.0.5'", false},
    {"'vm.cocoonstack.io/name':'n'," MANAGED, "", "'podIP':'10.0.0.5'", false},
    {"", "'hostNetwork':true", "'podIP':'10.0.0.5'", false},
    {"", "", "'podIP':'10.0.0.5','phase':'Succeeded'", false},
};

START_TEST(compile__only_an_address_that_identifies_its_pod_is_selected) {
    put(CC_INVENTORY_POD, "{'metadata':{'namespace':'a','name':'x','annotations':{%s}},'spec':{%s},'status':{%s}}",
        pods[_i].annotations, pods[_i].spec, pods[_i].status);
    put_policy("a", "p", FROM("{'podSelector':{}}"));
    compile(false);
    ck_assert_int_eq(allows(CC_INGRESS, OUTSIDER, 80), pods[_i].is_selected);
}
END_TEST

START_TEST(compile__a_reused_address_loses_its_rights) {
    put_policy("a", "p", FROM("{'podSelector':{}}"));
    const struct cc_object *successor = put_pod("b", DB, "", true, 80);
    compile(true);
    ck_assert(!allows(CC_INGRESS, DB, 80) && !cc_addresses_contain(rules.baseline.same_namespace, ADDRESS(DB)));
    cc_inventory_remove(&inventory, CC_INVENTORY_POD, successor);
    compile(true);
    ck_assert(allows(CC_INGRESS, DB, 80) && cc_addresses_contain(rules.baseline.same_namespace, ADDRESS(DB)));
}
END_TEST

/* The caller frees the list. */
static char *repeat(const char *item, size_t count) {
    char *list = cc_xmalloc((strlen(item) + 1) * count), *end = stpcpy(list, item);
    for (size_t i = 1; i < count; i++)
        end = stpcpy(stpcpy(end, ","), item);
    return list;
}

START_TEST(compile__too_many_labels_evade_no_selector) {
    const struct cc_connection_checks checks = {.isolates_namespaces = false};
    char *labels cc_cleanup(cc_free_p) = cc_xasprintf("'app':'db','x':'%0*d'", CC_PEER_LABEL_BYTES_MAX, 0);

    put_pod("b", OUTSIDER, labels, false, 80);
    put_policy("b", "p", "'podSelector':{'matchLabels':{'app':'db'}}," EGRESS(""));
    ck_assert_int_eq(cc_connection_check(&inventory, &checks, ADDRESS(OUTSIDER), web, 80, NULL), CC_DENIED);
    put_policy("a", "p", FROM(ANYWHERE("'key':'app','operator':'DoesNotExist'")));
    compile(false);
    ck_assert(!allows(CC_INGRESS, OUTSIDER, 80));
}
END_TEST

static const struct {
    const char *field, *item;
    size_t count;
    const char *problem;
} sizes[] = {
    {"ports", "{}", CC_POLICY_RULES_MAX, NULL},
    {"ports", "{}", CC_POLICY_RULES_MAX + 1, "all ingress is denied"},
    {"from", "{'podSelector':{}}", CC_POLICY_TERMS_MAX, NULL},
    {"from", "{'podSelector':{}}", CC_POLICY_TERMS_MAX + 1, "all ingress is denied"},
    {"ports", "{}", 30000, "more than 256 KiB"},
};

START_TEST(compile__limits_deny) {
    char *list cc_cleanup(cc_free_p) = repeat(sizes[_i].item, sizes[_i].count);
    char *spec cc_cleanup(cc_free_p) = cc_xasprintf("'ingress':[{'%s':[%s]}]", sizes[_i].field, list);

    put_policy("a", "p", spec);
    compile(false);
    ck_assert_int_eq(allows(CC_INGRESS, DB, 80), !sizes[_i].problem);
    ck_assert(sizes[_i].problem ? cc_text_contains(rules.problem, sizes[_i].problem) : !rules.problem);
}
END_TEST

START_TEST(compile__strangers_cannot_exhaust_a_named_port) {
    for (int i = 0; i <= CC_POLICY_RULES_MAX; i++)
        put_pod("b", 10 + i, "", false, 1000 + i);
    put_policy("a", "p", EGRESS("{'ports':[{'port':'http'}]}"));
    compile(false);
    ck_assert(allows(CC_EGRESS, DB, 81) && cc_text_contains(rules.problem, "named port"));
}
END_TEST

/* Verdicts on the holding ports of a/web, a/db and b/db. */
static const char *const holding[][2] = {
    {EGRESS("{'to':[{'podSelector':{'matchLabels':{'app':'db'}}}]}"), "-+-"},
    {EGRESS("{'to':[{'namespaceSelector':{'matchLabels':{'team':'b'}}}],'ports':[{'port':'http'}]}"), "--+"},
    {EGRESS("{'ports':[{'port':8080}]}"), "+++"},
    {EGRESS("{'ports':[{'port':80},{'protocol':'UDP'}]}"), "---"},
    {EGRESS("{'to':[{'ipBlock':{'cidr':'10.0.0.0/30'}}]}"), "---"},
};

START_TEST(compile__egress_to_a_set_opens_its_holding_ports) {
    put_policy("a", "p", holding[_i][0]);
    compile(false);
    for (uint16_t i = 0; i < 3; i++) {
        ck_assert_int_eq(allows(CC_EGRESS, ACTIVATOR, 20000 + i), holding[_i][1][i] == '+');
        ck_assert(!allows(CC_EGRESS, OUTSIDER, 20000 + i));
    }
}
END_TEST

START_TEST(compile__the_activator_reaches_only_target_ports) {
    put_policy("a", "p", FROM("{'podSelector':{}}"));
    compile(false);
    ck_assert(allows(CC_INGRESS, ACTIVATOR, 8080) && !allows(CC_INGRESS, ACTIVATOR, 80));
    put_policy("a", "p", "");
    compile(false);
    ck_assert(!allows(CC_INGRESS, ACTIVATOR, 8080));
}
END_TEST

START_TEST(compile__no_policy_relaxes_the_baseline) {
    struct cc_address_builder builder = {0};
    cc_addresses_add(&builder, ADDRESS(OUTSIDER), ADDRESS(OUTSIDER));
    const struct cc_addresses *ranges cc_cleanup(cc_addresses_unref_p) = cc_addresses_finish(&builder);
    const struct cc_connection_checks checks = {.isolates_namespaces = true, .guest_ranges = ranges};

    put_policy("a", "p", "'ingress':[{}],'egress':[{}]");
    compile(true);
    for (unsigned peer = DB; peer <= OUTSIDER; peer++) {
        ck_assert_int_eq(cc_addresses_contain(rules.baseline.same_namespace, ADDRESS(peer)), peer == DB);
        ck_assert_int_eq(cc_connection_check(&inventory, &checks, ADDRESS(peer), web, 80, NULL) == 0,
                         peer == DB || peer == FOREIGN_POD);
    }
    for (uint16_t port = 20000; port < 20004; port++)
        ck_assert_int_eq(cc_rule_list_matches(&rules.baseline.closed_egress, ADDRESS(ACTIVATOR), CC_IP_TCP, port),
                         port > 20001);
}
END_TEST

static bool matches(const struct cc_rule_list *list, unsigned peer, uint16_t port) {
    return cc_rule_list_matches(list, ADDRESS(peer), CC_IP_TCP, port);
}

START_TEST(compile__the_baseline_has_ordinary_pods_and_the_service) {
    put_pod("a", OUTSIDER, "", false, 80);
    compile(true);
    ck_assert(cc_addresses_contain(rules.baseline.same_namespace, ADDRESS(OUTSIDER)));
    ck_assert(matches(&rules.baseline.service, FOREIGN_POD, 8080));
    ck_assert(!matches(&rules.baseline.service, FOREIGN_POD, 80));
}
END_TEST

/* For port 8080, whether a/web may: reach FOREIGN_DB, wake it, be reached by it, and reach OUTSIDER by a range. */
static const struct {
    const char *allow, *verdicts;
} allowances[] = {
    {"", "----"},
    {"10.0.0.0/8,hosts", "---+"},
    {"b=10.0.0.0/8,10.0.0.5:80", "----"},
    {"namespace/b", "++--"},
    {"a=namespace/b:8080", "++--"},
    {"namespace/b:80,c=namespace/b,c=namespace/a", "----"},
    {"namespace/a", "--+-"},
    {"b=namespace/a:8080", "--+-"},
    {"b=namespace/a:80", "----"},
};

START_TEST(compile__allowances) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_policy_compiler compiler cc_cleanup(cc_policy_compiler_done) = {
        .inventory = &inventory, .activator_namespace = "system", .isolates_namespaces = true};
    const struct cc_baseline *baseline = &rules.baseline;

    ck_assert_int_eq(cc_allowances_parse(allowances[_i].allow, &arena, &compiler.allowed, NULL), 0);
    const struct cc_connection_checks checks = {.isolates_namespaces = true, .allowed = compiler.allowed};

    put_policy("a", "p", EGRESS("{'to':[{'namespaceSelector':{}}]}"));
    cc_policy_compile(&compiler, web, &rules);
    const char verdicts[] = {
        "-+"[matches(&baseline->exempt[CC_EGRESS], FOREIGN_DB, 8080)],
        "-+"[!matches(&baseline->closed_egress, ACTIVATOR, 20002) && allows(CC_EGRESS, ACTIVATOR, 20002)],
        "-+"[matches(&baseline->exempt[CC_INGRESS], FOREIGN_DB, 8080)],
        "-+"[matches(&baseline->ranges, OUTSIDER, 8080)], '\0'};

    ck_assert_str_eq(verdicts, allowances[_i].verdicts);
    ck_assert_int_eq(cc_connection_check(&inventory, &checks, ADDRESS(FOREIGN_DB), web, 8080, NULL) == 0,
                     verdicts[2] == '+');
}
END_TEST

#define EXCLUSIVE(set) "'" CC_KEY_SET_NAME "':'" set "','" CC_KEY_EXCLUSIVE_SERVICE "':'true'"

START_TEST(compile__an_exclusive_service_leaves_only_the_set_as_neighbours) {
    const struct cc_connection_checks checks = {.isolates_namespaces = true};
    const struct cc_baseline *baseline = &rules.baseline;

    compile(true);
    ck_assert(cc_addresses_contain(baseline->neighbours, ADDRESS(DB)));
    web = cc_peer_of(put_pod("a", WEB, EXCLUSIVE("web") ",'" CC_KEY_ROLE "':'main'", true, 80));
    put_pod("a", DB, EXCLUSIVE("db"), true, 81);
    put_pod("a", 10, EXCLUSIVE("web"), true, 80);
    put_pod("a", 11, EXCLUSIVE("web"), false, 80);
    put_pod("b", 12, EXCLUSIVE("web"), true, 80);
    compile(true);
    ck_assert(cc_addresses_contain(baseline->neighbours, ADDRESS(10)));
    ck_assert(!cc_addresses_contain(baseline->neighbours, ADDRESS(DB)) &&
              !cc_addresses_contain(baseline->neighbours, ADDRESS(11)) &&
              !cc_addresses_contain(baseline->neighbours, ADDRESS(12)));
    ck_assert(matches(&baseline->service, DB, 8080) && !matches(&baseline->service, DB, 80));
    ck_assert_int_eq(cc_connection_check(&inventory, &checks, ADDRESS(DB), web, 8080, NULL), 0);
}
END_TEST

static void on_stale(void *ctx CC_UNUSED, const char *name CC_UNUSED) {}

static void on_change(void *compiler, enum cc_inventory_kind kind, const struct cc_object *object) {
    cc_policy_compiler_invalidate(compiler, kind, object);
}

static const struct cc_object *put_local(const char *namespace, const char *app) {
    return put(CC_INVENTORY_LOCAL,
               "{'metadata':{'namespace':'%s','name':'guest','labels':{'app':'%s'}},"
               "'status':{'podIP':'10.1.0.1'}}",
               namespace, app);
}

static bool admits(struct cc_policy_compiler *compiler, const struct cc_object *pod, uint16_t port) {
    cc_pod_rules_done(&rules);
    cc_policy_compile(compiler, cc_peer_of(pod), &rules);
    return allows(CC_INGRESS, OUTSIDER, port);
}

/* _i more policies select the guest, so that it is just within and just beyond what the compiler remembers. */
START_TEST(compile__follows_changes_of_labels_and_policies) {
    struct cc_policy_compiler compiler = {.inventory = &inventory, .on_stale = on_stale};

    inventory.on_change = on_change;
    inventory.ctx = &compiler;
    for (int i = 0; i < _i; i++)
        put(CC_INVENTORY_POLICY, "{'metadata':{'namespace':'a','name':'deny-%d'},'spec':{}}", i);
    put_policy("a", "w", "'podSelector':{'matchLabels':{'app':'w'}}," PORT("{'port':3}"));
    put_policy("a", "x", "'podSelector':{'matchLabels':{'app':'x'}}," PORT("{'port':1}"));
    const struct cc_object *stranger = put_local("b", "x"), *guest = put_local("a", "x");
    const struct cc_object *namesake =
        put(CC_INVENTORY_POD, "{'metadata':{'namespace':'a','name':'guest','labels':{'app':'w'}},"
                              "'status':{'podIP':'10.1.0.2'}}");

    /* The second round finds what the first has left in the cache. */
    for (int round = 0; round < 2; round++) {
        ck_assert(admits(&compiler, namesake, 3));
        ck_assert(admits(&compiler, guest, 1) && !admits(&compiler, guest, 3));
        ck_assert(admits(&compiler, stranger, 3));
    }
    ck_assert(admits(&compiler, put_local("a", "w"), 3));
    guest = put_local("a", "y");
    ck_assert(!admits(&compiler, guest, 1));
    put_policy("a", "y", "'podSelector':{'matchLabels':{'app':'y'}}," PORT("{'port':2}"));
    ck_assert(admits(&compiler, guest, 2));
    put_policy("a", "y", "'podSelector':{'matchLabels':{'app':'z'}}," PORT("{'port':2}"));
    ck_assert(!admits(&compiler, guest, 2));
    guest = put_local("a", "x");
    ck_assert(admits(&compiler, guest, 1));
    cc_inventory_remove_all(&inventory, CC_INVENTORY_POLICY);
    ck_assert(admits(&compiler, guest, 2));
    inventory.on_change = NULL;
    cc_policy_compiler_done(&compiler);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, compile__policies, 0, CC_ARRAY_LENGTH(policies));
    tcase_add_test(tests, compile__an_unreadable_policy_isolates_and_others_still_allow);
    tcase_add_loop_test(tests, compile__only_an_address_that_identifies_its_pod_is_selected, 0, CC_ARRAY_LENGTH(pods));
    tcase_add_test(tests, compile__a_reused_address_loses_its_rights);
    tcase_add_test(tests, compile__too_many_labels_evade_no_selector);
    tcase_add_loop_test(tests, compile__limits_deny, 0, CC_ARRAY_LENGTH(sizes));
    tcase_add_test(tests, compile__strangers_cannot_exhaust_a_named_port);
    tcase_add_loop_test(tests, compile__egress_to_a_set_opens_its_holding_ports, 0, CC_ARRAY_LENGTH(holding));
    tcase_add_test(tests, compile__the_activator_reaches_only_target_ports);
    tcase_add_test(tests, compile__no_policy_relaxes_the_baseline);
    tcase_add_test(tests, compile__the_baseline_has_ordinary_pods_and_the_service);
    tcase_add_test(tests, compile__an_exclusive_service_leaves_only_the_set_as_neighbours);
    tcase_add_loop_test(tests, compile__allowances, 0, CC_ARRAY_LENGTH(allowances));
    tcase_add_loop_test(tests, compile__follows_changes_of_labels_and_policies, CC_APPLICABLE_REMEMBERED_MAX - 1,
                        CC_APPLICABLE_REMEMBERED_MAX + 1);
    return cc_test_main("policy compile", tests);
}

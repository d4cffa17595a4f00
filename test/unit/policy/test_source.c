/* The watches behind the rules, on virtual time. Namespaces a and b each have a local guest, keyed by that name. */
#include <check.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/guest_network.h"
#include "meta/keys.h"
#include "obs/log.h"
#include "policy/source.h"
#include "policy/watch.h"
#include "support/api_objects.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/runner.h"

#define PEER 0x0a000009U
#define FROM_NAMESPACE "'ingress':[{'from':[{'podSelector':{}}]}]"

static struct fake_kube *server;
static struct cc_kube kube;
static struct cc_policy_source *source;
static struct cc_pod_rules rules;
static struct changes {
    bool a, b, shared;
} changed;

static void on_change(void *ctx CC_UNUSED, const char *key) {
    changed.a |= cc_text_equal(key, "a");
    changed.b |= cc_text_equal(key, "b");
    changed.shared |= !key;
}

static void wait_ms(int64_t ms) {
    changed = (struct changes){0};
    ck_assert_int_eq(cc_sleep_ms(ms, NULL), 0);
}

static void put_guest(const char *namespace, uint32_t address) {
    char *text cc_cleanup(cc_free_p) = cc_xasprintf("{'metadata':{'namespace':'%s','name':'guest'}}", namespace);
    const struct cc_pod *pod = api_pod(text);
    changed = (struct changes){0};
    cc_policy_source_put(source, namespace, pod, address);
    cc_pod_unref(pod);
}

static void put_policy(const char *namespace, int number, const char *spec) {
    char *text cc_cleanup(cc_free_p) = cc_xasprintf("{'apiVersion':'networking.k8s.io/v1','kind':'NetworkPolicy',"
                                                    "'metadata':{'namespace':'%s','name':'p%d'},'spec':{%s}}",
                                                    namespace, number, spec);
    fake_kube_put_text(server, text);
}

static void start(bool isolates_namespaces) {
    struct cc_policy_source_options options = {
        .kube = &kube, .isolates_namespaces = isolates_namespaces, .on_change = on_change};
    source = cc_policy_source_new(cc_loop_current(), &options);
    put_guest("a", 1);
    put_guest("b", 2);
    wait_ms(1000);
}

static bool admits_peer(const char *key, enum cc_policy_state state) {
    cc_pod_rules_done(&rules);
    ck_assert_int_eq(cc_policy_source_rules(source, key, &rules), state);
    return cc_rules_allow(&rules, CC_INGRESS, PEER, CC_IP_TCP, 80);
}

static void start_with_selector(void) {
    start(false);
    ck_assert(admits_peer("a", CC_POLICY_KNOWN));
    put_policy("a", 0, FROM_NAMESPACE);
    wait_ms(1);
    ck_assert(changed.a && !changed.b);
    ck_assert_uint_eq(fake_kube_watch_count(server, NULL), 1);
    ck_assert(!admits_peer("a", CC_POLICY_PARTIAL));
    wait_ms(1);
    ck_assert(changed.a && admits_peer("a", CC_POLICY_KNOWN));
}

static void pods_are_watched_only_while_needed(void) {
    start_with_selector();
    fake_kube_forget_requests(server);
    wait_ms(INT64_C(4) * CC_POLICY_WATCH_LINGER_MS);
    ck_assert_uint_eq(fake_kube_requests(server, NULL, NULL), fake_kube_requests(server, "WATCH", NULL));
    ck_assert(!changed.a && admits_peer("a", CC_POLICY_KNOWN));
    cc_policy_source_remove(source, "a");
    wait_ms(INT64_C(3) * CC_POLICY_WATCH_LINGER_MS);
    ck_assert_uint_eq(fake_kube_watch_count(server, "pods"), 0);
    put_guest("a", 1);
    ck_assert(!admits_peer("a", CC_POLICY_PARTIAL));
    wait_ms(1);
    ck_assert(admits_peer("a", CC_POLICY_KNOWN));
}

static void only_relevant_changes_are_reported(void) {
    start_with_selector();
    put_guest("a", 1);
    ck_assert(!changed.a);
    fake_kube_touch(server, "pods", "a", "peer", "{'status':{'message':'x'}}");
    wait_ms(1);
    ck_assert(!changed.a);
    fake_kube_drop(server, "pods", "a", "peer");
    wait_ms(1);
    ck_assert(changed.a && !changed.b && !admits_peer("a", CC_POLICY_KNOWN));
}

static void a_local_guest_takes_over_an_address_at_once(void) {
    start_with_selector();
    put_guest("b", PEER);
    ck_assert(changed.a && !admits_peer("a", CC_POLICY_KNOWN));
}

static void rules_outlast_the_api_server(void) {
    start_with_selector();
    fake_kube_fail(server, &(struct fake_kube_fault){.kind = FAKE_KUBE_REFUSE, .count = -1});
    fake_kube_end_watches(server, NULL, 410);
    wait_ms(3600000);
    ck_assert(admits_peer("a", CC_POLICY_KNOWN) && rules.directions[CC_INGRESS].is_isolated);
}

static void an_outage_is_not_taken_for_missing_rights(void) {
    fake_kube_fail(server, &(struct fake_kube_fault){.status = 401, .count = -1});
    start(false);
    ck_assert(!admits_peer("a", CC_POLICY_UNKNOWN));
    fake_kube_heal(server);
    fake_kube_fail(server, &(struct fake_kube_fault){.status = 403, .count = -1});
    wait_ms(20000);
    ck_assert(changed.shared && !admits_peer("a", CC_POLICY_FORBIDDEN));
    fake_kube_heal(server);
    wait_ms(120000);
    ck_assert(changed.a && admits_peer("a", CC_POLICY_KNOWN));
}

static void a_full_namespace_denies_only_itself(void) {
    const int kib = 250, fitting = CC_POLICY_NAMESPACE_MIB_MAX * 1024 / kib;
    char *spec cc_cleanup(cc_free_p) = cc_xasprintf("'ingress':[{'ports':[{'port':'%0*d'}]}]", kib * 1024, 0);

    for (int i = 0; i < fitting; i++)
        put_policy("a", i, spec);
    start(false);
    fake_kube_end_watches(server, NULL, 410);
    put_policy("a", 0, spec);
    wait_ms(5000);
    ck_assert(!admits_peer("a", CC_POLICY_KNOWN) && !rules.problem);
    put_policy("a", fitting, spec);
    put_policy("b", 0, spec);
    wait_ms(5000);
    ck_assert(!admits_peer("a", CC_POLICY_KNOWN) && cc_text_contains(rules.problem, "4 MiB"));
    ck_assert(!admits_peer("b", CC_POLICY_KNOWN) && !rules.problem);
}

static void the_baseline_learns_of_remote_guests(void) {
    start(true);
    const struct cc_addresses *before cc_cleanup(cc_addresses_unref_p) = cc_policy_source_guests(source);
    ck_assert(cc_addresses_contain(before, 2) && !cc_addresses_contain(before, PEER));
    ck_assert(admits_peer("a", CC_POLICY_KNOWN));
    fake_kube_touch(server, "pods", "a", "peer",
                    "{'metadata':{'annotations':{'vm.cocoonstack.io/id':'i',"
                    "'cocoonset.cocoonstack.io/managed':'true'}}}");
    wait_ms(1);
    const struct cc_addresses *after cc_cleanup(cc_addresses_unref_p) = cc_policy_source_guests(source);
    ck_assert(changed.shared && changed.a && cc_addresses_contain(after, PEER));
    ck_assert(admits_peer("a", CC_POLICY_KNOWN) && cc_addresses_contain(rules.baseline.same_namespace, PEER));
    ck_assert(admits_peer("b", CC_POLICY_KNOWN) && !cc_addresses_contain(rules.baseline.same_namespace, PEER));
}

#define DENYING(set, value) "'labels':{'" CC_KEY_SET_NAME "':'" set "','" CC_KEY_DENY_INGRESS "':'" value "'}"

static void put_labelled_guest(const char *labels) {
    char *text cc_cleanup(cc_free_p) = cc_xasprintf("{'metadata':{'namespace':'a','name':'guest',%s}}", labels);
    const struct cc_pod *pod = api_pod(text);
    cc_policy_source_put(source, "a", pod, 1);
    cc_pod_unref(pod);
}

static void edit_peer(const char *metadata) {
    char *text cc_cleanup(cc_free_p) = cc_xasprintf("{'metadata':{%s}}", metadata);
    fake_kube_touch(server, "pods", "a", "peer", text);
    wait_ms(1);
}

static void denied_ingress_admits_only_its_set_and_policies(void) {
    start(false);
    put_labelled_guest(DENYING("s", CC_DENY_INGRESS_ALL));
    ck_assert(!admits_peer("a", CC_POLICY_KNOWN) && !rules.directions[CC_EGRESS].is_isolated);
    put_labelled_guest(DENYING("s", CC_DENY_INGRESS_OTHER_SETS));
    ck_assert(!admits_peer("a", CC_POLICY_PARTIAL));
    edit_peer(DENYING("s", CC_DENY_INGRESS_OTHER_SETS));
    ck_assert(!admits_peer("a", CC_POLICY_KNOWN));
    edit_peer("'annotations':{'" CC_KEY_VM_ID "':'vm','" CC_KEY_MANAGED "':'true'}");
    ck_assert(changed.a && admits_peer("a", CC_POLICY_KNOWN));
    edit_peer(DENYING("other", CC_DENY_INGRESS_OTHER_SETS));
    ck_assert(changed.a && !admits_peer("a", CC_POLICY_KNOWN));
    put_policy("a", 0, FROM_NAMESPACE);
    wait_ms(1);
    ck_assert(admits_peer("a", CC_POLICY_KNOWN));
}

static void (*const cases[])(void) = {denied_ingress_admits_only_its_set_and_policies,
                                      pods_are_watched_only_while_needed,
                                      only_relevant_changes_are_reported,
                                      a_local_guest_takes_over_an_address_at_once,
                                      rules_outlast_the_api_server,
                                      an_outage_is_not_taken_for_missing_rights,
                                      a_full_namespace_denies_only_itself,
                                      the_baseline_learns_of_remote_guests};

static void run(void *index) {
    server = fake_kube_new(cc_loop_current());
    kube.transport = fake_kube_transport(server);
    fake_kube_add_resource(server, "networking.k8s.io/v1", "NetworkPolicy", "networkpolicies", true);
    fake_kube_put_text(server, "{'apiVersion':'v1','kind':'Pod','metadata':{'namespace':'a','name':'peer'},"
                               "'status':{'podIP':'10.0.0.9'}}");
    cases[*(int *)index]();
    cc_pod_rules_done(&rules);
    cc_policy_source_free(source);
    fake_kube_free(server);
}

START_TEST(source__cases) {
    cc_log_set_level(CC_LOG_ERROR);
    cc_test_run_virtual(run, &_i);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, source__cases, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("policy source", tests);
}

/* `kubectl cocoon doctor` against an API server and a registry in memory: the cases that real servers show only slowly,
 * or not at all. test/integration/test_plugin.py has the others. */
#include "doctor/doctor.h"

#include <check.h>
#include <stdlib.h>

#include "aio/fiber.h"
#include "app.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "doctor/checks.h"
#include "meta/keys.h"
#include "meta/local_capture.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/memory_registry.h"

#define LEASE "cocoon-operator.cocoonset.cocoonstack.io"

static struct {
    struct kc_app app;
    struct kc_doctor doctor;
    struct fake_kube *kube;
    struct cc_memory_registry *registry;
} the;

static void set_up(void) {
    the.app = (struct kc_app){.loop = cc_test_loop_virtual(), .arguments = {.command = KC_DOCTOR}};
    the.kube = fake_kube_new(the.app.loop);
    fake_kube_add_resource(the.kube, "apps/v1", "Deployment", "deployments", true);
    fake_kube_add_resource(the.kube, "apps/v1", "DaemonSet", "daemonsets", true);
    the.app.kube.transport = fake_kube_transport(the.kube);
    the.doctor = (struct kc_doctor){.app = &the.app, .namespace = "system", .findings = json_array()};
    the.registry = cc_memory_registry_new();
}

static void tear_down(void) {
    cc_memory_registry_free(the.registry);
    json_decref(the.doctor.findings);
    fake_kube_free(the.kube);
    cc_arena_done(&the.app.arena);
    cc_loop_free(the.app.loop);
}

/* Runs the check, which must give exactly one finding. */
static void expect(cc_fiber_fn check, const char *status, const char *message, const char *remedy) {
    json_array_clear(the.doctor.findings);
    cc_test_run_on(the.app.loop, check, NULL);
    const json_t *finding = json_array_get(the.doctor.findings, 0);
    char *all cc_cleanup(cc_free_p) = cc_json_dump(the.doctor.findings);

    ck_assert_msg(
        json_array_size(the.doctor.findings) == 1 && cc_text_equal(cc_json_text(finding, "status"), status) &&
            cc_text_contains(cc_json_text(finding, "message"), message) &&
            (remedy ? cc_text_contains(cc_json_text(finding, "remedy"), remedy) : !cc_json_text(finding, "remedy")),
        "want %s, \"%s\"; have %s", status, message, all);
}

/* --- registry ----------------------------------------------------------------------------------------------------- */

static void registry(void *arg) {
    struct cc_registry port = cc_memory_registry_port(the.registry);

    (void)arg;
    kc_doctor_probe_registry(&the.doctor, &port, "r.example");
}

START_TEST(doctor__the_probe_leaves_no_tag_and_touches_no_other) {
    cc_memory_registry_put_snapshot(the.registry, "vk-prod-demo-0", "hibernate", "s", NULL, NULL);
    cc_memory_registry_manner(the.registry)->refuse_tag_delete = _i;
    expect(registry, "ok", "r.example: pushed, read and deleted", NULL);
    ck_assert_uint_eq(cc_memory_registry_tag_count(the.registry), 1);
    ck_assert(!cc_text_contains(cc_memory_registry_trace(the.registry), "vk-prod"));
}
END_TEST

START_TEST(doctor__a_registry_without_deletes_is_a_warning) {
    cc_memory_registry_manner(the.registry)->refuse_all_deletes = true;
    expect(registry, "warning", "storage is not freed", "enable deletes");
}
END_TEST

static const struct {
    enum cc_registry_op op;
    int call, count, code, status;
    const char *message, *remedy;
    size_t tags_left;
} failures[] = {
    {CC_REGISTRY_HAS_MANIFEST, 1, -1, CC_UNAVAILABLE, 0, "cannot look up a tag", "that the registry runs", 0},
    {CC_REGISTRY_HAS_MANIFEST, 1, -1, CC_DENIED, 401, "cannot look up a tag", "credentials that may pull", 0},
    {CC_REGISTRY_PUT_BLOB, 1, -1, CC_DENIED, 403, "cannot push", "credentials that may push", 0},
    {CC_REGISTRY_PUT_BLOB, 1, -1, CC_NOT_FOUND, 404, "cannot push", "create repositories on push", 0},
    {CC_REGISTRY_PUT_MANIFEST, 1, -1, CC_THROTTLED, 429, "cannot push", "rate limit", 0},
    {CC_REGISTRY_PUT_MANIFEST, 2, 1, CC_INVALID, 400, "cannot overwrite", "immutability", 0},
    {CC_REGISTRY_GET_BLOB, 1, -1, CC_UNAVAILABLE, 0, "cannot read back", "blob storage", 0},
    {CC_REGISTRY_DELETE_MANIFEST, 1, -1, CC_DENIED, 403, "cannot delete", "credentials that may delete", 1},
};

START_TEST(doctor__each_failing_step_has_its_remedy) {
    cc_memory_registry_fail(the.registry, failures[_i].op, failures[_i].call, failures[_i].count, failures[_i].code,
                            failures[_i].status, NULL, false);
    expect(registry, "failed", failures[_i].message, failures[_i].remedy);
    ck_assert_uint_eq(cc_memory_registry_tag_count(the.registry), failures[_i].tags_left);
}
END_TEST

static int interrupt_the_read(void *ctx, enum cc_registry_op op, const char *repository, const char *reference,
                              struct cc_err *err) {
    (void)ctx;
    (void)repository;
    (void)reference;
    if (op == CC_REGISTRY_GET_BLOB)
        cc_fiber_cancel(cc_fiber_current());
    return cc_yield(err);
}

START_TEST(doctor__an_interrupted_probe_removes_its_tag) {
    cc_memory_registry_set_hook(the.registry, interrupt_the_read, NULL);
    expect(registry, "failed", "cannot read back", "");
    ck_assert_uint_eq(cc_memory_registry_tag_count(the.registry), 0);
}
END_TEST

/* --- operator ----------------------------------------------------------------------------------------------------- */

static void check_operator(void *arg) {
    (void)arg;
    kc_doctor_check_operator(&the.doctor);
}

static void renew(void *arg) {
    (void)arg;
    ck_assert_int_eq(cc_sleep_ms(2000, NULL), 0);
    ck_assert(fake_kube_touch(the.kube, "leases", "system", LEASE, "{'spec':{'renewTime':'1999-01-01T00:00:02Z'}}"));
}

static void check_operator_that_renews(void *arg) {
    cc_fiber_detach(cc_fiber_start(the.app.loop, "leader", renew, NULL));
    check_operator(arg);
}

START_TEST(doctor__only_a_renewal_proves_a_leader_whatever_its_clock_says) {
    fake_kube_put_text(the.kube,
                       "{'apiVersion':'coordination.k8s.io/v1','kind':'Lease','metadata':{'name':'" LEASE
                       "','namespace':'system'},'spec':{'holderIdentity':'a','renewTime':'1999-01-01T00:00:00Z'}}");
    expect(check_operator_that_renews, "ok", "a is the leader", NULL);
    expect(check_operator, "failed", "has no Deployment", "start the operator");
    fake_kube_put_text(the.kube, "{'apiVersion':'apps/v1','kind':'Deployment',"
                                 "'metadata':{'name':'cocoon-operator','namespace':'system'},'spec':{'replicas':0}}");
    expect(check_operator, "failed", "0 of 0 replicas", "kubectl scale");
    ck_assert(fake_kube_touch(the.kube, "deployments", "system", "cocoon-operator",
                              "{'spec':{'replicas':2},'status':{'readyReplicas':2}}"));
    expect(check_operator, "failed", "2 of 2 replicas", "kubectl logs");
}
END_TEST

START_TEST(doctor__an_operator_outside_the_cluster_shows_in_the_sets) {
    expect(check_operator, "failed", "namespace system has no operator", "install the chart");
    fake_kube_put_text(
        the.kube,
        "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet',"
        "'metadata':{'name':'demo','namespace':'prod'},'spec':{'suspend':false},'status':{'observedGeneration':1}}");
    expect(check_operator, "warning", "has reconciled every CocoonSet", "--skip=operator");
    ck_assert(fake_kube_touch(the.kube, "cocoonsets", "prod", "demo", "{'spec':{'suspend':true}}"));
    expect(check_operator, "failed", "namespace system has no operator", "install the chart");
}
END_TEST

/* --- nodes -------------------------------------------------------------------------------------------------------- */

static void check_nodes(void *arg) {
    (void)arg;
    kc_doctor_check_nodes(&the.doctor);
}

static void put_node_and_check_only(enum kc_check check) {
    for (enum kc_check other = KC_CHECK_CRDS; other < KC_CHECK_COUNT; other++)
        the.app.arguments.skip[other] = other != check;
    fake_kube_put_text(the.kube, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'host'}}");
    fake_kube_put_text(the.kube, "{'apiVersion':'v1','kind':'Node',"
                                 "'metadata':{'name':'n1','labels':{'node-role.kubernetes.io/cocoon-vm':''}},"
                                 "'status':{'addresses':[{'type':'InternalIP','address':'192.0.2.1'}],"
                                 "'daemonEndpoints':{'kubeletEndpoint':{'Port':10350}},"
                                 "'conditions':[{'type':'Ready','status':'True'}]}}");
    ck_assert(fake_kube_touch(the.kube, "nodes", "", "n1",
                              cc_arena_printf(&the.app.arena,
                                              "{'metadata':{'labels':{'" CC_KEY_LOCAL_CAPTURES "':'%s'}},"
                                              "'status':{'nodeInfo':{'kubeletVersion':'v0.8.0'}}}",
                                              cc_local_capture_label("v0.8.0", &the.app.arena))));
}

START_TEST(doctor__a_cordoned_an_old_and_a_silent_node) {
    put_node_and_check_only(KC_CHECK_NODES);
    expect(check_nodes, "ok", "1 of 1 virtual Nodes", NULL);
    ck_assert(fake_kube_touch(the.kube, "nodes", "", "n1", "{'spec':{'unschedulable':true}}"));
    expect(check_nodes, "warning", "Node n1 is cordoned", "uncordon");
    ck_assert(fake_kube_touch(the.kube, "nodes", "", "n1", "{'status':{'nodeInfo':{'kubeletVersion':'v0.7.0'}}}"));
    expect(check_nodes, "failed", "Node n1 has the Go agent or one before 0.8.0", "finish the upgrade");
    ck_assert(fake_kube_touch(
        the.kube, "nodes", "", "n1",
        "{'status':{'conditions':[{'type':'Ready','status':'Unknown','reason':'NodeStatusUnknown'}]}}"));
    expect(check_nodes, "failed", "Node n1 is not Ready (NodeStatusUnknown)", "vk-cocoon is not running");
}
END_TEST

START_TEST(doctor__an_agent_that_reports_no_features_is_not_called_healthy) {
    put_node_and_check_only(KC_CHECK_CLI);
    expect(check_nodes, "skipped", "does not report", NULL);
}
END_TEST

static const struct {
    struct fake_kube_fault fault;
    const char *message, *remedy;
} proxy_failures[] = {
    {{.kind = FAKE_KUBE_HANG}, "cannot use 192.0.2.1:10350", "firewalls"},
    {{.status = 401}, "HTTP 401", "--kubelet-client-certificate"},
    {{.status = 403}, "not checked", "--direct-kubelet"},
    {{.status = 503, .message = "x509: certificate signed by unknown authority"}, "x509", "node.tlsSecret"},
    {{.status = 503, .message = "dial tcp: lookup n1: no such host"}, "no such host", "preferred-address-types"},
};

START_TEST(doctor__each_failure_of_the_kubelet_port_has_its_remedy) {
    struct fake_kube_fault fault = proxy_failures[_i].fault;

    fault.path = "/nodes/n1/proxy/healthz";
    put_node_and_check_only(KC_CHECK_KUBELET);
    fake_kube_fail(the.kube, &fault);
    expect(check_nodes, "failed", proxy_failures[_i].message, proxy_failures[_i].remedy);
}
END_TEST

static void run_doctor(void *arg) {
    *(int *)arg = kc_run(&the.app, &(struct cc_err){0});
}

START_TEST(doctor__wait_repeats_the_checks_until_they_pass) {
    struct fake_kube_fault fault = {.status = 503, .method = "LIST", .path = "=node-role", .count = 3};
    char *text cc_cleanup(cc_free_p) = NULL;
    size_t bytes = 0;
    int rc = 0;

    put_node_and_check_only(KC_CHECK_NODES);
    fake_kube_fail(the.kube, &fault);
    the.app.out = open_memstream(&text, &bytes);
    the.app.progress = stderr;
    the.app.arguments.wait = true;
    the.app.arguments.timeout_ms = _i ? 60000 : 3000;
    cc_test_run_on(the.app.loop, run_doctor, &rc);
    fclose(the.app.out);
    ck_assert_int_eq(rc, _i ? 0 : CC_UNAVAILABLE);
    ck_assert_msg(cc_text_contains(text, _i ? "nodes      ok " : "nodes      failed "), "%s", text);
}
END_TEST

static const char *const uncopied[][3] = {
    {"True", "RuntimeStopsGuests", "spec.checkpoints, or run them on hosts with the runtime cocoon-qemu"},
    {"True", "MacOSGuests", "keep their work outside them"},
    {"False", "DisabledBySetting", NULL},
    {"False", "NoneSkipped", NULL},
};

/* `helm test` has the exit code of doctor. */
START_TEST(doctor__guests_without_copies_are_only_a_warning) {
    const char *remedy = uncopied[_i][2];
    char *text cc_cleanup(cc_free_p) = NULL;
    size_t bytes = 0;
    int rc = -1;

    put_node_and_check_only(KC_CHECK_NODES);
    ck_assert(fake_kube_touch(the.kube, "nodes", "", "n1",
                              cc_arena_printf(&the.app.arena,
                                              "{'status':{'conditions':[{'type':'Ready','status':'True'},{'type':"
                                              "'VMGuestsUncopied','status':'%s','reason':'%s','message':'why'}]}}",
                                              uncopied[_i][0], uncopied[_i][1])));
    the.app.out = open_memstream(&text, &bytes);
    the.app.progress = stderr;
    cc_test_run_on(the.app.loop, run_doctor, &rc);
    fclose(the.app.out);
    ck_assert_int_eq(rc, 0);
    ck_assert_msg(remedy ? cc_text_contains(text, "warning   Node n1: why") && cc_text_contains(text, remedy)
                         : !cc_text_contains(text, "warning"),
                  "%s", text);
}
END_TEST

/* --- network ------------------------------------------------------------------------------------------------------ */

static void check_network(void *arg) {
    (void)arg;
    kc_doctor_check_network(&the.doctor);
}

#define FIREWALL(status, reason)                                                                                       \
    "{'status':{'conditions':[{'type':'GuestFirewallReady','status':'" status "','reason':'" reason                    \
    "','message':'why'}]}}"
static const struct {
    const char *patch, *status, *message, *remedy;
} firewalls[] = {
    {"{}", "warning", "Node n1 cannot isolate its guests", "nf_tables"},
    {FIREWALL("True", "Enforce"), "ok", "1 of 1 virtual Nodes: NetworkPolicies are enforced", NULL},
    {FIREWALL("True", "Audit"), "ok", "only audited until node.guestNetwork.mode", NULL},
    {FIREWALL("False", "Off"), "skipped", "guests are not isolated", NULL},
    {FIREWALL("False", "Other"), "warning", "its guests: why", "nf_tables"},
};

START_TEST(doctor__names_what_enforcement_needs) {
    put_node_and_check_only(KC_CHECK_NETWORK);
    ck_assert(fake_kube_touch(the.kube, "nodes", "", "n1", firewalls[_i].patch));
    expect(check_network, firewalls[_i].status, firewalls[_i].message, firewalls[_i].remedy);
}
END_TEST

/* --- refusals ----------------------------------------------------------------------------------------------------- */

static void check_refusals(void *arg CC_UNUSED) {
    kc_doctor_check_refusals(&the.doctor);
}

#define WORKLOAD(kind, namespace, rest)                                                                                \
    "{'apiVersion':'apps/v1','kind':'" kind "','metadata':{'name':'w','namespace':'" namespace                         \
    "','labels':{'app.kubernetes.io/part-of':'cocoon'}}," rest "}"
#define IS_TRUE(type) "'status':{'conditions':[{'type':'" type "','status':'True','message':'by policy'}]}"
#define LACKS_A_POD "'status':{'desiredNumberScheduled':3,'currentNumberScheduled':2}"
static const char *const refusals[][2] = {
    {"{'apiVersion':'v1','kind':'Node','metadata':{'name':'h'}," IS_TRUE("VMHostUnprotected") "}",
     "host h is not protected: by policy"},
    {WORKLOAD("Deployment", "system", IS_TRUE("ReplicaFailure")), "Deployment system/w cannot create a pod: by policy"},
    {WORKLOAD("DaemonSet", "agents", LACKS_A_POD), "DaemonSet agents/w has only 2 of its 3 pods"},
};

START_TEST(doctor__a_refusal_fails_unless_it_is_a_tenants) {
    fake_kube_put_text(the.kube, "{'apiVersion':'apps/v1','kind':'Deployment','metadata':{'name':'cocoon-operator',"
                                 "'namespace':'system'},'spec':{'template':{'spec':{'containers':[{'args':["
                                 "'--node-namespace=agents']}]}}}}");
    fake_kube_put_text(the.kube, WORKLOAD("DaemonSet", "tenant", LACKS_A_POD));
    fake_kube_put_text(the.kube, WORKLOAD("Deployment", "tenant", IS_TRUE("ReplicaFailure")));
    fake_kube_put_text(the.kube, refusals[_i][0]);
    expect(check_refusals, "failed", refusals[_i][1], "exempt Cocoon");
}
END_TEST

/* --- drain -------------------------------------------------------------------------------------------------------- */

static void check_drain(void *arg CC_UNUSED) {
    kc_doctor_check_drain(&the.doctor);
}

#define TRAIT(name) "'platform.cocoonstack.io/" name "':'true'"
#define NO_TRAIT(name) "'platform.cocoonstack.io/" name "':null"
#define LABELS(pairs) "{'metadata':{'labels':{" pairs "}}}"
#define ANNOTATIONS(pairs) "{'metadata':{'annotations':{" pairs "}}}"
#define QUOTA(key, hard, used) "{'status':{'hard':{'" key "':'" hard "'},'used':{'" key "':'" used "'}}}"

static void put_guest(const char *name, const char *role, const char *node) {
    fake_kube_put_text(
        the.kube,
        cc_arena_printf(
            &the.app.arena,
            "{'apiVersion':'v1','kind':'Pod','metadata':{'name':'%s','namespace':'prod','labels':{'" CC_KEY_SET_NAME
            "':'demo','" CC_KEY_ROLE "':'%s'},"
            "'annotations':{'" CC_KEY_VM_NAME "':'vm','" CC_KEY_DISRUPTION_POLICY
            "':'hibernate'}},'spec':{'nodeName':'%s',"
            "'tolerations':[{'key':'" CC_KEY_PROVIDER_TAINT "','operator':'Exists'}],"
            "'nodeSelector':{'pool':'p'},'containers':[{'resources':{'requests':{'memory':'1Gi'}}}]}}",
            name, role, node));
}

/* Creates two identical Nodes, a and b, with 2Gi each, and the main agent of prod/demo on a. */
static void put_fleet(void) {
    fake_kube_add_resource(the.kube, "v1", "ResourceQuota", "resourcequotas", true);
    for (int name = 'a'; name <= 'b'; name++)
        fake_kube_put_text(
            the.kube,
            cc_arena_printf(
                &the.app.arena,
                "{'apiVersion':'v1','kind':'Node','metadata':{'name':'%c','labels':{'" CC_KEY_NODE_ROLE
                "':'','pool':'p',"
                "'platform.cocoonstack.io/runtime':'qemu-kvm'," TRAIT("qemu-kvm") "," TRAIT("cpu.X-1") "," TRAIT(
                    "vendor.X") "," TRAIT("feature.avx2") "," TRAIT("feature.rare") "," TRAIT("model.M") "},"
                                                                                                         "'annotations'"
                                                                                                         ":{'"
                                                                                                         "cocoonstack."
                                                                                                         "io/"
                                                                                                         "host-node':'"
                                                                                                         "host-%c'}},'"
                                                                                                         "spec':{'"
                                                                                                         "taints':[{'"
                                                                                                         "key':"
                                                                                                         "'" CC_KEY_PROVIDER_TAINT
                                                                                                         "','effect':'"
                                                                                                         "NoSchedule'}]"
                                                                                                         "},"
                                                                                                         "'status':{'"
                                                                                                         "allocatable':"
                                                                                                         "{'pods':'99',"
                                                                                                         "'memory':'"
                                                                                                         "2Gi'},'"
                                                                                                         "conditions':["
                                                                                                         "{'type':'"
                                                                                                         "Ready','"
                                                                                                         "status':'"
                                                                                                         "True'}]}}",
                name, name));
    fake_kube_put_text(the.kube, "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet',"
                                 "'metadata':{'name':'demo','namespace':'prod'},'spec':{}}");
    fake_kube_put_text(the.kube,
                       "{'apiVersion':'v1','kind':'ResourceQuota','metadata':{'name':'q','namespace':'prod'}}");
    put_guest("demo-0", "main", "a");
}

static const struct {
    const char *plural, *name, *patch;
    const char *cause; /* NULL = the guest can move */
} drains[] = {
    {"nodes", "b", LABELS(NO_TRAIT("feature.rare")), NULL},
    {"nodes", "b", LABELS(NO_TRAIT("feature.avx2")), "it needs a host with qemu-kvm, cpu.X-1, feature.avx2 ("},
    {"nodes", "b", LABELS(NO_TRAIT("cpu.X-1")), "it needs a host with"},
    {"nodes", "a", LABELS(TRAIT("hardware.v2") "," TRAIT("cpuid.rtm") "," TRAIT("cpuid.rare")),
     "it needs a host with qemu-kvm, hardware.v2, cpu.X-1, cpuid.rtm ("},
    {"nodes", "a", LABELS(TRAIT("boot-model.M") "," TRAIT("cpu.X-2")), NULL},
    {"nodes", "a", LABELS(TRAIT("boot-model.N")), "it needs a host with qemu-kvm, vendor.X, model.N ("},
    {"nodes", "a", LABELS("'platform.cocoonstack.io/runtime':'cocoon-cli'"),
     "it needs a host with cocoon-cli, vendor.X ("},
    {"pods", "demo-0", ANNOTATIONS("'vm.cocoonstack.io/platform':'qemu-kvm,pc-q35-10.0'"), "pc-q35-10.0"},
    {"pods", "demo-0", ANNOTATIONS("'vm.cocoonstack.io/platform':'qemu-tcg','" CC_KEY_DISRUPTION_POLICY "':'discard'"),
     NULL},
    {"nodes", "b", LABELS("'pool':'other'"), "no other schedulable Node"},
    {"nodes", "b", "{'spec':{'unschedulable':true}}", "no other schedulable Node"},
    {"nodes", "b", "{'spec':{'taints':[{'key':'k','effect':'NoSchedule'}]}}", "no other schedulable Node"},
    {"nodes", "b", "{'spec':{'taints':[{'key':'k','effect':'PreferNoSchedule'}]}}", NULL},
    {"nodes", "b", "{'status':{'conditions':null}}", "no other schedulable Node"},
    {"nodes", "b", ANNOTATIONS("'cocoonstack.io/host-node':'host-a'"), "no other schedulable Node"},
    {"nodes", "b", "{'status':{'allocatable':{'memory':'1023Mi'}}}", "lack the capacity"},
    {"cocoonsets", "demo", "{'spec':{'nodeName':'a'}}", "pinned"},
    {"cocoonsets", "demo", "{'spec':{'nodeName':'a','suspend':true}}", NULL},
    {"pods", "demo-0", LABELS("'" CC_KEY_REFUSES_EVICTION "':'true'"), "blocks the drain"},
    {"pods", "demo-0", LABELS("'" CC_KEY_SET_NAME "':null"), "it has no CocoonSet"},
    {"resourcequotas", "q", QUOTA("requests.memory", "1Gi", "1Gi"), NULL},
    {"resourcequotas", "q", QUOTA("requests.memory", "1023Mi", "1Gi"), "ResourceQuota prod/q is exceeded for memory"},
    {"resourcequotas", "q", QUOTA("count/pods", "0", "1"), "is exceeded for pods"},
    {"resourcequotas", "q", QUOTA("limits.cpu", "1", "2"), NULL},
    {"resourcequotas", "q", QUOTA("services", "0", "1"), NULL},
};

START_TEST(doctor__names_why_a_guest_could_not_move) {
    put_fleet();
    ck_assert(fake_kube_touch(the.kube, drains[_i].plural, cc_text_equal(drains[_i].plural, "nodes") ? "" : "prod",
                              drains[_i].name, drains[_i].patch));
    if (!drains[_i].cause) {
        expect(check_drain, "ok", "could resume on the others", NULL);
        return;
    }
    expect(check_drain, "warning", "in a drain of host-a, pod prod/demo-0 could not resume elsewhere: ", "");
    expect(check_drain, "warning", drains[_i].cause, "");
}
END_TEST

static const char *finding(size_t index) {
    return cc_json_text(json_array_get(the.doctor.findings, index), "message");
}

START_TEST(doctor__guests_share_the_capacity_and_follow_their_main) {
    put_fleet();
    put_guest("demo-1", "sub-agent", "a");
    expect(check_drain, "ok", "could resume", NULL);
    ck_assert(fake_kube_touch(the.kube, "nodes", "", "a", "{'status':{'allocatable':{'memory':'3Gi'}}}"));
    put_guest("demo-2", "sub-agent", "b");
    expect(check_drain, "warning", "demo-1 could not resume elsewhere: the other hosts lack the capacity",
           "add a host");

    ck_assert(fake_kube_touch(the.kube, "cocoonsets", "prod", "demo", "{'spec':{'nodeName':'a'}}"));
    for (int slot = 3; slot < 25; slot++)
        put_guest(cc_arena_printf(&the.app.arena, "demo-%d", slot), "sub-agent", "a");
    ck_assert(fake_kube_drop(the.kube, "pods", "prod", "demo-2"));
    json_array_clear(the.doctor.findings);
    cc_test_run_on(the.app.loop, check_drain, NULL);
    ck_assert(cc_text_contains(finding(1), "it waits for its main agent"));
    ck_assert_pstr_eq(finding(20), "4 more guests could not resume elsewhere");
}
END_TEST

START_TEST(doctor__says_once_that_no_guest_can_move) {
    put_fleet();
    the.app.arguments.registry = "none";
    expect(check_drain, "skipped", "there is no registry", NULL);
    the.app.arguments.registry = "r.example";
    ck_assert(fake_kube_drop(the.kube, "nodes", "", "b"));
    expect(check_drain, "skipped", "there is no second host", NULL);
    fake_kube_fail(the.kube, &(struct fake_kube_fault){.path = "/pods", .status = 403});
    expect(check_drain, "skipped", "not checked", NULL);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("doctor");
    TCase *tests = tcase_create("doctor");

    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, doctor__the_probe_leaves_no_tag_and_touches_no_other, 0, 2);
    tcase_add_test(tests, doctor__a_registry_without_deletes_is_a_warning);
    tcase_add_loop_test(tests, doctor__each_failing_step_has_its_remedy, 0, CC_ARRAY_LENGTH(failures));
    tcase_add_test(tests, doctor__an_interrupted_probe_removes_its_tag);
    tcase_add_test(tests, doctor__only_a_renewal_proves_a_leader_whatever_its_clock_says);
    tcase_add_test(tests, doctor__an_operator_outside_the_cluster_shows_in_the_sets);
    tcase_add_test(tests, doctor__a_cordoned_an_old_and_a_silent_node);
    tcase_add_test(tests, doctor__an_agent_that_reports_no_features_is_not_called_healthy);
    tcase_add_loop_test(tests, doctor__each_failure_of_the_kubelet_port_has_its_remedy, 0,
                        CC_ARRAY_LENGTH(proxy_failures));
    tcase_add_loop_test(tests, doctor__wait_repeats_the_checks_until_they_pass, 0, 2);
    tcase_add_loop_test(tests, doctor__guests_without_copies_are_only_a_warning, 0, CC_ARRAY_LENGTH(uncopied));
    tcase_add_loop_test(tests, doctor__names_what_enforcement_needs, 0, CC_ARRAY_LENGTH(firewalls));
    tcase_add_loop_test(tests, doctor__a_refusal_fails_unless_it_is_a_tenants, 0, CC_ARRAY_LENGTH(refusals));
    tcase_add_loop_test(tests, doctor__names_why_a_guest_could_not_move, 0, CC_ARRAY_LENGTH(drains));
    tcase_add_test(tests, doctor__guests_share_the_capacity_and_follow_their_main);
    tcase_add_test(tests, doctor__says_once_that_no_guest_can_move);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? 0 : 1;
}

/* A virtual Node with an unsupported agent gets no pod, and its guests are left alone. */
#include "op_harness.h"

#include "fleet/taint.h"
#include "pods/node_support.h"
#include "snapshot/capture.h"

#define SPEC(more) "{'agent':{'image':'" IMG "'}" more "}"
#define REMEDY "run vk-cocoon 0.8.0 or later there"
#define OWN_TAINT "{'key':'own','effect':'NoSchedule'}"

/* labelled_by: the version of the last vk-cocoon that ran there. */
static void run_agent(struct op_test *t, const char *version, const char *labelled_by) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    ck_assert(fake_kube_touch(t->api, "nodes", "", "node-a",
                              cc_arena_printf(&arena,
                                              "{'metadata':{'labels':{'" CC_KEY_LOCAL_CAPTURES "':'%s'}},"
                                              "'status':{'nodeInfo':{'kubeletVersion':'%s'}}}",
                                              cc_local_capture_label(labelled_by, &arena), version)));
    op_settle();
}

/* A guest runs on a Node that has just got an agent of 0.7.0. */
static void begin(struct op_test *t) {
    op_test_begin(t, true);
    op_stop_operator(t);
    t->has_nodes = true;
    op_start_operator(t);
    fake_kube_put_text(t->api, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'node-a','labels':{'" CC_KEY_POOL
                               "':'default'}},'spec':{'taints':[" OWN_TAINT "]},"
                               "'status':{'conditions':[{'type':'Ready','status':'True'}]}}");
    run_agent(t, "v0.8.0", "v0.8.0");
    op_put_set(t, 1, SPEC(""), NULL);
    op_put_agent(t, 0, P_RUNS);
    ck_assert(fake_kube_touch(t->api, "pods", "ns", "demo-0", "{'spec':{'nodeName':'node-a'}}"));
    op_passes(t, 3);
    run_agent(t, "v0.7.0", "v0.8.0");
    fake_kube_forget_requests(t->api);
}

static void expect_untouched_pods(const struct op_test *t) {
    static const char *const methods[] = {"POST", "PATCH", "DELETE"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(methods); i++)
        ck_assert_uint_eq(fake_kube_requests(t->api, methods[i], "/pods"), 0);
}

static void a_set_waits_for_the_agent(void *arg CC_UNUSED) {
    static const char *const edits[] = {SPEC(",'suspend':true"), "{'agent':{'image':'" IMG2 "'}}",
                                        "{'agent':{'image':'" IMG "','replicas':1}}"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(edits); i++) {
        struct op_test t;

        begin(&t);
        op_edit_spec(&t, 2, edits[i]);
        ck_assert_int_eq(op_pass(&t), CC_UNSUPPORTED);
        expect_untouched_pods(&t);
        ck_assert(
            op_has_event(&t, "Warning ReconcileFailed node node-a has an unsupported agent (version \"v0.7.0\")"));
        ck_assert(op_has_event(&t, REMEDY));
        run_agent(&t, "v0.9.0", "v0.9.0");
        ck_assert_int_eq(op_pass(&t), 0);
        ck_assert_uint_gt(fake_kube_requests(t.api, "PATCH", "/pods") + fake_kube_requests(t.api, "DELETE", "/pods"),
                          0);
        op_test_end(&t);
    }
}

static void a_deletion_waits_unless_the_host_is_lost(void *arg CC_UNUSED) {
    struct op_test t;

    begin(&t);
    ck_assert_int_eq(fake_kube_request(t.api, "DELETE",
                                       "/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/cocoonsets/demo", NULL, NULL,
                                       NULL),
                     200);
    ck_assert(fake_kube_touch(t.api, "nodes", "", "node-a",
                              "{'status':{'conditions':[{'type':'Ready','status':'Unknown'}]}}"));
    ck_assert_int_eq(op_pass(&t), CC_UNSUPPORTED);
    expect_untouched_pods(&t);
    ck_assert(fake_kube_touch(t.api, "nodes", "", "node-a",
                              "{'spec':{'taints':[{'key':'node.kubernetes.io/out-of-service'}]}}"));
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_uint_gt(fake_kube_requests(t.api, "DELETE", "/pods/demo-0"), 0);
    op_test_end(&t);
}

static void a_hibernation_waits_for_the_agent(void *arg CC_UNUSED) {
    struct op_test t;

    begin(&t);
    op_put_hibernation(&t, "demo-0", "Hibernate", NULL);
    ck_assert_int_eq(op_hibernation_pass(&t, "demo-0"), CC_UNSUPPORTED);
    expect_untouched_pods(&t);
    ck_assert(op_has_event(&t, REMEDY));
    run_agent(&t, "v0.8.0", "v0.8.0");
    ck_assert_int_eq(op_hibernation_pass(&t, "demo-0"), 0);
    op_test_end(&t);
}

static void a_snapshot_requests_no_capture(void *arg CC_UNUSED) {
    struct op_test t;
    struct op_snapshot_reconcile reconcile;

    begin(&t);
    op_put(&t, api_json("{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSnapshot',"
                        "'metadata':{'name':'s','namespace':'ns','uid':'u'},"
                        "'spec':{'source':{'kind':'Pod','name':'demo-0'}},'status':{'tag':'snapshot-u',"
                        "'members':[{'podName':'demo-0','vmName':'" VM_M "','state':'Pending'}]}}"));
    op_settle();
    const struct op_snapshot_options options = {
        &t.kube, t.sets, t.pods, t.snapshots, &t.registry, t.events, .virtual_nodes = t.nodes};
    op_snapshot_begin(&reconcile, &options, cc_cocoonsnapshot_of(cc_cache_get(t.snapshots, "ns", "s")));
    ck_assert_int_eq(op_capture_members(&reconcile, &t.err), CC_UNSUPPORTED);
    op_snapshot_end(&reconcile);
    expect_untouched_pods(&t);
    op_test_end(&t);
}

static void expect_taints(struct op_test *t, const char *single_quoted) {
    json_t *wanted cc_cleanup(cc_json_decref_p) = api_json(single_quoted);

    ck_assert_int_eq(op_taint_reconcile(&t->kube, t->events, "node-a", &t->err), 0);
    ck_assert(json_equal(cc_json_path(fake_kube_get(t->api, "nodes", "", "node-a"), "spec", "taints", NULL), wanted));
}

static void the_node_is_tainted_until_its_agent_is_replaced(void *arg CC_UNUSED) {
    static const char tainted[] = "[" OWN_TAINT ",{'key':'" OP_TAINT_UNSUPPORTED_AGENT "','effect':'NoSchedule'}]";
    struct op_test t;

    begin(&t);
    expect_taints(&t, tainted);
    expect_taints(&t, tainted);
    ck_assert_uint_eq(fake_kube_requests(t.api, "PATCH", "/nodes"), 1);
    ck_assert_int_eq(op_count_events(&t, "Warning UnsupportedAgent"), 1);
    ck_assert(op_has_event(&t, REMEDY));
    run_agent(&t, "v0.8.0", "v0.8.0");
    expect_taints(&t, "[" OWN_TAINT "]");
    run_agent(&t, "v1.32.0", "v0.8.0"); /* as a Go agent */
    expect_taints(&t, tainted);
    /* The virtual Node of another provider. */
    ck_assert(fake_kube_touch(t.api, "nodes", "", "node-a", "{'metadata':{'labels':{'" CC_KEY_POOL "':null}}}"));
    expect_taints(&t, "[" OWN_TAINT "]");
    op_test_end(&t);
}

static void report_memory(struct op_test *t, const char *pressure) {
    char *patch cc_cleanup(cc_free_p) =
        cc_xasprintf("{'status':{'conditions':[{'type':'MemoryPressure','status':'%s'}]}}", pressure);

    op_settle();
    const struct cc_object *before = cc_cache_get(t->nodes, "", "node-a");

    ck_assert(fake_kube_touch(t->api, "nodes", "", "node-a", patch));
    op_settle();
    const struct cc_object *after = cc_cache_get(t->nodes, "", "node-a");

    ck_assert(op_taint_is_due(cc_node_of(before), cc_node_of(after)));
    cc_object_unref(before);
    cc_object_unref(after);
}

static void the_node_is_tainted_while_it_is_short_of_memory(void *arg CC_UNUSED) {
    struct op_test t;

    begin(&t);
    run_agent(&t, "v0.8.0", "v0.8.0");
    report_memory(&t, "True");
    expect_taints(&t, "[" OWN_TAINT ",{'key':'cocoonstack.io/memory-pressure','effect':'NoSchedule'}]");
    report_memory(&t, "False");
    expect_taints(&t, "[" OWN_TAINT "]");
    op_test_end(&t);
}

static const cc_fiber_fn cases[] = {the_node_is_tainted_while_it_is_short_of_memory,
                                    a_set_waits_for_the_agent,
                                    a_deletion_waits_unless_the_host_is_lost,
                                    a_hibernation_waits_for_the_agent,
                                    a_snapshot_requests_no_capture,
                                    the_node_is_tainted_until_its_agent_is_replaced};

START_TEST(node_support__cases) {
    cc_test_run_virtual(cases[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("unsupported agents", node_support__cases, cases)

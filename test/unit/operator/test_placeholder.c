/* The placeholder that requests a host from an autoscaler, against the fake API server. */
#include <check.h>
#include <string.h>

#include "base/text.h"
#include "hosts/controller.h"
#include "hosts/placeholder.h"
#include "meta/keys.h"
#include "obs/log.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/observed.h"
#include "support/runner.h"

#define ASKS(requests) "'containers':[{'name':'agent','resources':{'requests':{" requests "}}}]"
#define SMALL ASKS("'memory':'1Gi'")
#define LARGE ASKS("'memory':'3Gi'")
#define TERM(key, test, values) "{'matchExpressions':[{'key':'" key "','operator':'" test "','values':[" values "]}]}"
#define REQUIRED "'requiredDuringSchedulingIgnoredDuringExecution'"
#define REQUIRES(terms) ",'affinity':{'nodeAffinity':{" REQUIRED ":{'nodeSelectorTerms':[" terms "]}}}"
#define UNSCHEDULABLE "'conditions':[{'type':'PodScheduled','status':'False','reason':'Unschedulable','message':'m'}]"

static struct {
    struct fake_kube *api;
    struct cc_kube kube;
    struct cc_arena arena;
    struct cc_cache *pods;
    struct cc_event_recorder *events;
    struct op_hosts *hosts;
    struct cc_fiber *fiber;
    const char *warning;
    int row;
} t;

static void wait_ms(int64_t ms) {
    ck_assert_int_eq(cc_sleep_ms(ms, NULL), 0);
}

static void await_poll(void) {
    wait_ms(OP_PLACEHOLDER_POLL_MS + 3 * OP_PLACEHOLDER_BATCH_MS);
}

static void on_event(void *ctx CC_UNUSED, const struct cc_event_object *object CC_UNUSED, enum cc_event_type type,
                     const char *reason, const char *message) {
    cc_observed_event("operator", type, reason);
    t.warning = cc_arena_printf(&t.arena, "%s: %s", reason, message);
}

static void run(void *arg CC_UNUSED) {
    if (op_hosts_sync(t.hosts, &(struct cc_err){0}) == 0)
        op_hosts_run(t.hosts, &(struct cc_err){0});
}

static void start(void) {
    struct cc_cache_options pods = {.kube = &t.kube, .selection = {.resource = &cc_pod_resource, .namespace = ""}};
    t.pods = cc_cache_new(cc_loop_current(), &pods);
    struct op_hosts_options options = {.kube = &t.kube,
                                       .pods = t.pods,
                                       .events = t.events,
                                       .guard_namespace = "sys",
                                       .has_registry = true,
                                       .is_autoscaled = true};
    t.hosts = op_hosts_new(cc_loop_current(), &options);
    cc_cache_start(t.pods);
    ck_assert_int_eq(cc_cache_wait_synced(t.pods, NULL), 0);
    t.fiber = cc_fiber_start(cc_loop_current(), "hosts", run, NULL);
    await_poll();
}

static void stop(void) {
    cc_fiber_join_p(&t.fiber);
    cc_cache_free(t.pods);
    op_hosts_free(t.hosts);
}

static void put_guest(const char *name, const char *spec, const char *status) {
    fake_kube_put_text(t.api,
                       cc_arena_printf(&t.arena,
                                       "{'apiVersion':'v1','kind':'Pod','metadata':{'namespace':'ns','name':'%s',"
                                       "'annotations':{'" CC_KEY_VM_NAME "':'vm'}},'spec':{%s},'status':{%s}}",
                                       name, spec, status));
}

/* NULL without a placeholder, and "" while it requests a host. */
static const char *placeholder_host(void) {
    return fake_kube_get(t.api, "pods", "sys", "p")
               ? cc_text_or(fake_kube_text(t.api, "pods", "sys", "p", "spec/nodeName"), "")
               : NULL;
}

static void schedule_placeholder(void) {
    char now[CC_RFC3339_BYTES];
    await_poll();
    ck_assert_pstr_eq(placeholder_host(), "");
    ck_assert(fake_kube_touch(t.api, "pods", "sys", "p",
                              cc_arena_printf(&t.arena,
                                              "{'spec':{'nodeName':'h'},'status':{'conditions':[{'type':"
                                              "'PodScheduled','status':'True','lastTransitionTime':'%s'}]}}",
                                              cc_rfc3339_seconds(cc_now_wall(), now))));
    await_poll();
    ck_assert_pstr_eq(placeholder_host(), "h");
}

/* The Node has 4Gi, of which a running guest takes 3Gi. */
static const struct {
    const char *waiting_spec, *node_patch;
    bool needs_host;
} rows[] = {
    {LARGE, "{}", true},
    {SMALL, "{}", false},
    {SMALL, "{'status':{'allocatable':{'pods':'1'}}}", true},
    {SMALL, "{'spec':{'taints':[{'key':'node.kubernetes.io/unschedulable'}]}}", true},
    {SMALL, "{'spec':{'taints':[{'key':'on-every-host'}]}}", false},
    {LARGE, "{'metadata':{'labels':{'cocoonstack.io/pool':'other'}}}", false},
    {ASKS("'memory':'5Gi'"), "{}", false},
    {ASKS("'memory':'3Gi','cpu':'2001m'"), "{}", false},
    {ASKS("'memory':'3Gi','example.com/gpu':'1'"), "{}", false},
    {LARGE ",'nodeSelector':{'cpu':'a'}", "{}", true},
    {LARGE ",'nodeSelector':{'cpu':'b'}", "{}", false},
    {LARGE REQUIRES(TERM("cpu", "In", "'b'")), "{}", false},
    {LARGE REQUIRES(TERM("cpu", "In", "'b'") "," TERM("cpu", "Exists", "")), "{}", true},
    {LARGE REQUIRES(TERM("cpu", "NotIn", "'a'") "," TERM("cpu", "DoesNotExist", "")), "{}", false},
    {LARGE REQUIRES(TERM("absent", "NotIn", "'a'")), "{}", true},
};

static void only_a_full_host_leads_to_another(void) {
    ck_assert(fake_kube_touch(t.api, "nodes", "", "v", rows[t.row].node_patch));
    put_guest("waits", rows[t.row].waiting_spec, UNSCHEDULABLE);
    schedule_placeholder();
    stop();
    put_guest("runs", LARGE ",'nodeName':'v'", "");
    start();
    ck_assert_pstr_eq(placeholder_host(), rows[t.row].needs_host ? "" : "h");
}

static void one_placeholder_exists_while_guests_wait(void) {
    put_guest("a", SMALL, UNSCHEDULABLE);
    put_guest("b", SMALL, UNSCHEDULABLE);
    await_poll();
    ck_assert_uint_eq(fake_kube_count(t.api, "pods"), 3);
    ck_assert(fake_kube_drop(t.api, "pods", "ns", "a"));
    await_poll();
    ck_assert_pstr_eq(placeholder_host(), "");
    stop();
    ck_assert(fake_kube_drop(t.api, "pods", "ns", "b"));
    start();
    ck_assert_ptr_null(placeholder_host());
}

static void other_pending_pods_request_no_host(void) {
    put_guest("new", SMALL, "");
    put_guest("pinned", SMALL REQUIRES(TERM("kubernetes.io/hostname", "In", "'v'")), UNSCHEDULABLE);
    put_guest("other-pool", SMALL ",'nodeSelector':{'cocoonstack.io/pool':'mine'}", UNSCHEDULABLE);
    put_guest("ordinary", SMALL, UNSCHEDULABLE);
    ck_assert(fake_kube_touch(t.api, "pods", "ns", "ordinary", "{'metadata':{'annotations':null}}"));
    await_poll();
    ck_assert_uint_eq(fake_kube_requests(t.api, "POST", "/pods"), 0);
}

static void an_oversized_guest_is_reported_and_blocks_no_other(void) {
    put_guest("huge", ASKS("'memory':'1Ti'"), UNSCHEDULABLE);
    schedule_placeholder();
    ck_assert_str_eq(t.warning, "");
    wait_ms(OP_PLACEHOLDER_STALL_MS);
    ck_assert_msg(strstr(t.warning, "ScaleUpStalled: guests such as ns/huge") && strstr(t.warning, "h would not take"),
                  "%s", t.warning);
    put_guest("runs", LARGE ",'nodeName':'v'", "");
    put_guest("waits", LARGE, UNSCHEDULABLE);
    await_poll();
    ck_assert_pstr_eq(placeholder_host(), "");
}

static void a_host_without_an_agent_is_reported_and_leads_to_no_other(void) {
    ck_assert(fake_kube_drop(t.api, "nodes", "", "v"));
    put_guest("waits", SMALL, UNSCHEDULABLE);
    schedule_placeholder();
    wait_ms(OP_PLACEHOLDER_STALL_MS);
    ck_assert_pstr_eq(placeholder_host(), "h");
    ck_assert_msg(strstr(t.warning, "host h has no virtual Node"), "%s", t.warning);
}

static void a_placeholder_is_replaced_when_it_ends_or_its_host_leaves(void) {
    put_guest("waits", SMALL, UNSCHEDULABLE);
    schedule_placeholder();
    ck_assert(fake_kube_touch(t.api, "pods", "sys", "p", "{'status':{'phase':'Failed'}}"));
    schedule_placeholder();
    ck_assert(fake_kube_touch(t.api, "nodes", "", "h", "{'spec':{'taints':[{'key':'karpenter.sh/disrupted'}]}}"));
    await_poll();
    ck_assert(fake_kube_touch(t.api, "nodes", "", "h", "{'spec':{'taints':null}}"));
    schedule_placeholder();
    ck_assert(fake_kube_drop(t.api, "nodes", "", "h"));
    await_poll();
    ck_assert_pstr_eq(placeholder_host(), "");
}

static void a_refused_placeholder_is_reported_and_soon_retried(void) {
    fake_kube_fail(t.api, &(struct fake_kube_fault){
                              .method = "POST", .path = "/pods", .status = 403, .message = "by policy", .count = -1});
    put_guest("waits", SMALL, UNSCHEDULABLE);
    wait_ms(3600000);
    ck_assert_msg(strstr(t.warning, "ReconcileFailed") && strstr(t.warning, "by policy"), "%s", t.warning);
    fake_kube_heal(t.api);
    await_poll();
    ck_assert_pstr_eq(placeholder_host(), "");
}

static void a_failed_read_requests_no_host(void) {
    put_guest("waits", SMALL, UNSCHEDULABLE);
    schedule_placeholder();
    fake_kube_fail(t.api, &(struct fake_kube_fault){.path = "/nodes/h", .status = 500, .count = 3});
    await_poll();
    ck_assert_pstr_eq(placeholder_host(), "h");
}

static void a_virtual_node_stays_out_of_the_node_group(void) {
    ck_assert(fake_kube_touch(t.api, "nodes", "", "h", "{'spec':{'providerID':'gce://p/z/h'}}"));
    await_poll();
    ck_assert_ptr_null(fake_kube_text(t.api, "nodes", "", "v", "spec/providerID"));
}

static void the_virtual_node_of_a_silent_host_is_kept(void) {
    const char *kept = "metadata/annotations/cocoonstack.io~1kept-for-host";
    put_guest("runs", LARGE ",'nodeName':'v'", "");
    ck_assert(
        fake_kube_touch(t.api, "nodes", "", "h", "{'status':{'conditions':[{'type':'Ready','status':'Unknown'}]}}"));
    await_poll();
    ck_assert_pstr_eq(fake_kube_text(t.api, "nodes", "", "v", kept), "h");
    ck_assert(
        fake_kube_touch(t.api, "nodes", "", "h", "{'spec':{'taints':[{'key':'node.kubernetes.io/out-of-service'}]}}"));
    wait_ms(1000);
    ck_assert_ptr_null(fake_kube_text(t.api, "nodes", "", "v", kept));
}

static void (*const stories[])(void) = {
    one_placeholder_exists_while_guests_wait,
    other_pending_pods_request_no_host,
    an_oversized_guest_is_reported_and_blocks_no_other,
    a_host_without_an_agent_is_reported_and_leads_to_no_other,
    a_placeholder_is_replaced_when_it_ends_or_its_host_leaves,
    a_failed_read_requests_no_host,
    a_refused_placeholder_is_reported_and_soon_retried,
    the_virtual_node_of_a_silent_host_is_kept,
    a_virtual_node_stays_out_of_the_node_group,
};

/* Template p for the default pool, and the empty host h with virtual Node v. */
static void play(void *arg) {
    void (**story)(void) = arg;
    t.api = fake_kube_new(cc_loop_current());
    t.kube.transport = fake_kube_transport(t.api);
    t.events = cc_event_recorder_new(cc_loop_current(), &t.kube, "test", "");
    cc_event_recorder_set_tap(t.events, on_event, NULL);
    fake_kube_add_resource(t.api, "v1", "PodTemplate", "podtemplates", true);
    fake_kube_add_resource(t.api, "policy/v1", "PodDisruptionBudget", "poddisruptionbudgets", true);
    fake_kube_put_text(t.api, "{'apiVersion':'v1','kind':'PodTemplate','metadata':{'namespace':'sys','name':'p',"
                              "'labels':{'" OP_KEY_PLACEHOLDER "':'default'}},'template':{'spec':{" SMALL "}}}");
    fake_kube_put_text(t.api, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'h'}}");
    fake_kube_put_text(t.api, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'v',"
                              "'labels':{'type':'virtual-kubelet','cocoonstack.io/pool':'default','cpu':'a'},"
                              "'annotations':{'cocoonstack.io/host-node':'h'}},"
                              "'status':{'allocatable':{'cpu':'2','memory':'4Gi','pods':'9'}}}");
    start();
    (*story)();
    stop();
    cc_event_recorder_free(t.events);
    fake_kube_free(t.api);
    cc_arena_done(&t.arena);
}

static void run_story(void (*story)(void), int row) {
    memset(&t, 0, sizeof t);
    cc_log_set_level(CC_LOG_ERROR);
    t.row = row;
    t.warning = "";
    struct cc_loop *loop = cc_test_loop_virtual();
    cc_test_run_on(loop, play, &story);
    cc_loop_free(loop);
}

START_TEST(placeholder__stories) {
    run_story(stories[_i], 0);
}
END_TEST

START_TEST(placeholder__fit) {
    run_story(only_a_full_host_leads_to_another, _i);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_loop_test(tests, placeholder__stories, 0, (int)CC_ARRAY_LENGTH(stories));
    tcase_add_loop_test(tests, placeholder__fit, 0, (int)CC_ARRAY_LENGTH(rows));
    return cc_test_main("placeholder", tests);
}

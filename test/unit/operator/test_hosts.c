/* The host controller against the fake API server: cordons, guards, drains, and the marks for clouds. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "hosts/controller.h"
#include "hosts/guard_objects.h"
#include "meta/deferred_check.h"
#include "meta/host_loss.h"
#include "meta/keys.h"
#include "meta/only_copy.h"
#include "obs/log.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/observed.h"
#include "support/runner.h"

#define GUARD "cocoon-guard-h"
#define SENSOR "cocoon-sensor-h"
#define MOVES CC_KEY_VM_NAME "=vm," CC_KEY_MANAGED "=true," CC_KEY_DISRUPTION_POLICY "=hibernate"
#define KARPENTER "metadata/annotations/karpenter.sh~1do-not-disrupt"
#define AUTOSCALER "metadata/annotations/cluster-autoscaler.kubernetes.io~1scale-down-disabled"

static struct {
    struct cc_loop *loop;
    struct fake_kube *api;
    struct cc_kube kube;
    struct cc_cache *pods;
    struct cc_event_recorder *events;
    struct cc_metrics *metrics;
    struct op_hosts *hosts;
    struct cc_fiber *fiber;
    bool has_registry;
    char warning[1200];
    int row;
} t;

static void wait_ms(int64_t ms) {
    ck_assert_int_eq(cc_sleep_ms(ms, NULL), 0);
}

static void on_event(void *ctx, const struct cc_event_object *object, enum cc_event_type type, const char *reason,
                     const char *message) {
    (void)ctx;
    cc_observed_event("operator", type, reason);
    snprintf(t.warning, sizeof t.warning, "%s %s: %s", object->name, reason, message);
}

static void run(void *arg) {
    struct cc_err err = {0};
    (void)arg;
    if (op_hosts_sync(t.hosts, &err) == 0)
        op_hosts_run(t.hosts, &err);
}

static void start(void) {
    struct cc_cache_options pods = {.kube = &t.kube, .selection = {.resource = &cc_pod_resource, .namespace = ""}};
    t.pods = cc_cache_new(t.loop, &pods);
    t.metrics = cc_metrics_new();
    struct op_hosts_options options = {.metrics = t.metrics,
                                       .kube = &t.kube,
                                       .pods = t.pods,
                                       .events = t.events,
                                       .guard_namespace = "sys",
                                       .has_registry = t.has_registry};
    t.hosts = op_hosts_new(t.loop, &options);
    cc_cache_start(t.pods);
    ck_assert_int_eq(cc_cache_wait_synced(t.pods, NULL), 0);
    t.fiber = cc_fiber_start(t.loop, "hosts", run, NULL);
    wait_ms(2000);
}

static void stop(void) {
    cc_fiber_join_p(&t.fiber);
    cc_cache_free(t.pods);
    op_hosts_free(t.hosts);
    cc_metrics_free(t.metrics);
}

static void touch_node(const char *name, const char *patch) {
    ck_assert(fake_kube_touch(t.api, "nodes", "", name, patch));
    wait_ms(2000);
}

static void cordon(const char *name, bool on) {
    touch_node(name, on ? "{'spec':{'unschedulable':true}}" : "{'spec':{'unschedulable':null}}");
}

static void drop_pod(const char *namespace, const char *name) {
    ck_assert(fake_kube_drop(t.api, "pods", namespace, name));
    wait_ms(2000);
}

static void set_guard_phase(const char *phase) {
    char *patch cc_cleanup(cc_free_p) = cc_xasprintf("{'status':{'phase':'%s'}}", phase);
    ck_assert(fake_kube_touch(t.api, "pods", "sys", GUARD, patch));
    wait_ms(2000);
}

static bool is_cordoned(void) {
    return cc_json_bool(cc_json_member(fake_kube_get(t.api, "nodes", "", "v"), "spec"), "unschedulable");
}

static const char *node_text(const char *name, const char *path) {
    return fake_kube_text(t.api, "nodes", "", name, path);
}

static bool has_pod(const char *name) {
    return fake_kube_get(t.api, "pods", "sys", name) != NULL;
}

static size_t evictions(const char *pod) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("/api/v1/namespaces/ns/pods/%s/eviction", pod);
    return fake_kube_requests(t.api, "POST", path);
}

static void respond_to_evictions(int status) {
    fake_kube_heal(t.api);
    fake_kube_fail(t.api, &(struct fake_kube_fault){.path = "/eviction", .status = status, .count = -1});
}

/* Host h with virtual Node v and its guest ns/a. */
static void begin(void) {
    t.api = fake_kube_new(t.loop);
    t.kube.transport = fake_kube_transport(t.api);
    t.has_registry = true;
    t.events = cc_event_recorder_new(t.loop, &t.kube, "test", "");
    cc_event_recorder_set_tap(t.events, on_event, NULL);
    fake_kube_add_resource(t.api, "v1", "PodTemplate", "podtemplates", true);
    fake_kube_add_resource(t.api, "policy/v1", "PodDisruptionBudget", "poddisruptionbudgets", true);
    fake_kube_put_text(t.api, "{'apiVersion':'v1','kind':'PodTemplate','metadata':{'namespace':'sys','uid':'t1',"
                              "'name':'cocoon-host-guard'},'template':{'spec':{'containers':[{'name':'guard'}]}}}");
    fake_kube_put_text(t.api, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'h'}}");
    fake_kube_put_text(t.api, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'v',"
                              "'labels':{'type':'virtual-kubelet'},'annotations':{'cocoonstack.io/"
                              "host-node':'h'}},'status':{'nodeInfo':{'kubeletVersion':'2'}}}");
    fake_kube_put_pod(t.api, "ns", "a", "v", NULL, MOVES);
    respond_to_evictions(201);
}

static void a_cordon_is_passed_on_and_moves_nothing(void) {
    start();
    cordon("h", true);
    ck_assert(is_cordoned());
    stop();
    start();
    wait_ms(600000);
    ck_assert_uint_eq(evictions("a"), 0);
    cordon("h", false);
    ck_assert(!is_cordoned());

    cordon("v", true);
    cordon("h", true);
    cordon("h", false);
    ck_assert(is_cordoned());
}

static void a_drain_evicts_and_waits(void) {
    start();
    ck_assert(has_pod(GUARD) && has_pod(SENSOR));
    ck_assert_pstr_eq(fake_kube_text(t.api, "pods", "sys", GUARD, "spec/nodeName"), "h");
    ck_assert_ptr_nonnull(fake_kube_get(t.api, "poddisruptionbudgets", "sys", GUARD));
    respond_to_evictions(429);
    /* The operator misses the start of the drain. */
    stop();
    cordon("h", true);
    drop_pod("sys", SENSOR);
    start();
    wait_ms(10000);
    ck_assert_uint_ge(evictions("a"), 2);
    ck_assert_msg(strstr(t.warning, "h DrainBlocked: 1 pod(s) cannot be evicted yet, such as ns/a"), "%s", t.warning);
    const json_t *body = fake_kube_request_at(t.api, "POST", "/eviction", 0)->body;
    ck_assert_pstr_eq(cc_json_text(cc_json_path(body, "deleteOptions", "preconditions", NULL), "uid"),
                      fake_kube_text(t.api, "pods", "ns", "a", "metadata/uid"));

    ck_assert(fake_kube_touch(t.api, "pods", "ns", "a",
                              "{'metadata':{'finalizers':['f'],'deletionTimestamp':'2026-08-30T12:00:00Z'}}"));
    wait_ms(600000);
    ck_assert(has_pod(GUARD) && !has_pod(SENSOR));
    drop_pod("ns", "a");
    ck_assert(!has_pod(GUARD));
    ck_assert_uint_eq(fake_kube_count(t.api, "poddisruptionbudgets"), 0);
    ck_assert(is_cordoned());
}

static void a_drain_waits_for_a_pending_check(void) {
    start();
    set_guard_phase("Running");
    touch_node("v", "{'metadata':{'annotations':{'" CC_KEY_PENDING_CHECKS "':'true'}}}");
    drop_pod("ns", "a");
    ck_assert(has_pod(GUARD) && node_text("h", KARPENTER) && node_text("h", AUTOSCALER));
    cordon("h", true);
    drop_pod("sys", SENSOR);
    wait_ms(600000);
    ck_assert(is_cordoned() && has_pod(GUARD));
    ck_assert_msg(strstr(t.warning, "h DrainBlocked: its agent has not yet read back"), "%s", t.warning);
    touch_node("v", "{'metadata':{'annotations':{'" CC_KEY_PENDING_CHECKS "':null}}}");
    ck_assert(!has_pod(GUARD) && !node_text("h", KARPENTER));
}

static void a_host_with_an_only_copy_is_kept(void) {
    start();
    drop_pod("ns", "a");
    touch_node("v", "{'metadata':{'annotations':{'" CC_KEY_ONLY_COPY "':'true'}}}");
    set_guard_phase("Running");
    ck_assert(has_pod(GUARD) && node_text("h", KARPENTER) && node_text("h", AUTOSCALER));
    cordon("h", true);
    drop_pod("sys", SENSOR);
    wait_ms(600000);
    ck_assert(has_pod(GUARD));
    ck_assert_msg(strstr(t.warning, "h DrainBlocked: it has the only copy"), "%s", t.warning);
    touch_node("v", "{'metadata':{'annotations':{'" CC_KEY_ONLY_COPY "':null}}}");
    ck_assert(!has_pod(GUARD) && !node_text("h", KARPENTER) && !node_text("h", AUTOSCALER));
}

static void a_host_that_returns_is_kept_until_its_agent_runs(void) {
    start();
    touch_node("h", "{'status':{'conditions':[{'type':'Ready','status':'Unknown'}]}}");
    touch_node("v", "{'metadata':{'annotations':{'" CC_KEY_HOST_LOST "':'" CC_HOST_LOST_RETURNING "'}}}");
    drop_pod("ns", "a");
    ck_assert(!has_pod(GUARD) && !node_text("h", AUTOSCALER));
    touch_node("h", "{'status':{'conditions':[{'type':'Ready','status':'True'}]}}");
    ck_assert(has_pod(GUARD) && node_text("h", KARPENTER) && node_text("h", AUTOSCALER));
    cordon("h", true);
    drop_pod("sys", SENSOR);
    ck_assert_msg(strstr(t.warning, "h DrainBlocked: it was out of service"), "%s", t.warning);
    touch_node("v", "{'metadata':{'annotations':{'" CC_KEY_HOST_LOST "':null}}}");
    ck_assert(!has_pod(GUARD) && !node_text("h", AUTOSCALER));
}

static void an_uncordon_ends_a_drain(void) {
    start();
    cordon("h", true);
    drop_pod("sys", SENSOR);
    ck_assert_uint_gt(evictions("a"), 0);
    cordon("h", false);
    fake_kube_forget_requests(t.api);
    cordon("h", true);
    wait_ms(60000);
    ck_assert(has_pod(SENSOR));
    ck_assert_uint_eq(evictions("a"), 0);
}

static void a_guest_that_would_be_lost_is_not_evicted(void) {
    fake_kube_put_pod(t.api, "ns", "mac", "v", CC_KEY_REFUSES_EVICTION "=true", MOVES);
    fake_kube_put_pod(t.api, "ns", "old", "v", NULL, CC_KEY_VM_NAME "=vm," CC_KEY_MANAGED "=true");
    fake_kube_put_pod(t.api, "ns", "elsewhere", "w", NULL, MOVES);
    start();
    cordon("h", true);
    drop_pod("sys", SENSOR);
    ck_assert_uint_gt(evictions("a"), 0);
    ck_assert_uint_eq(evictions("mac") + evictions("old") + evictions("elsewhere"), 0);
    ck_assert_msg(strstr(t.warning, "2 pod(s)") && strstr(t.warning, "disruptionPolicy: discard"), "%s", t.warning);
}

static void nothing_is_evicted_before_the_virtual_node_is_cordoned(void) {
    start();
    fake_kube_fail(t.api, &(struct fake_kube_fault){.method = "PATCH", .path = "/nodes/v", .status = 500, .count = -1});
    cordon("h", true);
    drop_pod("sys", SENSOR);
    ck_assert_uint_eq(evictions("a"), 0);
    ck_assert(has_pod(GUARD));
}

static void the_guard_stays_for_a_guest_that_the_cache_lacks(void) {
    start();
    fake_kube_hold_watches(t.api, true);
    drop_pod("ns", "a");
    fake_kube_put_pod(t.api, "ns", "b", "v", NULL, MOVES);
    fake_kube_forget_requests(t.api);
    fake_kube_step_watches(t.api, 1);
    wait_ms(5000);
    ck_assert_uint_gt(fake_kube_requests(t.api, "LIST", "spec.nodeName"), 0);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 0);
}

static void an_uninstall_is_not_a_drain(void) {
    start();
    cordon("h", true);
    ck_assert(fake_kube_drop(t.api, "podtemplates", "sys", OP_GUARD_TEMPLATE));
    drop_pod("sys", SENSOR);
    drop_pod("sys", GUARD);
    ck_assert(!has_pod(GUARD));
    ck_assert_msg(strstr(t.warning, "PodTemplate " OP_GUARD_TEMPLATE " is missing"), "%s", t.warning);
    fake_kube_put_text(t.api, "{'apiVersion':'v1','kind':'PodTemplate','metadata':{'namespace':'sys','uid':'t2',"
                              "'name':'cocoon-host-guard'},'template':{'spec':{'containers':[{'name':'guard'}]}}}");
    wait_ms(120000);
    ck_assert(has_pod(GUARD) && has_pod(SENSOR));
    ck_assert_uint_eq(evictions("a"), 0);
}

/* A reboot of a cordoned host ends both pods. The operator is stopped between deleting and creating the sensor. */
static void replacing_a_sensor_is_not_a_drain(void) {
    start();
    cordon("h", true);
    fake_kube_fail(t.api, &(struct fake_kube_fault){.kind = FAKE_KUBE_HANG_AFTER, .method = "DELETE", .path = SENSOR});
    ck_assert(fake_kube_touch(t.api, "pods", "sys", SENSOR, "{'status':{'phase':'Failed'}}"));
    ck_assert(fake_kube_touch(t.api, "pods", "sys", GUARD, "{'status':{'phase':'Failed'}}"));
    wait_ms(10000);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 0);
    wait_ms(25000);
    ck_assert(!has_pod(SENSOR));
    stop();
    start();
    ck_assert(has_pod(SENSOR));
    ck_assert_pstr_ne(fake_kube_text(t.api, "pods", "sys", GUARD, "status/phase"), "Failed");
    ck_assert_uint_eq(evictions("a"), 0);
}

static bool is_exported(const char *sample) {
    struct cc_buf text cc_cleanup(cc_buf_done);
    cc_buf_init(&text, SIZE_MAX / 2);
    cc_metrics_write(t.metrics, &text);
    cc_observed_metrics("operator", t.metrics);
    return cc_text_contains(text.data, sample);
}

/* Expects the same report in the event, the condition and the gauge. */
static void expect_unprotected(const char *reason, const char *cause) {
    const json_t *conditions = cc_json_path(fake_kube_get(t.api, "nodes", "", "h"), "status", "conditions", NULL);
    const json_t *condition = json_array_get(conditions, 0);
    ck_assert_pstr_eq(cc_json_text(condition, "reason"), reason);
    ck_assert_int_eq(is_exported("cocoon_operator_host_unprotected{host=\"h\"} 1\n"), reason != NULL);
    if (!reason)
        return;
    ck_assert_pstr_eq(cc_json_text(condition, "type"), "VMHostUnprotected");
    ck_assert_msg(cc_text_contains(cc_json_text(condition, "message"), cause) && strstr(t.warning, reason) &&
                      strstr(t.warning, cause),
                  "%s", t.warning);
}

static void a_guard_that_does_not_run_is_reported(void) {
    start();
    wait_ms(60000);
    ck_assert_str_eq(t.warning, "");
    expect_unprotected(NULL, NULL);
    wait_ms(120000);
    expect_unprotected("HostGuardNotRunning", "pod sys/" GUARD " is Pending");
    set_guard_phase("Running");
    expect_unprotected(NULL, NULL);
    set_guard_phase("Failed");
    expect_unprotected("HostGuardNotRunning", "is Failed");
    /* The host stays unprotected until the guard's replacement runs, also under a new leader. */
    stop();
    start();
    ck_assert_pstr_eq(fake_kube_text(t.api, "pods", "sys", GUARD, "status/phase"), "Pending");
    expect_unprotected("HostGuardNotRunning", "is Failed");
}

static const struct {
    struct fake_kube_fault fault;
    bool has_guest;
    const char *reason;
} refusals[] = {
    {{.method = "POST", .path = "/sys/pods", .status = 422}, true, "HostGuardNotRunning"},
    {{.method = "POST", .path = "/sys/pods", .status = 403, .skip = 1}, true, "HostGuardNotRunning"},
    {{.method = "POST", .path = "/poddisruptionbudgets", .status = 500}, true, "HostGuardNotRunning"},
    {{.method = "POST", .path = "/sys/pods", .status = 400}, false, "HostGuardNotRunning"},
    {{.method = "POST", .path = "/poddisruptionbudgets", .status = 403}, false, "HostGuardNotRunning"},
    {{.method = "PATCH", .path = "/nodes/v", .status = 403}, true, "ReconcileFailed"},
    {{.method = "POST", .path = "/sys/pods", .status = 503}, true, NULL},
};

static void a_refusal_is_reported_and_soon_retried(void) {
    struct fake_kube_fault fault = refusals[t.row].fault;
    fault.count = -1;
    fault.message = "by policy";
    if (!refusals[t.row].has_guest)
        drop_pod("ns", "a");
    ck_assert(fake_kube_touch(t.api, "nodes", "", "h", "{'spec':{'providerID':'gce://p/z/h'}}"));
    fake_kube_fail(t.api, &fault);
    start();
    if (has_pod(GUARD))
        set_guard_phase("Running");
    wait_ms(3600000);
    expect_unprotected(refusals[t.row].reason, "by policy");
    /* The status is written once for each message. A retry after a refused sensor pod begins with the guard pod
     * again. */
    ck_assert_uint_eq(fake_kube_requests(t.api, "PATCH", "/nodes/h/status"),
                      refusals[t.row].reason ? 1 + fault.skip : 0);
    fake_kube_heal(t.api);
    wait_ms(16000);
    ck_assert_int_eq(has_pod(GUARD) && has_pod(SENSOR), refusals[t.row].has_guest);
    ck_assert_uint_eq(fake_kube_count(t.api, "poddisruptionbudgets"), refusals[t.row].has_guest);
    if (has_pod(GUARD))
        set_guard_phase("Running");
    expect_unprotected(NULL, NULL);
}

static void a_refused_condition_leaves_the_event_and_the_gauge(void) {
    fake_kube_fail(t.api, &(struct fake_kube_fault){.method = "PATCH", .path = "/nodes/h", .status = 403, .count = -1});
    start();
    ck_assert_msg(strstr(t.warning, "h ReconcileFailed"), "%s", t.warning);
    ck_assert(is_exported("cocoon_operator_host_unprotected{host=\"h\"} 1\n"));
    ck_assert(fake_kube_drop(t.api, "nodes", "", "h"));
    wait_ms(16000);
    ck_assert(!is_exported("cocoon_operator_host_unprotected{"));
}

static void the_guests_of_a_silent_node_are_counted(void) {
    static const char *const silent = "{'status':{'conditions':[{'type':'Ready','status':'Unknown'}]}}";
    fake_kube_put_pod(t.api, "ns", "b", "v", NULL, MOVES);
    fake_kube_put_pod(t.api, "ns", "paused", "v", NULL, MOVES "," CC_KEY_LIFECYCLE_STATE "=hibernated");
    start();
    touch_node("v", silent);
    ck_assert(is_exported("cocoon_operator_silent_host_guests{node=\"v\"} 2\n"));
    touch_node("v", "{'status':{'conditions':[{'type':'Ready','status':'True'}]}}");
    ck_assert(!is_exported("cocoon_operator_silent_host_guests{"));
    touch_node("v", "{'metadata':{'annotations':null}}");
    touch_node("v", silent);
    ck_assert(is_exported("cocoon_operator_silent_host_guests{node=\"v\"} 2\n"));
    ck_assert(fake_kube_drop(t.api, "nodes", "", "v"));
    wait_ms(2000);
    ck_assert(!is_exported("cocoon_operator_silent_host_guests{"));
}

static void only_own_annotations_are_removed(void) {
    touch_node("h", "{'metadata':{'annotations':{'karpenter.sh/do-not-disrupt':'true'}}}");
    start();
    ck_assert_pstr_eq(node_text("h", AUTOSCALER), "true");
    drop_pod("ns", "a");
    ck_assert_ptr_null(node_text("h", AUTOSCALER));
    ck_assert_pstr_eq(node_text("h", KARPENTER), "true");
    stop();
    t.has_registry = false;
    start();
    ck_assert_pstr_eq(node_text("h", AUTOSCALER), "true");
}

static void an_unsupported_agent_keeps_its_guard_and_its_guests(void) {
    start();
    touch_node("v", "{'metadata':{'labels':{'" CC_KEY_POOL "':'default'}}}");
    cordon("h", true);
    drop_pod("sys", SENSOR);
    ck_assert(is_cordoned() && has_pod(GUARD));
    ck_assert_uint_eq(evictions("a"), 0);
    ck_assert_ptr_nonnull(strstr(t.warning, "node v has an unsupported agent"));
}

static void a_settled_host_and_other_nodes_cost_no_requests(void) {
    start();
    ck_assert(fake_kube_touch(t.api, "pods", "sys", GUARD, "{'status':{'phase':'Running'}}"));
    fake_kube_forget_requests(t.api);
    fake_kube_put_text(t.api, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'other'}}");
    cordon("other", true);
    fake_kube_put_pod(t.api, "ns", "b", "v", NULL, MOVES);
    wait_ms(180000);
    ck_assert_uint_eq(fake_kube_requests(t.api, NULL, NULL), 0);
}

static void a_host_that_registers_later_is_found(void) {
    ck_assert(fake_kube_drop(t.api, "nodes", "", "h"));
    start();
    ck_assert(!has_pod(GUARD));
    fake_kube_put_text(t.api, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'h'}}");
    wait_ms(61000);
    ck_assert(has_pod(GUARD));
}

static const struct {
    const char *host, *provider_id, *azure_label;
} clouds[] = {
    {"{'spec':{'providerID':'gce://p/z/h'}}", "gce://p/z/h", NULL},
    {"{'spec':{'providerID':'gce://p/z/h'},'metadata':{'labels':{'karpenter.sh/nodepool':'a'}}}", NULL, NULL},
    {"{'spec':{'providerID':'gce://p/z/h'},'metadata':{'annotations':{'cluster.x-k8s.io/machine':'a'}}}", NULL, NULL},
    {"{'spec':{'providerID':'azure:///s/h'}}", NULL, "false"},
    {"{'spec':{'providerID':'aws:///z/i-1'}}", NULL, NULL},
};

static void virtual_nodes_are_marked_for_their_cloud(void) {
    touch_node("h", clouds[t.row].host);
    start();
    ck_assert_pstr_eq(node_text("v", "spec/providerID"), clouds[t.row].provider_id);
    ck_assert_pstr_eq(node_text("v", AUTOSCALER), clouds[t.row].provider_id ? "true" : NULL);
    ck_assert_pstr_eq(node_text("v", "metadata/labels/kubernetes.azure.com~1managed"), clouds[t.row].azure_label);
}

static const char *const removals[] = {
    "{'spec':{'taints':[{'key':'karpenter.sh/disrupted','effect':'NoSchedule'}]}}",
    "{'spec':{'taints':[{'key':'karpenter.sh/disruption','value':'disrupting','effect':'NoSchedule'}]}}",
    "{'spec':{'taints':[{'key':'ToBeDeletedByClusterAutoscaler','effect':'NoSchedule'}]}}",
    "{'metadata':{'finalizers':['karpenter.sh/termination'],'deletionTimestamp':'2026-08-30T12:00:00Z'}}",
};

static void a_removal_moves_guests_only_with_a_registry(void) {
    t.has_registry = t.row % 2 == 0;
    start();
    touch_node("h", removals[t.row / 2]);
    ck_assert(is_cordoned());
    ck_assert_uint_eq(evictions("a"), 0);
    drop_pod("sys", SENSOR);
    ck_assert(has_pod(GUARD));
    ck_assert_int_eq(evictions("a") > 0, t.has_registry);
    ck_assert_int_eq(strstr(t.warning, "without a registry") == NULL, t.has_registry);
}

static void a_virtual_node_is_kept_while_its_host_is_up(void) {
    static const char *const kept = "metadata/annotations/cocoonstack.io~1kept-for-host";
    static const char *const changes[][3] = {
        {"h", "{'status':{'conditions':[{'type':'Ready','status':'Unknown'}]}}",
         "{'status':{'conditions':[{'type':'Ready','status':'True'}]}}"},
        {"h", "{'spec':{'taints':[{'key':'node.kubernetes.io/out-of-service'}]}}", "{'spec':{'taints':null}}"},
    };
    start();
    for (size_t i = 0; i < CC_ARRAY_LENGTH(changes); i++) {
        touch_node(changes[i][0], changes[i][1]);
        ck_assert_ptr_null(node_text("v", kept));
        touch_node(changes[i][0], changes[i][2]);
        ck_assert_pstr_eq(node_text("v", kept), "h");
    }
    ck_assert(fake_kube_drop(t.api, "nodes", "", "h"));
    wait_ms(2000);
    ck_assert_ptr_null(node_text("v", kept));
}

static void a_host_that_is_out_of_service_takes_no_guests(void) {
    start();
    touch_node("h", "{'spec':{'taints':[{'key':'node.kubernetes.io/out-of-service'}]}}");
    ck_assert(is_cordoned());
    drop_pod("sys", SENSOR);
    ck_assert_uint_eq(evictions("a"), 0);
    touch_node("h", "{'spec':{'taints':null}}");
    ck_assert(!is_cordoned());
}

static void request_eviction(const char *pod, const char *reason) {
    char *patch cc_cleanup(cc_free_p) =
        cc_xasprintf("{'status':{'conditions':[{'type':'VMEvictionRequested','status':'%s','reason':'%s'}]}}",
                     *reason ? "True" : "False", reason);
    ck_assert(fake_kube_touch(t.api, "pods", "ns", pod, patch));
    wait_ms(10000);
}

static void report_memory(const char *node, const char *ready, const char *pressure) {
    char *patch cc_cleanup(cc_free_p) = cc_xasprintf(
        "{'status':{'conditions':[{'type':'Ready','status':'%s'},{'type':'MemoryPressure','status':'%s'}]}}", ready,
        pressure);
    touch_node(node, patch);
    wait_ms(10000);
}

/* Whether the operator has tried that. */
static bool is_deleted(const char *pod) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("/api/v1/namespaces/ns/pods/%s", pod);
    return fake_kube_requests(t.api, "DELETE", path) > 0;
}

static void only_the_pods_own_node_can_have_it_evicted(void) {
    start();
    fake_kube_put_pod(t.api, "ns", "b", "v", NULL, MOVES);
    request_eviction("a", "WithinRequest");
    report_memory("h", "True", "True");
    report_memory("v", "True", "False");
    report_memory("v", "Unknown", "True");
    ck_assert_uint_eq(evictions("a"), 0);
    respond_to_evictions(429);
    report_memory("v", "True", "True");
    ck_assert_uint_gt(evictions("a"), 1);
    ck_assert_msg(cc_text_starts_with(t.warning, "a EvictionBlocked: "), "%s", t.warning);
    request_eviction("a", "");
    size_t before = evictions("a");
    wait_ms(60000);
    ck_assert_uint_eq(evictions("a"), before);
    ck_assert_uint_eq(evictions("b"), 0);
}

static void only_a_guest_above_its_request_is_discarded_for_memory(void) {
    fake_kube_put_pod(t.api, "ns", "b", "v", NULL,
                      CC_KEY_VM_NAME "=b," CC_KEY_MANAGED "=true," CC_KEY_DISRUPTION_POLICY "=discard");
    fake_kube_put_pod(t.api, "ns", "bare", "v", NULL, CC_KEY_VM_NAME "=bare," CC_KEY_MANAGED "=true");
    start();
    report_memory("v", "True", "True");
    request_eviction("b", "WithinRequest");
    request_eviction("bare", "AboveRequest");
    ck_assert_uint_eq(evictions("b"), 0);
    ck_assert(!is_deleted("b"));
    request_eviction("b", "AboveRequest");
    ck_assert(is_deleted("b"));
    ck_assert_uint_eq(evictions("bare"), 0);
    ck_assert(!is_deleted("bare"));
}

static void a_budget_is_overridden_only_on_the_short_node(void) {
    start();
    respond_to_evictions(429);
    request_eviction("a", "AboveRequest");
    report_memory("h", "True", "True");
    report_memory("v", "Unknown", "True");
    ck_assert(!is_deleted("a"));
    report_memory("v", "True", "True");
    ck_assert(is_deleted("a"));
}

static void a_pod_is_deleted_only_after_its_mark_and_then_in_any_case(void) {
    start();
    fake_kube_fail(t.api, &(struct fake_kube_fault){.path = "/pods/a/status", .status = 500, .count = -1});
    report_memory("v", "True", "True");
    request_eviction("a", "AboveRequest");
    ck_assert(!is_deleted("a"));
    fake_kube_heal(t.api);
    fake_kube_fail(t.api, &(struct fake_kube_fault){.method = "DELETE", .path = "/pods/a", .status = 500, .count = -1});
    wait_ms(10000);
    ck_assert(is_deleted("a"));
    stop();
    fake_kube_heal(t.api);
    report_memory("v", "True", "False");
    size_t failed = fake_kube_requests(t.api, "DELETE", "/namespaces/ns/pods/a");
    start();
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/namespaces/ns/pods/a"), failed + 1);
}

static void (*const stories[])(void) = {
    only_the_pods_own_node_can_have_it_evicted,
    only_a_guest_above_its_request_is_discarded_for_memory,
    a_budget_is_overridden_only_on_the_short_node,
    a_pod_is_deleted_only_after_its_mark_and_then_in_any_case,
    a_host_that_is_out_of_service_takes_no_guests,
    a_virtual_node_is_kept_while_its_host_is_up,
    a_cordon_is_passed_on_and_moves_nothing,
    a_drain_evicts_and_waits,
    a_drain_waits_for_a_pending_check,
    a_host_with_an_only_copy_is_kept,
    a_host_that_returns_is_kept_until_its_agent_runs,
    an_uncordon_ends_a_drain,
    a_guest_that_would_be_lost_is_not_evicted,
    nothing_is_evicted_before_the_virtual_node_is_cordoned,
    the_guard_stays_for_a_guest_that_the_cache_lacks,
    an_uninstall_is_not_a_drain,
    replacing_a_sensor_is_not_a_drain,
    a_guard_that_does_not_run_is_reported,
    a_refused_condition_leaves_the_event_and_the_gauge,
    the_guests_of_a_silent_node_are_counted,
    only_own_annotations_are_removed,
    an_unsupported_agent_keeps_its_guard_and_its_guests,
    a_settled_host_and_other_nodes_cost_no_requests,
    a_host_that_registers_later_is_found,
};

static void play(void *arg) {
    void (**story)(void) = arg;
    begin();
    (*story)();
    stop();
    cc_event_recorder_free(t.events);
    fake_kube_free(t.api);
}

static void run_story(void (*story)(void), int row) {
    memset(&t, 0, sizeof t);
    cc_log_set_level(CC_LOG_ERROR);
    t.row = row;
    t.loop = cc_test_loop_virtual();
    cc_test_run_on(t.loop, play, &story);
    cc_loop_free(t.loop);
}

START_TEST(hosts__stories) {
    run_story(stories[_i], 0);
}
END_TEST

START_TEST(hosts__refusals) {
    run_story(a_refusal_is_reported_and_soon_retried, _i);
}
END_TEST

START_TEST(hosts__removals) {
    run_story(a_removal_moves_guests_only_with_a_registry, _i);
}
END_TEST

START_TEST(hosts__clouds) {
    run_story(virtual_nodes_are_marked_for_their_cloud, _i);
}
END_TEST

START_TEST(hosts__long_names_give_valid_and_distinct_pods) {
    struct cc_arena arena = {0};
    const char *a = op_guard_name(OP_ROLE_SENSOR, "ip-10-120-130-140-1234567890123.eu-central-1.compute.a", &arena);
    const char *b = op_guard_name(OP_ROLE_SENSOR, "ip-10-120-130-140-1234567890123.eu-central-1.compute.b", &arena);
    ck_assert_str_ne(a, b);
    ck_assert_msg(cc_name_is_label_value(a) && cc_name_is_dns1123_subdomain(a), "%s", a);
    cc_arena_done(&arena);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_loop_test(tests, hosts__stories, 0, (int)CC_ARRAY_LENGTH(stories));
    tcase_add_loop_test(tests, hosts__refusals, 0, (int)CC_ARRAY_LENGTH(refusals));
    tcase_add_loop_test(tests, hosts__clouds, 0, (int)CC_ARRAY_LENGTH(clouds));
    tcase_add_loop_test(tests, hosts__removals, 0, 2 * (int)CC_ARRAY_LENGTH(removals));
    tcase_add_test(tests, hosts__long_names_give_valid_and_distinct_pods);
    return cc_test_main("hosts", tests);
}

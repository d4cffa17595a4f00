/* What an administrator reads on the virtual Node "v" of the silent host "h". The simulator checks the failovers. */
#include <check.h>

#include "api/node.h"
#include "base/json.h"
#include "base/text.h"
#include "fleet/lost_hosts.h"
#include "fleet/unused_node.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/observed.h"
#include "support/runner.h"

#define READY(status)                                                                                                  \
    "'status':{'conditions':[{'type':'Ready','status':'" status "','lastTransitionTime':'2026-01-01T00:00:00Z'}]}"
#define TAINTED "{'spec':{'taints':[{'key':'node.kubernetes.io/out-of-service','effect':'NoExecute'}]}}"
#define NOTICED_MS 60000

static struct {
    struct fake_kube *api;
    struct cc_arena arena;
    struct op_lost_hosts *controller;
    const char *warning;
} t;

static void wait_ms(int64_t ms) {
    ck_assert_int_eq(cc_sleep_ms(ms, NULL), 0);
}

static void on_event(void *ctx CC_UNUSED, const struct cc_event_object *object, enum cc_event_type type,
                     const char *reason, const char *message) {
    cc_observed_event("operator", type, reason);
    ck_assert_str_eq(object->name, "v");
    t.warning = cc_arena_printf(&t.arena, "%s: %s", reason, message);
}

static void expect_warning(const char *reason, const char *text) {
    ck_assert_msg(cc_text_starts_with(t.warning, reason) && cc_text_contains(t.warning, text), "%s", t.warning);
}

static void taint_counts_for_one_outage(void) {
    wait_ms(OP_TAINT_STALE_MS + NOTICED_MS);
    ck_assert_str_eq(t.warning, "");
    ck_assert(fake_kube_touch(t.api, "nodes", "", "h", TAINTED));
    wait_ms(NOTICED_MS);
    expect_warning(OP_EVENT_HOST_LOST, "Node h is out of service");
    ck_assert(fake_kube_touch(t.api, "nodes", "", "h", "{" READY("True") "}"));
    wait_ms(NOTICED_MS);
    expect_warning(OP_EVENT_STALE_TAINT, "kubectl taint node h node.kubernetes.io/out-of-service-");
}

static void put_guest(void) {
    fake_kube_put_text(t.api, "{'apiVersion':'v1','kind':'Pod','metadata':{'namespace':'ns','name':'a-0',"
                              "'annotations':{'vm.cocoonstack.io/name':'vm'}},'spec':{'nodeName':'v'}}");
}

static void expect_mark(const char *outage) {
    wait_ms(NOTICED_MS);
    ck_assert_pstr_eq(
        cc_json_text(cc_json_path(fake_kube_get(t.api, "nodes", "", "v"), "metadata", "annotations", NULL),
                     OP_KEY_UNUSED),
        outage);
}

static void only_an_empty_silent_node_without_a_host_is_marked_unused(void) {
    expect_mark(NULL);
    put_guest();
    ck_assert(fake_kube_touch(t.api, "nodes", "", "v", "{'metadata':{'annotations':{'" CC_KEY_HOST_NODE "':null}}}"));
    expect_mark(NULL);
    ck_assert(fake_kube_drop(t.api, "pods", "ns", "a-0"));
    wait_ms(OP_NODE_REMOVAL_MS);
    expect_mark("2026-01-01T00:00:00Z");
    ck_assert(fake_kube_touch(t.api, "nodes", "", "v", "{" READY("True") "}"));
    expect_mark(NULL);
}

static void node_stays_while_it_has_guests(void) {
    put_guest();
    ck_assert(fake_kube_drop(t.api, "nodes", "", "h"));
    wait_ms(OP_NODE_REMOVAL_MS + NOTICED_MS);
    expect_warning(OP_EVENT_HOST_NODE_MISSING, "it has guests");
    ck_assert_ptr_nonnull(fake_kube_get(t.api, "nodes", "", "v"));
    ck_assert(fake_kube_drop(t.api, "pods", "ns", "a-0"));
    wait_ms(NOTICED_MS);
    ck_assert_ptr_null(fake_kube_get(t.api, "nodes", "", "v"));
}

static void refused_failover_is_reported(void) {
    fake_kube_fail(t.api,
                   &(struct fake_kube_fault){
                       .method = "PATCH", .path = "/nodes/v", .status = 422, .message = "by policy", .count = -1});
    ck_assert(fake_kube_touch(t.api, "nodes", "", "h", TAINTED));
    wait_ms(NOTICED_MS);
    expect_warning("ReconcileFailed", "by policy");
}

static void (*const stories[])(void) = {refused_failover_is_reported, taint_counts_for_one_outage,
                                        node_stays_while_it_has_guests,
                                        only_an_empty_silent_node_without_a_host_is_marked_unused};

static void run(void *arg CC_UNUSED) {
    op_lost_hosts_run(t.controller, &(struct cc_err){0});
}

static void play(void *index) {
    struct cc_loop *loop = cc_loop_current();
    t.api = fake_kube_new(loop);
    t.warning = "";
    struct cc_kube kube = {.transport = fake_kube_transport(t.api)};
    const struct cc_cache_options nodes = {.kube = &kube, .selection = {.resource = &cc_node_resource}};
    const struct op_lost_hosts_options options = {.kube = &kube,
                                                  .virtual_nodes = cc_cache_new(loop, &nodes),
                                                  .hosts = cc_cache_new(loop, &nodes),
                                                  .events = cc_event_recorder_new(loop, &kube, "test", ""),
                                                  .has_registry = true};

    cc_event_recorder_set_tap(options.events, on_event, NULL);
    fake_kube_put_text(t.api, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'h'}," READY("Unknown") "}");
    fake_kube_put_text(t.api, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'v',"
                              "'labels':{'cocoonstack.io/pool':'default'},"
                              "'annotations':{'" CC_KEY_HOST_NODE "':'h'}}," READY("Unknown") "}");
    t.controller = op_lost_hosts_new(loop, &options);
    cc_cache_start(options.virtual_nodes);
    cc_cache_start(options.hosts);
    ck_assert_int_eq(cc_cache_wait_synced(options.virtual_nodes, NULL), 0);
    ck_assert_int_eq(cc_cache_wait_synced(options.hosts, NULL), 0);
    struct cc_fiber *fiber = cc_fiber_start(loop, "lost hosts", run, NULL);

    stories[*(int *)index]();
    cc_fiber_join_p(&fiber);
    cc_cache_free(options.virtual_nodes);
    cc_cache_free(options.hosts);
    op_lost_hosts_free(t.controller);
    cc_event_recorder_free(options.events);
    fake_kube_free(t.api);
    cc_arena_done(&t.arena);
}

START_TEST(lost_hosts__stories) {
    struct cc_loop *loop = cc_test_loop_virtual();

    cc_test_run_on(loop, play, &(int){_i});
    cc_loop_free(loop);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_loop_test(tests, lost_hosts__stories, 0, (int)CC_ARRAY_LENGTH(stories));
    return cc_test_main("lost hosts", tests);
}

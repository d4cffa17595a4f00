/* The fleet controller's Warnings when its writes are refused. test/integration/test_host_setup.py has its jobs. */
#include <check.h>

#include "aio/fiber.h"
#include "api/node.h"
#include "base/text.h"
#include "fleet/fleet.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/runner.h"

static const struct {
    const char *path, *warning;
} refusals[] = {
    {"/nodes/v", "Node v ReconcileFailed"},
    {"/secrets/", "Secret " CC_HOST_TABLE_NAME " ReconcileFailed"},
};

static char warning[1200];

static void on_event(void *ctx CC_UNUSED, const struct cc_event_object *object, enum cc_event_type type CC_UNUSED,
                     const char *reason, const char *message) {
    snprintf(warning, sizeof warning, "%s %s %s: %s", object->resource->kind, object->name, reason, message);
}

static void run(void *fleet) {
    op_fleet_run(fleet, &(struct cc_err){0});
}

static void play(void *index) {
    struct cc_loop *loop = cc_loop_current();
    struct fake_kube *api = fake_kube_new(loop);
    struct cc_kube kube = {.transport = fake_kube_transport(api)};
    const struct cc_cache_options nodes = {.kube = &kube, .selection = {.resource = &cc_node_resource}};
    const struct cc_cache_options pods = {.kube = &kube, .selection = {.resource = &cc_pod_resource, .namespace = ""}};
    const struct op_fleet_options options = {.kube = &kube,
                                             .pods = cc_cache_new(loop, &pods),
                                             .virtual_nodes = cc_cache_new(loop, &nodes),
                                             .events = cc_event_recorder_new(loop, &kube, "test", ""),
                                             .node_namespace = "agents",
                                             .guest_range = "10.92.0.0/14"};
    const char *path = refusals[*(int *)index].path;

    cc_event_recorder_set_tap(options.events, on_event, NULL);
    fake_kube_add_resource(api, "v1", "Secret", "secrets", true);
    fake_kube_put_text(api, "{'apiVersion':'v1','kind':'Secret',"
                            "'metadata':{'namespace':'agents','name':'" CC_HOST_TABLE_NAME "'}}");
    fake_kube_put_text(api,
                       "{'apiVersion':'v1','kind':'Node','metadata':{'name':'v','labels':{'type':'virtual-kubelet'}},"
                       "'status':{'conditions':[{'type':'VMHostReady','status':'False'}]}}");
    fake_kube_fail(api, &(struct fake_kube_fault){
                            .method = "PATCH", .path = path, .status = 403, .message = "by policy", .count = -1});
    struct op_fleet *fleet = op_fleet_new(loop, &options);

    cc_cache_start(options.virtual_nodes);
    struct cc_fiber *fiber = cc_fiber_start(loop, "fleet", run, fleet);

    ck_assert_int_eq(cc_sleep_ms(3600000, NULL), 0);
    ck_assert_msg(cc_text_starts_with(warning, refusals[*(int *)index].warning) &&
                      cc_text_contains(warning, "by policy"),
                  "%s", warning);
    fake_kube_forget_requests(api);
    ck_assert_int_eq(cc_sleep_ms(31000, NULL), 0);
    ck_assert_uint_gt(fake_kube_requests(api, "PATCH", path), 0);
    cc_fiber_join_p(&fiber);
    cc_cache_free(options.virtual_nodes);
    cc_cache_free(options.pods);
    op_fleet_free(fleet);
    cc_event_recorder_free(options.events);
    fake_kube_free(api);
}

START_TEST(fleet__a_refusal_is_reported_and_soon_retried) {
    cc_test_run_virtual(play, &(int){_i});
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_loop_test(tests, fleet__a_refusal_is_reported_and_soon_retried, 0, (int)CC_ARRAY_LENGTH(refusals));
    return cc_test_main("fleet", tests);
}

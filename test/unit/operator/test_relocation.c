/* The waits of a move off a VM host, on virtual time. test/integration/test_relocation.py has the real scheduler. */
#include "fleet/relocation.h"

#include <check.h>

#include "aio/fiber.h"
#include "api/node.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/runner.h"

#define HOUR_MS (INT64_C(3600) * 1000)
#define LABELS "'labels':{'app.kubernetes.io/name':'cocoon-operator','pod-template-hash':'h'}"
#define READY "'status':{'conditions':[{'type':'Ready','status':'True'}]}"

static struct fake_kube *new_cluster(struct cc_loop *loop) {
    struct fake_kube *api = fake_kube_new(loop);

    fake_kube_add_resource(api, "apps/v1", "ReplicaSet", "replicasets", true);
    fake_kube_put_text(api,
                       "{'apiVersion':'v1','kind':'Node','metadata':{'name':'host','labels':{'vm':'y'}}," READY "}");
    fake_kube_put_text(api, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'plain'}," READY "}");
    fake_kube_put_text(api,
                       "{'apiVersion':'apps/v1','kind':'ReplicaSet','metadata':{'namespace':'s','name':'op-h'," LABELS
                       "},'spec':{'replicas':1,'template':{'metadata':{" LABELS
                       "},'spec':{'containers':[{'name':'c','image':'x'}]}}}}");
    fake_kube_put_text(api, "{'apiVersion':'v1','kind':'Pod','metadata':{'namespace':'s','name':'old'," LABELS
                            "},'spec':{'nodeName':'host'}," READY "}");
    return api;
}

CC_YIELDS static void run_for(struct fake_kube *api, int64_t ms) {
    const struct cc_kube kube = {.transport = fake_kube_transport(api)};
    struct cc_cache *none = cc_cache_new(
        cc_loop_current(), &(struct cc_cache_options){&kube, .selection = {&cc_node_resource, .namespace = ""}});
    const struct op_relocation_options options = {&kube, none, none, .namespace = "s", .host_labels = "vm=y"};

    {
        CC_DEADLINE_MS(ms);
        ck_assert_int_eq(op_relocation_run(&options, &(struct cc_err){0}), CC_TIMEOUT);
    }
    cc_cache_free(none);
}

CC_YIELDS static void never_ready(void *arg CC_UNUSED) {
    struct fake_kube *api = new_cluster(cc_loop_current());

    /* Each successor has 5 minutes, and the waits between them are 2, 4, 8, 16, 32 and then 64 minutes. */
    run_for(api, 4 * HOUR_MS + 600000);
    ck_assert_uint_eq(fake_kube_requests(api, "POST", "/pods"), 8);
    ck_assert_uint_eq(fake_kube_requests(api, "DELETE", "/pods/op-h-"), 8);
    ck_assert_uint_eq(fake_kube_requests(api, "PATCH", "/pods"), 0);
    ck_assert_uint_eq(fake_kube_count(api, "pods"), 1);
    ck_assert_ptr_nonnull(fake_kube_get(api, "pods", "s", "old"));
    fake_kube_free(api);
}

START_TEST(relocation__a_successor_that_never_starts_is_retried_rarely) {
    cc_test_run_virtual(never_ready, NULL);
}
END_TEST

static const char *const unsteady[][3] = {
    {"replicasets", "op-h", "{'spec':{'replicas':2}}"},
    {"pods", "old", "{'status':{'conditions':[]}}"},
    {"replicasets", "op-next", "{'spec':{'replicas':1}}"},
};

CC_YIELDS static void waits_until_steady(void *arg) {
    const char *const *change = unsteady[*(const int *)arg];
    struct fake_kube *api = new_cluster(cc_loop_current());

    fake_kube_put_text(api, "{'apiVersion':'apps/v1','kind':'ReplicaSet','metadata':{'namespace':'s','name':'op-next',"
                            "'labels':{'app.kubernetes.io/name':'cocoon-operator'}},'spec':{'replicas':0}}");
    ck_assert(fake_kube_touch(api, change[0], "s", change[1], change[2]));
    run_for(api, HOUR_MS);
    ck_assert_uint_eq(fake_kube_requests(api, "POST", "/pods"), 0);
    fake_kube_free(api);
}

START_TEST(relocation__waits_for_a_rollout_and_for_all_replicas) {
    cc_test_run_virtual(waits_until_steady, &_i);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_test(tests, relocation__a_successor_that_never_starts_is_retried_rarely);
    tcase_add_loop_test(tests, relocation__waits_for_a_rollout_and_for_all_replicas, 0, (int)CC_ARRAY_LENGTH(unsteady));
    return cc_test_main("relocation", tests);
}

/* What stands between the request for a wake and Ready, in requests and virtual time. */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "meta/keys.h"
#include "provider/publish/refresh.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define POD "demo-0"

static void hibernate(struct provider_bench *bench) {
    fake_host_set_can_hibernate(bench->host, true);
    provider_bench_make(bench, POD, RUN_POD "," CC_KEY_EPOCH "=7");
    provider_bench_sleep(2000);
    ck_assert_int_eq(provider_bench_change(bench, POD, CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_sleep(2000);
    ck_assert_str_eq(provider_bench_state(bench, POD), "hibernated");
}

static void wake(struct provider_bench *bench, int64_t wait_ms) {
    fake_kube_forget_requests(bench->server);
    cc_memory_registry_forget_calls(bench->store);
    ck_assert_int_eq(provider_bench_change(bench, POD, CC_KEY_HIBERNATE, NULL), 0);
    provider_bench_sleep(wait_ms);
}

static void expect_ready(struct provider_bench *bench) {
    ck_assert_str_eq(provider_bench_condition(bench, POD, "Ready"), "True");
}

/* `creating`, the status with the VM's id, `ready`. */
static void takes_three_writes_and_one_manifest(struct provider_bench *bench) {
    hibernate(bench);
    fake_host_set_latency(bench->host, "vm clone", 100);
    fake_host_set_latency(bench->host, "guest agent", 20);
    wake(bench, 3000);
    expect_ready(bench);
    ck_assert_uint_eq(fake_kube_requests(bench->server, NULL, "/pods/"), 3);
    ck_assert_int_eq(cc_memory_registry_calls(bench->store, CC_REGISTRY_OP_COUNT), 1);
}

static void slow_wake_shows_in_the_status(struct provider_bench *bench) {
    hibernate(bench);
    fake_host_set_latency(bench->host, "vm clone", 1500);
    fake_host_set_latency(bench->host, "guest agent", 1500);
    wake(bench, 4000);
    expect_ready(bench);
    ck_assert_int_ge(provider_bench_patch_position(bench, true, "ContainerCreating"), 0);
    ck_assert_uint_eq(fake_kube_requests(bench->server, "PATCH", "/status"), 3);
}

static void unseen_id_is_cleared_before_the_clone(struct provider_bench *bench) {
    hibernate(bench);
    provider_bench_annotate(bench, POD, CC_KEY_HIBERNATE);
    const struct cc_pod *delivered = provider_bench_pod(bench, POD);

    provider_bench_annotate(bench, POD, CC_KEY_VM_ID "=OLD");
    provider_bench_break_registry(bench, CC_REGISTRY_GET_MANIFEST, -1);
    vk_provider_observe(bench->provider, delivered);
    cc_ignore(vk_provider_update(bench->provider, delivered, NULL), "the registry is down");
    ck_assert(!fake_host_has_vm(bench->host, N));
    ck_assert_str_eq(provider_bench_annotation(bench, POD, CC_KEY_VM_ID), "");
    cc_pod_unref(delivered);
}

static void other_manifest_is_pulled(struct provider_bench *bench) {
    hibernate(bench);
    provider_bench_publish(bench, N, "hibernate", 99, NULL, NULL, false);
    wake(bench, 1000);
    ck_assert(provider_bench_has_event(bench, "cloned from registry"));
}

static void other_local_copy_is_verified(struct provider_bench *bench) {
    hibernate(bench);
    provider_bench_drop_local(bench, N);
    provider_bench_publish(bench, N, "other", 99, NULL, NULL, true);
    wake(bench, 1000);
    ck_assert_int_gt(cc_memory_registry_calls(bench->store, CC_REGISTRY_GET_BLOB), 0);
}

static void probe_follows_the_setup_at_once(struct provider_bench *bench) {
    hibernate(bench);
    fake_host_set_latency(bench->host, "guest agent", 20);
    fake_host_fail_nth(bench->host, "ping", 1, (struct fake_fault){.kind = FAKE_FAIL});
    wake(bench, 21);
    expect_ready(bench);
}

static void new_pod_takes_three_writes(struct provider_bench *bench) {
    fake_host_set_latency(bench->host, "vm run", 100);
    provider_bench_make(bench, POD, RUN_POD);
    provider_bench_sleep(3000);
    expect_ready(bench);
    ck_assert_str_eq(provider_bench_annotation(bench, POD, CC_KEY_VM_ID), fake_host_vm_id(bench->host, N));
    ck_assert_uint_eq(fake_kube_requests(bench->server, "PATCH", "/pods/"), 3);
}

static void id_is_written_before_a_hibernate(struct provider_bench *bench) {
    hibernate(bench);
    fake_host_set_latency(bench->host, "guest agent", 5000);
    wake(bench, 100);
    ck_assert_str_eq(provider_bench_annotation(bench, POD, CC_KEY_VM_ID), "");
    ck_assert_int_eq(provider_bench_change(bench, POD, CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_sleep(100);
    int id = provider_bench_patch_position(bench, false, CC_KEY_VM_ID "\":\"");

    ck_assert_int_ge(id, 0);
    ck_assert_int_lt(id, provider_bench_patch_position(bench, false, "hibernating"));
}

static void guest_survives_a_crash_before_its_id_is_written(struct provider_bench *bench) {
    hibernate(bench);
    fake_host_set_latency(bench->host, "guest agent", 500);
    wake(bench, 100);
    char *id cc_cleanup(cc_free_p) = cc_xstrdup(fake_host_vm_id(bench->host, N));

    provider_bench_stop(bench);
    ck_assert_str_eq(provider_bench_annotation(bench, POD, CC_KEY_VM_ID), "");
    ck_assert_int_eq(provider_bench_start(bench, &(struct cc_err){0}), 0);
    provider_bench_sleep(10000);
    expect_ready(bench);
    ck_assert_str_eq(provider_bench_annotation(bench, POD, CC_KEY_VM_ID), id);
    ck_assert_str_eq(fake_host_vm_id(bench->host, N), id);
}

static void setup_does_not_wait_for_a_probe(struct provider_bench *bench) {
    fake_host_set_static_nics(bench->host, true);
    fake_host_require_setup(bench->host, true);
    hibernate(bench);
    size_t pings = fake_host_calls(bench->host, "ping");

    fake_host_set_latency(bench->host, "vm exec", 200);
    wake(bench, 100);
    ck_assert(fake_host_vm_lacks_setup(bench->host, N));
    ck_assert_uint_eq(fake_host_calls(bench->host, "ping"), pings);
    provider_bench_sleep(101);
    expect_ready(bench);
}

static void deliver(struct provider_bench *bench, const struct cc_pod *take_pod) {
    fake_kube_forget_requests(bench->server);
    vk_provider_observe(bench->provider, take_pod);
    vk_provider_recheck_status(bench->provider, take_pod);
    cc_pod_unref(take_pod);
    provider_bench_sleep(6000); /* past the pause between two rechecks */
}

static void lagging_watch_causes_no_write(struct provider_bench *bench) {
    hibernate(bench);
    provider_bench_sleep(VK_DRIFT_FIRST_MS);
    provider_bench_annotate(bench, POD, CC_KEY_HIBERNATE);
    const struct cc_pod *old = provider_bench_pod(bench, POD);

    wake(bench, 100);
    deliver(bench, old);
    ck_assert_uint_eq(fake_kube_requests(bench->server, "PATCH", "/pods/"), 0);
    ck_assert(fake_kube_touch(bench->server, "pods", "ns", POD, "{'status':{'conditions':null}}"));
    deliver(bench, provider_bench_pod(bench, POD));
    expect_ready(bench);
}

static void status_is_repaired_after_a_restore_of_etcd(struct provider_bench *bench) {
    hibernate(bench);
    provider_bench_annotate(bench, POD, CC_KEY_HIBERNATE);
    struct fake_kube_backup *backup = fake_kube_backup(bench->server);

    wake(bench, 100);
    fake_kube_restore(bench->server, backup, -1);
    deliver(bench, provider_bench_pod(bench, POD));
    provider_bench_sleep(VK_DRIFT_PASS_MS);
    expect_ready(bench);
}

static void (*const cases[])(struct provider_bench *bench) = {
    takes_three_writes_and_one_manifest,
    slow_wake_shows_in_the_status,
    unseen_id_is_cleared_before_the_clone,
    other_manifest_is_pulled,
    other_local_copy_is_verified,
    probe_follows_the_setup_at_once,
    lagging_watch_causes_no_write,
    status_is_repaired_after_a_restore_of_etcd,
    new_pod_takes_three_writes,
    id_is_written_before_a_hibernate,
    guest_survives_a_crash_before_its_id_is_written,
    setup_does_not_wait_for_a_probe,
};

START_TEST(wake_cost__holds) {
    provider_bench_run(NULL, cases[_i]);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("wake cost");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, wake_cost__holds, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("provider wake cost", tcase);
}

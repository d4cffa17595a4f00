/* Goal: a node changes a :hibernate tag only for the pod that has the name now (decision 41).
 * Method: the tag holds the sleep of a successor; the pod of the old node is gone, replaced, or cannot be asked for. */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "provider/ops/tag.h"
#include "provider/publish/patch.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

static const char *tagged(struct provider_bench *bench) {
    return cc_memory_registry_tag(bench->store, N, "hibernate");
}

static void make(struct provider_bench *bench) {
    provider_bench_make(bench, "demo-0", RUN_POD);
    provider_bench_sleep(2000);
}

static void refuse_reads(struct provider_bench *bench, int count) {
    fake_kube_fail(
        bench->server,
        &(struct fake_kube_fault){
            .kind = FAKE_KUBE_STATUS, .status = 403, .method = "GET", .path = "/pods/demo-0", .count = count});
}

static void expect_tag_untouched(struct provider_bench *bench, int code) {
    struct vk_entry *entry = vk_entry_find(bench->provider, "ns", "demo-0");
    const struct cc_pod *pod = cc_pod_ref(entry->pod);
    struct vk_op op = {.provider = bench->provider, .entry = entry, .pod = pod};
    struct cc_err err = {0};

    cc_vm_spec_parse(&pod->base.meta.annotations, &op.spec);
    provider_bench_publish(bench, N, "hibernate", 99, NULL, NULL, false);
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = N, .memory = 1});
    char *before cc_cleanup(cc_free_p) = cc_xstrdup(tagged(bench));

    ck_assert_int_eq(vk_tag_push(&op, &err), code);
    ck_assert_pstr_eq(tagged(bench), before);
    ck_assert_int_eq(vk_tag_drop(&op, &err), code);
    ck_assert_pstr_eq(tagged(bench), before);
    cc_arena_done(&op.arena);
    cc_pod_unref(pod);
}

static void pod_is_gone(struct provider_bench *bench) {
    make(bench);
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    expect_tag_untouched(bench, CC_CONFLICT);
}

static void pod_is_replaced(struct provider_bench *bench) {
    make(bench);
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n2", NULL, RUN_POD);
    expect_tag_untouched(bench, CC_CONFLICT);
}

static void pod_is_unknown(struct provider_bench *bench) {
    make(bench);
    refuse_reads(bench, -1);
    expect_tag_untouched(bench, CC_DENIED);
}

static void short_outage_costs_no_push(struct provider_bench *bench) {
    make(bench);
    refuse_reads(bench, VK_WRITE_ATTEMPTS - 1);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
}

static void guest_runs_on_through_a_long_outage(struct provider_bench *bench) {
    make(bench);
    refuse_reads(bench, -1);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    ck_assert(provider_bench_has_event(bench, "confirm that pod ns/demo-0 is still there"));
    ck_assert(fake_host_has_vm(bench->host, N));
    ck_assert_ptr_null(tagged(bench));
    fake_kube_heal(bench->server);
    provider_bench_sleep(20000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
}

static void (*const cases[])(struct provider_bench *bench) = {
    pod_is_gone, pod_is_replaced, pod_is_unknown, short_outage_costs_no_push, guest_runs_on_through_a_long_outage};

START_TEST(tag_fence__holds) {
    provider_bench_run(NULL, cases[_i]);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("tag fence");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, tag_fence__holds, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("provider tag fence", tcase);
}

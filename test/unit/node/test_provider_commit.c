/* A node commits a snapshot on its pod before it removes the VM, and resumes from what was committed. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "meta/epoch.h"
#include "meta/keys.h"
#include "support/node/provider_bench.h"

static const char *tagged(struct provider_bench *bench) {
    return cc_memory_registry_tag(bench->store, N, "hibernate");
}

static void make(struct provider_bench *bench) {
    fake_host_set_can_hibernate(bench->host, true);
    provider_bench_make(bench, "demo-0", RUN_POD "," CC_KEY_EPOCH "=7");
    provider_bench_sleep(2000);
}

static void request(struct provider_bench *bench, bool hibernate) {
    ck_assert_int_eq(
        provider_bench_change(bench, "demo-0", hibernate ? CC_KEY_HIBERNATE "=true" : CC_KEY_HIBERNATE, NULL), 0);
    provider_bench_sleep(5000);
}

static void expect_committed(struct provider_bench *bench, const char *epoch) {
    char *wanted cc_cleanup(cc_free_p) = cc_xasprintf("%s %s", epoch, tagged(bench));

    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_SNAPSHOT), wanted);
    ck_assert_str_eq(provider_bench_tag_annotation(bench, N, "hibernate", CC_ANNOTATION_EPOCH), epoch);
}

static void refuse_patches(struct provider_bench *bench) {
    fake_kube_fail(
        bench->server,
        &(struct fake_kube_fault){
            .kind = FAKE_KUBE_STATUS, .status = 403, .method = "PATCH", .path = "/pods/demo-0", .count = -1});
}

static void nothing_is_pushed_without_its_epoch(struct provider_bench *bench) {
    make(bench);
    refuse_patches(bench);
    request(bench, true);
    ck_assert_ptr_null(tagged(bench));
    ck_assert(fake_host_has_vm(bench->host, N));
}

static void refuse_patches_soon(void *bench) {
    provider_bench_sleep(1000);
    refuse_patches(bench);
}

static void vm_stays_until_the_commit(struct provider_bench *bench) {
    make(bench);
    fake_host_set_latency(bench->host, "snapshot export", 2000);
    ck_assert(cc_fiber_spawn(bench->loop, "refuse", refuse_patches_soon, bench));
    request(bench, true);
    provider_bench_sleep(60000);
    ck_assert_msg(tagged(bench) && fake_host_has_vm(bench->host, N), "%s", bench->events.data);
    fake_kube_heal(bench->server);
    provider_bench_sleep(300000);
    expect_committed(bench, "7.1");
    ck_assert(!fake_host_has_vm(bench->host, N));
}

static void displace_and_collect(struct provider_bench *bench) {
    make(bench);
    request(bench, true);
    char *first cc_cleanup(cc_free_p) = cc_xstrdup(cc_memory_registry_manifest(bench->store, N, tagged(bench), NULL));

    request(bench, false);
    provider_bench_restart(bench);
    provider_bench_drive(bench, 5000);
    request(bench, true);
    expect_committed(bench, "7.2");
    cc_memory_registry_put_tag(bench->store, N, "hibernate", first);
    cc_memory_registry_collect(bench->store);
}

static void older_snapshot_is_reported(struct provider_bench *bench) {
    displace_and_collect(bench);
    provider_bench_drop_local(bench, N);
    request(bench, false);
    ck_assert(fake_host_has_vm(bench->host, N));
    ck_assert(strstr(provider_bench_annotation(bench, "demo-0", CC_KEY_STATE_LOSS), "OlderSnapshot"));
}

static void local_copy_stands_in(struct provider_bench *bench) {
    displace_and_collect(bench);
    request(bench, false);
    ck_assert_uint_eq(provider_bench_count_events(bench, "cloned from " N), 2);
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_STATE_LOSS), "");
}

static void (*const cases[])(struct provider_bench *bench) = {
    nothing_is_pushed_without_its_epoch, vm_stays_until_the_commit, older_snapshot_is_reported, local_copy_stands_in};

START_TEST(commit__holds) {
    provider_bench_run(NULL, cases[_i]);
}
END_TEST

int main(void) {
    Suite *suite = suite_create("provider commit");
    TCase *tcase = tcase_create("commit");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, commit__holds, 0, CC_ARRAY_LENGTH(cases));
    suite_add_tcase(suite, tcase);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

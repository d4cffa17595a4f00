/* Goal: guests that are saved for a shutdown of the host come back in place with their memory (decision 94). */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/text.h"
#include "support/fiber_test.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

static void make(struct provider_bench *bench, const char *annotations) {
    fake_host_set_can_hibernate(bench->host, true);
    provider_bench_make(bench, "demo-0", annotations);
    provider_bench_sleep(3000);
    fake_host_set_vm_memory(bench->host, N, 77);
    fake_host_log_clear(bench->host);
}

static size_t shut_down(struct provider_bench *bench, int64_t limit_ms) {
    CC_DEADLINE_MS(limit_ms);

    return vk_provider_hibernate_for_shutdown(bench->provider);
}

static void expect_back_in_place(struct provider_bench *bench) {
    provider_bench_restart(bench);
    provider_bench_drive(bench, 20000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "True");
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 77);
    ck_assert_uint_eq(fake_host_vm_nics(bench->host, N), 1);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm clone") + fake_host_calls(bench->host, "vm run"), 0);
    ck_assert(!provider_bench_has_event(bench, "GuestMemoryLost"));
}

static void needs_no_server(struct provider_bench *bench) {
    make(bench, RUN_POD);
    fake_kube_fail(bench->server, &(struct fake_kube_fault){.kind = FAKE_KUBE_HANG, .count = -1});
    cc_memory_registry_forget_calls(bench->store);
    ck_assert_uint_eq(shut_down(bench, 1000), 0);
    ck_assert_int_eq(cc_memory_registry_calls(bench->store, CC_REGISTRY_OP_COUNT), 0);
    fake_kube_heal(bench->server);
    /* Neither an update nor the VM's exit resumes it in this process. */
    provider_bench_annotate(bench, "demo-0", CC_KEY_GENERATION "=2");
    provider_bench_drive(bench, 60000);
    ck_assert_str_eq(fake_host_log(bench->host), "vm hibernate " N " vm=" N "\n");
    expect_back_in_place(bench);
}

static void windows_gets_its_nic_back(struct provider_bench *bench) {
    make(bench, WINDOWS_RUN_POD);
    ck_assert_uint_eq(shut_down(bench, 1000), 0);
    ck_assert_uint_eq(fake_host_vm_nics(bench->host, N), 0);
    expect_back_in_place(bench);
}

static void saves_several_at_once(struct provider_bench *bench) {
    fake_host_set_can_hibernate(bench->host, true);
    for (int i = 0; i < 3 * VK_PARALLEL; i++) {
        char *name cc_cleanup(cc_free_p) = cc_xasprintf("p%d", i);
        char *annotations cc_cleanup(cc_free_p) = cc_xasprintf(
            CC_KEY_VM_NAME "=vk-%s," CC_KEY_MANAGED "=true," CC_KEY_IMAGE "=r/y:1," CC_KEY_MODE "=run", name);

        provider_bench_make(bench, name, annotations);
    }
    fake_host_set_latency(bench->host, "vm hibernate", 10000);
    ck_assert_uint_eq(shut_down(bench, 25000), VK_PARALLEL);
}

static void counts_what_cannot_be_saved(struct provider_bench *bench) {
    make(bench, RUN_POD);
    fake_host_set_can_hibernate(bench->host, false);
    ck_assert_uint_eq(shut_down(bench, 1000), 1);
    ck_assert_uint_eq(fake_host_snapshot_count(bench->host), 0);
    expect_back_in_place(bench);
}

static void create(void *bench) {
    ck_assert_int_eq(provider_bench_create(bench, "demo-0", NULL), 0);
}

static void waits_for_a_create(struct provider_bench *bench) {
    fake_host_set_can_hibernate(bench->host, true);
    fake_host_set_latency(bench->host, "vm run", 5000);
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD);
    struct cc_fiber *fiber = cc_fiber_start(bench->loop, "create", create, bench);

    provider_bench_sleep(1000);
    ck_assert_uint_eq(shut_down(bench, 60000), 0);
    ck_assert_str_eq(fake_host_vm_state(bench->host, N), "stopped");
    cc_fiber_join(fiber);
}

static void interrupted_push_is_not_rolled_back(struct provider_bench *bench) {
    make(bench, RUN_POD "," CC_KEY_DISRUPTION_POLICY "=hibernate");
    fake_host_fail_nth(bench->host, "snapshot export", 1, (struct fake_fault){.kind = FAKE_HANG});
    provider_bench_evict(bench, "demo-0");
    provider_bench_drive(bench, 2000);
    ck_assert_uint_eq(shut_down(bench, 1000), 0);
    provider_bench_stop(bench);
    ck_assert_str_eq(fake_host_vm_state(bench->host, N), "stopped");
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    provider_bench_drive(bench, 5000);
    ck_assert_uint_eq(fake_host_vm_count(bench->host), 0);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), 77);
}

static const struct {
    void (*body)(struct provider_bench *bench);
    struct provider_bench_options options;
} cases[] = {
    {.body = needs_no_server},
    {needs_no_server, {.no_registry = true}},
    {.body = windows_gets_its_nic_back},
    {.body = saves_several_at_once},
    {.body = counts_what_cannot_be_saved},
    {.body = waits_for_a_create},
    {.body = interrupted_push_is_not_rolled_back},
};

static size_t die_at;
static bool die_after, has_died;

static void crash_and_go_on(struct provider_bench *bench) {
    make(bench, WINDOWS_RUN_POD);
    bench->calls = 0;
    bench->die_at = die_at;
    bench->die_after = die_after;
    shut_down(bench, 1000);
    has_died = bench->is_dead;
    bench->is_dead = true;
    expect_back_in_place(bench);
}

START_TEST(shutdown__survives_a_crash_at_every_call) {
    has_died = true;
    for (die_at = 1; has_died; die_at++) {
        for (int after = 0; after < 2; after++) {
            die_after = after;
            provider_bench_run(NULL, crash_and_go_on);
        }
    }
    ck_assert_uint_gt(die_at, 5);
}
END_TEST

START_TEST(shutdown__holds) {
    provider_bench_run(&cases[_i].options, cases[_i].body);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("shutdown");

    tcase_set_timeout(tcase, 240);
    tcase_add_loop_test(tcase, shutdown__holds, 0, CC_ARRAY_LENGTH(cases));
    tcase_add_test(tcase, shutdown__survives_a_crash_at_every_call);
    return cc_test_main("provider shutdown", tcase);
}

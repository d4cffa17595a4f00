/* Goal: a host that reboots, shuts down or was cut off costs no guest and no node. Decision 44. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "support/node/provider_bench.h"

#define BENCH_TEST(name, body)                                                                                         \
    START_TEST(name) {                                                                                                 \
        provider_bench_run(NULL, body);                                                                                \
    }                                                                                                                  \
    END_TEST

/* The host was rebooted, and `vm start` of one guest hangs: the node must register all the same, and the other pods be
 * served. */
static void one_start_hangs(struct provider_bench *bench) {
    struct cc_err err = {0};

    provider_bench_make(bench, "demo-0", RUN_POD);
    provider_bench_make(bench, "demo-1",
                        "vm.cocoonstack.io/name=vk-b,cocoonset.cocoonstack.io/managed=true,"
                        "cocoonset.cocoonstack.io/mode=run");
    provider_bench_sleep(5000);
    provider_bench_stop(bench);
    fake_host_set_vm_state(bench->host, N, "stopped (stale)", false);
    fake_host_set_vm_state(bench->host, "vk-b", "stopped (stale)", false);
    fake_host_fail_nth(bench->host, "vm start", 1, (struct fake_fault){.kind = FAKE_HANG});
    {
        CC_DEADLINE_MS(600000);
        ck_assert_msg(provider_bench_start(bench, &err) == 0, "%s", err.msg);
    }
    provider_bench_sleep(60000);
    ck_assert_str_eq(provider_bench_condition(bench, "demo-1", "Ready"), "True");
}
BENCH_TEST(startup__a_start_that_hangs_keeps_no_node_away, one_start_hangs)

/* A node was cut off, its pod force-deleted and made again elsewhere, where the guest worked on and was hibernated. The
 * node has the VM of then, which nobody claims. Now the pod is to wake up here: from its tag. */
static void wakes_over_old_vm(struct provider_bench *bench, bool is_at_start) {
    fake_host_add_vm(bench->host, &(struct fake_vm_spec){.name = N, .nics = 1, .memory = 50});
    if (!is_at_start)
        provider_bench_restart(bench);
    provider_bench_publish(bench, N, "hibernate", 80, "r/y:1", NULL, false);
    provider_bench_sleep(5000); /* all that may be a matter of seconds */
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD "," CC_KEY_RESTORE "=true");
    if (is_at_start)
        provider_bench_restart(bench);
    for (int i = 0; i < 3; i++) {
        cc_ignore(provider_bench_create(bench, "demo-0", NULL), "refusing is fine, the tag stays then");
        provider_bench_sleep(20000);
    }
    /* Ready makes the operator drop the tag. */
    ck_assert_msg(strcmp(provider_bench_state(bench, "demo-0"), "ready") != 0 ||
                      fake_host_vm_memory(bench->host, N) >= 80,
                  "ready with memory %d of an earlier life", (int)fake_host_vm_memory(bench->host, N));
}

static void node_is_back(struct provider_bench *bench) {
    wakes_over_old_vm(bench, false);
}
BENCH_TEST(create__wakes_no_vm_of_an_earlier_life, node_is_back)

static void node_comes_back(struct provider_bench *bench) {
    wakes_over_old_vm(bench, true);
}
BENCH_TEST(startup__adopts_no_vm_of_an_earlier_life, node_comes_back)

/* The host shuts down: its VMs are ended while the daemon still waits for a hibernate. No start works any more. */
static void host_shuts_down(struct provider_bench *bench) {
    provider_bench_make(bench, "demo-0", RUN_POD);
    provider_bench_sleep(3000);
    vk_provider_quiesce(bench->provider);
    fake_host_fail_always(bench->host, "vm start", (struct fake_fault){.kind = FAKE_FAIL});
    fake_host_set_vm_state(bench->host, N, "stopped (stale)", true);
    provider_bench_sleep(25000);
    ck_assert(fake_host_has_vm(bench->host, N));
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm start"), 0);
    fake_host_clear_faults(bench->host);
    provider_bench_restart(bench);
    provider_bench_sleep(15000);
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "True");
}
BENCH_TEST(stop__vms_that_go_down_with_the_host_are_kept, host_shuts_down)

int main(void) {
    Suite *suite = suite_create("provider host events");
    TCase *tcase = tcase_create("host events");

    tcase_add_test(tcase, startup__a_start_that_hangs_keeps_no_node_away);
    tcase_add_test(tcase, create__wakes_no_vm_of_an_earlier_life);
    tcase_add_test(tcase, startup__adopts_no_vm_of_an_earlier_life);
    tcase_add_test(tcase, stop__vms_that_go_down_with_the_host_are_kept);
    suite_add_tcase(suite, tcase);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

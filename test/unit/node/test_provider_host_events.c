/* Goal: a host that reboots, shuts down or was cut off costs no guest and no node. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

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
    /* No time passes, as when the clock was set back meanwhile. */
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD "," CC_KEY_RESTORE "=true");
    if (is_at_start)
        provider_bench_restart(bench);
    for (int i = 0; i < 4; i++) {
        struct cc_err err = {0};

        if (i == 0)
            provider_bench_break_registry(bench, CC_REGISTRY_GET_MANIFEST, 1);
        ck_assert_int_ne(provider_bench_create(bench, "demo-0", &err), 0);
        ck_assert_ptr_nonnull(strstr(err.msg, i == 0 ? "is unknown" : "remove the one that is not the guest"));
        provider_bench_sleep(20000);
        if (i % 2)
            provider_bench_restart(bench);
        ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "");
        ck_assert(fake_host_has_vm(bench->host, N));
    }
    fake_host_lose_vm(bench->host, N, true);
    provider_bench_drive(bench, 60000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
    ck_assert_uint_ge(fake_host_vm_memory(bench->host, N), 80);
}

static void node_is_back(struct provider_bench *bench) {
    wakes_over_old_vm(bench, false);
}
BENCH_TEST(create__wakes_no_vm_of_an_earlier_life, node_is_back)

static void node_comes_back(struct provider_bench *bench) {
    wakes_over_old_vm(bench, true);
}
BENCH_TEST(startup__adopts_no_vm_of_an_earlier_life, node_comes_back)

static void tag_is_not_seen(struct provider_bench *bench) {
    fake_host_add_vm(bench->host, &(struct fake_vm_spec){.name = N, .nics = 1, .memory = 50});
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD "," CC_KEY_RESTORE "=true");
    provider_bench_restart(bench);
    ck_assert_int_eq(provider_bench_create(bench, "demo-0", NULL), CC_CONFLICT);
    provider_bench_annotate(bench, "demo-0", CC_KEY_RESTORE);
    provider_bench_drive(bench, 60000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
    ck_assert_uint_ge(fake_host_vm_memory(bench->host, N), 50);
}
BENCH_TEST(create__takes_no_stray_for_a_marked_restore, tag_is_not_seen)

static void deleted_beside_a_stray(struct provider_bench *bench) {
    provider_bench_publish(bench, N, "hibernate", 80, NULL, NULL, false);
    fake_host_add_vm(bench->host, &(struct fake_vm_spec){.name = N, .nics = 1, .memory = 50});
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL,
                      RUN_POD "," CC_KEY_RESTORE "=true," CC_KEY_SNAPSHOT_POLICY "=always");
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert_str_eq(fake_host_vm_state(bench->host, N), "running");
    ck_assert_ptr_null(cc_memory_registry_tag(bench->store, N, "latest"));
    ck_assert_int_eq(vk_snapshots_pull(bench->snapshots, "ns", N, "hibernate", "pulled", false, NULL), 0);
    ck_assert_uint_eq(fake_host_snapshot_memory(bench->host, "pulled"), 80);
}
BENCH_TEST(delete__saves_no_stray_over_the_guest, deleted_beside_a_stray)

static void made_asleep(struct provider_bench *bench) {
    provider_bench_publish(bench, N, "hibernate", 80, "r/y:1", NULL, true);
    provider_bench_make(bench, "demo-0", RUN_POD "," CC_KEY_HIBERNATE "=true");
    provider_bench_sleep(5000);
    ck_assert_int_eq(cc_registry_delete_tag(&bench->registry, N, "hibernate", &(struct cc_err){0}), 0);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), 0);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "failed");
    provider_bench_annotate(bench, "demo-0", CC_KEY_HIBERNATE "=true");
    provider_bench_restart(bench);
    provider_bench_drive(bench, 60000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    ck_assert_uint_eq(fake_host_snapshot_memory(bench->host, N), 80);
}
BENCH_TEST(startup__keeps_the_only_copy_of_a_pod_that_was_made_asleep, made_asleep)

static void state_is_refused(struct provider_bench *bench) {
    provider_bench_publish(bench, N, "hibernate", 80, "r/y:1", NULL, false);
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD "," CC_KEY_RESTORE "=true");
    fake_kube_fail(bench->server,
                   &(struct fake_kube_fault){.kind = FAKE_KUBE_STATUS, .method = "PATCH", .count = -1, .status = 500});
    ck_assert_int_eq(provider_bench_create(bench, "demo-0", NULL), CC_UNAVAILABLE);
    ck_assert(!fake_host_has_vm(bench->host, N));
    provider_bench_restart(bench);
    fake_kube_heal(bench->server);
    provider_bench_drive(bench, 60000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
    ck_assert_uint_ge(fake_host_vm_memory(bench->host, N), 80);
}
BENCH_TEST(create__restores_nothing_that_the_next_daemon_would_call_a_stray, state_is_refused)

/* The copy is of an earlier pod, whose tag an edit of the image has dropped. */
static void failed_create_shall_sleep(struct provider_bench *bench) {
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = N, .memory = 80});
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD);
    fake_host_fail_nth(bench->host, "vm run", 1, (struct fake_fault){.kind = FAKE_FAIL});
    ck_assert_int_ne(provider_bench_create(bench, "demo-0", NULL), 0);
    provider_bench_annotate(bench, "demo-0", CC_KEY_HIBERNATE "=true");
    provider_bench_restart(bench);
    provider_bench_drive(bench, 60000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    ck_assert_uint_lt(fake_host_snapshot_memory(bench->host, N), 80);
}
BENCH_TEST(startup__pushes_no_copy_for_a_pod_that_never_ran, failed_create_shall_sleep)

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
    TCase *tcase = tcase_create("host events");

    tcase_add_test(tcase, startup__a_start_that_hangs_keeps_no_node_away);
    tcase_add_test(tcase, create__wakes_no_vm_of_an_earlier_life);
    tcase_add_test(tcase, startup__adopts_no_vm_of_an_earlier_life);
    tcase_add_test(tcase, create__restores_nothing_that_the_next_daemon_would_call_a_stray);
    tcase_add_test(tcase, startup__pushes_no_copy_for_a_pod_that_never_ran);
    tcase_add_test(tcase, create__takes_no_stray_for_a_marked_restore);
    tcase_add_test(tcase, delete__saves_no_stray_over_the_guest);
    tcase_add_test(tcase, startup__keeps_the_only_copy_of_a_pod_that_was_made_asleep);
    tcase_add_test(tcase, stop__vms_that_go_down_with_the_host_are_kept);
    return cc_test_main("provider host events", tcase);
}

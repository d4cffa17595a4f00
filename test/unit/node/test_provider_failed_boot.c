/* The operator replaces a failed pod that can hold no guest, so no VM may run behind such a pod. */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "meta/pod_reason.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

static bool may_hold_guest_after(struct provider_bench *bench, enum fake_fault_kind fault) {
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD);
    fake_host_fail_nth(bench->host, "vm run", 1, (struct fake_fault){.kind = fault});
    ck_assert_int_ne(provider_bench_create(bench, "demo-0", NULL), 0);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "failed");
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");
    bool may_hold = cc_pod_may_hold_guest(pod);

    cc_pod_unref(pod);
    return may_hold;
}

static void vm_that_runs_is_shown(struct provider_bench *bench) {
    ck_assert(may_hold_guest_after(bench, FAKE_FAIL_AFTER));
}

static void vm_that_follows_a_vanished_one_is_shown(struct provider_bench *bench) {
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD "," CC_KEY_VM_ID "=gone");
    fake_host_fail_nth(bench->host, "vm run", 1, (struct fake_fault){.kind = FAKE_FAIL_AFTER});
    ck_assert_int_ne(provider_bench_create(bench, "demo-0", NULL), 0);
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    ck_assert_int_eq(cc_pod_reason(pod), CC_POD_REASON_VM_UNKNOWN);
    cc_pod_unref(pod);
}

static void restored_vm_of_an_unmarked_pod_is_shown(struct provider_bench *bench) {
    provider_bench_make(bench, "demo-0", RUN_POD);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    fake_host_fail_nth(bench->host, "vm clone", 1, (struct fake_fault){.kind = FAKE_FAIL_AFTER});
    ck_assert(may_hold_guest_after(bench, FAKE_FAIL));
    ck_assert(fake_host_has_vm(bench->host, N));
}

static void unknown_vm_is_shown(struct provider_bench *bench) {
    fake_host_fail_always(bench->host, "vm inspect", (struct fake_fault){.kind = FAKE_FAIL});
    ck_assert(may_hold_guest_after(bench, FAKE_FAIL));
}

static void retry_boots_only_once_the_failure_is_replaced(struct provider_bench *bench) {
    ck_assert(!may_hold_guest_after(bench, FAKE_FAIL));
    fake_kube_fail(bench->server, &(struct fake_kube_fault){.kind = FAKE_KUBE_REFUSE, .count = -1});
    ck_assert_int_ne(provider_bench_create(bench, "demo-0", NULL), 0);
    ck_assert(!fake_host_has_vm(bench->host, N));
    fake_kube_heal(bench->server);
    ck_assert_int_eq(provider_bench_create(bench, "demo-0", NULL), 0);
}

static void macos_guest_that_runs_is_shown(struct provider_bench *bench) {
    fake_macos_add_image(bench->macos, "m:1");
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL,
                      CC_KEY_VM_NAME "=" N "," CC_KEY_MANAGED "=true," CC_KEY_IMAGE "=m:1," CC_KEY_OS "=macos");
    for (int has_booted = 0; has_booted < 2; has_booted++) {
        fake_macos_fail_next(bench->macos, "vm run", 0, "failed", has_booted);
        ck_assert_int_ne(provider_bench_create(bench, "demo-0", NULL), 0);
        const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

        ck_assert_int_eq(cc_pod_may_hold_guest(pod), has_booted);
        cc_pod_unref(pod);
    }
}

static void (*const cases[])(struct provider_bench *) = {
    vm_that_runs_is_shown,
    vm_that_follows_a_vanished_one_is_shown,
    unknown_vm_is_shown,
    macos_guest_that_runs_is_shown,
    retry_boots_only_once_the_failure_is_replaced,
    restored_vm_of_an_unmarked_pod_is_shown,
};

START_TEST(failed_boot__hides_no_vm) {
    provider_bench_run(&(struct provider_bench_options){.macos = true}, cases[_i]);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("failed boot");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, failed_boot__hides_no_vm, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("provider failed boot", tcase);
}

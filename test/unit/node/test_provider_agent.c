/* Goal: `ready` follows the guest's agent and its setup, waits only once for an agent that is not there, and never
 * comes with a root password that was to be locked. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "meta/claim.h"
#include "provider/guest/type.h"
#include "provider/state/inbox.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define FORK_POD RUN_POD "," CC_KEY_FORK_FROM "=main"
#define LOCKED_POD RUN_POD "," CC_KEY_LOCK_ROOT "=true"
#define POOLED "," CC_KEY_POOLED "=" CC_POOLED_AHEAD
#define NO_AGENT 1
#define MINUTES_MS(count) ((int64_t)(count) * 60000)

static struct {
    int exit_code;
    unsigned boots, resumes, forks, locks, confirms; /* scripts that succeeded */
    char first_input[128], last_input[128];
} guest;

static int run_in_guest(void *host, const char *vm_name CC_UNUSED, const char *const *argv, size_t argc,
                        struct cc_buf *output) {
    ck_assert_msg(!output, "the node reads what a guest prints");
    for (size_t i = 0; i < argc && guest.exit_code == 0; i++) {
        guest.boots += cc_text_equal(argv[i], "origin=boot");
        guest.resumes += cc_text_equal(argv[i], "origin=resume");
        guest.forks += cc_text_equal(argv[i], "origin=fork");
        guest.confirms += cc_text_equal(argv[i], "confirm");
        guest.locks += cc_text_equal(argv[i], "lock-root");
    }
    snprintf(*guest.first_input ? guest.last_input : guest.first_input, sizeof guest.last_input, "%.120s",
             fake_host_exec_input(host));
    return guest.exit_code;
}

static void prepare(struct provider_bench *bench, int exit_code) {
    memset(&guest, 0, sizeof guest);
    guest.exit_code = exit_code;
    fake_host_on_agent(bench->host, run_in_guest, bench->host);
    fake_host_on_exec(bench->host, run_in_guest, bench->host);
    fake_host_add_vm(bench->host, &(struct fake_vm_spec){.name = "main", .nics = 1});
}

static void start(struct provider_bench *bench, const char *annotations, int exit_code) {
    prepare(bench, exit_code);
    provider_bench_make(bench, "demo-0", annotations);
}

static void expect_after(struct provider_bench *bench, int64_t ms, const char *state) {
    provider_bench_sleep(ms);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), state);
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"),
                     cc_text_equal(state, "ready") ? "True" : "False");
}

static void hibernate(struct provider_bench *bench) {
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    expect_after(bench, 100, "hibernated");
}

static void hibernate_and_wake(struct provider_bench *bench) {
    hibernate(bench);
    provider_bench_restart(bench);
    provider_bench_sleep(100);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), 0);
}

static void agent_comes_late(struct provider_bench *bench) {
    expect_after(bench, 40000, "creating");
    guest.exit_code = 0;
    expect_after(bench, 1100, "ready");
}

static void boot_and_cold_boot_wait(struct provider_bench *bench) {
    start(bench, RUN_POD, NO_AGENT);
    agent_comes_late(bench);
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning"), 0);
    guest.exit_code = NO_AGENT;
    fake_host_set_vm_state(bench->host, N, "stopped", false);
    vk_inbox_post(vk_entry_find(bench->provider, "ns", "demo-0"), VK_ON_VM_EXIT);
    agent_comes_late(bench);
    ck_assert_uint_eq(guest.boots, 2);
}

static void windows_waits(struct provider_bench *bench) {
    start(bench, WINDOWS_RUN_POD "," CC_KEY_LOCK_ROOT "=true", NO_AGENT);
    agent_comes_late(bench);
    ck_assert_uint_eq(guest.boots + guest.locks, 0);
}

static void missing_agent_is_awaited_once(struct provider_bench *bench) {
    start(bench, RUN_POD, NO_AGENT);
    expect_after(bench, 59000, "creating");
    expect_after(bench, 2500, "ready");
    provider_bench_make(bench, "demo-1",
                        CC_KEY_VM_NAME "=vk-ns-demo-1," CC_KEY_MANAGED "=true," CC_KEY_FORK_FROM "=" N);
    provider_bench_sleep(100);
    ck_assert_str_eq(provider_bench_state(bench, "demo-1"), "ready");
    hibernate_and_wake(bench);
    expect_after(bench, 100, "ready");

    /* A new pod, on a node that has nothing but the registry. */
    hibernate(bench);
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    provider_bench_drop_local(bench, N);
    provider_bench_restart(bench);
    provider_bench_make(bench, "demo-0", RUN_POD "," CC_KEY_RESTORE "=true");
    expect_after(bench, 100, "ready");
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning GuestAgentUnavailable"), 1);

    guest.exit_code = 0;
    hibernate_and_wake(bench);
    expect_after(bench, 100, "ready");
    ck_assert(guest.resumes == 1 && guest.locks == 0);
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_GUEST_AGENT), "present");
}

static void wait_is_turned_off(struct provider_bench *bench) {
    start(bench, RUN_POD "," CC_KEY_AGENT_TIMEOUT "=0", NO_AGENT);
    expect_after(bench, 100, "ready");
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning"), 0);
}

static void cli_without_exec_is_not_awaited(struct provider_bench *bench) {
    fake_host_fail_always(bench->host, "guest agent", (struct fake_fault){.kind = FAKE_FAIL, .code = CC_UNSUPPORTED});
    start(bench, RUN_POD, 0);
    expect_after(bench, 100, "ready");
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_GUEST_AGENT), "unknown");
}

static void hanging_agent_blocks_nothing(struct provider_bench *bench) {
    struct cc_mono began = cc_now_mono();

    fake_host_fail_always(bench->host, "guest agent", (struct fake_fault){.kind = FAKE_HANG});
    start(bench, RUN_POD "," CC_KEY_AGENT_TIMEOUT "=99999999999999999999", 0);
    expect_after(bench, 1100, "creating");
    began = cc_mono_add_ms(began, 1000); /* for which the first status is deferred */
    hibernate_and_wake(bench);
    ck_assert_int_lt(cc_mono_diff_ms(cc_now_mono(), began), 1000);
    expect_after(bench, 66000, "ready");
    hibernate_and_wake(bench);
    expect_after(bench, 1100, "ready");
}

static void fork_and_resume_take_one_call_each(struct provider_bench *bench) {
    start(bench, FORK_POD, 0);
    expect_after(bench, 100, "ready");
    hibernate_and_wake(bench);
    expect_after(bench, 100, "ready");
    ck_assert(guest.forks == 1 && guest.resumes == 1);
    ck_assert_uint_eq(fake_host_calls(bench->host, "guest agent") + fake_host_calls(bench->host, "vm exec"), 2);
    ck_assert_str_ne(guest.first_input, guest.last_input);
}

static void static_address_takes_no_further_call(struct provider_bench *bench) {
    fake_host_set_static_nics(bench->host, true);
    fork_and_resume_take_one_call_each(bench);
}

static void copied_tag_is_a_fork(struct provider_bench *bench) {
    provider_bench_publish(bench, N, "hibernate", 9, NULL, NULL, false);
    start(bench, RUN_POD "," CC_KEY_RESTORE "=true," CC_KEY_FROM_SNAPSHOT "=true", 0);
    expect_after(bench, 100, "ready");
    ck_assert_uint_eq(guest.forks, 1);
}

static void slow_call_sets_the_clock_again(struct provider_bench *bench) {
    fake_host_set_latency(bench->host, "guest agent", 3000);
    start(bench, FORK_POD, 0);
    expect_after(bench, 5000, "creating");
    expect_after(bench, 1100, "ready");
    ck_assert(guest.forks == 1 && guest.resumes == 1);
}

static void failed_part_is_a_warning(struct provider_bench *bench) {
    start(bench, FORK_POD, VK_PARTS_EXIT_CODE + VK_PART_ENTROPY + VK_PART_PASSWORD);
    expect_after(bench, 100, "ready");
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning GuestSetupIncomplete"), 1);
    ck_assert(provider_bench_has_event(bench, "perl or python3"));
}

static void lock_fails_until_repaired(struct provider_bench *bench, const char *cause) {
    expect_after(bench, MINUTES_MS(20), "failed");
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning RootPasswordLockFailed"), 1);
    provider_bench_restart(bench);
    expect_after(bench, MINUTES_MS(20), "failed");
    ck_assert(cc_text_contains(provider_bench_annotation(bench, "demo-0", CC_KEY_LIFECYCLE_MESSAGE), cause));
    ck_assert_int_eq(provider_bench_patch_position(bench, true, "\"Ready\",\"status\":\"True\""), -1);
    guest.exit_code = 0;
    expect_after(bench, MINUTES_MS(6), "ready");
    ck_assert_uint_eq(guest.locks, 1);
}

static void expect_identity(struct provider_bench *bench, const char *reason, const char *cause) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");
    struct cc_claim_verdict verdict = cc_claim_judge_identity(pod, &arena);

    ck_assert_str_eq(verdict.reason, reason);
    ck_assert_msg(strstr(verdict.message, cause), "%s", verdict.message);
    cc_pod_unref(pod);
}

static void identity_fails_until_repaired(struct provider_bench *bench, int64_t within_ms, const char *cause) {
    expect_after(bench, within_ms, "failed");
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning IdentityNotConfirmed"), 1);
    provider_bench_restart(bench);
    expect_after(bench, MINUTES_MS(20), "failed");
    expect_identity(bench, CC_CLAIM_IDENTITY_FAILED, cause);
    ck_assert_int_eq(provider_bench_patch_position(bench, true, "\"Ready\",\"status\":\"True\""), -1);
    guest.exit_code = 0;
    expect_after(bench, MINUTES_MS(6), "ready");
    hibernate_and_wake(bench);
    expect_after(bench, 1000, "ready");
    expect_identity(bench, "Delivered", "");
    ck_assert_uint_eq(guest.confirms, 1);
}

static void pool_needs_the_reseed(struct provider_bench *bench) {
    fake_host_set_static_nics(bench->host, true);
    start(bench, FORK_POD POOLED, VK_PARTS_EXIT_CODE + VK_PART_ENTROPY);
    identity_fails_until_repaired(bench, 100, "perl or python3");
}

static void pool_needs_a_machine_id(struct provider_bench *bench) {
    start(bench, RUN_POD POOLED, VK_PARTS_EXIT_CODE + VK_PART_IDENTITY);
    identity_fails_until_repaired(bench, MINUTES_MS(2), "machine id");
}

static void pool_needs_the_agent(struct provider_bench *bench) {
    start(bench, RUN_POD POOLED "," CC_KEY_AGENT_TIMEOUT "=0", NO_AGENT);
    identity_fails_until_repaired(bench, MINUTES_MS(2), "cocoon-agent");
}

static void lock_needs_the_agent(struct provider_bench *bench) {
    start(bench, LOCKED_POD "," CC_KEY_AGENT_TIMEOUT "=0", NO_AGENT);
    lock_fails_until_repaired(bench, "cocoon-agent");
}

static void lock_fails_beside_a_good_network(struct provider_bench *bench) {
    fake_host_set_static_nics(bench->host, true);
    start(bench, LOCKED_POD "," CC_KEY_FORK_FROM "=main", VK_PARTS_EXIT_CODE + VK_PART_PASSWORD);
    lock_fails_until_repaired(bench, "chpasswd");
}

static void lock_is_no_longer_wanted(struct provider_bench *bench) {
    start(bench, LOCKED_POD, VK_PARTS_EXIT_CODE + VK_PART_PASSWORD);
    expect_after(bench, 62000, "failed");
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_LOCK_ROOT, NULL), 0);
    expect_after(bench, 20000, "ready");
}

static void only_a_fresh_boot_is_locked_by_default(struct provider_bench *bench) {
    start(bench, RUN_POD, 0);
    expect_after(bench, 100, "ready");
    ck_assert_uint_eq(guest.locks, 1);
    provider_bench_make(bench, "demo-1",
                        CC_KEY_VM_NAME "=vk-ns-demo-1," CC_KEY_MANAGED "=true," CC_KEY_FORK_FROM "=" N);
    provider_bench_sleep(100);
    hibernate_and_wake(bench);
    expect_after(bench, 100, "ready");
    fake_host_set_vm_state(bench->host, N, "stopped", false);
    vk_inbox_post(vk_entry_find(bench->provider, "ns", "demo-0"), VK_ON_VM_EXIT);
    expect_after(bench, 1100, "ready");
    ck_assert(guest.forks == 1 && guest.resumes == 1 && guest.boots == 2);
    ck_assert_uint_eq(guest.locks, 1);
}

static void false_keeps_the_password(struct provider_bench *bench) {
    start(bench, RUN_POD "," CC_KEY_LOCK_ROOT "=false", 0);
    expect_after(bench, 100, "ready");
    ck_assert(guest.boots == 1 && guest.locks == 0);
}

static void default_lock_outlasts_a_restart(struct provider_bench *bench) {
    start(bench, RUN_POD, NO_AGENT);
    provider_bench_sleep(5000);
    provider_bench_restart(bench);
    agent_comes_late(bench);
    ck_assert_uint_eq(guest.locks, 1);
}

static void default_lock_follows_a_guest_that_left_before_its_setup(struct provider_bench *bench) {
    start(bench, RUN_POD, NO_AGENT);
    provider_bench_sleep(5000);
    hibernate(bench);
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    provider_bench_drop_local(bench, N);
    provider_bench_restart(bench);
    guest.exit_code = 0;
    provider_bench_make(bench, "demo-0", RUN_POD "," CC_KEY_RESTORE "=true");
    expect_after(bench, 100, "ready");
    ck_assert_uint_eq(guest.locks, 1);
}

static void default_lock_must_succeed(struct provider_bench *bench) {
    start(bench, RUN_POD, VK_PARTS_EXIT_CODE + VK_PART_PASSWORD);
    lock_fails_until_repaired(bench, "lockRootPassword: false");
}

static void (*const CASES[])(struct provider_bench *bench) = {
    only_a_fresh_boot_is_locked_by_default,
    false_keeps_the_password,
    default_lock_outlasts_a_restart,
    default_lock_follows_a_guest_that_left_before_its_setup,
    default_lock_must_succeed,
    boot_and_cold_boot_wait,
    windows_waits,
    missing_agent_is_awaited_once,
    wait_is_turned_off,
    cli_without_exec_is_not_awaited,
    hanging_agent_blocks_nothing,
    fork_and_resume_take_one_call_each,
    static_address_takes_no_further_call,
    copied_tag_is_a_fork,
    slow_call_sets_the_clock_again,
    failed_part_is_a_warning,
    pool_needs_the_reseed,
    pool_needs_a_machine_id,
    pool_needs_the_agent,
    lock_needs_the_agent,
    lock_fails_beside_a_good_network,
    lock_is_no_longer_wanted,
};

START_TEST(agent__case) {
    provider_bench_run(NULL, CASES[_i]);
}
END_TEST

/* --- a crash at every call ---------------------------------------------------------------------------------------- */

static struct {
    size_t call;
    bool is_wake, is_after, has_crashed, is_restore;
} crash;

static void drive(void *bench) {
    cc_ignore(crash.is_wake ? provider_bench_update(bench, "demo-0", NULL)
                            : provider_bench_create(bench, "demo-0", NULL),
              "the daemon may crash in it");
}

static void drive_through_crash(struct provider_bench *bench) {
    bench->die_at = bench->calls + crash.call;
    bench->die_after = crash.is_after;
    bench->victim = cc_fiber_start(bench->loop, "pod controller", drive, bench);
    cc_fiber_join(bench->victim);
    bench->victim = NULL;
    provider_bench_sleep(3000);
    bench->die_at = 0;
    crash.has_crashed = bench->is_dead;
    provider_bench_restart(bench);
    provider_bench_drive(bench, 5000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
}

static void crash_once(struct provider_bench *bench) {
    prepare(bench, 0);
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, FORK_POD);
    if (crash.is_wake) {
        provider_bench_drive(bench, 1000);
        hibernate(bench);
        provider_bench_annotate(bench, "demo-0", CC_KEY_HIBERNATE);
        guest.forks = 0;
    }
    drive_through_crash(bench);
    ck_assert_msg(crash.is_wake ? guest.forks == 0 && guest.resumes > 0 : guest.forks > 0, "call %zu", crash.call);
}

START_TEST(agent__origin_survives_a_crash_at_every_call) {
    crash.is_wake = _i / 2;
    crash.is_after = _i % 2;
    crash.call = 0;
    do {
        crash.call++;
        provider_bench_run(NULL, crash_once);
    } while (crash.has_crashed);
    ck_assert_uint_gt(crash.call, 5);
}
END_TEST

/* The pod has no mark, so a restore is due to the snapshot alone. */
static void crash_in_first_create(struct provider_bench *bench) {
    prepare(bench, 0);
    if (crash.is_restore) {
        provider_bench_make(bench, "demo-0", RUN_POD);
        expect_after(bench, 100, "ready");
        hibernate(bench);
        fake_kube_drop(bench->server, "pods", "ns", "demo-0");
        provider_bench_restart(bench);
        guest.locks = 0;
    }
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD);
    drive_through_crash(bench);
    ck_assert_msg((guest.locks == 0) == crash.is_restore, "call %zu", crash.call);
}

START_TEST(agent__only_a_boot_is_locked_after_a_crash_at_every_call) {
    crash.is_wake = false;
    crash.is_restore = _i / 2;
    crash.is_after = _i % 2;
    crash.call = 0;
    do {
        crash.call++;
        provider_bench_run(NULL, crash_in_first_create);
    } while (crash.has_crashed);
    ck_assert_uint_gt(crash.call, 5);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("agent");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, agent__case, 0, (int)CC_ARRAY_LENGTH(CASES));
    tcase_add_loop_test(tcase, agent__origin_survives_a_crash_at_every_call, 0, 4);
    tcase_add_loop_test(tcase, agent__only_a_boot_is_locked_after_a_crash_at_every_call, 0, 4);
    return cc_test_main("provider agent", tcase);
}

/* Goal: a guest that runs gets its network setup and is reported ready, whatever went wrong before, and is never ready
 * without that setup. Decision 93. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "provider/monitor/new_leases.h"
#include "provider/publish/refresh.h"
#include "provider/state/tasks.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define POD(os, backend, mode)                                                                                         \
    "vm.cocoonstack.io/name=" N ",cocoonset.cocoonstack.io/managed=true,cocoonset.cocoonstack.io/image=r/y:1,"         \
    "cocoonset.cocoonstack.io/generation=1,cocoonset.cocoonstack.io/os=" os ",vm.cocoonstack.io/backend=" backend      \
    ",cocoonset.cocoonstack.io/mode=" mode
#define BOOTED POD("linux", "firecracker", "run")
#define FORKED BOOTED "," CC_KEY_FORK_FROM "=main"
#define WINDOWS POD("windows", "cloud-hypervisor", "clone")
#define MINUTE_MS 60000

static const struct provider_bench_options with_console = {.has_console = true};

#define BENCH_TEST(body)                                                                                               \
    START_TEST(ready__##body) {                                                                                        \
        provider_bench_run(&with_console, body);                                                                       \
    }                                                                                                                  \
    END_TEST

static bool agent_answers;

static int guest(void *ctx, const char *vm_name, const char *const *argv, size_t argc, struct cc_buf *output) {
    (void)ctx;
    (void)vm_name;
    (void)argv;
    (void)argc;
    (void)output;
    return agent_answers ? 0 : 1;
}

static void prepare(struct provider_bench *bench, bool has_agent) {
    agent_answers = has_agent;
    fake_host_on_exec(bench->host, guest, NULL);
    fake_host_require_setup(bench->host, true);
    fake_host_add_vm(bench->host, &(struct fake_vm_spec){.name = "main", .hypervisor = "firecracker", .nics = 1});
}

static void put(struct provider_bench *bench, const char *annotations) {
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, annotations);
}

/* The pod as an earlier agent left it, with the id of its VM. */
static void restart_with(struct provider_bench *bench, const char *annotations) {
    char text[1000];

    snprintf(text, sizeof text, "%s," CC_KEY_VM_ID "=%s", annotations, fake_host_vm_id(bench->host, N));
    put(bench, text);
    provider_bench_restart(bench);
}

static void change(struct provider_bench *bench, const char *annotation) {
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", annotation, NULL), 0);
}

static const char *state(struct provider_bench *bench) {
    return provider_bench_state(bench, "demo-0");
}

static size_t scripts(struct provider_bench *bench) {
    return fake_host_calls(bench->host, "vm exec " N " -- sh");
}

static void expect_ready(struct provider_bench *bench) {
    ck_assert_str_eq(state(bench), "ready");
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "True");
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_LIFECYCLE_MESSAGE), "");
    ck_assert(!fake_host_vm_lacks_setup(bench->host, N));
}

static void give_lease(struct provider_bench *bench) {
    fake_host_set_lease(bench->host, fake_host_vm_mac(bench->host, N, 0), "10.44.1.77");
}

/* --- who gets the setup ------------------------------------------------------------------------------------------- */

static void fork_in_mode_run_is_set_up(struct provider_bench *bench) {
    prepare(bench, true);
    provider_bench_make(bench, "demo-0", FORKED);
    provider_bench_sleep(5000);
    ck_assert_uint_eq(scripts(bench), 1);
    expect_ready(bench);
}
BENCH_TEST(fork_in_mode_run_is_set_up)

static void expect_ready_with_the_lifecycle(struct provider_bench *bench) {
    for (int ms = 0; ms < 5000 && !cc_text_equal(state(bench), "ready"); ms++)
        provider_bench_sleep(1);
    expect_ready(bench);
}

/* The first probe precedes the setup, and with it the lease. The next one is still under way when the setup ends. */
static void fork_is_ready_with_its_lifecycle(struct provider_bench *bench) {
    prepare(bench, true);
    fake_host_set_latency(bench->host, "ping", 50);
    provider_bench_make(bench, "demo-0", FORKED);
    expect_ready_with_the_lifecycle(bench);
}
BENCH_TEST(fork_is_ready_with_its_lifecycle)

/* The guest gets its lease after the first probe, and its agent responds before the second. */
static void boot_is_ready_with_its_lifecycle(struct provider_bench *bench) {
    prepare(bench, true);
    fake_host_delay_leases(bench->host, 10);
    fake_host_set_latency(bench->host, "guest agent", 30);
    provider_bench_make(bench, "demo-0", BOOTED);
    expect_ready_with_the_lifecycle(bench);
}
BENCH_TEST(boot_is_ready_with_its_lifecycle)

static void silent_boot_gets_its_lifecycle_and_is_not_ready(struct provider_bench *bench) {
    prepare(bench, true);
    fake_host_fail_always(bench->host, "ping", (struct fake_fault){.kind = FAKE_HANG});
    provider_bench_make(bench, "demo-0", BOOTED);
    provider_bench_sleep(5000);
    ck_assert_str_eq(state(bench), "ready");
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "False");
}
BENCH_TEST(silent_boot_gets_its_lifecycle_and_is_not_ready)

static void boot_skips_the_setup_and_its_wake_does_not(struct provider_bench *bench) {
    prepare(bench, true);
    provider_bench_make(bench, "demo-0", BOOTED);
    provider_bench_restart(bench);
    provider_bench_sleep(2 * MINUTE_MS);
    expect_ready(bench);
    ck_assert_uint_eq(scripts(bench), 0);
    change(bench, CC_KEY_HIBERNATE "=true");
    change(bench, CC_KEY_HIBERNATE);
    provider_bench_sleep(5000);
    ck_assert_uint_eq(scripts(bench), 1);
    expect_ready(bench);
}
BENCH_TEST(boot_skips_the_setup_and_its_wake_does_not)

static void windows_wake_gets_its_static_address(struct provider_bench *bench) {
    fake_host_set_static_nics(bench->host, true);
    bench->console.net_count = 1;
    provider_bench_publish(bench, N, "hibernate", 9, NULL, NULL, false);
    provider_bench_make(bench, "demo-0", WINDOWS);
    provider_bench_sleep(10000);
    expect_ready(bench);
    ck_assert_str_eq(bench->console.ips[0], provider_bench_status(bench, "demo-0", "podIP"));
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm exec"), 0);
}
BENCH_TEST(windows_wake_gets_its_static_address)

static void clone_by_hand(struct provider_bench *bench) {
    struct vk_runtime runtime = fake_host_runtime(bench->host);
    const struct vk_vm *vm = NULL;

    fake_host_add_snapshot(bench->host,
                           &(struct fake_snapshot_spec){.name = "s", .hypervisor = "firecracker", .nics = 1});
    ck_assert_int_eq(
        runtime.ops->clone(runtime.ctx, &(struct vk_clone_options){.name = N, .snapshot = "s", .nics = -1}, &vm, NULL),
        0);
    vk_vm_unref(vm);
}

static void adopt_a_clone(struct provider_bench *bench, const char *annotations, int64_t within_ms) {
    prepare(bench, false);
    clone_by_hand(bench);
    provider_bench_restart(bench);
    provider_bench_make(bench, "demo-0", annotations);
    provider_bench_sleep(5000);
    ck_assert_str_eq(state(bench), "creating");
    agent_answers = true;
    provider_bench_sleep(within_ms);
    expect_ready(bench);
}

static void adopted_fork_is_set_up(struct provider_bench *bench) {
    adopt_a_clone(bench, FORKED, 10000);
}
BENCH_TEST(adopted_fork_is_set_up)

static void adopted_clone_is_set_up_for_a_pod_that_would_boot(struct provider_bench *bench) {
    adopt_a_clone(bench, BOOTED, MINUTE_MS);
}
BENCH_TEST(adopted_clone_is_set_up_for_a_pod_that_would_boot)

static void mark_of_another_vm_does_not_count(struct provider_bench *bench) {
    adopt_a_clone(bench, FORKED "," CC_KEY_VM_ID "=earlier," CC_KEY_POST_CLONE_STATE "=done", 10000);
}
BENCH_TEST(mark_of_another_vm_does_not_count)

static void adopted_boot_skips_the_setup(struct provider_bench *bench) {
    prepare(bench, false);
    fake_host_add_vm(bench->host, &(struct fake_vm_spec){.name = N, .hypervisor = "firecracker", .nics = 1});
    provider_bench_restart(bench);
    provider_bench_make(bench, "demo-0", BOOTED);
    provider_bench_sleep(2000);
    expect_ready(bench);
    ck_assert_uint_eq(scripts(bench), 0);
}
BENCH_TEST(adopted_boot_skips_the_setup)

/* Earlier releases skipped the setup of a wake in mode run, which then never got a lease. */
static void wake_that_an_earlier_release_failed_is_set_up(struct provider_bench *bench) {
    prepare(bench, true);
    clone_by_hand(bench);
    restart_with(bench, BOOTED "," CC_KEY_LIFECYCLE_STATE "=failed," CC_KEY_LIFECYCLE_MESSAGE "=wake " N
                               ": dhcp lease not observed within 45s");
    provider_bench_sleep(MINUTE_MS);
    expect_ready(bench);
}
BENCH_TEST(wake_that_an_earlier_release_failed_is_set_up)

static void interrupt_the_setup(struct provider_bench *bench, bool restarts) {
    provider_bench_make(bench, "demo-0", FORKED);
    provider_bench_sleep(5000);
    change(bench, CC_KEY_HIBERNATE "=true");
    provider_bench_sleep(4 * MINUTE_MS);
    ck_assert_uint_eq(provider_bench_count_events(bench, "PostCloneExecExhausted"), 0);
    if (restarts) {
        provider_bench_annotate(bench, "demo-0", CC_KEY_HIBERNATE);
        provider_bench_restart(bench);
    } else {
        change(bench, CC_KEY_HIBERNATE);
    }
    provider_bench_sleep(10000);
    ck_assert_str_eq(state(bench), "creating");
    agent_answers = true;
    provider_bench_sleep(10000);
    expect_ready(bench);
}

static void failed_push_does_not_end_the_setup(struct provider_bench *bench) {
    prepare(bench, false);
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_MANIFEST, -1);
    interrupt_the_setup(bench, false);
}
BENCH_TEST(failed_push_does_not_end_the_setup)

static void failed_push_and_restart_do_not_end_the_setup(struct provider_bench *bench) {
    prepare(bench, false);
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_MANIFEST, -1);
    interrupt_the_setup(bench, true);
}
BENCH_TEST(failed_push_and_restart_do_not_end_the_setup)

/* --- a crash at every call ---------------------------------------------------------------------------------------- */

enum origin { ORIGIN_BOOT, ORIGIN_FORK, ORIGIN_WAKE };
static struct {
    enum origin origin;
    size_t call;
    bool is_after, has_crashed;
} crash;

static void drive(void *argument) {
    int rc = crash.origin == ORIGIN_WAKE ? provider_bench_update(argument, "demo-0", NULL)
                                         : provider_bench_create(argument, "demo-0", NULL);

    cc_ignore(rc, "the agent may crash in it");
}

static void crash_once(struct provider_bench *bench) {
    prepare(bench, true);
    put(bench, crash.origin == ORIGIN_FORK ? FORKED : BOOTED);
    if (crash.origin == ORIGIN_WAKE) {
        ck_assert_int_eq(provider_bench_create(bench, "demo-0", NULL), 0);
        change(bench, CC_KEY_HIBERNATE "=true");
        provider_bench_sleep(1000);
        provider_bench_annotate(bench, "demo-0", CC_KEY_HIBERNATE);
    }
    bench->die_at = bench->calls + crash.call;
    bench->die_after = crash.is_after;
    bench->victim = cc_fiber_start(bench->loop, "pod controller", drive, bench);
    cc_fiber_join(bench->victim);
    bench->victim = NULL;
    provider_bench_sleep(3000);
    bench->die_at = 0;
    crash.has_crashed = bench->is_dead;
    provider_bench_restart(bench);
    for (int second = 0; second < 60 && !cc_text_equal(state(bench), "ready"); second++)
        provider_bench_drive(bench, 1000);
    ck_assert_msg(!fake_host_vm_lacks_setup(bench->host, N), "origin %d, call %zu", crash.origin, crash.call);
    provider_bench_sleep(VK_DRIFT_FIRST_MS + 1000);
    expect_ready(bench);
    if (crash.origin == ORIGIN_BOOT)
        ck_assert_uint_eq(scripts(bench), 0);
}

START_TEST(ready__setup_survives_a_crash_at_every_call) {
    crash.origin = (enum origin)(_i / 2);
    crash.is_after = _i % 2;
    crash.call = 0;
    do {
        crash.call++;
        provider_bench_run(NULL, crash_once);
    } while (crash.has_crashed);
    ck_assert_uint_gt(crash.call, 5);
}
END_TEST

/* --- failed is checked again -------------------------------------------------------------------------------------- */

static void wake_without_a_lease(struct provider_bench *bench) {
    provider_bench_publish(bench, N, "hibernate", 9, NULL, NULL, false);
    fake_host_set_auto_lease(bench->host, false);
    provider_bench_make(bench, "demo-0", CLONE_POD);
    provider_bench_sleep(55000);
    ck_assert_str_eq(state(bench), "failed");
}

static void lease_arrives(struct provider_bench *bench) {
    give_lease(bench);
    provider_bench_sleep(5000);
    expect_ready(bench);
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_IP), "10.44.1.77");
    ck_assert_uint_eq(provider_bench_count_events(bench, "IPWaitTimeout"), 1);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 9);
}

static void late_lease(struct provider_bench *bench) {
    const struct vk_provider_metrics *metrics = &bench->provider->metrics;

    wake_without_a_lease(bench);
    fake_kube_forget_requests(bench->server);
    provider_bench_sleep(60 * MINUTE_MS);
    ck_assert_uint_eq(fake_kube_requests(bench->server, "PATCH", "/pods/demo-0"), 0);
    change(bench, CC_KEY_GENERATION "=2");
    lease_arrives(bench);
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_LIFECYCLE_GENERATION), "2");
    ck_assert_double_eq(provider_bench_metric(bench, metrics->wake, "failed", NULL, NULL), 1);
    ck_assert_double_eq(provider_bench_metric(bench, metrics->wake, "ok", NULL, NULL), 0);
    ck_assert_double_eq(provider_bench_metric(bench, metrics->wake_ip_wait, "ns", "timeout", NULL), 1);
}
BENCH_TEST(late_lease)

static struct cc_event leases_changed;

static int await_leases(void *ctx CC_UNUSED, struct cc_err *err) {
    int rc = cc_event_wait(&leases_changed, err);

    cc_event_clear(&leases_changed);
    return rc;
}

static void new_lease_needs_no_poll(struct provider_bench *bench) {
    static struct vk_network_ops ops;

    ops = *bench->provider->options.network.ops;
    ops.await_leases = await_leases;
    bench->provider->options.network.ops = &ops;
    vk_task_start(bench->provider, "new leases", vk_new_leases_loop, bench->provider, NULL);
    provider_bench_publish(bench, N, "hibernate", 9, NULL, NULL, false);
    fake_host_set_auto_lease(bench->host, false);
    provider_bench_make(bench, "demo-0", CLONE_POD);
    provider_bench_sleep(3050);
    ck_assert_str_eq(state(bench), "creating");
    give_lease(bench);
    cc_event_set(&leases_changed);
    ck_assert_int_eq(cc_sleep_ms(5, NULL), 0);
    expect_ready(bench);
}
BENCH_TEST(new_lease_needs_no_poll)

static void late_lease_after_a_restart(struct provider_bench *bench) {
    wake_without_a_lease(bench);
    provider_bench_restart(bench);
    provider_bench_sleep(1000);
    ck_assert_str_eq(state(bench), "failed");
    change(bench, CC_KEY_GENERATION "=2");
    provider_bench_sleep(5 * MINUTE_MS);
    lease_arrives(bench);
}
BENCH_TEST(late_lease_after_a_restart)

static void late_lease_does_not_hide_a_failed_hibernate(struct provider_bench *bench) {
    wake_without_a_lease(bench);
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_MANIFEST, -1);
    change(bench, CC_KEY_HIBERNATE "=true");
    give_lease(bench);
    fake_kube_forget_requests(bench->server);
    provider_bench_sleep(MINUTE_MS);
    ck_assert_int_eq(provider_bench_patch_position(bench, false, "lifecycle-state\":\"ready"), -1);
}
BENCH_TEST(late_lease_does_not_hide_a_failed_hibernate)

static void exhaust_the_setup(struct provider_bench *bench) {
    prepare(bench, false);
    provider_bench_make(bench, "demo-0", FORKED);
    provider_bench_sleep(190000);
    ck_assert_str_eq(state(bench), "failed");
}

static void expect_setup_done(struct provider_bench *bench) {
    expect_ready(bench);
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_POST_CLONE_STATE), "done");
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_POST_CLONE_HINT), "");
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_POST_CLONE_ERRORS), "");
    ck_assert_uint_eq(provider_bench_count_events(bench, "PostCloneExecExhausted"), 1);
}

static void setup_works_later(struct provider_bench *bench, bool restarts) {
    exhaust_the_setup(bench);
    size_t warnings = provider_bench_count_events(bench, "Warning"), before = scripts(bench);

    if (restarts)
        provider_bench_restart(bench);
    provider_bench_sleep(60 * MINUTE_MS);
    ck_assert_str_eq(state(bench), "failed");
    ck_assert_uint_le(scripts(bench) - before, 20);
    agent_answers = true;
    provider_bench_sleep(6 * MINUTE_MS);
    expect_setup_done(bench);
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning"), warnings);
}

static void late_setup(struct provider_bench *bench) {
    setup_works_later(bench, false);
}
BENCH_TEST(late_setup)

static void late_setup_after_a_restart(struct provider_bench *bench) {
    setup_works_later(bench, true);
}
BENCH_TEST(late_setup_after_a_restart)

static void failed_setup_is_repeated_after_a_failed_push(struct provider_bench *bench) {
    exhaust_the_setup(bench);
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_MANIFEST, -1);
    change(bench, CC_KEY_HIBERNATE "=true");
    agent_answers = true;
    change(bench, CC_KEY_HIBERNATE);
    provider_bench_sleep(10000);
    expect_setup_done(bench);
}
BENCH_TEST(failed_setup_is_repeated_after_a_failed_push)

static void repair_by_hand(struct provider_bench *bench) {
    exhaust_the_setup(bench);
    fake_host_set_up_guest(bench->host, N);
    provider_bench_sleep(10000);
    expect_setup_done(bench);
}
BENCH_TEST(repair_by_hand)

/* Without a raw socket every ping succeeds, which is no sign of a repair. */
static void ping_that_is_not_sent_proves_nothing(struct provider_bench *bench) {
    bench->provider->options.network.skips_ping = true;
    fake_host_set_static_nics(bench->host, true);
    prepare(bench, false);
    fake_host_require_setup(bench->host, false);
    provider_bench_make(bench, "demo-0", FORKED);
    provider_bench_sleep(10 * MINUTE_MS);
    ck_assert_str_eq(state(bench), "failed");
}
BENCH_TEST(ping_that_is_not_sent_proves_nothing)

static void late_static_address(struct provider_bench *bench) {
    fake_host_set_static_nics(bench->host, true);
    bench->console.net_count = 1;
    bench->console.refuses_dials = true;
    provider_bench_make(bench, "demo-0", POD("windows", "cloud-hypervisor", "run"));
    fake_host_set_vm_answers(bench->host, N, false);
    provider_bench_sleep(10 * MINUTE_MS);
    provider_bench_restart(bench);
    provider_bench_sleep(10 * MINUTE_MS);
    ck_assert_str_eq(state(bench), "failed");
    bench->console.refuses_dials = false;
    provider_bench_sleep(6 * MINUTE_MS);
    ck_assert_str_eq(state(bench), "ready");
    ck_assert_str_eq(bench->console.ips[0], provider_bench_status(bench, "demo-0", "podIP"));
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_POST_CLONE_STATE), "done");
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning"), 2);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm exec"), 0);
}
BENCH_TEST(late_static_address)

static void registry_returns(struct provider_bench *bench) {
    fake_host_add_vm(bench->host, &(struct fake_vm_spec){.name = N, .nics = 1});
    fake_host_set_vm_answers(bench->host, N, false);
    provider_bench_break_registry(bench, CC_REGISTRY_GET_MANIFEST, 200);
    restart_with(bench, WINDOWS "," CC_KEY_LIFECYCLE_STATE "=creating");
    provider_bench_sleep(MINUTE_MS);
    change(bench, CC_KEY_GENERATION "=2");
    provider_bench_sleep(31 * MINUTE_MS);
    provider_bench_restart(bench);
    provider_bench_sleep(10 * MINUTE_MS);
    ck_assert_str_eq(state(bench), "failed");
    provider_bench_break_registry(bench, CC_REGISTRY_GET_MANIFEST, 0);
    provider_bench_sleep(6 * MINUTE_MS);
    ck_assert_str_eq(state(bench), "ready");
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm exec " N " -- powershell"), 1);
    ck_assert_uint_eq(provider_bench_count_events(bench, "ResumeClassifyFailed"), 1);
}
BENCH_TEST(registry_returns)

static void missing_nic_does_not_block_a_delete(struct provider_bench *bench) {
    fake_host_add_vm(bench->host, &(struct fake_vm_spec){.name = N});
    fake_host_fail_always(bench->host, "vm net", (struct fake_fault){.kind = FAKE_FAIL});
    restart_with(bench, WINDOWS "," CC_KEY_LIFECYCLE_STATE "=hibernating," CC_KEY_SNAPSHOT_POLICY "=never");
    provider_bench_sleep(MINUTE_MS);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert(!fake_host_has_vm(bench->host, N));
}
BENCH_TEST(missing_nic_does_not_block_a_delete)

static void unmanaged_pod_corrected_while_the_agent_was_down(struct provider_bench *bench) {
    fake_host_set_neighbour(bench->host, "10.9.9.9");
    put(bench, "vm.cocoonstack.io/name=" N ",cocoonset.cocoonstack.io/managed=false," CC_KEY_VM_ID "=x," CC_KEY_IP
               "=10.9.9.9," CC_KEY_LIFECYCLE_STATE "=failed");
    provider_bench_restart(bench);
    provider_bench_sleep(15000);
    ck_assert_str_eq(state(bench), "ready");
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "True");
    int status = provider_bench_patch_position(bench, true, "ping ok");

    ck_assert_int_ge(status, 0);
    ck_assert_int_lt(status, provider_bench_patch_position(bench, false, CC_KEY_LIFECYCLE_STATE "\":\"ready"));
}
BENCH_TEST(unmanaged_pod_corrected_while_the_agent_was_down)

/* --- probes ------------------------------------------------------------------------------------------------------- */

static void pod_is_updated_during_a_tcp_probe(struct provider_bench *bench) {
    char annotation[300];

    provider_bench_make(bench, "demo-0", RUN_POD "," CC_KEY_PROBE_PORT "=2222");
    fake_host_set_vm_answers(bench->host, N, false);
    provider_bench_sleep(40000);
    for (int round = 0; round < 20; round++) {
        snprintf(annotation, sizeof annotation, "a/%d=%0*d", round, 10 * round + 1, 0);
        change(bench, annotation);
        provider_bench_sleep(700);
        ck_assert(
            cc_text_starts_with(vk_entry_find(bench->provider, "ns", "demo-0")->probe.message, "tcp probe 2222: "));
    }
}
BENCH_TEST(pod_is_updated_during_a_tcp_probe)

/* The address may be another pod's by now. */
static void lost_lease_ends_ready_at_the_next_probe(struct provider_bench *bench) {
    provider_bench_make(bench, "demo-0", RUN_POD);
    provider_bench_sleep(12000);
    fake_host_set_lease(bench->host, fake_host_vm_mac(bench->host, N, 0), NULL);
    provider_bench_sleep(5100);
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "False");
    ck_assert_str_eq(provider_bench_status(bench, "demo-0", "podIP"), "");
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_IP), "");
    give_lease(bench);
    provider_bench_sleep(2000);
    expect_ready(bench);
}
BENCH_TEST(lost_lease_ends_ready_at_the_next_probe)

int main(void) {
    TCase *tcase = tcase_create("ready");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, ready__fork_in_mode_run_is_set_up);
    tcase_add_test(tcase, ready__fork_is_ready_with_its_lifecycle);
    tcase_add_test(tcase, ready__boot_is_ready_with_its_lifecycle);
    tcase_add_test(tcase, ready__silent_boot_gets_its_lifecycle_and_is_not_ready);
    tcase_add_test(tcase, ready__boot_skips_the_setup_and_its_wake_does_not);
    tcase_add_test(tcase, ready__windows_wake_gets_its_static_address);
    tcase_add_test(tcase, ready__adopted_fork_is_set_up);
    tcase_add_test(tcase, ready__adopted_clone_is_set_up_for_a_pod_that_would_boot);
    tcase_add_test(tcase, ready__mark_of_another_vm_does_not_count);
    tcase_add_test(tcase, ready__adopted_boot_skips_the_setup);
    tcase_add_test(tcase, ready__wake_that_an_earlier_release_failed_is_set_up);
    tcase_add_test(tcase, ready__failed_push_does_not_end_the_setup);
    tcase_add_test(tcase, ready__failed_push_and_restart_do_not_end_the_setup);
    tcase_add_test(tcase, ready__late_lease);
    tcase_add_test(tcase, ready__new_lease_needs_no_poll);
    tcase_add_test(tcase, ready__late_lease_after_a_restart);
    tcase_add_test(tcase, ready__late_lease_does_not_hide_a_failed_hibernate);
    tcase_add_test(tcase, ready__late_setup);
    tcase_add_test(tcase, ready__late_setup_after_a_restart);
    tcase_add_test(tcase, ready__failed_setup_is_repeated_after_a_failed_push);
    tcase_add_test(tcase, ready__repair_by_hand);
    tcase_add_test(tcase, ready__ping_that_is_not_sent_proves_nothing);
    tcase_add_test(tcase, ready__late_static_address);
    tcase_add_test(tcase, ready__registry_returns);
    tcase_add_test(tcase, ready__missing_nic_does_not_block_a_delete);
    tcase_add_test(tcase, ready__unmanaged_pod_corrected_while_the_agent_was_down);
    tcase_add_test(tcase, ready__pod_is_updated_during_a_tcp_probe);
    tcase_add_test(tcase, ready__lost_lease_ends_ready_at_the_next_probe);
    tcase_add_loop_test(tcase, ready__setup_survives_a_crash_at_every_call, 0, 6);
    return cc_test_main("provider ready", tcase);
}

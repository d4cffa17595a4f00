/* Goal: a guest does nothing after its snapshot, keeps running whenever its push cannot, is never cold-booted over a
 * complete save, and no loss is silent (decisions 82, 86 and 94).
 * Method: the guest counts whenever its VM runs; after the resume it must not be below the last value it had. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "meta/state_loss.h"
#include "provider/recovery/snapshot_gc.h"
#include "provider/state/inbox.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define HIBERNATE CC_KEY_HIBERNATE "=true"
#define STATE_LOSS "vm.cocoonstack.io/state-loss"
#define PUSH_MS 20000
#define QUEUED_PODS 12

static const struct fake_fault fails = {.kind = FAKE_FAIL};
static uint64_t last_count;

static bool is_running(struct provider_bench *bench, const char *vm) {
    return cc_text_equal(fake_host_vm_state(bench->host, vm), "running");
}

/* Lets time pass, in which the guest counts for as long as it runs. */
static void work(struct provider_bench *bench, int64_t ms) {
    for (; ms > 0; ms -= 100) {
        provider_bench_sleep(100);
        if (!is_running(bench, N))
            continue;
        last_count = fake_host_vm_memory(bench->host, N) + 1;
        fake_host_set_vm_memory(bench->host, N, last_count);
    }
}

static void make_with(struct provider_bench *bench, const char *annotations, bool can_hibernate) {
    fake_host_set_can_hibernate(bench->host, can_hibernate);
    provider_bench_make(bench, "demo-0", annotations);
    fake_host_set_vm_memory(bench->host, N, 1000);
    work(bench, 3000);
    fake_host_log_clear(bench->host);
}

static void make(struct provider_bench *bench) {
    make_with(bench, RUN_POD, true);
}

static void update(void *bench) {
    cc_ignore(provider_bench_update(bench, "demo-0", NULL), "the pod tells");
}

static void delete_pod(void *bench) {
    cc_ignore(provider_bench_delete(bench, "demo-0", NULL), "the host tells");
}

/* As a pod worker runs it, beside the test. */
static void begin(struct provider_bench *bench, cc_fiber_fn operation) {
    bench->victim = cc_fiber_start(bench->loop, "operation", operation, bench);
}

static void finish(struct provider_bench *bench) {
    cc_fiber_join(cc_take(bench->victim));
}

static void begin_slow_hibernate(struct provider_bench *bench) {
    fake_host_set_latency(bench->host, "snapshot export", PUSH_MS);
    provider_bench_annotate(bench, "demo-0", HIBERNATE);
    begin(bench, update);
}

/* kill -9: nothing that the daemon does from now on has an effect. */
static void kill_daemon(struct provider_bench *bench) {
    bench->is_dead = true;
    cc_fiber_cancel(bench->victim);
    finish(bench);
    provider_bench_stop(bench);
}

static void kill_host(struct provider_bench *bench) {
    kill_daemon(bench);
    fake_host_set_vm_memory(bench->host, N, 0);
    fake_host_set_vm_state(bench->host, N, "stopped", false);
}

static void start_daemon(struct provider_bench *bench) {
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
}

static const char *loss(struct provider_bench *bench) {
    return provider_bench_annotation(bench, "demo-0", STATE_LOSS);
}

static void expect_guest(struct provider_bench *bench, uint64_t count) {
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
    ck_assert(is_running(bench, N));
    ck_assert_uint_ge(fake_host_vm_memory(bench->host, N), count);
}

static void resume(struct provider_bench *bench) {
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), 0);
    provider_bench_sleep(5000);
}

static void resume_without_loss(struct provider_bench *bench) {
    ck_assert_str_eq(loss(bench), "");
    resume(bench);
    expect_guest(bench, last_count);
}

/* --- hibernate ---------------------------------------------------------------------------------------------------- */

static void slow_push_loses_nothing(struct provider_bench *bench) {
    make(bench);
    begin_slow_hibernate(bench);
    work(bench, 2 * PUSH_MS);
    finish(bench);
    provider_bench_drop_local(bench, N);
    resume_without_loss(bench);
}

static void failed_push_restores_in_place(struct provider_bench *bench) {
    make(bench);
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_MANIFEST, 1);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    ck_assert_str_eq(fake_host_log(bench->host),
                     "vm hibernate " N " vm=" N "\nsnapshot export " N "\nvm restore " N " snapshot=" N "\n");
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), last_count);
    work(bench, 20000);
    resume_without_loss(bench);
}

static void guest_runs_while_the_registry_is_down(struct provider_bench *bench) {
    make(bench);
    provider_bench_break_registry(bench, CC_REGISTRY_GET_MANIFEST, 3);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    work(bench, 100000);
    ck_assert_str_eq(fake_host_log(bench->host), "");
    ck_assert(provider_bench_has_event(bench, "Warning HibernatePushFailed"));
    work(bench, 10000);
    resume_without_loss(bench);
}

static void cancel_during_the_push_restores_in_place(struct provider_bench *bench) {
    make(bench);
    begin_slow_hibernate(bench);
    work(bench, PUSH_MS / 2);
    ck_assert(!is_running(bench, N));
    provider_bench_annotate(bench, "demo-0", CC_KEY_HIBERNATE);
    finish(bench);
    provider_bench_sleep(5000);
    expect_guest(bench, last_count);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm clone"), 0);
    ck_assert_ptr_null(cc_memory_registry_tag(bench->store, N, "hibernate"));
    ck_assert(!fake_host_has_snapshot(bench->host, N));
}

static void stopping_daemon_restores_the_guest(struct provider_bench *bench) {
    make(bench);
    begin_slow_hibernate(bench);
    work(bench, PUSH_MS / 2);
    cc_fiber_cancel(bench->victim);
    finish(bench);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm restore"), 1);
    ck_assert(is_running(bench, N));
}

static void windows_is_restored_before_its_nic_returns(struct provider_bench *bench) {
    make_with(bench, RUN_POD ",cocoonset.cocoonstack.io/os=windows", true);
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_MANIFEST, 1);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    ck_assert_ptr_nonnull(strstr(fake_host_log(bench->host), "vm restore " N " snapshot=" N "\nvm net nics=1"));
    ck_assert_uint_eq(fake_host_vm_nics(bench->host, N), 1);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), last_count);
}

static void unrestorable_vm_resumes_in_a_clone(struct provider_bench *bench) {
    make(bench);
    fake_host_fail_always(bench->host, "vm restore", fails);
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_MANIFEST, 1);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), 0);
    ck_assert(provider_bench_has_event(bench, "Warning HibernateRollbackFailed: update: resume vm " N));
    provider_bench_sleep(120000);
    expect_guest(bench, last_count);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm start"), 0);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm clone"), 1);
}

static void older_cli_saves_and_says_so(struct provider_bench *bench) {
    make_with(bench, RUN_POD, false);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot save"), 1);
    ck_assert(provider_bench_has_event(bench, "Normal SavedWhileRunning"));
    resume_without_loss(bench);
}

/* The runtime has the verb, and refuses it for this VM, as the CLI does under Firecracker. */
static void vm_that_cannot_stop_keeps_running(struct provider_bench *bench) {
    bench->provider->options.allows_lossy_hibernates = false;
    make_with(bench, RUN_POD, false);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot save"), 0);
    ck_assert(provider_bench_has_event(bench, "Warning HibernateSnapshotFailed"));
    ck_assert_ptr_nonnull(strstr(bench->events.data, "set node.hibernateMethod=save"));
    work(bench, 3000);
    ck_assert(is_running(bench, N));
}

/* --- the queue ---------------------------------------------------------------------------------------------------- */

static const char *nth(const char *prefix, int i) {
    static char texts[4][512];
    static unsigned next;
    char *text = texts[next++ % CC_ARRAY_LENGTH(texts)];

    snprintf(text, sizeof texts[0], "%s%d", prefix, i);
    return text;
}

static void queue_behind_demo(struct provider_bench *bench, int64_t push_ms) {
    make(bench);
    for (int i = 1; i < QUEUED_PODS; i++)
        provider_bench_make(bench, nth("p", i), nth(RUN_POD ",vm.cocoonstack.io/name=vk-p", i));
    fake_host_set_latency(bench->host, "snapshot export", push_ms);
    provider_bench_annotate(bench, "demo-0", HIBERNATE);
    begin(bench, update);
    provider_bench_sleep(1000);
    for (int i = 1; i < QUEUED_PODS; i++) {
        char pod[16];

        snprintf(pod, sizeof pod, "p%d", i);
        ck_assert_int_eq(provider_bench_change(bench, pod, HIBERNATE, NULL), 0);
    }
}

static void queued_guests_run_and_report_progress(struct provider_bench *bench) {
    char before[512] = "";

    queue_behind_demo(bench, 18000);
    for (int minute = 1; minute <= 3; minute++) {
        provider_bench_sleep(60000);
        const char *message = provider_bench_annotation(bench, "p11", CC_KEY_LIFECYCLE_MESSAGE);

        ck_assert(is_running(bench, "vk-p11"));
        ck_assert(cc_text_starts_with(message, "in progress: waiting for a push slot"));
        ck_assert_str_ne(message, before);
        snprintf(before, sizeof before, "%s", message);
    }
    provider_bench_sleep(40000);
    finish(bench);
    for (int i = 1; i < QUEUED_PODS; i++)
        ck_assert_str_eq(provider_bench_state(bench, nth("p", i)), "hibernated");
}

static void stuck_queue_reports_no_progress(struct provider_bench *bench) {
    queue_behind_demo(bench, 240000);
    provider_bench_sleep(200000);
    ck_assert_str_eq(provider_bench_state(bench, "p11"), "hibernating");
    ck_assert_str_eq(provider_bench_annotation(bench, "p11", CC_KEY_LIFECYCLE_MESSAGE), "");
    finish(bench);
}

static void queued_hibernate_is_cancelled_at_once(struct provider_bench *bench) {
    queue_behind_demo(bench, 18000);
    ck_assert_int_eq(provider_bench_change(bench, "p5", CC_KEY_HIBERNATE, NULL), 0);
    provider_bench_sleep(3000);
    ck_assert_str_eq(provider_bench_state(bench, "p5"), "ready");
    provider_bench_sleep(240000);
    finish(bench);
    ck_assert_str_eq(provider_bench_state(bench, "p5"), "ready");
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm hibernate"), QUEUED_PODS - 1);
}

static void delete_waits_for_a_queued_hibernate(struct provider_bench *bench) {
    queue_behind_demo(bench, 1500);
    ck_assert_int_eq(provider_bench_delete(bench, "p5", NULL), CC_UNAVAILABLE);
    provider_bench_sleep(30000);
    finish(bench);
    ck_assert_int_eq(provider_bench_delete(bench, "p5", NULL), 0);
    ck_assert_ptr_nonnull(cc_memory_registry_tag(bench->store, "vk-p5", "hibernate"));
}

/* --- crashes ------------------------------------------------------------------------------------------------------ */

static void reboot_during_the_push_pushes_the_save(struct provider_bench *bench) {
    make(bench);
    begin_slow_hibernate(bench);
    work(bench, PUSH_MS / 2);
    kill_host(bench);
    start_daemon(bench);
    provider_bench_sleep(2 * PUSH_MS);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm start"), 0);
    resume_without_loss(bench);
}

static void reboot_with_an_older_cli_pushes_the_save_and_warns(struct provider_bench *bench) {
    make_with(bench, RUN_POD, false);
    uint64_t saved = last_count;

    begin_slow_hibernate(bench);
    work(bench, PUSH_MS / 2);
    kill_host(bench);
    start_daemon(bench);
    provider_bench_sleep(2 * PUSH_MS);
    resume(bench);
    expect_guest(bench, saved);
    ck_assert_ptr_nonnull(strstr(loss(bench), "\"cause\":\"OlderSnapshot\""));
}

static void reboot_and_cancel_restore_the_save(struct provider_bench *bench) {
    make(bench);
    begin_slow_hibernate(bench);
    work(bench, PUSH_MS / 2);
    kill_host(bench);
    provider_bench_annotate(bench, "demo-0", CC_KEY_HIBERNATE);
    start_daemon(bench);
    provider_bench_sleep(10000);
    expect_guest(bench, last_count);
    ck_assert_str_eq(loss(bench), "");
}

/* The CLI process outlives the daemon, and stops the VM when the next daemon has seen it running. The description is
 * spelled out, because later releases must read it. */
static void outlive(struct provider_bench *bench) {
    struct vk_runtime host = fake_host_runtime(bench->host);
    const struct vk_vm *vm = NULL;
    char description[200];

    make(bench);
    kill_daemon(bench);
    bench->is_dead = false; /* the host serves the CLI process */
    provider_bench_annotate(bench, "demo-0", HIBERNATE);
    provider_bench_annotate(bench, "demo-0", CC_KEY_LIFECYCLE_STATE "=hibernating");
    ck_assert_int_eq(host.ops->inspect(host.ctx, N, &vm, NULL), 0);
    snprintf(description, sizeof description, "vk-cocoon hibernate vm=%s started=%s", vm->id, vm->started);
    fake_host_fail_nth(bench->host, "vm hibernate", 1, (struct fake_fault){.kind = FAKE_DETACH});
    ck_assert_int_ne(host.ops->hibernate(host.ctx, N, vm->id, description, NULL), 0);
    vk_vm_unref(vm);
}

static void hibernate_of_the_last_daemon_is_awaited(struct provider_bench *bench) {
    outlive(bench);
    start_daemon(bench);
    provider_bench_sleep(2 * FAKE_DETACHED_MS);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm hibernate"), 1);
    resume_without_loss(bench);
}

static void cancelled_hibernate_of_the_last_daemon_is_undone(struct provider_bench *bench) {
    outlive(bench);
    provider_bench_annotate(bench, "demo-0", CC_KEY_HIBERNATE);
    start_daemon(bench);
    provider_bench_sleep(FAKE_DETACHED_MS / 2);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernating");
    provider_bench_sleep(FAKE_DETACHED_MS);
    expect_guest(bench, last_count);
}

static void save_of_a_vanished_vm_is_the_guest(struct provider_bench *bench) {
    make(bench);
    begin_slow_hibernate(bench);
    work(bench, PUSH_MS / 2);
    kill_daemon(bench);
    fake_host_lose_vm(bench->host, N, false);
    provider_bench_annotate(bench, "demo-0", CC_KEY_HIBERNATE);
    start_daemon(bench);
    provider_bench_drive(bench, 2 * PUSH_MS);
    expect_guest(bench, last_count);
    /* The new daemon cannot know that the VM was not restored before it vanished. */
    ck_assert_ptr_nonnull(strstr(loss(bench), "\"cause\":\"OlderSnapshot\""));
}

/* --- losses ------------------------------------------------------------------------------------------------------- */

static void copy_of_an_earlier_hibernate_is_a_loss(struct provider_bench *bench) {
    make(bench);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    resume(bench);
    cc_memory_registry_drop_tag(bench->store, N, "hibernate");
    work(bench, 5000);
    fake_host_lose_vm(bench->host, N, false);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    provider_bench_sleep(20000);
    ck_assert_ptr_nonnull(strstr(loss(bench), "\"cause\":\"OlderSnapshot\""));
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning GuestMemoryLost"), 1);
    ck_assert_ptr_nonnull(cc_memory_registry_tag(bench->store, N, "hibernate"));
}

static void copy_of_an_earlier_guest_is_not_pushed(struct provider_bench *bench) {
    make(bench);
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = N, .memory = 5, .created_unix_s = 1000});
    fake_host_lose_vm(bench->host, N, false);
    cc_ignore(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), "the pod tells");
    provider_bench_sleep(20000);
    ck_assert_ptr_nonnull(strstr(loss(bench), "\"cause\":\"" CC_LOSS_VM_GONE "\""));
    ck_assert_ptr_null(cc_memory_registry_tag(bench->store, N, "hibernate"));
    /* The wake fails too, and takes the lost VM's id off the pod. */
    cc_ignore(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), "the pod tells");
    provider_bench_sleep(20000);
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID), "");
    cc_ignore(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), "the pod tells");
    provider_bench_sleep(20000);
    ck_assert_ptr_null(cc_memory_registry_tag(bench->store, N, "hibernate"));
}

/* Its disk is newer than that snapshot. */
static void save_that_the_vm_ran_after_is_not_the_guest(struct provider_bench *bench) {
    make(bench);
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_MANIFEST, 1);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    work(bench, 5000);
    kill_host(bench);
    start_daemon(bench);
    provider_bench_sleep(5000);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm start"), 1);
    ck_assert_ptr_nonnull(strstr(loss(bench), "\"cause\":\"VMStopped\""));
}

static void cold_boot_is_reported_when_the_api_server_returns(struct provider_bench *bench) {
    make(bench);
    fake_kube_fail(bench->server,
                   &(struct fake_kube_fault){.kind = FAKE_KUBE_STATUS, .method = "PATCH", .count = -1, .status = 500});
    fake_host_set_vm_state(bench->host, N, "stopped", true);
    provider_bench_sleep(5000);
    ck_assert(is_running(bench, N));
    fake_kube_heal(bench->server);
    provider_bench_sleep(20000);
    ck_assert_ptr_nonnull(strstr(loss(bench), "\"cause\":\"VMStopped\""));
}

static void vm_that_vanished_unwatched_is_reported(struct provider_bench *bench) {
    make(bench);
    kill_daemon(bench);
    fake_host_lose_vm(bench->host, N, false);
    start_daemon(bench);
    provider_bench_drive(bench, 10000);
    ck_assert_ptr_nonnull(strstr(loss(bench), "\"cause\":\"VMGone\""));
}

static void vm_found_stopped_after_an_inspect_timeout_is_ready_again(struct provider_bench *bench) {
    make(bench);
    fake_host_fail_always(bench->host, "vm inspect", fails);
    fake_host_set_vm_state(bench->host, N, "stopped", true);
    provider_bench_sleep((int64_t)32 * 60 * 1000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "failed");
    fake_host_clear_faults(bench->host);
    provider_bench_sleep(60000);
    expect_guest(bench, 0);
}

/* --- delete ------------------------------------------------------------------------------------------------------- */

static void expect_latest(struct provider_bench *bench) {
    ck_assert(!fake_host_has_vm(bench->host, N));
    ck_assert_int_eq(vk_snapshots_pull(bench->snapshots, "ns", N, "latest", "pulled", false, NULL), 0);
    ck_assert_uint_eq(fake_host_snapshot_memory(bench->host, "pulled"), last_count);
}

static void begin_slow_delete(struct provider_bench *bench) {
    make_with(bench, RUN_POD "," CC_KEY_SNAPSHOT_POLICY "=always", true);
    ck_assert(fake_kube_touch(bench->server, "pods", "ns", "demo-0", "{'metadata':{'finalizers':['test/keep']}}"));
    ck_assert_int_eq(fake_kube_request(bench->server, "DELETE", "/api/v1/namespaces/ns/pods/demo-0", NULL, NULL, NULL),
                     200);
    fake_host_set_latency(bench->host, "snapshot export", PUSH_MS);
    begin(bench, delete_pod);
}

static void delete_saves_the_last_instant(struct provider_bench *bench) {
    begin_slow_delete(bench);
    work(bench, 2 * PUSH_MS);
    finish(bench);
    expect_latest(bench);
}

static void delete_leaves_no_older_hibernate_tag(struct provider_bench *bench) {
    begin_slow_delete(bench);
    work(bench, 1000);
    cc_memory_registry_put_tag(bench->store, N, "hibernate", "{\"schemaVersion\":2,\"layers\":[]}");
    finish(bench);
    expect_latest(bench);
    ck_assert_int_eq(vk_snapshots_pull(bench->snapshots, "ns", N, "hibernate", "tagged", false, NULL), 0);
    ck_assert_uint_eq(fake_host_snapshot_memory(bench->host, "tagged"), last_count);
}

static void failed_push_before_a_delete_restores(struct provider_bench *bench) {
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_MANIFEST, 1);
    begin_slow_delete(bench);
    finish(bench);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm restore"), 1);
    work(bench, 5000);
    delete_pod(bench);
    expect_latest(bench);
}

static void reboot_during_a_delete_pushes_the_save(struct provider_bench *bench) {
    begin_slow_delete(bench);
    work(bench, PUSH_MS / 2);
    kill_host(bench);
    start_daemon(bench);
    provider_bench_sleep(5000);
    delete_pod(bench);
    expect_latest(bench);
}

static void delete_finishes_an_interrupted_hibernate(struct provider_bench *bench) {
    make_with(bench, RUN_POD "," CC_KEY_SNAPSHOT_POLICY "=never", true);
    begin_slow_hibernate(bench);
    work(bench, PUSH_MS / 2);
    kill_host(bench);
    ck_assert(fake_kube_touch(bench->server, "pods", "ns", "demo-0", "{'metadata':{'finalizers':['test/keep']}}"));
    ck_assert_int_eq(fake_kube_request(bench->server, "DELETE", "/api/v1/namespaces/ns/pods/demo-0", NULL, NULL, NULL),
                     200);
    start_daemon(bench);
    delete_pod(bench);
    ck_assert(!fake_host_has_vm(bench->host, N));
    ck_assert_int_eq(vk_snapshots_pull(bench->snapshots, "ns", N, "hibernate", "pulled", false, NULL), 0);
    ck_assert_uint_eq(fake_host_snapshot_memory(bench->host, "pulled"), last_count);
}

/* The registry has lost the tag, the resume fails, and the pod is replaced. */
static void delete_of_a_pod_that_never_resumed_keeps_the_copy(struct provider_bench *bench) {
    make(bench);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    cc_memory_registry_drop_tag(bench->store, N, "hibernate");
    resume(bench);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "failed");
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert(fake_host_has_snapshot(bench->host, N));
}

static void discarded_copy_goes_with_its_pod(struct provider_bench *bench) {
    make(bench);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    cc_memory_registry_drop_tag(bench->store, N, "hibernate");
    resume(bench);
    provider_bench_annotate(bench, "demo-0", "vm.cocoonstack.io/discard-snapshot=true");
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert(!fake_host_has_snapshot(bench->host, N));
}

/* The registry has lost the tag of a released set, which has no pod. */
static void copy_without_a_tag_stays_while_a_set_records_it(struct provider_bench *bench) {
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = N, .memory = 77});
    fake_kube_put_text(bench->server,
                       "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet','metadata':{'name':'demo',"
                       "'namespace':'ns','annotations':{'" CC_KEY_HIBERNATE_RECLAIM
                       "':'{\\'generation\\':2,\\'vms\\':[\\'" N "\\']}'}},'spec':{}}");
    provider_bench_sleep((int64_t)25 * 3600 * 1000);
    ck_assert(fake_host_has_snapshot(bench->host, N));
    fake_kube_drop(bench->server, "cocoonsets", "ns", "demo");
    provider_bench_sleep(2 * VK_SNAPSHOT_GC_PASS_MS);
    ck_assert(!fake_host_has_snapshot(bench->host, N));
}

static void observe(struct provider_bench *bench) {
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    vk_provider_observe(bench->provider, pod);
    cc_pod_unref(pod);
}

static void cancel_interrupts_the_push(struct provider_bench *bench) {
    make(bench);
    begin_slow_hibernate(bench);
    work(bench, PUSH_MS / 10);
    ck_assert(!is_running(bench, N));
    provider_bench_annotate(bench, "demo-0", CC_KEY_HIBERNATE);
    observe(bench);
    work(bench, PUSH_MS / 10);
    expect_guest(bench, last_count);
    finish(bench);
    work(bench, PUSH_MS);
    ck_assert_ptr_null(cc_memory_registry_tag(bench->store, N, "hibernate"));
}

static void forced_delete_interrupts_the_push(struct provider_bench *bench) {
    make(bench);
    begin_slow_hibernate(bench);
    work(bench, PUSH_MS / 10);
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");
    struct cc_mono began = cc_now_mono();

    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    vk_provider_observe_gone(bench->provider, pod);
    finish(bench);
    ck_assert_int_lt(cc_mono_diff_ms(cc_now_mono(), began), PUSH_MS / 10);
    ck_assert_uint_ge(fake_host_vm_memory(bench->host, N), last_count);
    ck_assert_ptr_null(cc_memory_registry_tag(bench->store, N, "hibernate"));
    cc_pod_unref(pod);
}

static void status_is_published_during_the_push(struct provider_bench *bench) {
    make(bench);
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "True");
    begin_slow_hibernate(bench);
    work(bench, PUSH_MS / 10);
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "False");
    json_t *pod = json_deep_copy(fake_kube_get(bench->server, "pods", "ns", "demo-0"));

    cc_json_set_text(cc_json_path(pod, "status", NULL), "phase", "Unknown");
    fake_kube_put(bench->server, pod);
    json_decref(pod);
    const struct cc_pod *changed = provider_bench_pod(bench, "demo-0");

    vk_provider_recheck_status(bench->provider, changed);
    cc_pod_unref(changed);
    work(bench, PUSH_MS / 10);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernating");
    ck_assert_str_eq(provider_bench_status(bench, "demo-0", "phase"), "Running");
    finish(bench);
    resume_without_loss(bench);
}

/* The check of a running VM writes nothing, so no later version of the pod would bring the generation again. */
static void update_for_a_busy_worker_is_handled_later(struct provider_bench *bench) {
    make(bench);
    fake_host_set_latency(bench->host, "vm inspect", 5000);
    vk_inbox_post(vk_entry_find(bench->provider, "ns", "demo-0"), VK_ON_VM_EXIT);
    provider_bench_sleep(1000);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_GENERATION "=2", NULL), 0);
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_LIFECYCLE_GENERATION), "1");
    provider_bench_sleep(5000);
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_LIFECYCLE_GENERATION), "2");
}

#define BENCH_TEST(body)                                                                                               \
    START_TEST(saves__##body) {                                                                                        \
        provider_bench_run(NULL, body);                                                                                \
    }                                                                                                                  \
    END_TEST
BENCH_TEST(slow_push_loses_nothing)
BENCH_TEST(update_for_a_busy_worker_is_handled_later)
BENCH_TEST(status_is_published_during_the_push)
BENCH_TEST(forced_delete_interrupts_the_push)
BENCH_TEST(cancel_interrupts_the_push)
BENCH_TEST(vm_found_stopped_after_an_inspect_timeout_is_ready_again)
BENCH_TEST(discarded_copy_goes_with_its_pod)
BENCH_TEST(failed_push_restores_in_place)
BENCH_TEST(guest_runs_while_the_registry_is_down)
BENCH_TEST(cancel_during_the_push_restores_in_place)
BENCH_TEST(stopping_daemon_restores_the_guest)
BENCH_TEST(windows_is_restored_before_its_nic_returns)
BENCH_TEST(unrestorable_vm_resumes_in_a_clone)
BENCH_TEST(older_cli_saves_and_says_so)
BENCH_TEST(vm_that_cannot_stop_keeps_running)
BENCH_TEST(queued_guests_run_and_report_progress)
BENCH_TEST(stuck_queue_reports_no_progress)
BENCH_TEST(queued_hibernate_is_cancelled_at_once)
BENCH_TEST(delete_waits_for_a_queued_hibernate)
BENCH_TEST(reboot_during_the_push_pushes_the_save)
BENCH_TEST(reboot_with_an_older_cli_pushes_the_save_and_warns)
BENCH_TEST(reboot_and_cancel_restore_the_save)
BENCH_TEST(hibernate_of_the_last_daemon_is_awaited)
BENCH_TEST(cancelled_hibernate_of_the_last_daemon_is_undone)
BENCH_TEST(save_of_a_vanished_vm_is_the_guest)
BENCH_TEST(copy_of_an_earlier_hibernate_is_a_loss)
BENCH_TEST(copy_of_an_earlier_guest_is_not_pushed)
BENCH_TEST(save_that_the_vm_ran_after_is_not_the_guest)
BENCH_TEST(cold_boot_is_reported_when_the_api_server_returns)
BENCH_TEST(vm_that_vanished_unwatched_is_reported)
BENCH_TEST(delete_saves_the_last_instant)
BENCH_TEST(delete_leaves_no_older_hibernate_tag)
BENCH_TEST(failed_push_before_a_delete_restores)
BENCH_TEST(reboot_during_a_delete_pushes_the_save)
BENCH_TEST(delete_finishes_an_interrupted_hibernate)
BENCH_TEST(delete_of_a_pod_that_never_resumed_keeps_the_copy)
BENCH_TEST(copy_without_a_tag_stays_while_a_set_records_it)

static void missing_snapshot(struct provider_bench *bench) {
    static const struct {
        const char *name, *expects;
        bool is_loss;
    } rows[] = {{"a", "true", true}, {"b", "n1", true}, {"c", "n2", false}, {"d", "", false}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        char annotations[512];

        snprintf(annotations, sizeof annotations, RUN_POD "," CC_KEY_VM_NAME "=vk-%s," CC_KEY_EXPECTS_SNAPSHOT "=%s",
                 rows[i].name, rows[i].expects);
        provider_bench_make(bench, rows[i].name, annotations);
        provider_bench_sleep(1);
        ck_assert_str_eq(provider_bench_state(bench, rows[i].name), "ready");
        ck_assert_int_eq(cc_text_contains(provider_bench_annotation(bench, rows[i].name, STATE_LOSS), "SnapshotGone"),
                         rows[i].is_loss);
    }
}

START_TEST(saves__fresh_boot_of_a_pod_that_expects_a_snapshot_is_a_loss) {
    provider_bench_run(NULL, missing_snapshot);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("saves");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, saves__fresh_boot_of_a_pod_that_expects_a_snapshot_is_a_loss);
    tcase_add_test(tcase, saves__slow_push_loses_nothing);
    tcase_add_test(tcase, saves__update_for_a_busy_worker_is_handled_later);
    tcase_add_test(tcase, saves__status_is_published_during_the_push);
    tcase_add_test(tcase, saves__forced_delete_interrupts_the_push);
    tcase_add_test(tcase, saves__cancel_interrupts_the_push);
    tcase_add_test(tcase, saves__failed_push_restores_in_place);
    tcase_add_test(tcase, saves__guest_runs_while_the_registry_is_down);
    tcase_add_test(tcase, saves__cancel_during_the_push_restores_in_place);
    tcase_add_test(tcase, saves__stopping_daemon_restores_the_guest);
    tcase_add_test(tcase, saves__windows_is_restored_before_its_nic_returns);
    tcase_add_test(tcase, saves__unrestorable_vm_resumes_in_a_clone);
    tcase_add_test(tcase, saves__older_cli_saves_and_says_so);
    tcase_add_test(tcase, saves__vm_that_cannot_stop_keeps_running);
    tcase_add_test(tcase, saves__queued_guests_run_and_report_progress);
    tcase_add_test(tcase, saves__stuck_queue_reports_no_progress);
    tcase_add_test(tcase, saves__queued_hibernate_is_cancelled_at_once);
    tcase_add_test(tcase, saves__delete_waits_for_a_queued_hibernate);
    tcase_add_test(tcase, saves__reboot_during_the_push_pushes_the_save);
    tcase_add_test(tcase, saves__reboot_with_an_older_cli_pushes_the_save_and_warns);
    tcase_add_test(tcase, saves__reboot_and_cancel_restore_the_save);
    tcase_add_test(tcase, saves__hibernate_of_the_last_daemon_is_awaited);
    tcase_add_test(tcase, saves__cancelled_hibernate_of_the_last_daemon_is_undone);
    tcase_add_test(tcase, saves__save_of_a_vanished_vm_is_the_guest);
    tcase_add_test(tcase, saves__copy_of_an_earlier_hibernate_is_a_loss);
    tcase_add_test(tcase, saves__copy_of_an_earlier_guest_is_not_pushed);
    tcase_add_test(tcase, saves__save_that_the_vm_ran_after_is_not_the_guest);
    tcase_add_test(tcase, saves__cold_boot_is_reported_when_the_api_server_returns);
    tcase_add_test(tcase, saves__vm_that_vanished_unwatched_is_reported);
    tcase_add_test(tcase, saves__delete_saves_the_last_instant);
    tcase_add_test(tcase, saves__failed_push_before_a_delete_restores);
    tcase_add_test(tcase, saves__reboot_during_a_delete_pushes_the_save);
    tcase_add_test(tcase, saves__delete_finishes_an_interrupted_hibernate);
    tcase_add_test(tcase, saves__delete_of_a_pod_that_never_resumed_keeps_the_copy);
    tcase_add_test(tcase, saves__copy_without_a_tag_stays_while_a_set_records_it);
    tcase_add_test(tcase, saves__discarded_copy_goes_with_its_pod);
    tcase_add_test(tcase, saves__vm_found_stopped_after_an_inspect_timeout_is_ready_again);
    tcase_add_test(tcase, saves__delete_leaves_no_older_hibernate_tag);
    return cc_test_main("provider saves", tcase);
}

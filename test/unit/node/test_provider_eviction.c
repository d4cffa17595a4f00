/* Goal: an evicted pod leaves only when its guest is durable, whatever fails and whenever the daemon dies (decision
 * 83). */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/saved_pods.h"
#include "pods/pod_controller.h"
#include "support/fiber_test.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define POLICY "," CC_KEY_DISRUPTION_POLICY "=hibernate"
#define DISCARD CC_KEY_DISRUPTION_POLICY "=discard"

static bool has_pod(struct provider_bench *bench) {
    return fake_kube_get(bench->server, "pods", "ns", "demo-0") != NULL;
}

static bool has_tag(struct provider_bench *bench, const char *tag) {
    return cc_memory_registry_tag(bench->store, N, tag) != NULL;
}

static void make_as(struct provider_bench *bench, const char *annotations, bool can_hibernate) {
    fake_host_set_can_hibernate(bench->host, can_hibernate);
    provider_bench_make(bench, "demo-0", annotations);
    provider_bench_own(bench, "demo-0");
    provider_bench_sleep(3000);
    fake_host_set_vm_memory(bench->host, N, 77);
    fake_host_log_clear(bench->host);
}

static void make(struct provider_bench *bench) {
    make_as(bench, RUN_POD POLICY, true);
}

static void evict(struct provider_bench *bench) {
    provider_bench_evict(bench, "demo-0");
    provider_bench_drive(bench, 10000);
}

static void expect_held_running(struct provider_bench *bench) {
    ck_assert(has_pod(bench));
    ck_assert_str_eq(fake_host_vm_state(bench->host, N), "running");
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 77);
}

static void expect_hibernated(struct provider_bench *bench, uint64_t memory) {
    ck_assert(!has_pod(bench));
    ck_assert_uint_eq(fake_host_vm_count(bench->host), 0);
    ck_assert_uint_eq(fake_host_snapshot_memory(bench->host, N), memory);
    ck_assert(!has_tag(bench, "latest"));
    ck_assert_msg(!provider_bench_has_event(bench, "GuestMemoryLost"), "%s", bench->events.data);
    if (!bench->options.no_registry)
        ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), memory);
}

static void expect_plain_delete(struct provider_bench *bench) {
    ck_assert(!has_tag(bench, "hibernate"));
    ck_assert(!fake_host_has_snapshot(bench->host, N));
    ck_assert_uint_eq(fake_host_vm_count(bench->host), 0);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 77);
}

static void expect_release_by_a_restored_set(struct provider_bench *bench) {
    evict(bench);
    ck_assert(has_pod(bench));
    fake_kube_drop(bench->server, "cocoonsets", "ns", "demo");
    fake_kube_put_text(bench->server, "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet',"
                                      "'metadata':{'name':'demo','namespace':'ns'},'spec':{}}");
    provider_bench_drive(bench, 120000);
    ck_assert(!has_pod(bench));
}

static void discard_does_not_wait_for_a_restored_set(struct provider_bench *bench) {
    make_as(bench, RUN_POD "," DISCARD, true);
    expect_release_by_a_restored_set(bench);
    expect_plain_delete(bench);
}

static void local_guest_does_not_wait_for_a_restored_set(struct provider_bench *bench) {
    make(bench);
    expect_release_by_a_restored_set(bench);
    expect_hibernated(bench, 77);
}

static void local_guest_is_listed_before_its_id_is_cleared(struct provider_bench *bench) {
    make(bench);
    fake_kube_put_text(bench->server, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'n1'}}");
    fake_kube_fail(bench->server,
                   &(struct fake_kube_fault){.method = "PATCH", .path = "/nodes/", .count = -1, .status = 500});
    evict(bench);
    const json_t *pod = fake_kube_get(bench->server, "pods", "ns", "demo-0");

    ck_assert(cc_json_path(pod, "metadata", "annotations", CC_KEY_VM_ID, NULL));
    ck_assert_str_eq(fake_host_vm_state(bench->host, N), "stopped");
    fake_kube_heal(bench->server);
    fake_host_fail_always(bench->host, "vm rm", (struct fake_fault){.kind = FAKE_FAIL});
    provider_bench_drive(bench, 120000);
    pod = fake_kube_get(bench->server, "pods", "ns", "demo-0");
    const json_t *node = cc_json_path(fake_kube_get(bench->server, "nodes", "", "n1"), "metadata", "annotations", NULL);

    ck_assert(!cc_json_path(pod, "metadata", "annotations", CC_KEY_VM_ID, NULL));
    ck_assert(cc_saved_pods_have(cc_text_or(cc_json_text(node, CC_KEY_SAVED_PODS), ""),
                                 cc_json_text(cc_json_member(pod, "metadata"), "uid")));
    ck_assert_uint_eq(fake_host_snapshot_memory(bench->host, N), 77);
}

static void force_deleted_pod_keeps_its_hibernated_copy(struct provider_bench *bench) {
    make(bench);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    vk_provider_observe_gone(bench->provider, pod);
    ck_assert_int_eq(vk_provider_delete(bench->provider, pod, NULL), 0);
    cc_pod_unref(pod);
    expect_hibernated(bench, 77);
}

static void vm_that_started_after_the_delete_is_evicted(struct provider_bench *bench) {
    make(bench);
    /* This version of the pod is from before its VM, and is the last that the watch delivers. */
    provider_bench_annotate(bench, "demo-0", CC_KEY_VM_ID "=");
    ck_assert_int_eq(fake_kube_request(bench->server, "DELETE", "/api/v1/namespaces/ns/pods/demo-0", NULL, NULL, NULL),
                     200);
    const struct cc_pod *deleted = provider_bench_pod(bench, "demo-0");

    provider_bench_evict(bench, "demo-0");
    fake_kube_fail(bench->server, &(struct fake_kube_fault){.kind = FAKE_KUBE_STATUS, .count = -1, .status = 503});
    ck_assert_int_ne(vk_provider_delete(bench->provider, deleted, NULL), 0);
    expect_held_running(bench);
    fake_kube_heal(bench->server);
    ck_assert_int_eq(vk_provider_delete(bench->provider, deleted, NULL), CC_UNAVAILABLE);
    cc_pod_unref(deleted);
    provider_bench_drive(bench, 120000);
    expect_hibernated(bench, 77);
}

static void local_hibernate_keeps_the_vm_until_it_is_published(struct provider_bench *bench) {
    make(bench);
    provider_bench_evict(bench, "demo-0");
    fake_kube_fail(bench->server,
                   &(struct fake_kube_fault){.kind = FAKE_KUBE_STATUS, .method = "PATCH", .count = -1, .status = 503});
    provider_bench_drive(bench, 60000);
    ck_assert_uint_eq(fake_host_snapshot_memory(bench->host, N), 77);
    ck_assert_uint_eq(fake_host_vm_count(bench->host), 1);
    fake_kube_heal(bench->server);
    provider_bench_drive(bench, 120000);
    ck_assert_uint_eq(fake_host_vm_count(bench->host), 0);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
}

static void set_policy_to_discard(struct provider_bench *bench) {
    provider_bench_own(bench, "demo-0");
    ck_assert(fake_kube_touch(bench->server, "cocoonsets", "ns", "demo", "{'spec':{'disruptionPolicy':'discard'}}"));
    provider_bench_annotate(bench, "demo-0", DISCARD);
}

static void policy_of_the_set_wins_over_an_outdated_discard(struct provider_bench *bench) {
    make_as(bench, RUN_POD "," DISCARD, true);
    evict(bench);
    expect_held_running(bench);
    provider_bench_annotate(bench, "demo-0", CC_KEY_DISRUPTION_POLICY "=hibernate");
    provider_bench_drive(bench, 10000);
    expect_hibernated(bench, 77);
}

static void pod_of_an_unlisted_guest_waits_for_the_operator(struct provider_bench *bench) {
    make(bench);
    ck_assert(fake_kube_touch(bench->server, "cocoonsets", "ns", "demo", "{'status':{'guests':null}}"));
    evict(bench);
    provider_bench_drive(bench, 120000);
    ck_assert(has_pod(bench));
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), 77);
    provider_bench_annotate(bench, "demo-0", CC_KEY_EVICTION_RECORDED "=true");
    provider_bench_drive(bench, 10000);
    expect_hibernated(bench, 77);
}

static void overwrites_a_leftover_tag(struct provider_bench *bench) {
    make(bench);
    provider_bench_publish(bench, N, "hibernate", 5, NULL, NULL, true);
    char *uid cc_cleanup(cc_free_p) = cc_xstrdup(fake_kube_text(bench->server, "pods", "ns", "demo-0", "metadata/uid"));

    evict(bench);
    expect_held_running(bench);
    provider_bench_annotate(bench, "demo-0", CC_KEY_EVICTION_RECORDED "=true");
    provider_bench_drive(bench, 10000);
    expect_hibernated(bench, 77);
    ck_assert_str_eq(provider_bench_tag_annotation(bench, N, "hibernate", CC_ANNOTATION_EVICTED_POD), uid);
}

static void plain_delete_that_saves_to_the_tag_clears_the_id(struct provider_bench *bench) {
    make(bench);
    provider_bench_publish(bench, N, "hibernate", 5, NULL, NULL, true);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), 77);
    ck_assert(has_pod(bench));
    ck_assert(cc_text_is_empty(provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID)));
}

static void waits_for_the_operator_for_a_limited_time(struct provider_bench *bench) {
    make(bench);
    provider_bench_publish(bench, N, "hibernate", 5, NULL, NULL, true);
    evict(bench);
    provider_bench_drive(bench, 40000);
    expect_held_running(bench);
    provider_bench_drive(bench, 50000);
    expect_hibernated(bench, 77);
}

static void needs_the_annotation(struct provider_bench *bench) {
    make_as(bench, RUN_POD, true);
    evict(bench);
    expect_plain_delete(bench);
}

static void newest_version_counts(struct provider_bench *bench) {
    make(bench);
    ck_assert_int_eq(fake_kube_request(bench->server, "DELETE", "/api/v1/namespaces/ns/pods/demo-0", NULL, NULL, NULL),
                     200);
    const struct cc_pod *old = provider_bench_pod(bench, "demo-0");

    provider_bench_evict(bench, "demo-0");
    const struct cc_pod *newest = provider_bench_pod(bench, "demo-0");

    vk_provider_observe(bench->provider, newest);
    ck_assert_int_eq(vk_provider_delete(bench->provider, old, NULL), CC_UNAVAILABLE);
    cc_pod_unref(old);
    cc_pod_unref(newest);
    provider_bench_drive(bench, 5000);
    expect_hibernated(bench, 77);
}

static void hold_by_a_failed_push(struct provider_bench *bench) {
    make(bench);
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_MANIFEST, -1);
    evict(bench);
    expect_held_running(bench);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm restore"), 1);
    cc_memory_registry_fail(bench->store, CC_REGISTRY_PUT_MANIFEST, 0, 0, 0, 0, NULL, false);
}

static int fail_after_the_manifest(void *ctx, enum cc_registry_op op, const char *repository, const char *reference,
                                   struct cc_err *err) {
    (void)op, (void)repository, (void)reference;
    return has_tag(ctx, "hibernate") ? cc_err_set(err, CC_UNAVAILABLE, "no route to host") : 0;
}

/* If the node is then lost, the next pod resumes from the tag: work done after it would be lost in silence. */
static void guest_stays_stopped_once_the_tag_may_be_there(struct provider_bench *bench) {
    make(bench);
    cc_memory_registry_set_hook(bench->store, fail_after_the_manifest, bench);
    evict(bench);
    provider_bench_restart(bench);
    provider_bench_drive(bench, 20000);
    ck_assert(has_pod(bench));
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm restore"), 0);
    ck_assert_str_ne(fake_host_vm_state(bench->host, N), "running");
    cc_memory_registry_heal(bench->store);
    provider_bench_drive(bench, 90000);
    expect_hibernated(bench, 77);
}

static void guest_stays_stopped_when_its_eviction_becomes_a_discard(struct provider_bench *bench) {
    make(bench);
    cc_memory_registry_set_hook(bench->store, fail_after_the_manifest, bench);
    evict(bench);
    set_policy_to_discard(bench);
    provider_bench_drive(bench, 90000);
    ck_assert(has_tag(bench, "hibernate"));
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm restore"), 0);
}

static void manifest_repeats_a_loss(struct provider_bench *bench) {
    make(bench);
    fake_host_set_vm_state(bench->host, N, "stopped", false);
    evict(bench);
    provider_bench_drive(bench, 30000);
    ck_assert(!has_pod(bench));
    ck_assert_ptr_nonnull(
        strstr(provider_bench_tag_annotation(bench, N, "hibernate", CC_ANNOTATION_STATE_LOSS), "VMStopped"));
}

static void failed_push_is_retried(struct provider_bench *bench) {
    hold_by_a_failed_push(bench);
    fake_host_set_vm_memory(bench->host, N, 78);
    provider_bench_drive(bench, 20000);
    expect_hibernated(bench, 78);
}

static void discard_ends_the_hold(struct provider_bench *bench) {
    hold_by_a_failed_push(bench);
    set_policy_to_discard(bench);
    provider_bench_drive(bench, 20000);
    expect_plain_delete(bench);
}

static void deleted_set_ends_the_hold(struct provider_bench *bench) {
    hold_by_a_failed_push(bench);
    fake_kube_drop(bench->server, "cocoonsets", "ns", "demo");
    provider_bench_drive(bench, 20000);
    expect_plain_delete(bench);
}

static void orphaning_set_does_not(struct provider_bench *bench) {
    make(bench);
    fake_kube_touch(bench->server, "cocoonsets", "ns", "demo",
                    "{'metadata':{'finalizers':['orphan'],'deletionTimestamp':'2026-01-01T00:00:00Z'}}");
    evict(bench);
    expect_hibernated(bench, 77);
}

static void forced_delete_leaves_the_tag(struct provider_bench *bench) {
    make(bench);
    ck_assert(vk_snapshots_slot_try(bench->snapshots, "ns"));
    evict(bench);
    expect_held_running(bench);
    ck_assert_str_eq(fake_host_log(bench->host), "");
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    vk_provider_observe_gone(bench->provider, pod);
    vk_snapshots_slot_release(bench->snapshots, "ns");
    ck_assert_int_eq(vk_provider_delete(bench->provider, pod, NULL), 0);
    cc_pod_unref(pod);
    expect_plain_delete(bench);
}

static void hibernate(struct provider_bench *bench) {
    make(bench);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    fake_host_log_clear(bench->host);
}

static void hibernated_pod_keeps_both(struct provider_bench *bench) {
    hibernate(bench);
    evict(bench);
    ck_assert_msg(has_pod(bench), "the pod has gone while its set shows a running guest");
    fake_kube_touch(bench->server, "cocoonsets", "ns", "demo",
                    "{'status':{'guests':[{'podName':'demo-0','hibernated':true}]}}");
    provider_bench_drive(bench, 10000);
    ck_assert_str_eq(fake_host_log(bench->host), "");
    expect_hibernated(bench, 77);
}

static void failed_wake_keeps_both(struct provider_bench *bench) {
    hibernate(bench);
    fake_host_fail_always(bench->host, "vm clone", (struct fake_fault){.kind = FAKE_FAIL});
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), 0);
    evict(bench);
    expect_hibernated(bench, 77);
}

static void vm_of_a_failed_wake_is_saved(struct provider_bench *bench) {
    hibernate(bench);
    fake_host_fail_nth(bench->host, "vm clone", 1, (struct fake_fault){.kind = FAKE_FAIL_AFTER});
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), 0);
    fake_host_set_vm_memory(bench->host, N, 78);
    provider_bench_annotate(bench, "demo-0", CC_KEY_EVICTION_RECORDED "=true");
    evict(bench);
    expect_hibernated(bench, 78);
}

static void fail_create(struct provider_bench *bench, enum fake_fault_kind kind) {
    fake_host_fail_nth(bench->host, "vm run", 1, (struct fake_fault){.kind = kind});
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD POLICY);
    ck_assert_int_ne(provider_bench_create(bench, "demo-0", NULL), 0);
}

static void vm_of_a_failed_create_is_saved(struct provider_bench *bench) {
    fail_create(bench, FAKE_FAIL_AFTER);
    fake_host_set_vm_memory(bench->host, N, 78);
    evict(bench);
    expect_hibernated(bench, 78);
}

static void copy_of_an_earlier_guest_is_not_pushed(struct provider_bench *bench) {
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = N, .memory = 5});
    fail_create(bench, FAKE_FAIL);
    evict(bench);
    ck_assert(!has_pod(bench));
    ck_assert(!has_tag(bench, "hibernate"));
    ck_assert(fake_host_has_snapshot(bench->host, N));
}

static void vanished_vm_is_a_reported_loss(struct provider_bench *bench) {
    make(bench);
    fake_host_lose_vm(bench->host, N, false);
    evict(bench);
    provider_bench_drive(bench, 20000);
    ck_assert(!has_pod(bench));
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning GuestMemoryLost"), 1);
}

static void pod_does_not_leave_with_its_id(struct provider_bench *bench) {
    make(bench);
    provider_bench_evict(bench, "demo-0");
    fake_kube_fail(bench->server, &(struct fake_kube_fault){.status = 403, .method = "PATCH", .count = -1});
    provider_bench_drive(bench, 30000);
    ck_assert(has_pod(bench));
    fake_kube_heal(bench->server);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID), "");
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
}

static void windows_drops_its_nic(struct provider_bench *bench) {
    make_as(bench, WINDOWS_RUN_POD POLICY, true);
    evict(bench);
    ck_assert_ptr_nonnull(strstr(fake_host_log(bench->host), "vm net nics=0 " N "\nvm hibernate"));
    expect_hibernated(bench, 77);
}

static void acknowledge(struct provider_bench *bench) {
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    provider_bench_annotate(bench, "demo-0", CC_KEY_KEEP_SNAPSHOT "=true");
    provider_bench_drive(bench, 2000);
}

static void local_hibernate_waits_for_the_operator(struct provider_bench *bench) {
    make(bench);
    evict(bench);
    provider_bench_restart(bench);
    provider_bench_drive(bench, 60000);
    acknowledge(bench);
    expect_hibernated(bench, 77);
}

static void local_hibernate_ends_with_its_set(struct provider_bench *bench) {
    make(bench);
    evict(bench);
    ck_assert(has_pod(bench));
    fake_kube_drop(bench->server, "cocoonsets", "ns", "demo");
    provider_bench_drive(bench, 2000);
    ck_assert(!has_pod(bench));
    ck_assert(!fake_host_has_snapshot(bench->host, N));
}

static void macos_keeps_running(struct provider_bench *bench) {
    provider_bench_make(bench, "demo-0",
                        CC_KEY_VM_NAME "=" N "," CC_KEY_MANAGED "=true," CC_KEY_IMAGE "=m:1," CC_KEY_OS
                                       "=macos," CC_KEY_MODE "=run" POLICY);
    evict(bench);
    ck_assert_uint_eq(provider_bench_count_events(bench, "spec.disruptionPolicy: discard"), 1);
    provider_bench_restart(bench);
    provider_bench_drive(bench, 5000);
    ck_assert(has_pod(bench) && fake_macos_is_up(bench->macos, N));
    set_policy_to_discard(bench);
    provider_bench_drive(bench, 2000);
    ck_assert(!has_pod(bench) && !fake_macos_has_guest(bench->macos, N));
}

/* --- a drain, with the real pod controller --- */

#define PUSH_MS 10000

static void put_guest(struct provider_bench *bench, const char *name) {
    char *annotations cc_cleanup(cc_free_p) = cc_xasprintf(
        CC_KEY_VM_NAME "=vk-%s," CC_KEY_MANAGED "=true," CC_KEY_IMAGE "=r/y:1," CC_KEY_MODE "=run" POLICY, name);

    fake_kube_put_pod(bench->server, "ns", name, "n1", NULL, annotations);
}

static void drain_costs_the_same_for_each_pod(struct provider_bench *bench) {
    enum { PODS = 40, REQUESTS_EACH = 20 };
    struct vk_pod_controller *controller = vk_pod_controller_new(
        bench->loop, &(struct vk_pod_controller_options){.kube = &bench->kube,
                                                         .provider = vk_pod_provider_of(bench->provider),
                                                         .node_name = "n1",
                                                         .workers = VK_POD_WORKERS_MIN});
    char name[16];

    fake_host_set_can_hibernate(bench->host, true);
    fake_host_set_latency(bench->host, "snapshot export", PUSH_MS);
    ck_assert_int_eq(vk_pod_controller_sync(controller, NULL), 0);
    vk_pod_controller_start(controller);
    for (int i = 0; i < PODS; i++) {
        snprintf(name, sizeof name, "p%d", i);
        put_guest(bench, name);
    }
    provider_bench_sleep(60000);
    size_t before = fake_kube_requests(bench->server, NULL, "/pods/");

    for (int i = 0; i < PODS; i++) {
        snprintf(name, sizeof name, "p%d", i);
        provider_bench_evict(bench, name);
    }
    provider_bench_sleep(5000);
    put_guest(bench, "late");
    provider_bench_sleep(2000);
    ck_assert_str_eq(provider_bench_state(bench, "late"), "ready");
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm hibernate"), 1);
    /* The first pod goes as soon as it is hibernated, within its grace period. */
    provider_bench_sleep(PUSH_MS - 5000);
    ck_assert_uint_eq(fake_kube_count(bench->server, "pods"), PODS);
    provider_bench_sleep((int64_t)PODS * PUSH_MS);
    ck_assert_uint_eq(fake_kube_count(bench->server, "pods"), 1);
    ck_assert_uint_eq(cc_memory_registry_tag_count(bench->store), PODS);
    ck_assert_uint_le(fake_kube_requests(bench->server, NULL, "/pods/") - before, (size_t)PODS * REQUESTS_EACH);
    vk_pod_controller_free(controller);
}

static const struct {
    void (*body)(struct provider_bench *bench);
    struct provider_bench_options options;
} cases[] = {
    {.body = discard_does_not_wait_for_a_restored_set},
    {.body = local_guest_does_not_wait_for_a_restored_set, .options = {.no_registry = true}},
    {.body = local_guest_is_listed_before_its_id_is_cleared, .options = {.no_registry = true}},
    {.body = force_deleted_pod_keeps_its_hibernated_copy},
    {.body = vm_that_started_after_the_delete_is_evicted},
    {.body = overwrites_a_leftover_tag},
    {.body = plain_delete_that_saves_to_the_tag_clears_the_id},
    {.body = waits_for_the_operator_for_a_limited_time},
    {.body = needs_the_annotation},
    {.body = newest_version_counts},
    {.body = failed_push_is_retried},
    {.body = guest_stays_stopped_once_the_tag_may_be_there},
    {.body = guest_stays_stopped_when_its_eviction_becomes_a_discard},
    {.body = manifest_repeats_a_loss},
    {.body = discard_ends_the_hold},
    {.body = pod_of_an_unlisted_guest_waits_for_the_operator},
    {.body = policy_of_the_set_wins_over_an_outdated_discard},
    {.body = deleted_set_ends_the_hold},
    {.body = orphaning_set_does_not},
    {.body = forced_delete_leaves_the_tag},
    {.body = hibernated_pod_keeps_both},
    {.body = failed_wake_keeps_both},
    {.body = vm_of_a_failed_wake_is_saved},
    {.body = vm_of_a_failed_create_is_saved},
    {.body = copy_of_an_earlier_guest_is_not_pushed},
    {.body = vanished_vm_is_a_reported_loss},
    {.body = pod_does_not_leave_with_its_id},
    {.body = windows_drops_its_nic},
    {local_hibernate_waits_for_the_operator, {.no_registry = true}},
    {local_hibernate_keeps_the_vm_until_it_is_published, {.no_registry = true}},
    {local_hibernate_ends_with_its_set, {.no_registry = true}},
    {macos_keeps_running, {.macos = true}},
    {.body = drain_costs_the_same_for_each_pod},
};

/* --- the daemon dies before and after each call that leaves it --- */

static const struct crash {
    const char *pod;
    bool no_registry, saves_only, half_remove;
    bool reboots; /* a guest that still runs is lost with its host, and one that is saved is not */
} crashes[] = {
    {.pod = RUN_POD POLICY},
    {.pod = RUN_POD POLICY, .reboots = true},
    {.pod = RUN_POD POLICY, .saves_only = true, .half_remove = true},
    {.pod = RUN_POD POLICY, .no_registry = true},
    {.pod = WINDOWS_RUN_POD POLICY},
};
static const struct crash *crash;
static size_t die_at;
static bool die_after, has_died;

static void delete_until_dead(void *argument) {
    struct provider_bench *bench = argument;

    for (int i = 0; i < 3 && provider_bench_delete(bench, "demo-0", NULL) != 0; i++)
        cc_ignore(cc_sleep_ms(1000, NULL), "a crash ends it");
}

static void crash_and_go_on(struct provider_bench *bench) {
    make_as(bench, crash->pod, !crash->saves_only);
    if (!crash->no_registry)
        provider_bench_publish(bench, N, "hibernate", 5, NULL, NULL, true);
    provider_bench_evict(bench, "demo-0");
    provider_bench_annotate(bench, "demo-0", CC_KEY_EVICTION_RECORDED "=true");
    bench->calls = 0;
    bench->die_at = die_at;
    bench->die_after = die_after;
    bench->half_remove = crash->half_remove;
    bench->victim = cc_fiber_start(bench->loop, "delete", delete_until_dead, bench);
    provider_bench_sleep(5000);
    cc_fiber_join(cc_take(bench->victim));
    has_died = bench->is_dead;
    bench->is_dead = true;
    provider_bench_stop(bench);
    bool is_lost = crash->reboots && cc_text_equal(fake_host_vm_state(bench->host, N), "running");

    if (is_lost) {
        fake_host_set_vm_memory(bench->host, N, 0);
        fake_host_set_vm_state(bench->host, N, "stopped", false);
    }
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    provider_bench_drive(bench, 20000);
    if (crash->no_registry)
        acknowledge(bench);
    if (is_lost)
        ck_assert(!has_pod(bench) && provider_bench_has_event(bench, "Warning GuestMemoryLost"));
    else
        expect_hibernated(bench, 77);
}

START_TEST(eviction__survives_a_crash_at_every_call) {
    crash = &crashes[_i];
    has_died = true;
    for (die_at = 1; has_died; die_at += (size_t)cc_test_sweep_step()) {
        for (int after = 0; after < 2; after++) {
            die_after = after;
            provider_bench_run(&(struct provider_bench_options){.no_registry = crash->no_registry}, crash_and_go_on);
        }
    }
    ck_assert_uint_gt(die_at, 10);
}
END_TEST

START_TEST(eviction__holds) {
    provider_bench_run(&cases[_i].options, cases[_i].body);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("eviction");

    tcase_set_timeout(tcase, 240);
    tcase_add_loop_test(tcase, eviction__holds, 0, CC_ARRAY_LENGTH(cases));
    tcase_add_loop_test(tcase, eviction__survives_a_crash_at_every_call, 0, CC_ARRAY_LENGTH(crashes));
    return cc_test_main("provider eviction", tcase);
}

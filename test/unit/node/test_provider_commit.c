/* A node commits a snapshot on its pod before it removes the VM, and resumes from what was committed. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "kept_tags.h"
#include "meta/position.h"
#include "meta/keys.h"
#include "oci/media_types.h"
#include "support/node/provider_bench.h"
#include "support/fiber_test.h"
#include "support/runner.h"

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

/* The first manifest is stored, and its write reports a missing blob. An operator may have recorded it meanwhile. */
static void repeated_push_has_the_next_epoch(struct provider_bench *bench) {
    make(bench);
    cc_memory_registry_fail(bench->store, CC_REGISTRY_PUT_MANIFEST, 1, 1, CC_INVALID, 400, "MANIFEST_BLOB_UNKNOWN",
                            true);
    request(bench, true);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm hibernate"), 1);
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot export"), 2);
    expect_committed(bench, "7.2");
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

static void update(void *bench) {
    cc_ignore(provider_bench_update(bench, "demo-0", NULL), "it is cancelled");
}

static void stop_during_the_commit_leaves_the_guest_stopped(struct provider_bench *bench) {
    make(bench);
    fake_host_set_latency(bench->host, "snapshot export", 2000);
    provider_bench_annotate(bench, "demo-0", CC_KEY_HIBERNATE "=true");
    struct cc_fiber *fiber = cc_fiber_start(bench->loop, "update", update, bench);

    provider_bench_sleep(1000);
    fake_kube_fail(bench->server, &(struct fake_kube_fault){
                                      .kind = FAKE_KUBE_HANG, .method = "PATCH", .path = "/pods/demo-0", .count = -1});
    provider_bench_sleep(2000);
    ck_assert_ptr_nonnull(tagged(bench));
    cc_fiber_cancel(fiber);
    cc_fiber_join(fiber);
    provider_bench_sleep(1000);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm restore"), 0);
    ck_assert(tagged(bench) && fake_host_has_vm(bench->host, N));
    fake_kube_heal(bench->server);
    provider_bench_restart(bench);
    provider_bench_drive(bench, 120000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    ck_assert(tagged(bench) && !fake_host_has_vm(bench->host, N));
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

/* Changes one annotation of a tag, as if another node or pod had pushed it. */
static void rewrite(struct provider_bench *bench, const char *tag, const char *key, const char *value) {
    const char *digest = cc_memory_registry_tag(bench->store, N, tag);
    json_t *manifest = json_loads(cc_memory_registry_manifest(bench->store, N, digest, NULL), 0, NULL);

    cc_json_set_text(json_object_get(manifest, "annotations"), key, value);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(manifest);

    cc_memory_registry_put_tag(bench->store, N, tag, text);
    json_decref(manifest);
}

static void local_copy_outranks_another_nodes_late_write(struct provider_bench *bench) {
    displace_and_collect(bench);
    rewrite(bench, "hibernate", CC_ANNOTATION_FROM_NODE, "n2");
    request(bench, false);
    ck_assert_uint_eq(provider_bench_count_events(bench, "cloned from " N), 2);
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_STATE_LOSS), "");
}

static void save_as_latest(struct provider_bench *bench, uint64_t memory) {
    make(bench);
    fake_host_set_vm_memory(bench->host, N, memory);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    provider_bench_sleep(5000);
}

/* What 0.2.0 did for a clone of <vm>:latest on the host of that hibernated guest. */
static void import_latest_under_the_guests_name(struct provider_bench *bench) {
    save_as_latest(bench, 11);
    make(bench);
    fake_host_set_vm_memory(bench->host, N, 22);
    request(bench, true);
    provider_bench_drop_local(bench, N);
    ck_assert_int_eq(vk_snapshots_pull(bench->snapshots, "ns", N, "latest", N, true, NULL), 0);
}

static void import_is_not_the_guest(struct provider_bench *bench) {
    import_latest_under_the_guests_name(bench);
    request(bench, false);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 22);
}

static void import_of_a_deleted_tag_is_not_the_guest(struct provider_bench *bench) {
    import_latest_under_the_guests_name(bench);
    cc_memory_registry_drop_tag(bench->store, N, "latest");
    request(bench, false);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 22);
}

static void undescribed_save_is_not_taken_for_an_import(struct provider_bench *bench) {
    static const char *const tags[] = {"latest", "hibernate"};

    make(bench);
    request(bench, true);
    for (size_t i = 0; i <= CC_ARRAY_LENGTH(tags); i++) {
        provider_bench_drop_local(bench, N);
        provider_bench_sleep(5000);
        fake_host_add_snapshot(bench->host,
                               &(struct fake_snapshot_spec){
                                   .name = N, .memory = 11 + i, .created_unix_s = cc_now_wall().ns / CC_NS_PER_S});
        if (i < CC_ARRAY_LENGTH(tags))
            ck_assert_int_eq(push_in_slot(bench->snapshots, N, tags[i], "", NULL), 0);
    }
    request(bench, false);
    ck_assert(!fake_host_has_vm(bench->host, N));
    ck_assert_uint_eq(fake_host_snapshot_memory(bench->host, N), 13);
    cc_memory_registry_drop_tag(bench->store, N, "latest");
    provider_bench_sleep(300000);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 13);
}

/* :latest has memory 11, from another node with that clock. A pod with memory 22 is then deleted by force. */
static void force_delete_beside(struct provider_bench *bench, const char *position, const char *pushed) {
    save_as_latest(bench, 11);
    rewrite(bench, "latest", CC_ANNOTATION_FROM_NODE, "n2");
    rewrite(bench, "latest", CC_ANNOTATION_POSITION, position);
    rewrite(bench, "latest", CC_ANNOTATION_CREATED, pushed);
    make(bench);
    fake_host_set_vm_memory(bench->host, N, 22);
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    ck_assert_int_eq(vk_provider_delete(bench->provider, pod, NULL), 0);
    cc_pod_unref(pod);
}

static void successor_with_a_slow_clock_keeps_latest(struct provider_bench *bench) {
    force_delete_beside(bench, "8.0 deleted 4000000000 next", "1990-01-01T00:00:00Z");
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 11);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "previous"), 22);
}

static void each_superseded_guest_has_its_tag(struct provider_bench *bench) {
    provider_bench_publish(bench, N, "previous", 33, NULL, NULL, false);
    rewrite(bench, "previous", CC_ANNOTATION_POSITION, "8.0 deleted 4000000000 next");
    force_delete_beside(bench, "9.0 deleted 4000000001 last", "1990-01-01T00:00:00Z");
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "previous"), 22);
    ck_assert(is_kept(bench, 22) && is_kept(bench, 33));
    ck_assert(provider_bench_has_event(bench, "SnapshotSuperseded"));
    char *clone cc_cleanup(cc_free_p) =
        cc_xasprintf(CC_KEY_VM_NAME "=vk-ns-back," CC_KEY_MANAGED "=true," CC_KEY_MODE "=clone," CC_KEY_IMAGE "=" N
                                    ":previous-%.16s",
                     cc_memory_registry_tag(bench->store, N, "previous") + sizeof "sha256");

    provider_bench_make(bench, "back", clone);
    provider_bench_sleep(2000);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, "vk-ns-back"), 22);
}

static void predecessor_with_a_fast_clock_does_not(struct provider_bench *bench) {
    force_delete_beside(bench, "6.0 deleted 1000 last", "2090-01-01T00:00:00Z");
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 22);
}

static void successor_that_is_being_saved_keeps_latest(struct provider_bench *bench) {
    make(bench);
    fake_host_set_vm_memory(bench->host, N, 22);
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n2", NULL, RUN_POD "," CC_KEY_VM_ID "=NEXT");
    provider_bench_evict(bench, "demo-0");
    ck_assert_int_eq(vk_provider_delete(bench->provider, pod, NULL), 0);
    cc_pod_unref(pod);
    ck_assert_ptr_null(cc_memory_registry_tag(bench->store, N, "latest"));
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "previous"), 22);
}

static void next_save_waits_for_a_write_that_timed_out(struct provider_bench *bench) {
    make(bench);
    cc_memory_registry_fail(bench->store, CC_REGISTRY_PUT_MANIFEST, 1, 1, CC_UNAVAILABLE, 504, NULL, false);
    ck_assert_int_ne(provider_bench_delete(bench, "demo-0", NULL), 0);
    provider_bench_sleep(55000);
    ck_assert_int_ne(provider_bench_delete(bench, "demo-0", NULL), 0);
    fake_host_set_vm_memory(bench->host, N, 22);
    provider_bench_sleep(6000);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 22);
}

static void capture(struct provider_bench *bench, const char *tag) {
    char *change cc_cleanup(cc_free_p) =
        cc_xasprintf(CC_KEY_CAPTURE_PREFIX "%s=%s", tag, provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID));

    ck_assert_int_eq(provider_bench_change(bench, "demo-0", change, NULL), 0);
    provider_bench_sleep(5000);
}

static void expect_position(struct provider_bench *bench, const char *tag, const char *start) {
    const char *position = provider_bench_tag_annotation(bench, N, tag, CC_ANNOTATION_POSITION);

    ck_assert_msg(strncmp(position, start, strlen(start)) == 0, ":%s is at '%s'", tag, position);
}

static void every_push_has_its_position(struct provider_bench *bench) {
    make(bench);
    capture(bench, "checkpoint-1");
    expect_position(bench, "checkpoint-1", "7.0 running ");
    request(bench, true);
    expect_position(bench, "hibernate", "7.1 hibernated ");
    request(bench, false);
    capture(bench, "checkpoint-2");
    expect_position(bench, "checkpoint-2", "7.1 running ");
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    expect_position(bench, "latest", "7.1 deleted ");
}

static void late_patches_are_repaired(struct provider_bench *bench) {
    make(bench);
    fake_kube_fail(bench->server,
                   &(struct fake_kube_fault){
                       .kind = FAKE_KUBE_STATUS, .status = 504, .method = "PATCH", .path = "/pods/demo-0", .count = 1});
    request(bench, true);
    provider_bench_annotate(bench, "demo-0", CC_KEY_LIFECYCLE_STATE "=hibernating");
    provider_bench_annotate(bench, "demo-0", CC_KEY_SNAPSHOT "=7.1");
    provider_bench_drive(bench, 40000);
    expect_committed(bench, "7.1");
    request(bench, false);
    char *id cc_cleanup(cc_free_p) = cc_xstrdup(provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID));

    provider_bench_annotate(bench, "demo-0", CC_KEY_VM_ID);
    provider_bench_drive(bench, 40000);
    ck_assert_str_ne(id, "");
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID), id);
}

static void old_copy_under_a_late_write_is_not_pushed(struct provider_bench *bench) {
    provider_bench_publish(bench, N, "newer", 22, NULL, NULL, false);
    rewrite(bench, "newer", CC_ANNOTATION_FROM_NODE, "n2");
    make(bench);
    request(bench, true);
    json_t *old cc_cleanup(cc_json_decref_p) =
        json_loads(cc_memory_registry_manifest(bench->store, N, tagged(bench), NULL), 0, NULL);
    const char *newer = cc_memory_registry_tag(bench->store, N, "newer");
    const json_t *layers = json_object_get(old, "layers");
    char *next cc_cleanup(cc_free_p) =
        cc_xasprintf(RUN_POD "," CC_KEY_EPOCH "=9," CC_KEY_HIBERNATE "=true," CC_KEY_RESUME_FROM "=8.1 %s", newer);

    for (size_t i = 0; i < json_array_size(layers); i++) {
        const char *digest = cc_json_text(json_array_get(layers, i), "digest");

        if (!strstr(cc_memory_registry_manifest(bench->store, N, newer, NULL), digest))
            cc_memory_registry_drop_blob(bench->store, N, digest);
    }
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    provider_bench_restart(bench);
    provider_bench_make(bench, "demo-0", next);
    provider_bench_sleep(5000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    request(bench, false);
    ck_assert_msg(fake_host_vm_memory(bench->host, N) == 22, "%s", bench->events.data);
}

static void earlier_guests_copy_with_a_later_time_is_not_pushed(struct provider_bench *bench) {
    make(bench);
    fake_host_add_snapshot(
        bench->host,
        &(struct fake_snapshot_spec){.name = N, .memory = 5, .created_unix_s = cc_now_wall().ns / CC_NS_PER_S + 60});
    fake_host_lose_vm(bench->host, N, false);
    cc_ignore(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), "the pod tells");
    provider_bench_sleep(20000);
    ck_assert_ptr_null(tagged(bench));
    ck_assert(strstr(provider_bench_annotation(bench, "demo-0", CC_KEY_STATE_LOSS), "VMGone"));
}

/* The report of the first VM's loss stays on the pod, and the clock makes the copy look older than the pod. */
static void own_copy_is_pushed_again_after_an_earlier_loss(struct provider_bench *bench) {
    make(bench);
    fake_host_lose_vm(bench->host, N, false);
    provider_bench_restart(bench);
    ck_assert_int_eq(provider_bench_create(bench, "demo-0", NULL), 0);
    provider_bench_sleep(5000);
    ck_assert(strstr(provider_bench_annotation(bench, "demo-0", CC_KEY_STATE_LOSS), "VMGone"));
    fake_host_set_vm_memory(bench->host, N, 22);
    cc_test_sleep_host(-3600000);
    request(bench, true);
    cc_memory_registry_drop_tag(bench->store, N, "hibernate");
    cc_ignore(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), "the pod tells");
    provider_bench_sleep(20000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "failed");
    cc_ignore(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), "the pod tells");
    provider_bench_sleep(20000);
    ck_assert_ptr_nonnull(tagged(bench));
    request(bench, false);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 22);
}

/* Whichever write fails, the process may end as soon as the pod shows the new VM. */
static void next_vm_is_not_published_without_the_loss(struct provider_bench *bench) {
    make(bench);
    for (int skip = 0; skip < 4; skip++) {
        char *lost cc_cleanup(cc_free_p) = cc_xstrdup(provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID));

        fake_host_lose_vm(bench->host, N, false);
        provider_bench_restart(bench);
        fake_kube_fail(
            bench->server,
            &(struct fake_kube_fault){
                .kind = FAKE_KUBE_STATUS, .status = 503, .method = "PATCH", .path = "/pods/demo-0", .skip = skip});
        ck_assert_int_eq(provider_bench_create(bench, "demo-0", NULL), 0);
        ck_assert_str_ne(provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID), lost);
        ck_assert(strstr(provider_bench_annotation(bench, "demo-0", CC_KEY_STATE_LOSS), lost));
        provider_bench_sleep(60000);
    }
}

static void (*const cases[])(struct provider_bench *bench) = {
    nothing_is_pushed_without_its_epoch,
    repeated_push_has_the_next_epoch,
    vm_stays_until_the_commit,
    stop_during_the_commit_leaves_the_guest_stopped,
    older_snapshot_is_reported,
    local_copy_stands_in,
    local_copy_outranks_another_nodes_late_write,
    import_is_not_the_guest,
    undescribed_save_is_not_taken_for_an_import,
    import_of_a_deleted_tag_is_not_the_guest,
    successor_with_a_slow_clock_keeps_latest,
    each_superseded_guest_has_its_tag,
    predecessor_with_a_fast_clock_does_not,
    successor_that_is_being_saved_keeps_latest,
    next_save_waits_for_a_write_that_timed_out,
    every_push_has_its_position,
    late_patches_are_repaired,
    earlier_guests_copy_with_a_later_time_is_not_pushed,
    own_copy_is_pushed_again_after_an_earlier_loss,
    old_copy_under_a_late_write_is_not_pushed,
    next_vm_is_not_published_without_the_loss,
};

START_TEST(commit__holds) {
    provider_bench_run(NULL, cases[_i]);
}
END_TEST

START_TEST(commit__repeated_v3_push) {
    provider_bench_run(&(struct provider_bench_options){0}, repeated_push_has_the_next_epoch);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("commit");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, commit__holds, 0, CC_ARRAY_LENGTH(cases));
    tcase_add_test(tcase, commit__repeated_v3_push);
    return cc_test_main("provider commit", tcase);
}

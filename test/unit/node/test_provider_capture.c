/* Goal: a node captures a running guest on request, and neither the guest nor what a hibernate has stored suffers.
 * Method: the test writes the operator's annotation, and reads the registry and the host. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/snapshot_owner.h"
#include "oci/snapshot_copy.h"
#include "provider/recovery/snapshot_gc.h"
#include "provider/state/backoff.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define TAG "snapshot-1"
#define CHECKPOINT "checkpoint-1"
#define LOCAL N CC_CAPTURE_SUFFIX
#define OTHER "vk-ns-demo-1-d239dc"
#define CLUSTER "," CC_KEY_CLUSTER "=here"
#define HIBERNATE CC_KEY_HIBERNATE "=true"
#define SLOW_MS 100000

static void make_from(struct provider_bench *bench, const char *annotations) {
    fake_host_set_can_hibernate(bench->host, true);
    provider_bench_make(bench, "demo-0", annotations);
    provider_bench_own(bench, "demo-0");
    ck_assert_int_eq(provider_bench_update(bench, "demo-0", NULL), 0);
    provider_bench_sleep(5000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
    fake_host_set_vm_memory(bench->host, N, 77);
    fake_host_log_clear(bench->host);
}

static void make(struct provider_bench *bench) {
    make_from(bench, RUN_POD CLUSTER);
}

static void make_other(struct provider_bench *bench) {
    provider_bench_make(bench, "demo-1",
                        CC_KEY_VM_NAME "=" OTHER "," CC_KEY_MANAGED "=true," CC_KEY_MODE "=run," CC_KEY_IMAGE "=r/y:1");
    provider_bench_sleep(5000);
}

static void change(struct provider_bench *bench, const char *pod, const char *text) {
    ck_assert_int_eq(provider_bench_change(bench, pod, text, NULL), 0);
    provider_bench_sleep(1000);
}

static void request_of(struct provider_bench *bench, const char *pod, const char *tag) {
    char *text cc_cleanup(cc_free_p) =
        cc_xasprintf(CC_KEY_CAPTURE_PREFIX "%s=%s", tag, provider_bench_annotation(bench, pod, CC_KEY_VM_ID));

    change(bench, pod, text);
}

static void request(struct provider_bench *bench, const char *tag) {
    request_of(bench, "demo-0", tag);
}

/* Leaves the capture in its push. */
static void request_slow(struct provider_bench *bench, const char *tag) {
    fake_host_fail_nth(bench->host, "snapshot export", 1, (struct fake_fault){.kind = FAKE_DELAY, .delay_ms = SLOW_MS});
    request(bench, tag);
    ck_assert(fake_host_has_snapshot(bench->host, LOCAL));
}

static const char *tagged(struct provider_bench *bench, const char *tag) {
    return cc_memory_registry_tag(bench->store, N, tag);
}

static void observe_only(struct provider_bench *bench, const char *text) {
    provider_bench_annotate(bench, "demo-0", text);
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    vk_provider_observe(bench->provider, pod);
    cc_pod_unref(pod);
    provider_bench_sleep(SLOW_MS);
}

static void request_outlasts_a_hibernate_that_the_worker_missed(struct provider_bench *bench) {
    make(bench);
    fake_host_fail_nth(bench->host, "snapshot export", 1, (struct fake_fault){.kind = FAKE_FAIL});
    request(bench, TAG);
    observe_only(bench, HIBERNATE);
    ck_assert(!tagged(bench, TAG));
    observe_only(bench, CC_KEY_HIBERNATE);
    ck_assert(tagged(bench, TAG));
}

static struct provider_bench *hooked;

/* What the base belongs to is deleted while its manifest is on its way. */
static int put_base_late(void *ctx CC_UNUSED, const char *repository, const char *reference,
                         const char *media_type CC_UNUSED, const void *bytes, size_t count,
                         struct cc_err *err CC_UNUSED) {
    char *manifest cc_cleanup(cc_free_p) = cc_xstrndup(bytes, count);

    if (cc_text_equal(reference, "base-of-1"))
        cc_memory_registry_drop_tag(hooked->store, repository, "1");
    if (cc_text_equal(reference, "base")) {
        const struct cc_pod *pod = provider_bench_pod(hooked, "demo-0");

        fake_kube_drop(hooked->server, "pods", "ns", "demo-0");
        fake_kube_drop(hooked->server, "cocoonsets", "ns", "demo");
        vk_provider_observe_gone(hooked->provider, pod);
        cc_pod_unref(pod);
    }
    cc_memory_registry_put_tag(hooked->store, repository, reference, manifest);
    return 0;
}

static void late_bases_are_deleted(struct provider_bench *bench) {
    provider_bench_publish(bench, "r/y", "1", 9, NULL, NULL, false);
    make_from(bench, CLONE_POD CLUSTER);
    hooked = bench;
    bench->registry_ops.put_manifest = put_base_late;
    request(bench, TAG);
    provider_bench_sleep(5000);
    ck_assert_ptr_null(cc_memory_registry_tag(bench->store, "r/y", "1"));
    ck_assert_ptr_null(cc_memory_registry_tag(bench->store, "r/y", "base-of-1"));
    ck_assert_ptr_null(provider_bench_pod(bench, "demo-0"));
    ck_assert_ptr_null(tagged(bench, "base"));
    ck_assert_uint_eq(provider_bench_tag_memory(bench, TAG), 77);
}

static const char *result(struct provider_bench *bench) {
    return provider_bench_annotation(bench, "demo-0", CC_KEY_CAPTURE_RESULT);
}

static double counted(struct provider_bench *bench, const char *kind, const char *outcome) {
    return provider_bench_metric(bench, bench->provider->metrics.captures, kind, outcome, NULL);
}

static size_t saves(struct provider_bench *bench) {
    return fake_host_calls(bench->host, "snapshot save " LOCAL);
}

static void expect_running(struct provider_bench *bench, uint64_t memory) {
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
    ck_assert_str_eq(provider_bench_condition(bench, "demo-0", "Ready"), "True");
    ck_assert_str_eq(fake_host_vm_state(bench->host, N), "running");
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), memory);
    ck_assert(!fake_host_has_snapshot(bench->host, LOCAL));
}

/* --- one capture -------------------------------------------------------------------------------------------------- */

static void guest_keeps_running(struct provider_bench *bench) {
    make(bench);
    request(bench, TAG);
    ck_assert_str_eq(fake_host_log(bench->host),
                     "snapshot save " LOCAL " vm=" N "\nsnapshot export " LOCAL "\nsnapshot rm " LOCAL "\n");
    expect_running(bench, 77);
    ck_assert_str_eq(result(bench), TAG);
    ck_assert_str_eq(provider_bench_tag_annotation(bench, N, TAG, CC_ANNOTATION_KEPT_AS), TAG);
    ck_assert_str_eq(provider_bench_tag_annotation(bench, N, TAG, CC_ANNOTATION_OWNER_NAMESPACE), "ns");
    ck_assert_str_eq(provider_bench_tag_annotation(bench, N, TAG, CC_ANNOTATION_FORMAT), "v3");
    ck_assert_ptr_null(tagged(bench, "hibernate"));
    ck_assert_uint_eq(provider_bench_tag_memory(bench, TAG), 77);
    ck_assert_double_eq(counted(bench, "snapshot", "ok"), 1);
}

static void hibernate_tag_and_local_copy_are_untouched(struct provider_bench *bench) {
    make(bench);
    char *id cc_cleanup(cc_free_p) = cc_xstrdup(provider_bench_publish(bench, N, "hibernate", 5, NULL, NULL, true));
    char *digest cc_cleanup(cc_free_p) = cc_xstrdup(tagged(bench, "hibernate"));

    request(bench, CHECKPOINT);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, CHECKPOINT), 77);
    ck_assert_pstr_eq(tagged(bench, "hibernate"), digest);
    ck_assert_str_eq(fake_host_snapshot_id(bench->host, N), id);
    ck_assert_double_eq(counted(bench, "checkpoint", "ok"), 1);
}

static void complete_tag_is_never_written_again(struct provider_bench *bench) {
    make(bench);
    request(bench, TAG);
    fake_host_set_vm_memory(bench->host, N, 78);
    provider_bench_drive(bench, 130000);
    provider_bench_restart(bench);
    provider_bench_drive(bench, 5000);
    ck_assert_uint_eq(saves(bench), 1);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, TAG), 77);
}

static void lost_tag_is_captured_again_while_it_is_requested(struct provider_bench *bench) {
    make(bench);
    request(bench, TAG);
    cc_memory_registry_drop_tag(bench->store, N, TAG);
    provider_bench_sleep(61000);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, TAG), 77);
}

static void other_requests_are_ignored(struct provider_bench *bench) {
    static const char *const tags[] = {"hibernate", "latest", "base", "", "snapshot-a/b", "checkpoint-a b"};

    make(bench);
    change(bench, "demo-0", CC_KEY_CAPTURE_PREFIX TAG "=another-vm");
    change(bench, "demo-0", CC_KEY_CAPTURE_PREFIX CHECKPOINT "=");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(tags); i++)
        request(bench, tags[i]);
    provider_bench_sleep(70000);
    ck_assert_str_eq(fake_host_log(bench->host), "");
    ck_assert_uint_eq(cc_memory_registry_tag_count(bench->store), 0);
    ck_assert_str_eq(result(bench), "");
}

static void request_without_a_registry_is_ignored(struct provider_bench *bench) {
    make(bench);
    request(bench, TAG);
    ck_assert_str_eq(fake_host_log(bench->host), "");
}

/* --- withdrawals and interruptions -------------------------------------------------------------------------------- */

static void withdrawal_interrupts_the_push(struct provider_bench *bench) {
    make(bench);
    request_slow(bench, TAG);
    change(bench, "demo-0", CC_KEY_CAPTURE_PREFIX TAG);
    expect_running(bench, 77);
    provider_bench_sleep(2 * SLOW_MS);
    ck_assert_int_eq(cc_memory_registry_calls(bench->store, CC_REGISTRY_PUT_MANIFEST), 0);
    ck_assert_double_eq(counted(bench, "snapshot", "interrupted"), 1);
}

static void withdrawal_that_the_watch_missed_writes_no_manifest(struct provider_bench *bench) {
    make(bench);
    request_slow(bench, TAG);
    provider_bench_annotate(bench, "demo-0", CC_KEY_CAPTURE_PREFIX TAG);
    provider_bench_sleep(2 * SLOW_MS);
    ck_assert_int_gt(cc_memory_registry_calls(bench->store, CC_REGISTRY_PUT_BLOB), 0);
    ck_assert_int_eq(cc_memory_registry_calls(bench->store, CC_REGISTRY_PUT_MANIFEST), 0);
    ck_assert_uint_eq(saves(bench), 1);
    expect_running(bench, 77);
}

static void node_whose_pod_was_replaced_writes_no_manifest(struct provider_bench *bench) {
    make(bench);
    request_slow(bench, CHECKPOINT);
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n2", NULL, RUN_POD);
    provider_bench_sleep(2 * SLOW_MS);
    ck_assert_int_gt(cc_memory_registry_calls(bench->store, CC_REGISTRY_PUT_BLOB), 0);
    ck_assert_int_eq(cc_memory_registry_calls(bench->store, CC_REGISTRY_PUT_MANIFEST), 0);
}

static void hibernate_of_the_same_pod_interrupts(struct provider_bench *bench) {
    make(bench);
    request_slow(bench, TAG);
    struct cc_mono limit = cc_mono_add_ms(cc_now_mono(), 5000);

    fake_host_set_vm_memory(bench->host, N, 78);
    change(bench, "demo-0", HIBERNATE);
    ck_assert(cc_mono_is_before(cc_now_mono(), limit));
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    provider_bench_sleep(2 * SLOW_MS);
    ck_assert_ptr_null(tagged(bench, TAG));
    ck_assert(!fake_host_has_snapshot(bench->host, LOCAL));
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), 78);
}

static void checkpoint_gives_way_to_the_hibernate_of_another_pod(struct provider_bench *bench) {
    make(bench);
    make_other(bench);
    request_slow(bench, CHECKPOINT);
    fake_host_fail_nth(bench->host, "snapshot export", 1, (struct fake_fault){.kind = FAKE_DELAY, .delay_ms = 20000});
    fake_host_log_clear(bench->host);
    change(bench, "demo-1", HIBERNATE);
    provider_bench_sleep(3000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-1"), "hibernated");
    ck_assert_double_eq(counted(bench, "checkpoint", "interrupted"), 1);
    const char *removed = strstr(fake_host_log(bench->host), "vm rm " OTHER);

    ck_assert_ptr_nonnull(removed);
    ck_assert_uint_eq(saves(bench), 1);
    ck_assert_msg(strstr(removed, "snapshot save " LOCAL), "%s", fake_host_log(bench->host));
    ck_assert_uint_eq(provider_bench_tag_memory(bench, CHECKPOINT), 77);
    ck_assert(!provider_bench_has_event(bench, "CaptureFailed"));
}

static void named_snapshot_does_not_give_way(struct provider_bench *bench) {
    make(bench);
    make_other(bench);
    request_slow(bench, TAG);
    fake_host_set_vm_memory(bench->host, N, 78);
    change(bench, "demo-1", HIBERNATE);
    ck_assert_str_eq(provider_bench_state(bench, "demo-1"), "hibernated");
    ck_assert_ptr_null(tagged(bench, TAG));
    provider_bench_sleep(SLOW_MS);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, TAG), 77);
}

static void node_takes_one_checkpoint_at_a_time(struct provider_bench *bench) {
    make(bench);
    make_other(bench);
    request_slow(bench, CHECKPOINT);
    request_of(bench, "demo-1", "checkpoint-2");
    provider_bench_sleep(SLOW_MS / 2);
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot save"), 1);
    provider_bench_sleep(SLOW_MS / 2);
    ck_assert_ptr_nonnull(tagged(bench, CHECKPOINT));
    ck_assert_ptr_nonnull(cc_memory_registry_tag(bench->store, OTHER, "checkpoint-2"));
}

/* --- failures and restarts ---------------------------------------------------------------------------------------- */

/* The operator records a manifest as soon as its blobs are there. */
static void tag_that_becomes_complete_stays(struct provider_bench *bench) {
    struct cc_manifest *manifest = NULL;
    char digest[CC_DIGEST_BYTES];

    make(bench);
    provider_bench_publish(bench, N, TAG, 66, NULL, NULL, false);
    ck_assert_int_eq(cc_snapshot_read_manifest(&bench->registry, N, TAG, &manifest, digest, &(struct cc_err){0}), 0);
    char *config cc_cleanup(cc_free_p) =
        cc_xstrdup(cc_memory_registry_blob(bench->store, N, manifest->config.digest, NULL));

    cc_memory_registry_drop_blob(bench->store, N, manifest->config.digest);
    cc_manifest_free(manifest);
    request_slow(bench, TAG);
    cc_memory_registry_put_blob(bench->store, N, config, strlen(config));
    provider_bench_sleep(2 * SLOW_MS);
    ck_assert_str_eq(tagged(bench, TAG), digest);
    ck_assert_str_eq(result(bench), TAG);
}

static void failure_is_published_and_retried(struct provider_bench *bench) {
    make(bench);
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_BLOB, -1);
    request(bench, TAG);
    provider_bench_sleep(VK_RETRY_FIRST_MS - 3000);
    ck_assert_uint_eq(saves(bench), 1);
    ck_assert_msg(cc_text_starts_with(result(bench), TAG " "), "%s", result(bench));
    ck_assert(provider_bench_has_event(bench, "Warning CaptureFailed: " TAG ": "));
    ck_assert_double_eq(counted(bench, "snapshot", "failed"), 1);
    expect_running(bench, 77);
    cc_memory_registry_heal(bench->store);
    provider_bench_sleep(5000);
    ck_assert_str_eq(result(bench), TAG);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, TAG), 77);
}

static void guest_is_not_paused_while_the_registry_is_down(struct provider_bench *bench) {
    make(bench);
    provider_bench_break_registry(bench, CC_REGISTRY_GET_MANIFEST, -1);
    request(bench, TAG);
    provider_bench_sleep(60000);
    ck_assert(cc_text_starts_with(result(bench), TAG " "));
    ck_assert_uint_eq(saves(bench), 0);
}

static void leftover_is_not_pushed_for_a_save_that_did_nothing(struct provider_bench *bench) {
    make(bench);
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = LOCAL, .memory = 5});
    fake_host_fail_nth(bench->host, "snapshot save", 1, (struct fake_fault){.kind = FAKE_SKIP});
    request(bench, TAG);
    ck_assert_ptr_null(tagged(bench, TAG));
    provider_bench_sleep(VK_RETRY_FIRST_MS);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, TAG), 77);
}

/* The host reports a paused VM as running, and `vm start` resumes it. */
static void restart_ends_a_pause(struct provider_bench *bench) {
    make(bench);
    request_slow(bench, TAG);
    provider_bench_stop(bench);
    fake_host_log_clear(bench->host);
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    provider_bench_drive(bench, 5000);
    ck_assert_str_eq(fake_host_log(bench->host), "vm start " N "\n");
    provider_bench_drive(bench, 60000);
    ck_assert_msg(cc_text_starts_with(fake_host_log(bench->host), "vm start " N "\nsnapshot save " LOCAL), "%s",
                  fake_host_log(bench->host));
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm start"), 1);
    expect_running(bench, 77);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, TAG), 77);
}

/* --- restoring a capture ------------------------------------------------------------------------------------------ */

/* What the operator does for a rollback. */
static void roll_back(struct provider_bench *bench) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    char digest[CC_DIGEST_BYTES];
    struct cc_err err = {0};

    change(bench, "demo-0", CC_KEY_CAPTURE_PREFIX TAG);
    fake_host_set_vm_memory(bench->host, N, 78);
    change(bench, "demo-0", HIBERNATE);
    ck_assert_int_eq(cc_snapshot_read_manifest(&bench->registry, N, TAG, &manifest, digest, &err), 0);
    ck_assert_ptr_nonnull(manifest);
    cc_strmap_remove(&manifest->annotations, CC_ANNOTATION_FROM_NODE);
    cc_strmap_set(&manifest->annotations, &manifest->arena, CC_ANNOTATION_COPIED_FROM, "1/");
    ck_assert_int_eq(cc_snapshot_copy(&bench->registry, N, manifest, N, "hibernate", digest, &err), 0);
    fake_host_log_clear(bench->host);
    change(bench, "demo-0", CC_KEY_HIBERNATE);
    provider_bench_sleep(10000);
    expect_running(bench, 77);
}

static void rollback_wins_over_the_later_local_copy(struct provider_bench *bench) {
    make(bench);
    request(bench, TAG);
    roll_back(bench);
    ck_assert(!provider_bench_has_event(bench, "Warning"));
}

static void expect_nic_and_setup(struct provider_bench *bench) {
    request(bench, TAG);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm net"), 0);
    roll_back(bench);
    ck_assert_msg(!strstr(fake_host_log(bench->host), "nics="), "%s", fake_host_log(bench->host));
    ck_assert_uint_eq(fake_host_vm_nics(bench->host, N), 1);
    ck_assert_msg(fake_host_calls(bench->host, "vm exec " N " -- powershell") == 1, "%s", fake_host_log(bench->host));
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_POST_CLONE_STATE), "done");
}

static void cloned_windows_guest_keeps_its_nic_and_is_set_up(struct provider_bench *bench) {
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = "windows", .nics = 1});
    make_from(bench, CC_KEY_VM_NAME "=" N "," CC_KEY_MANAGED "=true," CC_KEY_MODE "=clone," CC_KEY_IMAGE
                                    "=windows," CC_KEY_OS "=windows," CC_KEY_BACKEND "=cloud-hypervisor");
    expect_nic_and_setup(bench);
}

static void booted_windows_guest_keeps_its_nic_and_is_set_up(struct provider_bench *bench) {
    make_from(bench, WINDOWS_RUN_POD);
    expect_nic_and_setup(bench);
}

/* --- leftovers ---------------------------------------------------------------------------------------------------- */

static void leftovers_are_collected(struct provider_bench *bench) {
    static const char *const names[] = {LOCAL, OTHER CC_CAPTURE_SUFFIX, "template-capture", N};

    make(bench);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++)
        fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = names[i]});
    vk_snapshot_gc_once(bench->provider);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++)
        ck_assert_msg(fake_host_has_snapshot(bench->host, names[i]) == (i >= 2), "%s", names[i]);
}

static void capture_under_way_is_not_collected(struct provider_bench *bench) {
    make(bench);
    request_slow(bench, TAG);
    vk_snapshot_gc_once(bench->provider);
    ck_assert(fake_host_has_snapshot(bench->host, LOCAL));
}

static int try_clone(struct provider_bench *bench, const char *namespace, const char *image) {
    char *annotations cc_cleanup(cc_free_p) =
        cc_xasprintf(CC_KEY_VM_NAME "=vk-clone," CC_KEY_MANAGED "=true," CC_KEY_MODE "=clone," CC_KEY_SNAPSHOT_POLICY
                                    "=never," CC_KEY_IMAGE "=%s" CLUSTER,
                     image);
    struct cc_object *pod = NULL;

    ck_assert_int_eq(
        cc_pod_decode(fake_kube_put_pod(bench->server, namespace, "clone", "n1", NULL, annotations), &pod, NULL), 0);
    int rc = vk_provider_create(bench->provider, cc_pod_of(pod), NULL);

    ck_assert(fake_host_has_vm(bench->host, "vk-clone") == (rc == 0));
    ck_assert_int_eq(vk_provider_delete(bench->provider, cc_pod_of(pod), NULL), 0);
    fake_kube_drop(bench->server, "pods", namespace, "clone");
    cc_object_unref(pod);
    return rc;
}

static void another_namespace_cannot_clone_a_capture(struct provider_bench *bench) {
    make(bench);
    request(bench, TAG);
    ck_assert_int_eq(try_clone(bench, "other", N ":" TAG), CC_DENIED);
    char *id cc_cleanup(cc_free_p) =
        cc_xstrdup(fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = LOCAL, .nics = 1}));

    for (int has_pod = 1; has_pod >= 0; has_pod--) {
        ck_assert_int_eq(try_clone(bench, "other", LOCAL), CC_DENIED);
        ck_assert_int_eq(try_clone(bench, "other", id), CC_DENIED);
        ck_assert_int_eq(try_clone(bench, "ns", LOCAL), CC_DENIED); /* no tag names it */
        ck_assert_int_eq(try_clone(bench, "ns", id), 0);
        ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    }
}

static const struct {
    void (*body)(struct provider_bench *bench);
    struct provider_bench_options options;
} cases[] = {
    {.body = guest_keeps_running},
    {.body = hibernate_tag_and_local_copy_are_untouched},
    {.body = complete_tag_is_never_written_again},
    {.body = lost_tag_is_captured_again_while_it_is_requested},
    {.body = other_requests_are_ignored},
    {.body = withdrawal_interrupts_the_push},
    {.body = withdrawal_that_the_watch_missed_writes_no_manifest},
    {.body = node_whose_pod_was_replaced_writes_no_manifest},
    {.body = hibernate_of_the_same_pod_interrupts},
    {.body = checkpoint_gives_way_to_the_hibernate_of_another_pod},
    {.body = named_snapshot_does_not_give_way},
    {.body = node_takes_one_checkpoint_at_a_time},
    {.body = tag_that_becomes_complete_stays},
    {.body = failure_is_published_and_retried},
    {.body = guest_is_not_paused_while_the_registry_is_down},
    {.body = leftover_is_not_pushed_for_a_save_that_did_nothing},
    {.body = request_outlasts_a_hibernate_that_the_worker_missed},
    {.body = restart_ends_a_pause},
    {.body = rollback_wins_over_the_later_local_copy},
    {.body = cloned_windows_guest_keeps_its_nic_and_is_set_up},
    {.body = booted_windows_guest_keeps_its_nic_and_is_set_up},
    {.body = leftovers_are_collected},
    {.body = capture_under_way_is_not_collected},
    {.body = another_namespace_cannot_clone_a_capture},
    {request_without_a_registry_is_ignored, {.no_registry = true}},
    {.body = late_bases_are_deleted},
};

START_TEST(capture__holds) {
    provider_bench_run(&cases[_i].options, cases[_i].body);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, capture__holds, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("provider capture", tcase);
}

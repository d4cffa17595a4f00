/* Goal: a pod's deletion removes its guest only once that is saved, unless it is exempt, and then it uploads nothing.
 */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/discarded.h"
#include "meta/reboot.h"
#include "support/fiber_test.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define MEMORY 77
#define POD_PATH "/api/v1/namespaces/ns/pods/demo-0"
#define NEVER "," CC_KEY_SNAPSHOT_POLICY "=never"
#define UNTIL_DELETED "{'spec':{'snapshotPolicy':'until-deleted'}}"
#define DIGEST "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

static char tag[32];

static bool has_pod(struct provider_bench *bench) {
    return fake_kube_get(bench->server, "pods", "ns", "demo-0") != NULL;
}

static void edit_set(struct provider_bench *bench, const char *patch) {
    ck_assert(fake_kube_touch(bench->server, "cocoonsets", "ns", "demo", patch));
}

static void make_as(struct provider_bench *bench, const char *annotations, const char *set) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    fake_host_set_can_hibernate(bench->host, true);
    provider_bench_make(bench, "demo-0", annotations);
    provider_bench_own(bench, "demo-0");
    edit_set(bench, set);
    provider_bench_sleep(3000);
    fake_host_set_vm_memory(bench->host, N, MEMORY);
    fake_host_log_clear(bench->host);
    snprintf(tag, sizeof tag, "%s",
             cc_discarded_tag(fake_kube_text(bench->server, "pods", "ns", "demo-0", "metadata/uid"), &arena));
}

static void make(struct provider_bench *bench) {
    make_as(bench, RUN_POD NEVER, UNTIL_DELETED);
}

static void delete_pod(struct provider_bench *bench) {
    ck_assert_int_eq(fake_kube_request(bench->server, "DELETE", POD_PATH, NULL, NULL, NULL), 200);
    provider_bench_drive(bench, 60000);
}

static void expect_removed(struct provider_bench *bench) {
    ck_assert(!has_pod(bench));
    ck_assert_uint_eq(fake_host_vm_count(bench->host), 0);
    ck_assert(!fake_host_has_snapshot(bench->host, N));
}

static void expect_kept(struct provider_bench *bench) {
    expect_removed(bench);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, tag), MEMORY);
    ck_assert_str_eq(provider_bench_tag_annotation(bench, N, tag, CC_ANNOTATION_POD_OS), "linux");
}

static void expect_unsaved(struct provider_bench *bench) {
    expect_removed(bench);
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot export"), 0);
    ck_assert(!cc_memory_registry_tag(bench->store, N, tag));
}

static void expect_held_running(struct provider_bench *bench) {
    ck_assert(has_pod(bench));
    ck_assert_str_eq(fake_host_vm_state(bench->host, N), "running");
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), MEMORY);
}

/* --- saved -------------------------------------------------------------------------------------------------------- */

static void until_deleted_writes_no_latest(struct provider_bench *bench) {
    make(bench);
    delete_pod(bench);
    expect_kept(bench);
    ck_assert(!cc_memory_registry_tag(bench->store, N, "latest"));
    ck_assert(provider_bench_has_event(bench, "Normal SnapshotKept"));
}

static void always_uploads_once(struct provider_bench *bench) {
    make_as(bench, RUN_POD, "{'spec':{'snapshotPolicy':'always'}}");
    delete_pod(bench);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm hibernate"), 1);
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot export"), 1);
    expect_kept(bench);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), MEMORY);
}

static void pod_that_lags_behind_its_set_is_saved(struct provider_bench *bench) {
    make_as(bench, RUN_POD NEVER, "{'spec':{'snapshotPolicy':'always'}}");
    delete_pod(bench);
    expect_kept(bench);
}

static void stopped_vm_is_booted(struct provider_bench *bench) {
    make(bench);
    provider_bench_stop(bench);
    fake_host_set_vm_state(bench->host, N, "stopped", false);
    ck_assert_int_eq(fake_kube_request(bench->server, "DELETE", POD_PATH, NULL, NULL, NULL), 200);
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    provider_bench_drive(bench, 60000);
    ck_assert_uint_gt(fake_host_calls(bench->host, "vm start"), 0);
    expect_removed(bench);
    ck_assert(cc_memory_registry_tag(bench->store, N, tag));
}

static void unreadable_set_keeps_the_guest(struct provider_bench *bench) {
    make(bench);
    fake_kube_fail(bench->server,
                   &(struct fake_kube_fault){.method = "GET", .path = "/cocoonsets/", .count = -1, .status = 403});
    delete_pod(bench);
    expect_held_running(bench);
    fake_kube_heal(bench->server);
    provider_bench_drive(bench, 60000);
    expect_kept(bench);
}

static void failed_save_says_how_to_give_up(struct provider_bench *bench) {
    struct cc_err err = {0};

    make(bench);
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_BLOB, -1);
    delete_pod(bench);
    ck_assert_int_ne(provider_bench_delete(bench, "demo-0", &err), 0);
    ck_assert(cc_text_contains(err.msg, "`kubectl annotate pod -n ns demo-0 " CC_KEY_DISCARD_SNAPSHOT "=true`"));
    expect_held_running(bench);
    provider_bench_annotate(bench, "demo-0", CC_KEY_DISCARD_SNAPSHOT "=true");
    provider_bench_drive(bench, 60000);
    expect_removed(bench);
    ck_assert(provider_bench_has_event(bench, "Warning SnapshotSkipped"));
}

/* --- exempt ------------------------------------------------------------------------------------------------------- */

static const struct exemption {
    const char *pod, *set;
} exemptions[] = {
    {RUN_POD NEVER, "{'spec':{'snapshotPolicy':'never'}}"},
    {RUN_POD NEVER, "{}"} /* a user has given the guest up on its pod */,
    {RUN_POD NEVER, "{'metadata':{'finalizers':['a/b'],'deletionTimestamp':'2026-08-30T12:00:00Z'},"
                    "'spec':{'snapshotPolicy':'until-deleted'}}"},
    {RUN_POD NEVER, "{'metadata':{'ownerReferences':[{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonPool',"
                    "'name':'p','uid':'p','controller':true}]},'spec':{'snapshotPolicy':'until-deleted'}}"},
};
static const struct exemption *exemption;

static void exempt_set_saves_nothing(struct provider_bench *bench) {
    make_as(bench, exemption->pod, exemption->set);
    delete_pod(bench);
    expect_unsaved(bench);
}

static void deleted_namespace_saves_nothing(struct provider_bench *bench) {
    make(bench);
    fake_kube_put_text(bench->server, "{'apiVersion':'v1','kind':'Namespace','metadata':{'name':'ns',"
                                      "'finalizers':['a/b'],'deletionTimestamp':'2026-08-30T12:00:00Z'}}");
    delete_pod(bench);
    expect_unsaved(bench);
}

static void eviction_under_discard_saves_nothing(struct provider_bench *bench) {
    make_as(bench, RUN_POD NEVER "," CC_KEY_DISRUPTION_POLICY "=discard",
            "{'spec':{'snapshotPolicy':'until-deleted','disruptionPolicy':'discard'}}");
    provider_bench_evict(bench, "demo-0");
    provider_bench_drive(bench, 60000);
    expect_unsaved(bench);
}

static void forced_deletion_saves_nothing(struct provider_bench *bench) {
    make(bench);
    const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");

    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    ck_assert_int_eq(vk_provider_delete(bench->provider, pod, &(struct cc_err){0}), 0);
    cc_pod_unref(pod);
    expect_unsaved(bench);
}

static void make_rebooted(struct provider_bench *bench) {
    make(bench);
    provider_bench_annotate(bench, "demo-0", CC_KEY_RESUME_FROM "=1.1 " DIGEST);
    provider_bench_annotate(bench, "demo-0", CC_KEY_BOOT_FROM "=" DIGEST);
}

static void reboot_saves_nothing_before_its_boot(struct provider_bench *bench) {
    make_rebooted(bench);
    provider_bench_annotate(bench, "demo-0", CC_KEY_VM_ID);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", &(struct cc_err){0}), 0);
    ck_assert_uint_eq(fake_host_vm_count(bench->host), 0);
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot export"), 0);
}

/* As after a removal of the VM that failed halfway. */
static void evicted_reboot_boots_no_stopped_vm(struct provider_bench *bench) {
    make_rebooted(bench);
    provider_bench_stop(bench);
    provider_bench_annotate(bench, "demo-0", CC_KEY_VM_ID);
    provider_bench_annotate(bench, "demo-0", CC_KEY_LIFECYCLE_STATE "=failed");
    provider_bench_annotate(bench, "demo-0", CC_KEY_DISRUPTION_POLICY "=" CC_DISRUPTION_HIBERNATE);
    provider_bench_annotate(bench, "demo-0", CC_KEY_EVICTION_RECORDED "=true");
    fake_host_set_vm_state(bench->host, N, "stopped", false);
    provider_bench_evict(bench, "demo-0");
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    provider_bench_drive(bench, 60000);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm start"), 0);
    ck_assert_uint_eq(fake_host_vm_count(bench->host), 0);
    ck_assert(!has_pod(bench));
}

static void rebooted_guest_is_saved(struct provider_bench *bench) {
    make_rebooted(bench);
    delete_pod(bench);
    expect_kept(bench);
}

static void (*const cases[])(struct provider_bench *bench) = {
    until_deleted_writes_no_latest,        always_uploads_once,
    pod_that_lags_behind_its_set_is_saved, stopped_vm_is_booted,
    unreadable_set_keeps_the_guest,        failed_save_says_how_to_give_up,
    deleted_namespace_saves_nothing,       eviction_under_discard_saves_nothing,
    forced_deletion_saves_nothing,         reboot_saves_nothing_before_its_boot,
    evicted_reboot_boots_no_stopped_vm,    rebooted_guest_is_saved,
};

START_TEST(discard__holds) {
    provider_bench_run(&(struct provider_bench_options){0}, cases[_i]);
}
END_TEST

START_TEST(discard__spares_exempt_sets) {
    exemption = &exemptions[_i];
    provider_bench_run(&(struct provider_bench_options){0}, exempt_set_saves_nothing);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("discard");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, discard__holds, 0, CC_ARRAY_LENGTH(cases));
    tcase_add_loop_test(tcase, discard__spares_exempt_sets, 0, CC_ARRAY_LENGTH(exemptions));
    return cc_test_main("provider discard", tcase);
}

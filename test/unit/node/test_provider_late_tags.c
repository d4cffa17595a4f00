/* A node's request to the registry that has timed out does not take a later snapshot away. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kept_tags.h"
#include "meta/keys.h"
#include "meta/pod_origin.h"
#include "oci/late_write.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define GUARD_MS (CC_REGISTRY_CALL_MS + CC_LATE_WRITE_MS + 1000)

static json_t *journal;

CC_NO_YIELD static json_t *load_journal(void *ctx CC_UNUSED) {
    return json_deep_copy(journal);
}

CC_YIELDS static int store_slowly(void *ctx CC_UNUSED, const json_t *document, struct cc_err *err) {
    json_t *copy = json_deep_copy(document);
    int rc = cc_sleep_ms(100, err);

    json_decref(journal);
    journal = copy;
    return rc;
}

static const char *tagged(struct provider_bench *bench, const char *tag) {
    return cc_memory_registry_tag(bench->store, N, tag);
}

static char *manifest_of(struct provider_bench *bench, const char *tag) {
    return cc_xstrdup(cc_memory_registry_manifest(bench->store, N, tagged(bench, tag), NULL));
}

/* The guest's memory is the number of its pod. */
static void make(struct provider_bench *bench, int number) {
    char *annotations cc_cleanup(cc_free_p) = cc_xasprintf(RUN_POD "," CC_KEY_EPOCH "=%d", number);

    fake_host_set_can_hibernate(bench->host, true);
    provider_bench_make(bench, "demo-0", annotations);
    provider_bench_sleep(2000);
    fake_host_set_vm_memory(bench->host, N, (uint64_t)number);
}

static void request(struct provider_bench *bench, bool hibernate) {
    ck_assert_int_eq(
        provider_bench_change(bench, "demo-0", hibernate ? CC_KEY_HIBERNATE "=true" : CC_KEY_HIBERNATE, NULL), 0);
}

/* --- :hibernate --------------------------------------------------------------------------------------------------- */

static void push_after_a_timeout(struct provider_bench *bench) {
    make(bench, 7);
    cc_memory_registry_fail(bench->store, CC_REGISTRY_PUT_MANIFEST, 1, 1, CC_UNAVAILABLE, 504, NULL, false);
    request(bench, true);
    provider_bench_sleep(20000);
    ck_assert(tagged(bench, "hibernate") && fake_host_has_vm(bench->host, N));
    ck_assert_str_eq(provider_bench_annotation(bench, "demo-0", CC_KEY_SNAPSHOT), "7.2");
}

static void expect_committed(struct provider_bench *bench) {
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "hibernated");
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), 7);
    ck_assert(strstr(provider_bench_annotation(bench, "demo-0", CC_KEY_SNAPSHOT), tagged(bench, "hibernate")));
}

static void tag_that_stays_is_pushed_once(struct provider_bench *bench) {
    push_after_a_timeout(bench);
    provider_bench_sleep(45000);
    expect_committed(bench);
    ck_assert_int_eq(cc_memory_registry_calls(bench->store, CC_REGISTRY_PUT_MANIFEST), 2);
}

static void resume_does_not_wait(struct provider_bench *bench) {
    push_after_a_timeout(bench);
    struct cc_mono start = cc_now_mono();

    request(bench, false);
    provider_bench_sleep(3000);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
    ck_assert_int_lt(cc_mono_diff_ms(cc_now_mono(), start), 5000);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 7);
}

static void drop_tag_late(void *bench) {
    provider_bench_sleep(55000);
    cc_memory_registry_drop_tag(((struct provider_bench *)bench)->store, N, "hibernate");
}

/* Another tag shares the manifest, so the cancelled hibernate deletes its tag by name. */
static void late_delete_is_outlasted(struct provider_bench *bench) {
    push_after_a_timeout(bench);
    char *manifest cc_cleanup(cc_free_p) = manifest_of(bench, "hibernate");

    cc_memory_registry_put_tag(bench->store, N, "mine", manifest);
    cc_memory_registry_fail(bench->store, CC_REGISTRY_DELETE_MANIFEST, 1, 1, CC_UNAVAILABLE, 504, NULL, false);
    request(bench, false);
    ck_assert(cc_fiber_spawn(bench->loop, "late delete", drop_tag_late, bench));
    request(bench, true);
    provider_bench_sleep(70000);
    expect_committed(bench);
}

static void stop_and_lose_config(struct provider_bench *bench) {
    char *text cc_cleanup(cc_free_p) = manifest_of(bench, "hibernate");
    json_t *manifest cc_cleanup(cc_json_decref_p) = json_loads(text, 0, NULL);

    provider_bench_stop(bench);
    cc_memory_registry_drop_blob(bench->store, N, cc_json_text(cc_json_member(manifest, "config"), "digest"));
}

static void start_and_evict(struct provider_bench *bench) {
    provider_bench_own(bench, "demo-0");
    fake_kube_touch(bench->server, "cocoonsets", "ns", "demo",
                    "{'status':{'guests':[{'podName':'demo-0','hibernated':true}]}}");
    provider_bench_annotate(bench, "demo-0", CC_KEY_DISRUPTION_POLICY "=hibernate");
    provider_bench_evict(bench, "demo-0");
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    provider_bench_sleep(CC_LATE_WRITE_MS);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
}

static void eviction_ends_beside_a_damaged_tag(struct provider_bench *bench) {
    push_after_a_timeout(bench);
    stop_and_lose_config(bench);
    fake_host_lose_vm(bench->host, N, false);
    provider_bench_drop_local(bench, N);
    start_and_evict(bench);
    ck_assert(strstr(provider_bench_annotation(bench, "demo-0", CC_KEY_STATE_LOSS), "vanished"));
}

/* The process has ended between the VM's removal and its report. */
static void lose_config_after_remove(struct provider_bench *bench) {
    make(bench, 7);
    request(bench, true);
    expect_committed(bench);
    stop_and_lose_config(bench);
    provider_bench_annotate(bench, "demo-0", CC_KEY_LIFECYCLE_STATE "=hibernating");
}

static void removed_guest_is_pushed_again(struct provider_bench *bench) {
    lose_config_after_remove(bench);
    start_and_evict(bench);
    ck_assert_int_eq(cc_snapshot_check_blobs(&bench->registry, N, "hibernate", NULL), 0);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), 7);
}

static void eviction_ends_with_nothing_to_push(struct provider_bench *bench) {
    lose_config_after_remove(bench);
    provider_bench_drop_local(bench, N);
    start_and_evict(bench);
    ck_assert(tagged(bench, "hibernate"));
}

static void start_and_resume(struct provider_bench *bench) {
    provider_bench_annotate(bench, "demo-0", CC_KEY_LIFECYCLE_STATE "=hibernated");
    provider_bench_annotate(bench, "demo-0", CC_KEY_HIBERNATE);
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    provider_bench_drive(bench, 20000);
}

static void own_copy_resumes_beside_a_damaged_tag(struct provider_bench *bench) {
    lose_config_after_remove(bench);
    start_and_resume(bench);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "ready");
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 7);
}

static void expect_no_resume(struct provider_bench *bench) {
    start_and_resume(bench);
    ck_assert_str_eq(provider_bench_state(bench, "demo-0"), "failed");
    ck_assert(!fake_host_has_vm(bench->host, N) && fake_host_has_snapshot(bench->host, N));
}

static void annotate_tag(struct provider_bench *bench, const char *key, const char *value) {
    char *text cc_cleanup(cc_free_p) = manifest_of(bench, "hibernate");
    json_t *manifest cc_cleanup(cc_json_decref_p) = json_loads(text, 0, NULL);

    cc_json_set_text(json_object_get(manifest, "annotations"), key, value);
    cc_json_set_text(json_object_get(manifest, "annotations"), CC_ANNOTATION_EPOCH, "7.2");
    char *newer cc_cleanup(cc_free_p) = json_dumps(manifest, 0);

    cc_memory_registry_put_tag(bench->store, N, "hibernate", newer);
}

static void copy_does_not_replace_the_damaged_tag_of_another_node(struct provider_bench *bench) {
    lose_config_after_remove(bench);
    annotate_tag(bench, CC_ANNOTATION_FROM_NODE, "n2");
    expect_no_resume(bench);
}

static void copy_does_not_undo_a_damaged_rollback(struct provider_bench *bench) {
    lose_config_after_remove(bench);
    annotate_tag(bench, CC_ANNOTATION_COPIED_FROM, "rollback-1");
    expect_no_resume(bench);
}

static void replace_copy(struct provider_bench *bench, int64_t offset_s) {
    provider_bench_drop_local(bench, N);
    fake_host_add_snapshot(bench->host,
                           &(struct fake_snapshot_spec){
                               .name = N, .memory = 3, .created_unix_s = cc_now_wall().ns / CC_NS_PER_S + offset_s});
}

/* 0.2.0 imports :latest under the VM's name. */
static void import_does_not_replace_a_damaged_tag(struct provider_bench *bench) {
    lose_config_after_remove(bench);
    replace_copy(bench, 60);
    expect_no_resume(bench);
}

static void forged_save_does_not_resume_the_copy_of_an_earlier_guest(struct provider_bench *bench) {
    lose_config_after_remove(bench);
    replace_copy(bench, -3600);
    provider_bench_annotate(bench, "demo-0", CC_KEY_SNAPSHOT "=9.9");
    expect_no_resume(bench);
}

static void next_pod_resumes_the_copy_beside_a_damaged_tag(struct provider_bench *bench) {
    lose_config_after_remove(bench);
    char *annotations cc_cleanup(cc_free_p) =
        cc_xasprintf(RUN_POD "," CC_KEY_EPOCH "=8," CC_KEY_RESTORE "=true," CC_KEY_RESUME_FROM "=%s",
                     provider_bench_annotation(bench, "demo-0", CC_KEY_SNAPSHOT));

    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    provider_bench_make(bench, "demo-0", annotations);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 7);
}

static void lose_tag_before_remove(struct provider_bench *bench) {
    make(bench, 7);
    fake_host_fail_nth(bench->host, "vm rm", 1, (struct fake_fault){.kind = FAKE_FAIL});
    request(bench, true);
    ck_assert(tagged(bench, "hibernate") && fake_host_has_vm(bench->host, N));
    cc_memory_registry_drop_tag(bench->store, N, "hibernate");
    cc_memory_registry_collect(bench->store);
}

static void retried_remove_pushes_a_lost_tag(struct provider_bench *bench) {
    lose_tag_before_remove(bench);
    provider_bench_break_registry(bench, CC_REGISTRY_PUT_BLOB, -1);
    provider_bench_sleep(30000);
    ck_assert(fake_host_has_vm(bench->host, N));
    cc_memory_registry_heal(bench->store);
    provider_bench_sleep(120000);
    expect_committed(bench);
}

static void delete_before_the_remove_pushes_a_lost_tag(struct provider_bench *bench) {
    lose_tag_before_remove(bench);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), 7);
}

static int refuse_latest(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository CC_UNUSED,
                         const char *reference, struct cc_err *err) {
    return op == CC_REGISTRY_PUT_MANIFEST && cc_text_equal(reference, "latest") ? cc_err_set(err, CC_DENIED, "denied")
                                                                                : 0;
}

static void committed_guest_stays_stopped_over_a_restart(struct provider_bench *bench) {
    lose_tag_before_remove(bench);
    provider_bench_stop(bench);
    ck_assert_int_eq(fake_kube_request(bench->server, "DELETE", "/api/v1/namespaces/ns/pods/demo-0", NULL, NULL, NULL),
                     200);
    cc_memory_registry_set_hook(bench->store, refuse_latest, NULL);
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), CC_DENIED);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm restore"), 0);
    cc_memory_registry_set_hook(bench->store, NULL, NULL);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 7);
}

static void committed_guest_does_not_run_without_its_id(struct provider_bench *bench) {
    lose_tag_before_remove(bench);
    provider_bench_stop(bench);
    fake_kube_fail(bench->server,
                   &(struct fake_kube_fault){
                       .kind = FAKE_KUBE_STATUS, .method = "PATCH", .path = "/pods/", .count = -1, .status = 503});
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    provider_bench_sleep(120000);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm restore"), 0);
    fake_kube_heal(bench->server);
    provider_bench_sleep(600000);
    expect_committed(bench);
}

static int expect_record(void *ctx CC_UNUSED, enum cc_registry_op op, const char *repository,
                         const char *reference CC_UNUSED, struct cc_err *err CC_UNUSED) {
    ck_assert(op != CC_REGISTRY_PUT_MANIFEST || json_object_get(journal, repository));
    return 0;
}

static void journal_precedes_the_write(struct provider_bench *bench) {
    make(bench, 7);
    cc_memory_registry_set_hook(bench->store, expect_record, NULL);
    request(bench, true);
    provider_bench_sleep(1000);
    expect_committed(bench);
    ck_assert_uint_eq(json_object_size(journal), 0);
}

/* --- :latest ------------------------------------------------------------------------------------------------------ */

static void save_as_latest(struct provider_bench *bench, int number) {
    make(bench, number);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    provider_bench_sleep(5000);
}

/* The snapshot of pod 1 comes onto the tag after that of pod 2. */
static void displace_latest(struct provider_bench *bench, bool was_tagged_before, bool restarts) {
    save_as_latest(bench, 1);
    char *first cc_cleanup(cc_free_p) = manifest_of(bench, "latest");

    if (!was_tagged_before)
        cc_memory_registry_drop_tag(bench->store, N, "latest");
    save_as_latest(bench, 2);
    cc_memory_registry_put_tag(bench->store, N, "latest", first);
    if (restarts)
        provider_bench_restart(bench);
    provider_bench_sleep(GUARD_MS);
}

static void late_write_of_a_predecessor_is_kept(struct provider_bench *bench) {
    displace_latest(bench, false, false);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 2);
    ck_assert(is_kept(bench, 1) && provider_bench_has_event(bench, "SnapshotSuperseded"));
}

static void user_may_set_latest_back(struct provider_bench *bench) {
    displace_latest(bench, true, false);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 1);
}

static void second_read_outlives_a_restart(struct provider_bench *bench) {
    displace_latest(bench, false, true);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 2);
    ck_assert_uint_eq(json_object_size(journal), 0);
}

static void user_may_set_latest_back_before_a_restart(struct provider_bench *bench) {
    displace_latest(bench, true, true);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 1);
}

static void previous_does_not_go_back(struct provider_bench *bench) {
    save_as_latest(bench, 1);
    char *first cc_cleanup(cc_free_p) = manifest_of(bench, "latest");

    save_as_latest(bench, 3);
    char *third cc_cleanup(cc_free_p) = manifest_of(bench, "latest");

    cc_memory_registry_put_tag(bench->store, N, "previous", third);
    cc_memory_registry_drop_tag(bench->store, N, "latest");
    save_as_latest(bench, 4);
    cc_memory_registry_put_tag(bench->store, N, "latest", first);
    provider_bench_sleep(GUARD_MS);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 4);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "previous"), 3);
    ck_assert(is_kept(bench, 1));
}

static void successor_keeps_latest(struct provider_bench *bench) {
    save_as_latest(bench, 1);
    save_as_latest(bench, 2);
    provider_bench_sleep(GUARD_MS);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 2);
    ck_assert_ptr_null(tagged(bench, "previous"));
}

/* Each pod replaces the :latest of the row before it. The set "new" exists. */
static void only_a_late_pod_keeps_what_it_replaces(struct provider_bench *bench) {
    static const struct {
        const char *set_uid;
        int generation, number;
        bool keeps;
    } rows[] = {
        {"old", 1, 1, false}, {"new", 1, 1, false}, {"new", 1, 1, true}, {"new", 1, 2, false},
        {"new", 3, 1, false}, {"new", 1, 3, true},  {"old", 9, 9, true},
    };

    fake_kube_put_text(bench->server, "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet',"
                                      "'metadata':{'name':'demo','namespace':'ns','uid':'new'}}");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        char *patch cc_cleanup(cc_free_p) = cc_xasprintf(
            "{'metadata':{'annotations':{'" CC_KEY_CREATED_FOR "':'%d'},'ownerReferences':[{'kind':'CocoonSet',"
            "'apiVersion':'cocoonset.cocoonstack.io/v1','name':'demo','uid':'%s','controller':true}]}}",
            rows[i].generation, rows[i].set_uid);

        make(bench, rows[i].number);
        fake_host_set_vm_memory(bench->host, N, i + 1);
        ck_assert(fake_kube_touch(bench->server, "pods", "ns", "demo-0", patch));
        ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
        fake_kube_drop(bench->server, "pods", "ns", "demo-0");
        provider_bench_sleep(GUARD_MS);
        ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), i + 1);
        ck_assert_msg(is_kept(bench, i) == rows[i].keeps, "row %zu", i);
    }
}

static void pod_that_never_started_does_not_hibernate_a_stray(struct provider_bench *bench) {
    push_after_a_timeout(bench);
    provider_bench_stop(bench);
    cc_memory_registry_drop_tag(bench->store, N, "hibernate");
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    provider_bench_sleep(GUARD_MS);
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD "," CC_KEY_HIBERNATE "=true");
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert(!tagged(bench, "hibernate"));
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 7);
}

static void terminating_pod_does_not_adopt_a_stray_at_a_start(struct provider_bench *bench) {
    push_after_a_timeout(bench);
    provider_bench_stop(bench);
    cc_memory_registry_drop_tag(bench->store, N, "hibernate");
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD "," CC_KEY_HIBERNATE "=true");
    ck_assert_int_eq(fake_kube_request(bench->server, "DELETE", "/api/v1/namespaces/ns/pods/demo-0", NULL, NULL, NULL),
                     200);
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    ck_assert_ptr_null(vk_provider_get(bench->provider, "ns", "demo-0"));
    provider_bench_sleep(GUARD_MS);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert(!tagged(bench, "hibernate"));
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 7);
}

/* NULL stands for the force-deleted pod's own UID or VM id. */
static void force_deleted_pod_writes_latest_only_if_awaited(struct provider_bench *bench) {
    static const struct {
        const char *listed_pod, *lost_vm, *cause;
        bool is_repeated, is_kept;
    } rows[] = {
        {NULL, "other", "PodReplaced", false, false},  {"next", NULL, "PodReplaced", false, false},
        {"next", "other", "PodReplaced", false, true}, {"next", NULL, "ImageChanged", false, true},
        {"next", NULL, "PodReplaced", true, true},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        cc_memory_registry_drop_tag(bench->store, N, "latest");
        make(bench, 1);
        fake_host_set_vm_memory(bench->host, N, i + 1);
        provider_bench_own(bench, "demo-0");
        const struct cc_pod *pod = provider_bench_pod(bench, "demo-0");
        char *set cc_cleanup(cc_free_p) =
            cc_xasprintf("{'apiVersion':'cocoonset.cocoonstack.io/"
                         "v1','kind':'CocoonSet','metadata':{'name':'demo','namespace':'ns'},"
                         "'status':{'guests':[{'podName':'demo-0','podUID':'%s'}],"
                         "'stateLosses':[{'podName':'demo-0','vmName':'" N "','vmID':'%s','cause':'%s'}]}}",
                         cc_text_or(rows[i].listed_pod, pod->base.meta.uid),
                         cc_text_or(rows[i].lost_vm, cc_pod_annotation(pod, CC_KEY_VM_ID)), rows[i].cause);

        fake_kube_put_text(bench->server, set);
        fake_kube_drop(bench->server, "pods", "ns", "demo-0");
        if (rows[i].is_repeated) {
            cc_memory_registry_fail(bench->store, CC_REGISTRY_PUT_MANIFEST, 1, 1, CC_UNAVAILABLE, 504, NULL, true);
            ck_assert_int_ne(vk_provider_delete(bench->provider, pod, NULL), 0);
            provider_bench_sleep(GUARD_MS);
        }
        ck_assert_int_eq(vk_provider_delete(bench->provider, pod, NULL), 0);
        cc_pod_unref(pod);
        provider_bench_sleep(GUARD_MS);
        ck_assert_msg(is_kept(bench, i + 1) == rows[i].is_kept, "row %zu", i);
        ck_assert_msg(!tagged(bench, "latest") == (rows[i].is_kept && !rows[i].is_repeated), "row %zu", i);
    }
}

static void wait_for_an_earlier_save_is_shown(struct provider_bench *bench) {
    struct cc_err err = {0};

    make(bench, 2);
    provider_bench_own(bench, "demo-0");
    fake_kube_put_text(bench->server,
                       "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet','metadata':{'name':'demo',"
                       "'namespace':'ns'},'status':{'stateLosses':[{'podName':'demo-0','vmName':'" N
                       "','vmID':'lost','cause':'OlderSnapshot'}]}}");
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", &err), CC_UNAVAILABLE);
    ck_assert(cc_text_contains(provider_bench_annotation(bench, "demo-0", CC_KEY_LIFECYCLE_MESSAGE),
                               "the deletion waits up to 120 seconds"));
    provider_bench_sleep(2 * CC_LATE_WRITE_MS - 1000);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", &err), CC_UNAVAILABLE);
    ck_assert(err.retry_after_ms > 0 && err.retry_after_ms <= 1000);
    provider_bench_sleep(err.retry_after_ms);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", &err), 0);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 2);
}

static void (*const cases[])(struct provider_bench *) = {
    wait_for_an_earlier_save_is_shown,
    only_a_late_pod_keeps_what_it_replaces,
    force_deleted_pod_writes_latest_only_if_awaited,
    tag_that_stays_is_pushed_once,
    resume_does_not_wait,
    pod_that_never_started_does_not_hibernate_a_stray,
    terminating_pod_does_not_adopt_a_stray_at_a_start,
    late_delete_is_outlasted,
    eviction_ends_beside_a_damaged_tag,
    removed_guest_is_pushed_again,
    eviction_ends_with_nothing_to_push,
    own_copy_resumes_beside_a_damaged_tag,
    copy_does_not_replace_the_damaged_tag_of_another_node,
    copy_does_not_undo_a_damaged_rollback,
    import_does_not_replace_a_damaged_tag,
    forged_save_does_not_resume_the_copy_of_an_earlier_guest,
    next_pod_resumes_the_copy_beside_a_damaged_tag,
    late_write_of_a_predecessor_is_kept,
    user_may_set_latest_back,
    successor_keeps_latest,
    previous_does_not_go_back,
    retried_remove_pushes_a_lost_tag,
    delete_before_the_remove_pushes_a_lost_tag,
    committed_guest_stays_stopped_over_a_restart,
    committed_guest_does_not_run_without_its_id,
    journal_precedes_the_write,
    second_read_outlives_a_restart,
    user_may_set_latest_back_before_a_restart,
};

START_TEST(late_tags__lose_nothing) {
    provider_bench_run(&(struct provider_bench_options){.tag_journal = {load_journal, store_slowly, NULL}}, cases[_i]);
    json_decref(cc_take(journal));
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("late tags");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, late_tags__lose_nothing, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("provider late tags", tcase);
}

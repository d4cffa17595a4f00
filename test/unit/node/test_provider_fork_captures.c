/* Goal: a local capture serves only the pods of its namespace that name it exactly, a pod that names one never boots,
 * and the capture goes only when its CocoonSnapshot says so. Method: the test writes pods and snapshots as the operator
 * does, or as a user could without admission policies, and reads the host and the Node. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "meta/local_capture.h"
#include "meta/only_copy.h"
#include "meta/snapshot_owner.h"
#include "meta/vm_name.h"
#include "oci/reference.h"
#include "provider/host/fork_captures.h"
#include "provider/recovery/fork_capture_review.h"
#include "provider/recovery/snapshot_gc.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define TAG "snapshot-s"
#define MEMORY 77
#define SOON_MS 7000
#define STALL_MS 100000

static struct cc_arena arena;
static json_t *journal;
static bool is_disk_full;

CC_NO_YIELD static json_t *load_journal(void *ctx CC_UNUSED) {
    return json_deep_copy(journal);
}

CC_NO_YIELD static int store_journal(void *ctx CC_UNUSED, const json_t *document, struct cc_err *err) {
    if (is_disk_full)
        return cc_err_set(err, CC_IO, "no space left on device");
    json_decref(journal);
    journal = json_deep_copy(document);
    return 0;
}

static struct cc_capture_report report_of(struct provider_bench *bench, const char *tag) {
    struct cc_object *node = NULL;

    ck_assert_int_eq(cc_node_decode(fake_kube_get(bench->server, "nodes", "", "n1"), &node, NULL), 0);
    struct cc_capture_report report = cc_capture_report_of(cc_node_of(node), tag, &arena);

    cc_object_unref(node);
    return report;
}

/* id NULL: its status has no capture yet. */
static void put_snapshot(struct provider_bench *bench, const char *name, const char *phase, const char *id,
                         bool uploads) {
    json_t *local = id ? json_pack("{s:s, s:s, s:b}", "nodeName", "n1", "id", id, "uploadRequested", uploads) : NULL;
    json_t *snapshot cc_cleanup(cc_json_decref_p) = json_pack(
        "{s:s, s:s, s:{s:s, s:s}, s:{s:s, s:s+, s:[{s:s}], s:o*}}", "apiVersion", "cocoonset.cocoonstack.io/v1", "kind",
        "CocoonSnapshot", "metadata", "namespace", "ns", "name", name, "status", "phase", phase, "tag",
        CC_TAG_SNAPSHOT_PREFIX, name, "members", "vmName", N, "localCapture", local);

    fake_kube_put(bench->server, snapshot);
}

static void request(struct provider_bench *bench, const char *name) {
    const char *key = cc_arena_printf(&arena, CC_KEY_LOCAL_CAPTURE_PREFIX CC_TAG_SNAPSHOT_PREFIX "%s", name);
    const char *id = provider_bench_annotation(bench, "demo-0", CC_KEY_VM_ID);

    ck_assert_int_eq(provider_bench_change(bench, "demo-0", cc_arena_printf(&arena, "%s=%s %s", key, id, name), NULL),
                     0);
    provider_bench_sleep(1000);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", key, NULL), 0);
}

static void make(struct provider_bench *bench) {
    json_t *node cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:s}}", "apiVersion", "v1", "kind", "Node", "metadata", "name", "n1");

    fake_kube_put(bench->server, node);
    fake_host_set_can_hibernate(bench->host, true);
    provider_bench_make(bench, "demo-0", RUN_POD "," CC_KEY_CLUSTER "=here");
    provider_bench_own(bench, "demo-0");
    ck_assert_int_eq(provider_bench_update(bench, "demo-0", NULL), 0);
    provider_bench_sleep(5000);
    fake_host_set_vm_memory(bench->host, N, MEMORY);
}

/* Returns the capture's id. The source then works on. */
static const char *capture(struct provider_bench *bench) {
    put_snapshot(bench, "s", "Pending", NULL, false);
    request(bench, "s");
    const char *id = report_of(bench, TAG).id;

    ck_assert_msg(*id, "%s", bench->events.data);
    put_snapshot(bench, "s", "Pending", id, false);
    fake_host_set_vm_memory(bench->host, N, MEMORY + 1);
    return id;
}

/* Without the mark for a restore, which a user may remove. Returns the error; "" = none. */
static const char *fork_in(struct provider_bench *bench, const char *namespace, const char *name, const char *ref) {
    const char *vm_name = cc_vm_name(namespace, name, &arena);
    struct cc_object *pod = NULL;
    struct cc_err err = {0};

    fake_kube_put_pod(
        bench->server, namespace, name, "n1", NULL,
        cc_arena_printf(&arena, RUN_POD "," CC_KEY_CLUSTER "=here," CC_KEY_VM_NAME "=%s," CC_KEY_FROM_CAPTURE "=%s",
                        vm_name, ref));
    ck_assert_int_eq(cc_pod_decode(fake_kube_get(bench->server, "pods", namespace, name), &pod, NULL), 0);
    int rc = vk_provider_create(bench->provider, cc_pod_of(pod), &err);

    cc_object_unref(pod);
    if (rc == 0)
        ck_assert_uint_eq(fake_host_vm_memory(bench->host, vm_name), MEMORY);
    else
        ck_assert(!fake_host_has_vm(bench->host, vm_name));
    return rc == 0 ? "" : cc_arena_strdup(&arena, err.msg);
}

static const char *ref_to(const char *id) {
    return cc_capture_ref_encode((struct cc_capture_ref){TAG, id, N}, &arena);
}

static void serves_only_its_namespace(struct provider_bench *bench) {
    make(bench);
    const char *absent = fork_in(bench, "other", "a-0", ref_to("ID")), *id = capture(bench);

    ck_assert_str_ne(absent, "");
    ck_assert_str_eq(fork_in(bench, "other", "b-0", ref_to(id)), absent);
    ck_assert_str_ne(fork_in(bench, "ns", "c-0", ref_to("ANOTHER")), "");
    ck_assert_str_ne(fork_in(bench, "ns", "d-0", "malformed"), "");
    ck_assert_str_eq(fork_in(bench, "ns", "e-0", ref_to(id)), "");
    ck_assert_uint_eq(cc_memory_registry_tag_count(bench->store), 0);
}

static void needs_its_snapshot(struct provider_bench *bench) {
    make(bench);
    request(bench, "absent");
    request(bench, "../s");
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot save"), 0);
}

static void is_never_taken_again(struct provider_bench *bench) {
    make(bench);
    const char *id = capture(bench);

    request(bench, "s");
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot save"), 1);
    provider_bench_drop_local(bench, cc_arena_strdup(&arena, json_object_iter_key(json_object_iter(journal))));
    ck_assert_str_ne(fork_in(bench, "ns", "a-0", ref_to(id)), "");
    request(bench, "s");
    ck_assert(report_of(bench, TAG).is_lost);
    ck_assert_uint_eq(fake_host_snapshot_count(bench->host), 0);
}

static void outlives_a_restart_and_its_source(struct provider_bench *bench) {
    make(bench);
    const char *id = capture(bench);

    ck_assert(cc_json_path(fake_kube_get(bench->server, "nodes", "", "n1"), "metadata", "annotations", CC_KEY_ONLY_COPY,
                           NULL));
    provider_bench_annotate(bench, "demo-0", CC_KEY_SNAPSHOT_POLICY "=never");
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert(fake_kube_drop(bench->server, "pods", "ns", "demo-0"));
    provider_bench_restart(bench);
    vk_snapshot_gc_once(bench->provider);
    ck_assert(vk_provider_has_only_copy(bench->provider));
    put_snapshot(bench, "s", "Pending", id, true);
    provider_bench_sleep(SOON_MS);
    ck_assert(report_of(bench, TAG).is_uploaded);
    ck_assert_ptr_nonnull(cc_memory_registry_tag(bench->store, N, TAG));
    put_snapshot(bench, "s", "Ready", id, true);
    provider_bench_sleep(SOON_MS);
    ck_assert(!vk_provider_has_only_copy(bench->provider));
    ck_assert_str_eq(fork_in(bench, "ns", "a-0", ref_to(id)), "");
    provider_bench_sleep(VK_FORK_CAPTURE_DURABLE_MS + SOON_MS);
    ck_assert_uint_eq(fake_host_snapshot_count(bench->host), 0);
    ck_assert_str_eq(report_of(bench, TAG).id, "");
}

static void goes_with_its_key(struct provider_bench *bench) {
    make(bench);
    const char *id = capture(bench);

    ck_assert(report_of(bench, TAG).is_encrypted);
    ck_assert(fake_kube_drop(bench->server, "secrets", "keys",
                             cc_json_text(json_object_iter_value(json_object_iter(journal)), "key")));
    ck_assert_str_ne(fork_in(bench, "ns", "a-0", ref_to(id)), "");
    put_snapshot(bench, "s", "Pending", id, true);
    provider_bench_sleep(SOON_MS);
    ck_assert(report_of(bench, TAG).is_lost);
    ck_assert_uint_eq(cc_memory_registry_tag_count(bench->store), 0);
}

static void is_not_listed_without_its_journal(struct provider_bench *bench) {
    make(bench);
    is_disk_full = true;
    put_snapshot(bench, "s", "Pending", NULL, false);
    request(bench, "s");
    ck_assert_str_eq(report_of(bench, TAG).id, "");
    ck_assert_uint_eq(fake_host_snapshot_count(bench->host), 0);
    ck_assert(cc_text_starts_with(provider_bench_annotation(bench, "demo-0", CC_KEY_CAPTURE_RESULT), TAG " "));
}

static void a_namespace_has_a_limit(struct provider_bench *bench) {
    make(bench);
    for (int i = 0; i <= VK_FORK_CAPTURES_OF_NAMESPACE_MAX; i++) {
        put_snapshot(bench, cc_arena_printf(&arena, "s%d", i), "Pending", NULL, false);
        request(bench, cc_arena_printf(&arena, "s%d", i));
    }
    ck_assert_uint_eq(fake_host_snapshot_count(bench->host), VK_FORK_CAPTURES_OF_NAMESPACE_MAX);
    provider_bench_sleep(VK_FORK_CAPTURE_UNRECORDED_MS + SOON_MS);
    ck_assert_uint_eq(fake_host_snapshot_count(bench->host), 0);
}

static bool shares_a_layer(struct provider_bench *bench, const char *vm_name) {
    const char *digest = cc_memory_registry_tag(bench->store, vm_name, CC_TAG_HIBERNATE);
    const char *base =
        cc_memory_registry_manifest(bench->store, N, cc_memory_registry_tag(bench->store, N, CC_TAG_BASE), NULL);
    json_t *manifest cc_cleanup(cc_json_decref_p) =
        json_loads(cc_memory_registry_manifest(bench->store, vm_name, digest, NULL), 0, NULL),
                     *layer;
    size_t index;

    json_array_foreach (cc_json_member(manifest, "layers"), index, layer)
        if (strstr(base, cc_json_text(layer, "digest")))
            return true;
    return false;
}

/* Encrypted packs differ unless they are reused. */
/* The source's base records the namespace's UID "first". */
static bool reuses_the_base_of_its_source(struct provider_bench *bench, const char *namespace_uid) {
    make(bench);
    provider_bench_annotate(bench, "demo-0", CC_KEY_NAMESPACE_UIDS "=first");
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_sleep(SOON_MS);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), 0);
    provider_bench_sleep(SOON_MS);
    ck_assert_str_eq(fork_in(bench, "ns", "a-0", ref_to(capture(bench))), "");
    provider_bench_own(bench, "a-0");
    provider_bench_annotate(bench, "a-0", cc_arena_printf(&arena, CC_KEY_NAMESPACE_UIDS "=%s", namespace_uid));
    provider_bench_sleep(SOON_MS);
    ck_assert_int_eq(provider_bench_change(bench, "a-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_sleep(SOON_MS);
    return shares_a_layer(bench, cc_vm_name("ns", "a-0", &arena));
}

static void first_pause_reuses_the_base_of_its_source(struct provider_bench *bench) {
    ck_assert(reuses_the_base_of_its_source(bench, "first"));
}

static void base_of_an_earlier_namespace_is_not_reused(struct provider_bench *bench) {
    ck_assert(!reuses_the_base_of_its_source(bench, "second"));
}

/* --- beside the uploads of other guests --------------------------------------------------------------------------- */

static void request_upload(struct provider_bench *bench, const char *pod, const char *tag) {
    const char *id = provider_bench_annotation(bench, pod, CC_KEY_VM_ID);

    ck_assert_int_eq(
        provider_bench_change(bench, pod, cc_arena_printf(&arena, CC_KEY_CAPTURE_PREFIX "%s=%s", tag, id), NULL), 0);
    provider_bench_sleep(1000);
}

static void make_other(struct provider_bench *bench, const char *pod) {
    provider_bench_make(bench, pod,
                        cc_arena_printf(&arena, RUN_POD "," CC_KEY_VM_NAME "=%s", cc_vm_name("ns", pod, &arena)));
    provider_bench_sleep(5000);
}

static void stall_uploads(struct provider_bench *bench) {
    fake_host_fail_always(bench->host, "snapshot export",
                          (struct fake_fault){.kind = FAKE_DELAY, .delay_ms = STALL_MS});
}

static void expect_fork_before_any_upload(struct provider_bench *bench) {
    ck_assert_uint_gt(fake_host_calls(bench->host, "snapshot export"), 0);
    ck_assert_str_eq(fork_in(bench, "ns", "a-0", ref_to(capture(bench))), "");
    ck_assert_uint_eq(cc_memory_registry_tag_count(bench->store), 0);
}

static void passes_a_named_snapshot_and_a_checkpoint(struct provider_bench *bench) {
    make(bench);
    make_other(bench, "b-0");
    make_other(bench, "c-0");
    stall_uploads(bench);
    request_upload(bench, "b-0", "snapshot-b");
    request_upload(bench, "c-0", "checkpoint-c");
    expect_fork_before_any_upload(bench);
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot export"), 2);
}

/* The source's own named snapshot waits for the other guest's, and the local capture must not wait with it. */
static void passes_its_sources_own_waiting_snapshot(struct provider_bench *bench) {
    make(bench);
    make_other(bench, "b-0");
    stall_uploads(bench);
    request_upload(bench, "b-0", "snapshot-b");
    request_upload(bench, "demo-0", "snapshot-own");
    expect_fork_before_any_upload(bench);
    fake_host_clear_faults(bench->host);
    provider_bench_sleep(2 * STALL_MS);
    ck_assert_ptr_nonnull(cc_memory_registry_tag(bench->store, N, "snapshot-own"));
}

CC_NO_YIELD static void note_long_wait(void *keys, const char *key) {
    cc_strlist_add(keys, &arena, cc_arena_strdup(&arena, key));
}

/* The pod controller has few workers, and a fork's request and its new pod each need one. */
static void pushes_release_the_workers_of_pods(struct provider_bench *bench) {
    struct cc_strlist released = {0};

    make_other(bench, "b-0");
    make_other(bench, "c-0");
    provider_bench_annotate(bench, "c-0", CC_KEY_SNAPSHOT_POLICY "=always");
    vk_provider_on_long_wait(bench->provider, note_long_wait, &released);
    ck_assert_int_eq(provider_bench_change(bench, "b-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    ck_assert_int_eq(provider_bench_delete(bench, "c-0", NULL), 0);
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot export"), 2);
    ck_assert(cc_strlist_has(&released, "ns/b-0"));
    ck_assert(cc_strlist_has(&released, "ns/c-0"));
    vk_provider_on_long_wait(bench->provider, NULL, NULL);
}

static const struct {
    void (*body)(struct provider_bench *bench);
    bool encrypts;
} cases[] = {
    {serves_only_its_namespace, false},
    {needs_its_snapshot, false},
    {is_never_taken_again, false},
    {outlives_a_restart_and_its_source, false},
    {goes_with_its_key, true},
    {is_not_listed_without_its_journal, false},
    {a_namespace_has_a_limit, false},
    {first_pause_reuses_the_base_of_its_source, true},
    {base_of_an_earlier_namespace_is_not_reused, true},
    {passes_a_named_snapshot_and_a_checkpoint, false},
    {passes_its_sources_own_waiting_snapshot, false},
    {pushes_release_the_workers_of_pods, false},
};

START_TEST(fork_captures__hold) {
    const struct provider_bench_options options = {.encrypts = cases[_i].encrypts,
                                                   .capture_journal = {load_journal, store_journal, NULL}};

    is_disk_full = false;
    provider_bench_run(&options, cases[_i].body);
    cc_json_decref_p(&journal);
    cc_arena_done(&arena);
    cc_arena_init(&arena);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, fork_captures__hold, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("provider fork captures", tcase);
}

/* Goal: a snapshot of another set, namespace or cluster is not restored, overwritten, deleted or cloned (decision 85).
 */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/snapshot_owner.h"
#include "support/node/provider_bench.h"
#include "meta/vm_name.h"
#include "runtime/snapshot_names.h"
#include "support/runner.h"

#define CLUSTER "," CC_KEY_CLUSTER "=here"
#define HIBERNATE CC_KEY_HIBERNATE "=true"
#define THEIRS "vk-other-demo-0-abcdef"

static void make(struct provider_bench *bench) {
    fake_host_set_can_hibernate(bench->host, true);
    provider_bench_make(bench, "demo-0", RUN_POD CLUSTER);
    provider_bench_own(bench, "demo-0");
    ck_assert_int_eq(provider_bench_update(bench, "demo-0", NULL), 0);
    provider_bench_sleep(3000);
    fake_host_set_vm_memory(bench->host, N, 77);
    fake_host_log_clear(bench->host);
}

/* A snapshot with memory 5. */
static void push_for(struct provider_bench *bench, const char *repository, const char *tag,
                     struct cc_snapshot_owner owner) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strmap annotations = {0};

    cc_snapshot_owner_apply(&owner, &annotations, &arena);
    provider_bench_drop_local(bench, repository);
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = repository, .memory = 5, .nics = 1});
    ck_assert_int_eq(push_annotated(bench->snapshots, repository, tag, NULL, &annotations, NULL), 0);
    provider_bench_drop_local(bench, repository);
}

static void push_foreign(struct provider_bench *bench, const char *tag) {
    push_for(bench, N, tag, (struct cc_snapshot_owner){.cluster = "there", .namespace = "ns", .set = "demo"});
}

static void expect_failure(struct provider_bench *bench, const char *name, const char *text) {
    const char *message = provider_bench_annotation(bench, name, CC_KEY_LIFECYCLE_MESSAGE);

    ck_assert_str_eq(provider_bench_state(bench, name), "failed");
    ck_assert_msg(strstr(message, text), "%s", message);
}

static void pushes_record_the_owner(struct provider_bench *bench) {
    make(bench);
    provider_bench_publish(bench, N, "hibernate", 5, NULL, NULL, false);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_SHARE_SNAPSHOTS "=other", NULL), 0);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    for (const char *const *tag = (const char *const[]){"latest", "hibernate", NULL}; *tag; tag++) {
        ck_assert_str_eq(provider_bench_tag_annotation(bench, N, *tag, CC_ANNOTATION_OWNER_CLUSTER), "here");
        ck_assert_str_eq(provider_bench_tag_annotation(bench, N, *tag, CC_ANNOTATION_OWNER_SET), "demo");
        ck_assert_str_eq(provider_bench_tag_annotation(bench, N, *tag, CC_ANNOTATION_SHARED_WITH), "other");
        ck_assert_str_eq(provider_bench_tag_annotation(bench, N, *tag, CC_ANNOTATION_EVICTED_POD), "");
    }
}

static void guest_is_not_stopped_for_a_foreign_tag(struct provider_bench *bench) {
    make(bench);
    push_foreign(bench, "hibernate");
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    expect_failure(bench, "demo-0", "snapshot " N ":hibernate belongs to cluster there");
    ck_assert_str_eq(fake_host_log(bench->host), "");
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_ADOPT_SNAPSHOTS "=there", NULL), 0);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), 77);
}

static void foreign_tag_is_not_restored(struct provider_bench *bench) {
    push_foreign(bench, "hibernate");
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD CLUSTER "," CC_KEY_RESTORE "=true");
    ck_assert_int_eq(provider_bench_create(bench, "demo-0", NULL), CC_DENIED);
    expect_failure(bench, "demo-0", "belongs to cluster there");
    ck_assert_uint_eq(fake_host_vm_count(bench->host), 0);
}

static void wake_keeps_its_copy_beside_a_foreign_tag(struct provider_bench *bench) {
    make(bench);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    provider_bench_sleep(5000);
    push_foreign(bench, "hibernate");
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = N, .memory = 77, .created_unix_s = 1});
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE, NULL), 0);
    expect_failure(bench, "demo-0", "belongs to cluster there");
    ck_assert_uint_eq(fake_host_vm_count(bench->host), 0);
    ck_assert_uint_eq(fake_host_snapshot_memory(bench->host, N), 77);
}

static void restore_in_place_leaves_a_foreign_tag(struct provider_bench *bench) {
    make(bench);
    push_foreign(bench, "hibernate");
    ck_assert_uint_eq(vk_provider_hibernate_for_shutdown(bench->provider), 0);
    provider_bench_restart(bench);
    provider_bench_sleep(5000);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 77);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), 5);
}

static void delete_skips_foreign_tags(struct provider_bench *bench) {
    static const char *const tags[] = {"latest", "hibernate"};

    for (int foreign = 1; foreign <= 3; foreign++) {
        make(bench);
        for (int i = 0; i < 2; i++) {
            if (foreign & 1 << i)
                push_foreign(bench, tags[i]);
            else
                provider_bench_publish(bench, N, tags[i], 6, NULL, NULL, false);
        }
        ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
        ck_assert_uint_eq(fake_host_vm_count(bench->host), 0);
        for (int i = 0; i < 2; i++) {
            ck_assert_uint_eq(provider_bench_tag_memory(bench, tags[i]), foreign & 1 << i ? 5 : 77);
            cc_memory_registry_drop_tag(bench->store, N, tags[i]);
        }
        fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    }
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning SnapshotSkipped"), 2);
}

/* --- clones --- */

/* By a new pod of that namespace, whose VM is removed again. */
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
    if (rc == CC_DENIED && cc_text_equal(namespace, "ns"))
        expect_failure(bench, "clone", CC_KEY_SHARE_SNAPSHOTS "=ns");
    ck_assert_int_eq(vk_provider_delete(bench->provider, cc_pod_of(pod), NULL), 0);
    fake_kube_drop(bench->server, "pods", namespace, "clone");
    cc_object_unref(pod);
    return rc;
}

static void push_theirs(struct provider_bench *bench, const char *tag, const char *shared_with) {
    push_for(
        bench, THEIRS, tag,
        (struct cc_snapshot_owner){.cluster = "here", .namespace = "other", .set = "demo", .shared_with = shared_with});
}

static void clone_needs_consent(struct provider_bench *bench) {
    push_theirs(bench, "hibernate", "third");
    ck_assert_int_eq(try_clone(bench, "ns", THEIRS ":hibernate"), CC_DENIED);
    ck_assert_uint_eq(fake_host_calls(bench->host, "snapshot import"), 0);
    ck_assert_int_eq(try_clone(bench, "third", THEIRS ":hibernate"), 0);
    /* That has left an import on the host. */
    ck_assert_int_eq(try_clone(bench, "ns", THEIRS ":hibernate"), CC_DENIED);
    provider_bench_break_registry(bench, CC_REGISTRY_GET_MANIFEST, -1);
    ck_assert_int_ne(try_clone(bench, "ns", THEIRS ":hibernate"), 0);
    cc_memory_registry_heal(bench->store);
    cc_memory_registry_drop_tag(bench->store, THEIRS, "hibernate");
    ck_assert_int_eq(try_clone(bench, "ns", THEIRS ":hibernate"), CC_DENIED);
}

static void local_copy_needs_consent(struct provider_bench *bench) {
    make(bench);
    if (!bench->options.no_registry)
        provider_bench_publish(bench, N, "latest", 5, NULL, NULL, false);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", HIBERNATE, NULL), 0);
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = "fork-" N, .nics = 1});
    for (int has_pod = 1; has_pod >= 0; has_pod--) {
        char *id cc_cleanup(cc_free_p) = cc_xstrdup(fake_host_snapshot_id(bench->host, N));

        ck_assert_int_eq(try_clone(bench, "other", N), CC_DENIED);
        ck_assert_int_eq(try_clone(bench, "other", "fork-" N), CC_DENIED);
        ck_assert_int_eq(try_clone(bench, "other", id), CC_DENIED);
        ck_assert_int_eq(try_clone(bench, "ns", N), 0);
        provider_bench_annotate(bench, "demo-0", CC_KEY_KEEP_SNAPSHOT "=true");
        ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    }
}

static void shortened_names_need_consent(struct provider_bench *bench) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *name = cc_vm_name("preview-checkout-service", "sb-3f2b8c1e-7a4d-4e5f-9b6a-0c1d2e3f4a5b-0", &arena);
    const char *const snapshots[] = {name, vk_snapshot_name_to_cli(cc_arena_printf(&arena, "fork-%s", name), &arena)};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(snapshots); i++) {
        fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = snapshots[i], .nics = 1});
        ck_assert_int_eq(try_clone(bench, "ns", snapshots[i]), CC_DENIED);
    }
}

static void check_can_be_turned_off(struct provider_bench *bench) {
    push_theirs(bench, "hibernate", NULL);
    ck_assert_int_eq(try_clone(bench, "ns", THEIRS ":hibernate"), 0);
}

static void ownerless_snapshots_go_by_their_names(struct provider_bench *bench) {
    provider_bench_publish(bench, N, "latest", 5, NULL, NULL, false);
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(try_clone(bench, "other", N), CC_DENIED);
        ck_assert_int_eq(try_clone(bench, "ns", N), 0);
    }
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = "template", .nics = 1});
    cc_memory_registry_forget_calls(bench->store);
    ck_assert_int_eq(try_clone(bench, "ns", "template"), 0);
    ck_assert_ptr_null(strstr(cc_memory_registry_trace(bench->store), "template"));
}

static const struct {
    void (*body)(struct provider_bench *bench);
    struct provider_bench_options options;
} cases[] = {
    {.body = pushes_record_the_owner},
    {.body = guest_is_not_stopped_for_a_foreign_tag},
    {.body = foreign_tag_is_not_restored},
    {.body = wake_keeps_its_copy_beside_a_foreign_tag},
    {.body = restore_in_place_leaves_a_foreign_tag},
    {.body = delete_skips_foreign_tags},
    {.body = clone_needs_consent},
    {.body = local_copy_needs_consent},
    {local_copy_needs_consent, {.no_registry = true}},
    {.body = shortened_names_need_consent},
    {shortened_names_need_consent, {.no_registry = true}},
    {check_can_be_turned_off, {.allows_foreign_clones = true}},
    {.body = ownerless_snapshots_go_by_their_names},
};

START_TEST(owners__holds) {
    provider_bench_run(&cases[_i].options, cases[_i].body);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("owners");

    tcase_set_timeout(tcase, 240);
    tcase_add_loop_test(tcase, owners__holds, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("provider owners", tcase);
}

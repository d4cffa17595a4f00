/* Goal: a pod gets nothing that an earlier namespace of its name has left, whatever its annotations say, and the host
 * drops such a copy only if it is not the last one. */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/json.h"
#include "meta/lost_vms.h"
#include "meta/snapshot_owner.h"
#include "provider/recovery/snapshot_gc.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define OF(uid, token) "," CC_KEY_CLUSTER "=here," CC_KEY_NAMESPACE_UIDS "=" uid "," CC_KEY_OWNER_TOKENS "=" token
#define OLD OF("old", "secret")
#define NEW OF("new", "other")
#define MAC_POD RUN_POD "," CC_KEY_OS "=macos," CC_KEY_IMAGE "=m:1"
#define CLONE(image)                                                                                                   \
    CC_KEY_VM_NAME "=vk-clone," CC_KEY_MANAGED "=true," CC_KEY_MODE "=clone," CC_KEY_SNAPSHOT_POLICY                   \
                   "=never," CC_KEY_IMAGE "=" image

static json_t *journal;
static struct cc_arena arena;
static struct cc_err err;

CC_NO_YIELD static json_t *load_journal(void *ctx CC_UNUSED) {
    return json_deep_copy(journal);
}

CC_NO_YIELD static int store_journal(void *ctx CC_UNUSED, const json_t *document, struct cc_err *error CC_UNUSED) {
    json_decref(journal);
    journal = json_deep_copy(document);
    return 0;
}

static void put_namespace(struct provider_bench *bench, const char *name, const char *uid, const char *adopts) {
    fake_kube_drop(bench->server, "namespaces", "", name);
    fake_kube_put_text(bench->server,
                       cc_arena_printf(&arena,
                                       "{'apiVersion':'v1','kind':'Namespace','metadata':{'name':'%s','uid':'%s',"
                                       "'annotations':{'" CC_KEY_ADOPT_NAMESPACES "':'%s'}}}",
                                       name, uid, adopts));
}

static int create(struct provider_bench *bench, const char *name, const char *annotations) {
    fake_kube_drop(bench->server, "pods", "ns", name);
    fake_kube_put_pod(bench->server, "ns", name, "n1", NULL, annotations);
    return provider_bench_create(bench, name, &err);
}

static void start_guest(struct provider_bench *bench, const char *annotations, uint64_t memory) {
    fake_host_set_can_hibernate(bench->host, true);
    ck_assert_msg(create(bench, "demo-0", annotations) == 0, "%s", err.msg);
    provider_bench_sleep(5000);
    fake_host_set_vm_memory(bench->host, N, memory);
}

static void start_old_guest(struct provider_bench *bench) {
    put_namespace(bench, "kube-system", "here", "");
    put_namespace(bench, "ns", "old", "");
    start_guest(bench, RUN_POD OLD, 77);
}

static void replace_namespace_unseen(struct provider_bench *bench) {
    provider_bench_stop(bench);
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    put_namespace(bench, "ns", "new", "");
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
}

/* The old guest is released, and the host keeps its copy. */
static void leave_copy(struct provider_bench *bench) {
    start_old_guest(bench);
    ck_assert_int_eq(provider_bench_change(bench, "demo-0", CC_KEY_HIBERNATE "=true", NULL), 0);
    provider_bench_annotate(bench, "demo-0", CC_KEY_KEEP_SNAPSHOT "=true");
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    provider_bench_sleep(120000);
}

static bool has_copy_after_a_collection(struct provider_bench *bench) {
    vk_snapshot_gc_once(bench->provider);
    return fake_host_has_snapshot(bench->host, N);
}

static void annotations_prove_no_namespace(struct provider_bench *bench) {
    static const char *const claims[] = {NEW, OF("old", "other"), OF("old", "*"), ""};

    leave_copy(bench);
    const char *id = cc_arena_strdup(&arena, fake_host_snapshot_id(bench->host, N));

    put_namespace(bench, "ns", "new", "");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(claims); i++) {
        const char *const pods[] = {CLONE(N), CLONE(N ":hibernate"), cc_arena_printf(&arena, CLONE("%s"), id)};

        for (size_t k = 0; k < CC_ARRAY_LENGTH(pods); k++)
            ck_assert_int_ne(create(bench, "clone", cc_arena_printf(&arena, "%s%s", pods[k], claims[i])), 0);
        ck_assert_int_eq(create(bench, "demo-0", cc_arena_printf(&arena, RUN_POD "%s", claims[i])), CC_DENIED);
        ck_assert_msg(strstr(err.msg, "earlier namespace") && !strstr(err.msg, "secret"), "%s", err.msg);
    }
    ck_assert_uint_eq(fake_host_vm_count(bench->host), 0);
    ck_assert_int_eq(create(bench, "demo-0", RUN_POD OF("new", "secret")), 0);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 77);
}

static void a_pod_that_awaits_the_agent_gets_no_vm_that_was_left(struct provider_bench *bench) {
    start_old_guest(bench);
    provider_bench_stop(bench);
    fake_kube_drop(bench->server, "pods", "ns", "demo-0");
    put_namespace(bench, "ns", "new", "");
    fake_kube_put_pod(bench->server, "ns", "demo-0", "n1", NULL, RUN_POD NEW);
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    ck_assert_int_eq(provider_bench_create(bench, "demo-0", &err), CC_DENIED);
    ck_assert_msg(strstr(err.msg, "still has vm"), "%s", err.msg);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 77);
}

static void a_vm_that_was_left_is_neither_adopted_nor_forked(struct provider_bench *bench) {
    fake_kube_put_text(bench->server, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'n1'}}");
    start_old_guest(bench);
    replace_namespace_unseen(bench);
    ck_assert_int_eq(create(bench, "demo-0", RUN_POD NEW), CC_DENIED);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert_int_eq(create(bench, "clone", CLONE("r/y:1") "," CC_KEY_FORK_FROM "=" N NEW), CC_DENIED);
    provider_bench_sleep(30000);
    ck_assert_uint_eq(fake_host_vm_count(bench->host), 1);
    const char *listed =
        cc_json_text(cc_json_path(fake_kube_get(bench->server, "nodes", "", "n1"), "metadata", "annotations", NULL),
                     CC_KEY_LOST_VMS);

    ck_assert_msg(strstr(listed, "\"namespaceUID\":\"old\"") && !strstr(listed, "secret"), "%s", listed);
    put_namespace(bench, "ns", "new", "older, old");
    ck_assert_int_eq(create(bench, "demo-0", RUN_POD NEW), 0);
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 77);
}

static void a_macos_vm_that_was_left_is_not_adopted(struct provider_bench *bench) {
    put_namespace(bench, "ns", "old", "");
    fake_macos_add_image(bench->macos, "m:1");
    ck_assert_msg(create(bench, "demo-0", MAC_POD OLD) == 0, "%s", err.msg);
    provider_bench_sleep(5000);
    replace_namespace_unseen(bench);
    vk_snapshot_gc_once(bench->provider);
    ck_assert_int_eq(create(bench, "demo-0", MAC_POD NEW), CC_DENIED);
    ck_assert_ptr_nonnull(strstr(err.msg, "cocoon-macos vm rm"));
}

static void a_copy_goes_with_its_namespace(struct provider_bench *bench) {
    leave_copy(bench);
    ck_assert(has_copy_after_a_collection(bench));
    put_namespace(bench, "ns", "new", "old");
    ck_assert(has_copy_after_a_collection(bench));
    fake_kube_drop(bench->server, "namespaces", "", "ns");
    provider_bench_break_registry(bench, CC_REGISTRY_GET_MANIFEST, -1);
    provider_bench_restart(bench);
    ck_assert(has_copy_after_a_collection(bench));
    cc_memory_registry_heal(bench->store);
    ck_assert(!has_copy_after_a_collection(bench));
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "hibernate"), 77);
}

static void a_copy_without_a_tag_stays_in_a_rebuilt_cluster(struct provider_bench *bench) {
    leave_copy(bench);
    cc_memory_registry_drop_tag(bench->store, N, "hibernate");
    put_namespace(bench, "ns", "new", "");
    put_namespace(bench, "kube-system", "rebuilt", "");
    ck_assert(has_copy_after_a_collection(bench));
    put_namespace(bench, "kube-system", "here", "");
    ck_assert(!has_copy_after_a_collection(bench));
}

static void a_copy_stays_beside_a_tag_that_names_no_snapshot_id(struct provider_bench *bench) {
    leave_copy(bench);
    put_namespace(bench, "ns", "new", "");
    cc_memory_registry_put_snapshot(bench->store, N, "hibernate", "", "r/y:1", "n2");
    ck_assert(has_copy_after_a_collection(bench));
}

static void the_only_copy_is_kept_and_not_used(struct provider_bench *bench) {
    leave_copy(bench);
    put_namespace(bench, "ns", "new", "");
    ck_assert(has_copy_after_a_collection(bench));
    ck_assert_int_ne(create(bench, "clone", CLONE(N) NEW), 0);
    ck_assert_int_eq(create(bench, "demo-0", RUN_POD NEW), CC_DENIED);
    ck_assert_ptr_nonnull(strstr(err.msg, "cocoon snapshot rm " N));
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    ck_assert_uint_eq(fake_host_snapshot_memory(bench->host, N), 77);
    provider_bench_drop_local(bench, N);
    ck_assert_int_eq(create(bench, "demo-0", RUN_POD NEW), 0);
}

static void golden_snapshots_go_by_name(struct provider_bench *bench) {
    const struct cc_snapshot_owner owner = {.cluster = "here", .namespace = "ns", .namespace_uids = "old"};
    struct cc_strmap annotations = {0};

    cc_snapshot_owner_apply(&owner, &annotations, &arena);
    fake_host_add_snapshot(bench->host, &(struct fake_snapshot_spec){.name = "golden", .memory = 5, .nics = 1});
    ck_assert_int_eq(push_annotated(bench->snapshots, "golden", "latest", NULL, &annotations, NULL), 0);
    provider_bench_drop_local(bench, "golden");
    put_namespace(bench, "ns", "new", "");
    ck_assert_int_eq(create(bench, "clone", CLONE("golden") "," CC_KEY_FORCE_PULL "=true" NEW), 0);
}

static size_t crash_at;
static bool has_crashed;

/* The daemon dies at one of the calls of a delete that replaces the earlier :latest. */
static void both_guests_survive_a_crash(struct provider_bench *bench) {
    start_old_guest(bench);
    ck_assert_int_eq(provider_bench_delete(bench, "demo-0", NULL), 0);
    const char *digest = cc_memory_registry_tag(bench->store, N, "latest");
    const char *kept = cc_arena_printf(&arena, "previous-%.16s", digest + strlen("sha256:"));

    put_namespace(bench, "ns", "new", "");
    start_guest(bench, RUN_POD NEW, 88);
    bench->die_at = bench->calls + crash_at;
    int rc = provider_bench_delete(bench, "demo-0", NULL);

    has_crashed = bench->is_dead;
    bench->die_at = 0;
    if (has_crashed) {
        provider_bench_restart(bench);
        provider_bench_sleep(600000);
        rc = provider_bench_delete(bench, "demo-0", NULL);
    }
    ck_assert_int_eq(rc, 0);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, kept), 77);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 88);
    ck_assert(!provider_bench_has_event(bench, kept));
}

static void run(struct provider_bench_options options, void (*body)(struct provider_bench *bench)) {
    options.owner_journal = (struct vk_journal){load_journal, store_journal, NULL};
    provider_bench_run(&options, body);
    cc_json_decref_p(&journal);
    cc_arena_done(&arena);
}

static const struct {
    void (*body)(struct provider_bench *bench);
    struct provider_bench_options options;
} cases[] = {
    {.body = annotations_prove_no_namespace},
    {.body = a_vm_that_was_left_is_neither_adopted_nor_forked},
    {a_macos_vm_that_was_left_is_not_adopted, {.macos = true}},
    {.body = a_copy_goes_with_its_namespace},
    {.body = a_copy_without_a_tag_stays_in_a_rebuilt_cluster},
    {.body = a_copy_stays_beside_a_tag_that_names_no_snapshot_id},
    {the_only_copy_is_kept_and_not_used, {.no_registry = true}},
    {.body = golden_snapshots_go_by_name},
    {.body = a_pod_that_awaits_the_agent_gets_no_vm_that_was_left},
};

START_TEST(namesakes__get_nothing) {
    run(cases[_i].options, cases[_i].body);
}
END_TEST

START_TEST(latest__is_kept_before_it_is_replaced) {
    do {
        crash_at++;
        run((struct provider_bench_options){0}, both_guests_survive_a_crash);
    } while (has_crashed);
    ck_assert_uint_gt(crash_at, 10);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 240);
    tcase_add_loop_test(tcase, namesakes__get_nothing, 0, CC_ARRAY_LENGTH(cases));
    tcase_add_test(tcase, latest__is_kept_before_it_is_replaced);
    return cc_test_main("provider namesakes", tcase);
}

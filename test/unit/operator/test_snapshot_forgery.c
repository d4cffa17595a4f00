/* Goal: a user who forges the annotation `members` or `captured` gets no snapshot of another namespace or set, and
 * deletes none. */
#include "api/cocoonsnapshot.h"
#include "api/namespace.h"
#include "api/node.h"
#include "meta/lost_vms.h"
#include "meta/snapshot_owner.h"
#include "oci/snapshot_copy.h"
#include "op_harness.h"
#include "snapshot/controller.h"
#include "support/runner.h"

#define TAG "snapshot-u"

struct scene {
    struct op_test t;
    struct cc_arena arena;
};

/* As a node's hibernate. Returns the digest. */
static const char *push(struct scene *scene, const char *vm_name, const char *namespace, const char *set) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    struct op_test *t = &scene->t;
    char digest[CC_DIGEST_BYTES];

    cc_memory_registry_put_snapshot(t->store, vm_name, "hibernate", "id", IMG, "n1");
    ck_assert_int_eq(cc_snapshot_read_manifest(&t->registry, vm_name, "hibernate", &manifest, digest, &t->err), 0);
    cc_snapshot_owner_apply(&(struct cc_snapshot_owner){.cluster = "here", .namespace = namespace, .set = set},
                            &manifest->annotations, &manifest->arena);
    ck_assert_int_eq(cc_snapshot_copy(&t->registry, vm_name, manifest, vm_name, "hibernate", digest, &t->err), 0);
    cc_memory_registry_forget_calls(t->store);
    return cc_arena_strdup(&scene->arena, digest);
}

static void create(struct scene *scene, const char *set, const char *key, const char *value) {
    json_t *snapshot = api_json("{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSnapshot',"
                                "'metadata':{'name':'s','namespace':'ns','uid':'u','labels':{},'annotations':{}},"
                                "'spec':{'source':{'kind':'Pod','name':'demo-0'}}}");

    cc_json_set_text(api_at(snapshot, "metadata", "labels", NULL), CC_KEY_SET_NAME, set);
    cc_json_set_text(api_at(snapshot, "metadata", "annotations", NULL), key, value);
    op_put(&scene->t, snapshot);
    ck_assert_int_eq(cc_sleep_ms(30000, NULL), 0);
}

static void forge(struct scene *scene, const char *set, const char *pod_name, const char *vm_name, const char *digest) {
    create(scene, set, CC_KEY_SNAPSHOT_MEMBERS,
           cc_arena_printf(&scene->arena,
                           "[{\"podName\":\"%s\",\"vmName\":\"%s\",\"sourceDigest\":\"%s\",\"state\":\"Ready\"}]",
                           pod_name, vm_name, digest));
}

/* name: of the snapshot that the backup was of. */
static void restore(struct scene *scene, const char *name, const char *pod_name, const char *vm_name,
                    const char *digest) {
    create(scene, "", CC_KEY_SNAPSHOT_CAPTURED,
           cc_arena_printf(&scene->arena,
                           "{\"name\":\"%s\",\"setName\":\"demo\",\"members\":"
                           "[{\"podName\":\"%s\",\"vmName\":\"%s\",\"digest\":\"%s\",\"state\":\"Ready\"}]}",
                           name, pod_name, vm_name, digest));
}

static const char *status(struct scene *scene, const char *key) {
    return cc_json_text(cc_json_member(fake_kube_get(scene->t.api, "cocoonsnapshots", "ns", "s"), "status"), key);
}

static void delete_snapshot(struct scene *scene) {
    ck_assert_int_eq(fake_kube_request(scene->t.api, "DELETE",
                                       "/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/cocoonsnapshots/s", NULL, NULL,
                                       NULL),
                     200);
    ck_assert_int_eq(cc_sleep_ms(5000, NULL), 0);
    ck_assert_uint_eq(fake_kube_count(scene->t.api, "cocoonsnapshots"), 0);
}

static void expect_refusal(struct scene *scene, const char *text) {
    ck_assert_pstr_eq(status(scene, "phase"), "Failed");
    ck_assert_msg(cc_text_contains(scene->t.event_log.data, text), "%s", scene->t.event_log.data);
    cc_buf_clear(&scene->t.event_log);
    delete_snapshot(scene);
    ck_assert_int_eq(cc_memory_registry_calls(scene->t.store, CC_REGISTRY_PUT_MANIFEST), 0);
    ck_assert_int_eq(cc_memory_registry_calls(scene->t.store, CC_REGISTRY_DELETE_MANIFEST), 0);
}

/* The control: the other cases differ from it only in what they forge. */
static void own_manifest_is_copied(struct scene *scene) {
    const char *digest = push(scene, VM_M, "ns", "demo");

    forge(scene, "demo", "demo-0", VM_M, digest);
    ck_assert_pstr_eq(status(scene, "phase"), "Ready");
    ck_assert_ptr_nonnull(cc_memory_registry_tag(scene->t.store, VM_M, TAG));
    delete_snapshot(scene);
    ck_assert_ptr_null(cc_memory_registry_tag(scene->t.store, VM_M, TAG));
    ck_assert_pstr_eq(cc_memory_registry_tag(scene->t.store, VM_M, "hibernate"), digest);
}

static void copy_that_timed_out_waits_as_configured(struct scene *scene) {
    const char *digest = push(scene, VM_M, "ns", "demo");

    cc_memory_registry_fail(scene->t.store, CC_REGISTRY_PUT_MANIFEST, 1, 1, CC_UNAVAILABLE, 504, NULL, false);
    forge(scene, "demo", "demo-0", VM_M, digest);
    ck_assert_ptr_nonnull(status(scene, "withdrawalTime"));
    delete_snapshot(scene);
}

static void vm_of_another_namespace_is_not_even_read(struct scene *scene) {
    /* Namespace "ns-demo" with set "x" has the same prefix as namespace "ns" with set "demo-x". */
    static const struct {
        const char *namespace, *claimed_set;
    } rows[] = {{"other", "x"}, {"other", ""}, {"ns-demo", "demo"}, {"ns-demo", "demo-x"}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        const char *vm_name = cc_vm_name(rows[i].namespace, "x-0", &scene->arena);

        forge(scene, rows[i].claimed_set, "demo-x-0", vm_name, push(scene, vm_name, rows[i].namespace, "x"));
        expect_refusal(scene, "is the operator's");
        ck_assert_str_eq(cc_memory_registry_trace(scene->t.store), "");
    }
}

static void names_that_are_paths_or_tags_are_refused(struct scene *scene) {
    const char *digest = push(scene, VM_M, "ns", "demo");
    const char *const rows[][2] = {{"../../other/pods/demo-0", digest}, {"demo-0", "hibernate"}, {"demo-0", ""}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        forge(scene, "demo", rows[i][0], VM_M, rows[i][1]);
        expect_refusal(scene, "is the operator's");
    }
}

/* A name without the hash can be derived by two namespaces, so only the manifest tells whose it is. */
static void manifest_of_another_namespace_is_refused(struct scene *scene) {
    forge(scene, "demo", "demo-x-0", "vk-ns-demo-x-0", push(scene, "vk-ns-demo-x-0", "ns-demo", "x"));
    expect_refusal(scene, "belongs to CocoonSet ns-demo/x");
}

static void manifest_of_another_set_is_refused(struct scene *scene) {
    forge(scene, "demo", "demo-db-0", VM_DB, push(scene, VM_DB, "ns", "demo-db"));
    expect_refusal(scene, "belongs to CocoonSet ns/demo-db");
}

static void restored_snapshot_has_its_own_copy(struct scene *scene) {
    const char *digest = push(scene, VM_M, "ns", "demo");

    restore(scene, "s", "demo-0", VM_M, digest);
    ck_assert_pstr_eq(status(scene, "phase"), "Ready");
    ck_assert_ptr_nonnull(cc_memory_registry_tag(scene->t.store, VM_M, TAG));
    delete_snapshot(scene);
    ck_assert_ptr_null(cc_memory_registry_tag(scene->t.store, VM_M, TAG));
    ck_assert_pstr_eq(cc_memory_registry_tag(scene->t.store, VM_M, "hibernate"), digest);
}

static void copy_under_another_name_waits_for_its_source(struct scene *scene) {
    restore(scene, "earlier", "demo-0", VM_M, push(scene, VM_M, "ns", "demo"));
    ck_assert_pstr_eq(status(scene, "phase"), "Pending");
    ck_assert_str_eq(cc_memory_registry_trace(scene->t.store), "");
}

static void false_backups_are_refused(struct scene *scene) {
    const char *foreign = cc_vm_name("other", "demo-0", &scene->arena);

    restore(scene, "s", "demo-0", foreign, push(scene, foreign, "other", "demo"));
    expect_refusal(scene, "names VMs of another namespace");
    restore(scene, "s", "demo-0", VM_M, "hibernate");
    expect_refusal(scene, "is malformed");
    create(scene, "", CC_KEY_SNAPSHOT_CAPTURED, "{not json");
    expect_refusal(scene, "is malformed");
    restore(scene, "s", "demo-x-0", "vk-ns-demo-x-0", push(scene, "vk-ns-demo-x-0", "ns-demo", "x"));
    expect_refusal(scene, "belongs to CocoonSet ns-demo/x");
    restore(scene, "s", "demo-0", VM_M, push(scene, VM_DB, "ns", "demo"));
    expect_refusal(scene, "the registry no longer has");
}

static void ownerless_manifest_under_a_hashed_name_is_refused(struct scene *scene) {
    const char *foreign = cc_vm_name("ns-demo", "x-0", &scene->arena);

    restore(scene, "s", foreign + strlen("vk-ns-"), foreign, push(scene, foreign, "", ""));
    expect_refusal(scene, "is not the name of this VM");
    ck_assert_str_eq(cc_memory_registry_trace(scene->t.store), "");
}

static void put_source(struct scene *scene, const char *vm_name, const char *accepted) {
    push(scene, vm_name, "", "");
    fake_kube_put_text(scene->t.api,
                       cc_arena_printf(&scene->arena,
                                       "{'apiVersion':'v1','kind':'Pod','metadata':{'namespace':'ns','name':'demo-0',"
                                       "'annotations':{'" CC_KEY_MANAGED "':'true','" CC_KEY_VM_NAME "':'%s'}},"
                                       "'status':{'conditions':[{'type':'vm.cocoonstack.io/Managed','message':'%s'}]}}",
                                       vm_name, accepted));
    create(scene, "", "note", "");
}

static void a_pod_has_only_the_name_that_its_node_accepted(struct scene *scene) {
    const char *names[] = {cc_vm_name("other", "demo-0", &scene->arena), "vk-other-demo-0", "golden"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++) {
        put_source(scene, names[i], VM_M);
        expect_refusal(scene, "is not the name of this VM");
        ck_assert_str_eq(cc_memory_registry_trace(scene->t.store), "");
    }
    put_source(scene, "golden", "golden");
    ck_assert_pstr_eq(status(scene, "phase"), "Ready");
}

static void list_as_lost(struct scene *scene, const char *namespace, const char *uid, const char *vm_name) {
    const char *listed = cc_arena_printf(
        &scene->arena,
        "{\"ID\":{\"state\":\"Saved\",\"namespace\":\"%s\",\"set\":\"demo\",\"pod\":\"demo-0\",\"vmName\":\"%s\","
        "\"namespaceUID\":\"%s\"}}",
        namespace, vm_name, uid);

    op_put(&scene->t, json_pack("{s:s, s:s, s:{s:s, s:{s:s}}}", "apiVersion", "v1", "kind", "Node", "metadata", "name",
                                "n1", "annotations", CC_KEY_LOST_VMS, listed));
    ck_assert_int_eq(cc_sleep_ms(120000, NULL), 0);
}

static void a_lost_vm_is_kept_only_in_its_namespace(struct scene *scene) {
    struct op_test *t = &scene->t;
    const char *vm_name = cc_vm_name("ns", "demo-0", &scene->arena);

    op_put_tag(t, vm_name, "lost-ID", IMG);
    list_as_lost(scene, "other", "", vm_name);
    ck_assert(fake_kube_count(t->api, "cocoonsnapshots") == 0 && op_has_tag(t, vm_name, "lost-ID"));
    list_as_lost(scene, "ns", "", vm_name);
    ck_assert(fake_kube_count(t->api, "cocoonsnapshots") == 1 && !op_has_tag(t, vm_name, "lost-ID"));
    ck_assert(op_has_event(t, "LostVMKept") && op_has_event(t, "kubectl cocoon fork -n ns demo-0-lost-"));
}

static void put_namespace(struct scene *scene, const char *uid, const char *adopts) {
    op_put(&scene->t, json_pack("{s:s, s:s, s:{s:s, s:s, s:{s:s}}}", "apiVersion", "v1", "kind", "Namespace",
                                "metadata", "name", "ns", "uid", uid, "annotations", CC_KEY_ADOPT_NAMESPACES, adopts));
}

static void expect_parked(struct scene *scene) {
    struct op_test *t = &scene->t;

    cc_buf_clear(&t->event_log);
    cc_memory_registry_forget_calls(t->store);
    ck_assert_int_eq(cc_sleep_ms(600000, NULL), 0);
    ck_assert(!op_has_event(t, "SnapshotNotKept"));
    ck_assert_str_eq(cc_memory_registry_trace(t->store), "");
    ck_assert(fake_kube_count(t->api, "cocoonsnapshots") == 0 && op_has_tag(t, VM_M, "lost-ID"));
}

static void a_lost_vm_of_an_earlier_namespace_waits_for_an_administrator(struct scene *scene) {
    struct op_test *t = &scene->t;

    op_put_tag(t, VM_M, "lost-ID", IMG);
    list_as_lost(scene, "ns", "old", VM_M);
    ck_assert(op_has_event(t, "because namespace ns was deleted"));
    expect_parked(scene);
    put_namespace(scene, "new", "old");
    ck_assert_int_eq(cc_sleep_ms(120000, NULL), 0);
    ck_assert(fake_kube_count(t->api, "cocoonsnapshots") == 1 && !op_has_tag(t, VM_M, "lost-ID"));
}

static void a_lost_vm_of_an_older_node_stays_out_of_the_next_namespace(struct scene *scene) {
    op_put_tag(&scene->t, VM_M, "lost-ID", IMG);
    fake_kube_drop(scene->t.api, "namespaces", "", "ns");
    list_as_lost(scene, "ns", "", VM_M);
    put_namespace(scene, "newer", "");
    expect_parked(scene);
}

/* The error of a request shows its reference, and with the digest the user could forge the annotation `captured`. */
static void no_request_names_the_digest_of_an_earlier_namespace(struct scene *scene) {
    const struct cc_snapshot_owner owner = {.cluster = "here", .namespace = "ns", .namespace_uids = "old"};
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    struct op_test *t = &scene->t;
    char digest[CC_DIGEST_BYTES];

    put_source(scene, VM_M, VM_M);
    delete_snapshot(scene);
    ck_assert_int_eq(cc_snapshot_read_manifest(&t->registry, VM_M, "hibernate", &manifest, digest, &t->err), 0);
    cc_snapshot_owner_apply(&owner, &manifest->annotations, &manifest->arena);
    ck_assert_int_eq(cc_snapshot_copy(&t->registry, VM_M, manifest, VM_M, "hibernate", digest, &t->err), 0);
    cc_memory_registry_forget_calls(t->store);
    create(scene, "", "note", "");
    ck_assert_msg(!cc_text_contains(cc_memory_registry_trace(t->store), digest), "%s",
                  cc_memory_registry_trace(t->store));
    expect_refusal(scene, "belongs to an earlier namespace");
}

static void (*const cases[])(struct scene *scene) = {
    own_manifest_is_copied,
    copy_that_timed_out_waits_as_configured,
    vm_of_another_namespace_is_not_even_read,
    names_that_are_paths_or_tags_are_refused,
    manifest_of_another_namespace_is_refused,
    manifest_of_another_set_is_refused,
    restored_snapshot_has_its_own_copy,
    copy_under_another_name_waits_for_its_source,
    false_backups_are_refused,
    ownerless_manifest_under_a_hashed_name_is_refused,
    a_pod_has_only_the_name_that_its_node_accepted,
    a_lost_vm_is_kept_only_in_its_namespace,
    a_lost_vm_of_an_earlier_namespace_waits_for_an_administrator,
    a_lost_vm_of_an_older_node_stays_out_of_the_next_namespace,
    no_request_names_the_digest_of_an_earlier_namespace,
};

static void run_controller(void *controller) {
    cc_ignore(op_snapshot_run(controller, &(struct cc_err){0}), "it ends by cancellation");
}

static void run_case(void *index) {
    struct scene scene = {0};
    struct op_test *t = &scene.t;

    op_test_begin(t, true);
    put_namespace(&scene, "new", "");
    struct cc_cache *caches[] = {op_new_cache(t, &cc_cocoonset_resource), op_new_cache(t, &cc_pod_resource),
                                 op_new_cache(t, &cc_cocoonsnapshot_resource), op_new_cache(t, &cc_node_resource),
                                 op_new_cache(t, &cc_namespace_resource)};
    struct op_snapshot *controller =
        op_snapshot_new(cc_loop_current(), &(struct op_snapshot_options){.kube = &t->kube,
                                                                         .sets = caches[0],
                                                                         .pods = caches[1],
                                                                         .snapshots = caches[2],
                                                                         .virtual_nodes = caches[3],
                                                                         .namespaces = caches[4],
                                                                         .registry = &t->registry,
                                                                         .events = t->events,
                                                                         .metrics = t->metrics,
                                                                         .late_write_ms = 20000,
                                                                         .cluster_id = "here"});

    for (size_t i = 0; i < CC_ARRAY_LENGTH(caches); i++) {
        cc_cache_start(caches[i]);
        ck_assert_int_eq(cc_cache_wait_synced(caches[i], NULL), 0);
    }
    struct cc_fiber *fiber = cc_fiber_start(cc_loop_current(), "snapshots", run_controller, controller);

    cases[*(int *)index](&scene);
    cc_fiber_cancel(fiber);
    cc_fiber_join(fiber);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(caches); i++)
        cc_cache_free(caches[i]);
    op_snapshot_free(controller);
    op_test_end(t);
    cc_arena_done(&scene.arena);
}

START_TEST(forgery__gains_nothing) {
    cc_test_run_virtual(run_case, &(int){_i});
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_loop_test(tcase, forgery__gains_nothing, 0, CC_ARRAY_LENGTH(cases));
    return cc_test_main("snapshot forgery", tcase);
}

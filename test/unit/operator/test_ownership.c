/* A set uses only its own snapshots, and gets its guests back after `--cascade=orphan`: decisions 85 and 87. */
#include "op_restart.h"

#include "api/namespace.h"
#include "oci/snapshot_copy.h"

#define SPEC "{'agent':{'image':'" IMG "'}}"
#define RELEASED "{'suspend':true,'hibernatePolicy':'release','agent':{'image':'" IMG "'}}"

static void begin(struct op_test *t, const char *spec) {
    op_test_begin(t, true);
    fake_kube_add_resource(t->api, "apps/v1", "ControllerRevision", "controllerrevisions", true);
    t->controller->options.cluster_id = "here";
    op_put_set(t, 1, spec, NULL);
}

static void put_owned_tag(struct op_test *t, const char *vm_name, const char *tag, const char *cluster,
                          const char *set) {
    char *manifest cc_cleanup(cc_free_p) =
        cc_xasprintf("{\"annotations\":{\"%s\":\"%s\",\"%s\":\"ns\",\"%s\":\"%s\"}}", CC_ANNOTATION_OWNER_CLUSTER,
                     cluster, CC_ANNOTATION_OWNER_NAMESPACE, CC_ANNOTATION_OWNER_SET, set);
    cc_memory_registry_put_tag(t->store, vm_name, tag, manifest);
}

static void delete_set(struct op_test *t) {
    ck_assert_int_lt(fake_kube_request(t->api, "DELETE",
                                       "/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/cocoonsets/demo", NULL, NULL,
                                       NULL),
                     300);
    op_passes(t, 4);
    ck_assert_ptr_null(fake_kube_get(t->api, "cocoonsets", "ns", "demo"));
}

static void foreign_snapshot_is_neither_restored_nor_deleted(void *arg) {
    static const char *const OWNERS[][3] = {{"there", "demo", "cluster there"}, {"here", "de", "CocoonSet ns/de,"}};
    (void)arg;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(OWNERS); i++) {
        struct op_test t;
        begin(&t, "{'snapshotPolicy':'never','agent':{'image':'" IMG "'}}");
        put_owned_tag(&t, VM_M, "hibernate", OWNERS[i][0], OWNERS[i][1]);
        put_owned_tag(&t, VM_M, "latest", OWNERS[i][0], OWNERS[i][1]);
        op_passes(&t, 3);
        ck_assert(!op_has_pod(&t, "demo-0"));
        ck_assert(op_has_event(&t, "Warning SnapshotOwnerConflict") && op_has_event(&t, OWNERS[i][2]));
        delete_set(&t);
        ck_assert(op_has_tag(&t, VM_M, "hibernate") && op_has_tag(&t, VM_M, "latest"));
        op_test_end(&t);
    }
}

static void backup_or_annotation_adopts_another_clusters_snapshot(void *arg) {
    static const char *const WAYS[][2] = {
        {CC_KEY_ADOPT_SNAPSHOTS, "there"},
        {CC_KEY_HIBERNATE_RECLAIM, "{\"generation\":1,\"vms\":[\"" VM_M "\"],\"cluster\":\"there\"}"}};
    (void)arg;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(WAYS); i++) {
        struct op_test t;
        begin(&t, SPEC);
        put_owned_tag(&t, VM_M, "hibernate", "there", "demo");
        op_annotate_set(&t, WAYS[i][0], WAYS[i][1]);
        op_passes(&t, 3);
        ck_assert_pstr_eq(op_annotation(&t, "pods", "demo-0", CC_KEY_ADOPT_SNAPSHOTS), "there");
        ck_assert_pstr_eq(op_annotation(&t, "pods", "demo-0", CC_KEY_CLUSTER), "here");
        op_set_state(&t, "demo-0", P_RUNS, 1);
        op_passes(&t, 3);
        ck_assert(!op_has_tag(&t, VM_M, "hibernate"));
        op_test_end(&t);
    }
}

static void own_record_adopts_nothing(void *arg) {
    struct op_test t;
    (void)arg;
    begin(&t, "{'suspend':true,'agent':{'image':'" IMG "'}}");
    op_put_agent(&t, 0, P_RUNS);
    op_passes(&t, 3);
    put_owned_tag(&t, VM_M, "hibernate", "there", "demo");
    op_edit_spec(&t, 2, SPEC);
    op_passes(&t, 3);
    op_set_state(&t, "demo-0", P_RUNS, 2);
    op_passes(&t, 3);
    ck_assert_ptr_null(op_set_annotation(&t, CC_KEY_HIBERNATE_RECLAIM));
    ck_assert(op_has_tag(&t, VM_M, "hibernate"));
    op_test_end(&t);
}

static void snapshot_without_an_owner_belongs_to_the_set_that_records_it(void *arg) {
    struct op_test t;
    (void)arg;
    begin(&t, "{'agent':{'image':'" IMG "'},'toolboxes':[{'name':'db-0','image':'" IMG2 "'}]}");
    json_t *other = api_json("{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet','metadata':"
                             "{'name':'demo-db','namespace':'ns'},'spec':" RELEASED "}");
    op_put(&t, other);
    op_annotate(&t, "cocoonsets", "demo-db", CC_KEY_HIBERNATE_RECLAIM, "{\"vms\":[\"" VM_DB "\"]}");
    op_put_tag(&t, VM_DB, "hibernate", IMG);
    op_put_agent(&t, 0, P_RUNS);
    op_passes(&t, 3);
    ck_assert(!op_has_pod(&t, "demo-db-0") && op_has_tag(&t, VM_DB, "hibernate"));
    ck_assert(op_has_event(&t, "Warning SnapshotOwnerConflict"));
    op_test_end(&t);
}

static void orphan_is_adopted_only_for_the_same_vm(void *arg) {
    (void)arg;
    for (int is_same = 0; is_same < 2; is_same++) {
        struct op_test t;
        begin(&t, SPEC);
        op_put_agent(&t, 0, P_RUNS);
        fake_kube_touch(t.api, "pods", "ns", "demo-0", "{'metadata':{'ownerReferences':null}}");
        op_edit_spec(&t, 2, is_same ? SPEC : "{'agent':{'image':'" IMG2 "'}}");
        op_passes(&t, 4);
        ck_assert_int_eq(cc_text_equal(op_phase(&t), "Running"), is_same);
        ck_assert_int_eq(op_has_event(&t, "Normal PodAdopted"), is_same);
        ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 0);
        op_test_end(&t);
    }
}

/* The garbage collector has finished before the operator returns. */
static void marker_tells_an_orphaned_set_without_pods(void *arg) {
    (void)arg;
    for (int is_orphaned = 0; is_orphaned < 2; is_orphaned++) {
        struct op_test t;
        begin(&t, RELEASED);
        put_owned_tag(&t, VM_M, "hibernate", "here", "demo");
        op_passes(&t, 3);
        if (is_orphaned)
            ck_assert(fake_kube_touch(t.api, "controllerrevisions", "ns", "cocoonset-" SET_UID,
                                      "{'metadata':{'ownerReferences':null}}"));
        op_restart_sets(&t);
        delete_set(&t);
        ck_assert_int_eq(op_has_tag(&t, VM_M, "hibernate"), is_orphaned);
        op_test_end(&t);
    }
}

static void refused_marker_gives_a_warning(void *arg CC_UNUSED) {
    struct op_test t;
    begin(&t, RELEASED);
    put_owned_tag(&t, VM_M, "hibernate", "here", "demo");
    fake_kube_fail(t.api, &(struct fake_kube_fault){.path = "/controllerrevisions", .status = 403, .count = -1});
    op_passes(&t, 3);
    ck_assert(op_has_event(&t, "Warning ReconcileFailed the set has no orphan marker"));
    op_test_end(&t);
}

static void registry_without_deletes_gives_a_warning(void *arg) {
    struct op_test t;
    bool is_present = true;
    (void)arg;
    begin(&t, "{'suspend':true,'hibernatePolicy':'release','snapshotPolicy':'never','agent':{'image':'" IMG "'}}");
    op_put_tag(&t, VM_M, "hibernate", IMG);
    cc_memory_registry_manner(t.store)->refuse_all_deletes = true;
    op_passes(&t, 3);
    delete_set(&t);
    ck_assert(op_has_event(&t, "Warning SnapshotStorageNotFreed"));
    ck_assert_int_eq(cc_registry_has_tag(&t.registry, VM_M, "hibernate", &is_present, NULL), 0);
    ck_assert(!is_present);
    op_test_end(&t);
}

/* --- a later namespace of the same name --- */

static void put_namespace(struct op_test *t, const char *uid) {
    fake_kube_drop(t->api, "namespaces", "", "ns");
    op_put(t, json_pack("{s:s, s:s, s:{s:s, s:s}}", "apiVersion", "v1", "kind", "Namespace", "metadata", "name", "ns",
                        "uid", uid));
}

/* The caller frees the cache. */
static struct cc_cache *watch_namespaces(struct op_test *t, struct op_test *server) {
    struct cc_cache *cache = t->controller->options.namespaces = op_new_cache(server, &cc_namespace_resource);
    cc_cache_start(cache);
    ck_assert_int_eq(cc_cache_wait_synced(cache, NULL), 0);
    return cache;
}

static void put_snapshot_of(struct op_test *t, const char *tag, const char *uid, char ret[CC_DIGEST_BYTES]) {
    const struct cc_snapshot_owner owner = {.cluster = "here", .namespace = "ns", .set = "demo", .namespace_uids = uid};
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    cc_memory_registry_put_snapshot(t->store, VM_M, tag, uid, IMG, "n1");
    ck_assert_int_eq(cc_snapshot_read_manifest(&t->registry, VM_M, tag, &manifest, ret, &t->err), 0);
    cc_snapshot_owner_apply(&owner, &manifest->annotations, &manifest->arena);
    ck_assert_int_eq(cc_snapshot_copy(&t->registry, VM_M, manifest, VM_M, tag, ret, &t->err), 0);
}

static void put_twin(struct op_test *t, const char *name) {
    json_t *set = op_copy(t, "cocoonsets", "demo"), *meta = json_object_get(set, "metadata");
    cc_json_set_text(meta, "name", name);
    cc_json_set_text(meta, "uid", name);
    op_put(t, set);
}

static void cache_with_the_earlier_namespace_holds_a_new_set(void *arg CC_UNUSED) {
    struct op_test t, stale;
    begin(&t, SPEC);
    op_test_begin(&stale, false);
    put_namespace(&t, "new");
    put_namespace(&stale, "old");
    struct cc_cache *cache = watch_namespaces(&t, &stale);
    put_twin(&t, "twin");
    for (int i = 0; i < 3; i++)
        ck_assert_int_eq(op_pass(&t), CC_UNAVAILABLE);
    ck_assert_int_eq(op_cocoonset_reconcile(t.controller, "ns/twin", &t.result, &t.err), CC_UNAVAILABLE);
    ck_assert(!op_has_pod(&t, "demo-0"));
    put_namespace(&stale, "new");
    fake_kube_forget_requests(t.api);
    op_passes(&t, 3);
    ck_assert_uint_eq(fake_kube_requests(t.api, "LIST", "metadata.name"), 1);
    ck_assert_pstr_eq(op_annotation(&t, "pods", "demo-0", CC_KEY_NAMESPACE_UIDS), "new");
    ck_assert_uint_eq(strlen(op_annotation(&t, "pods", "demo-0", CC_KEY_OWNER_TOKENS)), 36);
    cc_cache_free(cache);
    op_test_end(&stale);
    op_test_end(&t);
}

CC_YIELDS static void create_during_the_read(void *t, const char *method CC_UNUSED, const char *path) {
    if (strstr(path, "metadata.name") && !fake_kube_get(((struct op_test *)t)->api, "cocoonsets", "ns", "later")) {
        put_twin(t, "later");
        op_settle();
    }
}

static void one_read_confirms_only_the_sets_that_came_before_it(void *arg CC_UNUSED) {
    struct op_test t, stale;
    begin(&t, SPEC);
    op_test_begin(&stale, false);
    put_namespace(&t, "old");
    put_namespace(&stale, "old");
    struct cc_cache *cache = watch_namespaces(&t, &stale);
    put_twin(&t, "earlier");
    fake_kube_on_request(t.api, create_during_the_read, &t);
    ck_assert_int_eq(op_pass(&t), 0);
    fake_kube_forget_requests(t.api);
    ck_assert_int_eq(op_cocoonset_reconcile(t.controller, "ns/earlier", &t.result, &t.err), 0);
    ck_assert_uint_eq(fake_kube_requests(t.api, "LIST", "metadata.name"), 0);
    put_namespace(&t, "new");
    ck_assert_int_eq(op_cocoonset_reconcile(t.controller, "ns/later", &t.result, &t.err), CC_UNAVAILABLE);
    ck_assert(!op_has_pod(&t, "later-0"));
    cc_cache_free(cache);
    op_test_end(&stale);
    op_test_end(&t);
}

/* The first or the second write of a manifest fails. */
static void earlier_latest_is_kept_before_it_is_replaced(void *arg CC_UNUSED) {
    for (int failing = 1; failing <= 2; failing++) {
        char earlier[CC_DIGEST_BYTES], own[CC_DIGEST_BYTES];
        struct op_test t;
        begin(&t, "{'snapshotPolicy':'always','suspend':true,'hibernatePolicy':'release','agent':{'image':'" IMG "'}}");
        put_namespace(&t, "new");
        struct cc_cache *cache = watch_namespaces(&t, &t);
        put_snapshot_of(&t, "latest", "old", earlier);
        put_snapshot_of(&t, "hibernate", "new", own);
        char *kept cc_cleanup(cc_free_p) = cc_xasprintf("previous-%.16s", earlier + strlen("sha256:"));
        op_passes(&t, 3);
        cc_memory_registry_forget_calls(t.store);
        cc_memory_registry_fail(t.store, CC_REGISTRY_PUT_MANIFEST, failing, -1, CC_DENIED, 403, NULL, false);
        fake_kube_request(t.api, "DELETE", "/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/cocoonsets/demo", NULL,
                          NULL, NULL);
        ck_assert_int_ne(op_pass(&t), 0);
        ck_assert(op_has_tag(&t, VM_M, kept) == (failing == 2) && !strstr(t.err.msg, kept));
        ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, "latest"), earlier);
        ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, "hibernate"), own);
        cc_memory_registry_heal(t.store);
        op_passes(&t, 4);
        ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, kept), earlier);
        ck_assert_pstr_eq(cc_memory_registry_tag(t.store, VM_M, "latest"), own);
        cc_cache_free(cache);
        op_test_end(&t);
    }
}

static void (*const CASES[])(void *) = {
    registry_without_deletes_gives_a_warning,
    refused_marker_gives_a_warning,
    foreign_snapshot_is_neither_restored_nor_deleted,
    backup_or_annotation_adopts_another_clusters_snapshot,
    own_record_adopts_nothing,
    snapshot_without_an_owner_belongs_to_the_set_that_records_it,
    orphan_is_adopted_only_for_the_same_vm,
    marker_tells_an_orphaned_set_without_pods,
    cache_with_the_earlier_namespace_holds_a_new_set,
    one_read_confirms_only_the_sets_that_came_before_it,
    earlier_latest_is_kept_before_it_is_replaced,
};

START_TEST(ownership__holds) {
    cc_test_run_virtual(CASES[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator ownership", ownership__holds, CASES)

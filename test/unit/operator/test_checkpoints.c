/* The numbers of checkpoints against a cache that is behind, which checkpoint outlives its set, and which
 * CocoonSnapshot a failover resumes. */
#include "api/node.h"
#include "meta/pod_origin.h"
#include "meta/reboot.h"
#include "oci/media_types.h"
#include "oci/snapshot_copy.h"
#include "op_harness.h"

#define SPEC "{'agent':{'image':'" IMG "'},'checkpoints':{'interval':'10s','keep':1}}"

static bool has_checkpoint(const struct op_test *t, const char *name) {
    return fake_kube_get(t->api, "cocoonsnapshots", "ns", name) != NULL;
}

/* As the previous leader has left it. */
static void put_failed_checkpoint(struct op_test *t) {
    json_t *snapshot =
        api_json("{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSnapshot','metadata':{"
                 "'name':'demo-0-checkpoint-7','namespace':'ns','uid':'u','annotations':{},"
                 "'labels':{'" CC_KEY_SET_NAME "':'demo','" CC_KEY_SNAPSHOT_KIND "':'" CC_KIND_CHECKPOINT "'}},"
                 "'spec':{'source':{'kind':'Pod','name':'demo-0'}},"
                 "'status':{'phase':'Failed','completionTime':'2026-01-01T00:00:00Z'}}");

    cc_json_set_text(api_at(snapshot, "metadata", "annotations", NULL), CC_KEY_SNAPSHOT_MEMBERS,
                     "[{\"podName\":\"demo-0\",\"vmName\":\"" VM_M "\"}]");
    op_put(t, snapshot);
}

static void a_lower_number_never_follows(void *arg CC_UNUSED) {
    struct op_test t;

    op_test_begin(&t, true);
    op_stop_operator(&t);
    op_start_operator(&t);
    op_put_set(&t, 1, SPEC, NULL);
    op_put_agent(&t, 0, P_LIVE);
    ck_assert_int_eq(op_pass(&t), 0);
    op_settle();
    fake_kube_hold_watches(t.api, true);
    put_failed_checkpoint(&t);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_CHECKPOINTED));
    ck_assert(!has_checkpoint(&t, "demo-0-checkpoint-1"));
    fake_kube_hold_watches(t.api, false);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(has_checkpoint(&t, "demo-0-checkpoint-8"));

    op_edit_spec(&t, 2, "{'agent':{'image':'" IMG "'}}");
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_CHECKPOINTED));
    op_test_end(&t);
}

/* The first checkpoint after a reboot must not reuse the snapshot that was booted, which has the guest's discarded
 * memory and its old size. */
static void the_first_after_a_reboot_is_new(void *arg CC_UNUSED) {
    for (int has_booted = 0; has_booted < 2; has_booted++) {
        struct op_test t;

        op_test_begin(&t, true);
        op_stop_operator(&t);
        op_start_operator(&t);
        op_put_set(&t, 1, SPEC, NULL);
        op_put_agent(&t, 0, P_LIVE);
        op_put_tag(&t, VM_M, "hibernate", IMG);
        const char *digest = cc_memory_registry_tag(t.store, VM_M, "hibernate");

        if (has_booted)
            op_annotate(&t, "pods", "demo-0", CC_KEY_BOOTED_FROM, digest);
        for (int pass = 0; pass < 4; pass++)
            ck_assert_int_eq(op_pass(&t), 0);
        ck_assert(has_checkpoint(&t, "demo-0-checkpoint-1"));
        ck_assert(cc_text_contains(op_annotation(&t, "cocoonsnapshots", "demo-0-checkpoint-1", CC_KEY_SNAPSHOT_MEMBERS),
                                   digest) == !has_booted);
        op_test_end(&t);
    }
}

static void put_ready_checkpoint(struct op_test *t, int number, const char *time) {
    char *text cc_cleanup(cc_free_p) =
        cc_xasprintf("{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSnapshot','metadata':{"
                     "'name':'demo-0-checkpoint-%d','namespace':'ns','uid':'u%d','annotations':{},"
                     "'labels':{'" CC_KEY_SET_NAME "':'demo','" CC_KEY_SNAPSHOT_KIND "':'" CC_KIND_CHECKPOINT "'}},"
                     "'spec':{'source':{'kind':'Pod','name':'demo-0'}},'status':{'phase':'" CC_SNAPSHOT_READY "',"
                     "'completionTime':'%s','members':[{'podName':'demo-0','vmName':'" VM_M "','creationTime':'%s'}]}}",
                     number, number, time, time);
    json_t *snapshot = api_json(text);

    cc_json_set_text(api_at(snapshot, "metadata", "annotations", NULL), CC_KEY_SNAPSHOT_MEMBERS,
                     "[{\"podName\":\"demo-0\",\"vmName\":\"" VM_M "\"}]");
    op_put(t, snapshot);
}

static void the_newest_outlives_an_unsaved_guest(void *arg CC_UNUSED) {
    static const struct {
        const char *spec, *taken;
        bool has_latest, is_kept; /* :latest is of 08:30:00 */
    } rows[] = {{SPEC, "2026-09-01T08:30:00Z", false, true},
                {SPEC, "2026-09-01T08:30:01Z", true, true},
                {SPEC, "2026-09-01T08:30:00Z", true, false},
                {"{'agent':{'image':'" IMG "'},'snapshotPolicy':'never'}", "2026-09-01T08:30:00Z", false, false}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct op_test t;

        op_test_begin(&t, true);
        op_stop_operator(&t);
        op_start_operator(&t);
        op_put_set(&t, 1, rows[i].spec, NULL);
        put_ready_checkpoint(&t, 1, "2026-01-01T00:00:00Z");
        put_ready_checkpoint(&t, 2, rows[i].taken);
        if (rows[i].has_latest)
            op_put_tag(&t, VM_M, "latest", IMG);
        json_t *set = op_copy(&t, "cocoonsets", "demo");

        cc_json_set_new(api_at(set, "metadata", NULL), "finalizers", json_pack("[s]", CC_FINALIZER_SET));
        cc_json_set_text(api_at(set, "metadata", NULL), "deletionTimestamp", "2026-09-01T09:00:00Z");
        op_put(&t, set);
        ck_assert_int_eq(op_pass(&t), 0);
        op_settle();
        const json_t *newest = fake_kube_get(t.api, "cocoonsnapshots", "ns", "demo-0-checkpoint-2");

        ck_assert(!has_checkpoint(&t, "demo-0-checkpoint-1"));
        ck_assert_msg((newest != NULL) == rows[i].is_kept, "row %zu", i);
        ck_assert_ptr_null(cc_json_path(newest, "metadata", "labels", CC_KEY_SNAPSHOT_KIND, NULL));
        ck_assert(op_has_event(&t, "CheckpointKept") == rows[i].is_kept);
        op_test_end(&t);
    }
}

static void a_late_one_of_another_vm_displaces_none(void *arg CC_UNUSED) {
    struct op_test t;

    op_test_begin(&t, true);
    op_stop_operator(&t);
    op_start_operator(&t);
    op_put_set(&t, 1, SPEC, NULL);
    op_put_agent(&t, 0, P_LIVE);
    for (int i = 0; i < 3; i++)
        ck_assert_int_eq(op_pass(&t), 0);
    json_t *own = op_copy(&t, "cocoonsnapshots", "demo-0-checkpoint-1");

    put_ready_checkpoint(&t, 7, "2026-01-01T00:00:00Z");
    cc_json_set_new(
        own, "status",
        json_deep_copy(cc_json_member(fake_kube_get(t.api, "cocoonsnapshots", "ns", "demo-0-checkpoint-7"), "status")));
    op_put(&t, own);
    for (int i = 0; i < 3; i++)
        ck_assert_int_eq(op_pass(&t), 0);
    const json_t *kept = fake_kube_get(t.api, "cocoonsnapshots", "ns", "demo-0-checkpoint-1");

    ck_assert(kept && !cc_json_path(kept, "metadata", "deletionTimestamp", NULL));
    ck_assert(has_checkpoint(&t, "demo-0-checkpoint-8"));
    op_test_end(&t);
}

static void lose_vm_then_mark_pod(bool stays_ready) {
    struct op_test t;

    op_test_begin(&t, true);
    op_stop_operator(&t);
    op_start_operator(&t);
    op_put_set(&t, 1, "{'agent':{'image':'" IMG "'}}", NULL);
    op_put_agent(&t, 0, P_RUNS);
    op_passes(&t, 3);
    op_set_state(&t, "demo-0", P_STATE_FAILED, 1);
    if (stays_ready)
        ck_assert(fake_kube_touch(t.api, "pods", "ns", "demo-0",
                                  "{'status':{'conditions':[{'type':'Ready','status':'True'}]}}"));
    op_annotate(&t, "pods", "demo-0", CC_KEY_VM_ID, "id-1");
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS,
                "{\"time\":\"2026-01-01T00:00:00Z\",\"cause\":\"VMGone\",\"vmID\":\"id-1\","
                "\"message\":\"vm id-1 vanished from node node-a without a snapshot\"}");
    op_edit_spec(&t, 2, SPEC);
    op_passes(&t, 3);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), 0);
    op_annotate(&t, "pods", "demo-0", CC_KEY_CHECKPOINTED, "true");
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), 1);
    op_test_end(&t);
}

static void only_a_marked_pod_is_replaced_for_its_lost_vm(void *arg CC_UNUSED) {
    lose_vm_then_mark_pod(false);
}

static void an_old_ready_condition_does_not_keep_it(void *arg CC_UNUSED) {
    lose_vm_then_mark_pod(true);
}

/* The name is also used as the tag and the snapshot id. */
static void put_capture(struct op_test *t, const char *name, const char *time) {
    char *text cc_cleanup(cc_free_p) = cc_xasprintf(
        "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSnapshot','metadata':{'name':'%s','namespace':'ns',"
        "'uid':'%s'},'spec':{'source':{'kind':'Pod','name':'demo-0'}},'status':{'phase':'Ready','setName':'demo',"
        "'tag':'%s','members':[{'podName':'demo-0','vmName':'" VM_M "','podUID':'p','vmID':'v','creationTime':'%s'}]}}",
        name, name, name, time);

    fake_kube_put_text(t->api, text);
    cc_memory_registry_put_snapshot(t->store, VM_M, name, name, IMG, "node-a");
}

/* The registry's garbage collection removes the snapshot between the check of its blobs and the write of the copy. */
CC_YIELDS static int collect_newest(void *store, enum cc_registry_op op, const char *repository,
                                    const char *reference CC_UNUSED, struct cc_err *err CC_UNUSED) {
    if (op == CC_REGISTRY_PUT_MANIFEST) {
        cc_memory_registry_drop_tag(store, repository, "new");
        cc_memory_registry_collect(store);
    }
    return 0;
}

static void damage_config(struct op_test *t, const char *tag) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    size_t bytes = 0;
    const char *text = cc_memory_registry_manifest(t->store, VM_M, cc_memory_registry_tag(t->store, VM_M, tag), &bytes);

    ck_assert_int_eq(cc_manifest_parse(text, bytes, &manifest, NULL), 0);
    cc_memory_registry_damage_blob(t->store, VM_M, manifest->config.digest, 0);
}

/* The operator has not read the state, so the pod exists. Its node fails as agents of every release do, with no word
 * on the cause. */
static void fail_the_resume(struct op_test *t) {
    ck_assert(op_has_pod(t, "demo-0") && !op_has_event(t, "SavedStateDamaged"));
    op_set_state(t, "demo-0", P_STATE_FAILED, 1);
    ck_assert_int_eq(op_pass(t), 0);
}

static void replace_failed_pod(struct op_test *t) {
    fail_the_resume(t);
    ck_assert_uint_eq(fake_kube_requests(t->api, "DELETE", "/pods/"), 1);
    if (op_has_pod(t, "demo-0"))
        op_drop_pod(t, "demo-0");
    ck_assert_int_eq(op_pass(t), 0);
}

#define MEMBER(fields)                                                                                                 \
    "{'status':{'members':[{'podName':'demo-0','vmName':'" VM_M                                                        \
    "','podUID':'p','creationTime':'2026-01-02T00:00:00Z'," fields "}]}}"

static void an_unusable_capture_gives_way(void *arg CC_UNUSED) {
    static const struct {
        const char *resumed, *patch;
        enum { INTACT, TAG_LOST, COLLECTED, DAMAGED } fate;
    } rows[] = {{"new", MEMBER("'vmID':'v'"), INTACT},
                {"old", "{}", TAG_LOST},
                {"old", "{}", COLLECTED},
                {"old", "{}", DAMAGED},
                {"old", "{'status':{'phase':'Pending','localCapture':{'nodeName':'node-a'}}}", INTACT},
                {"old", "{'metadata':{'finalizers':['a/b'],'deletionTimestamp':'2026-01-03T00:00:00Z'}}", INTACT},
                {"old", "{'status':{'setName':'other'}}", INTACT},
                {"old", MEMBER("'vmID':'earlier'"), INTACT},
                {"old", MEMBER("'vmID':'v','sourceDigest':'sha256:0'"), INTACT}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct op_test t;

        op_test_begin(&t, true);
        op_stop_operator(&t);
        op_start_operator(&t);
        struct cc_cache *nodes = t.controller->options.virtual_nodes = op_new_cache(&t, &cc_node_resource);
        char *loss cc_cleanup(cc_free_p) = cc_xasprintf(
            "(OlderSnapshot): its VM on node node-a was lost; it resumes from CocoonSnapshot %s", rows[i].resumed);

        op_put_set(&t, 1, "{'agent':{'image':'" IMG "'}}",
                   "{'guests':[{'podName':'demo-0','podUID':'p','vmID':'v','nodeName':'node-a','hostLost':true}]}");
        put_capture(&t, "old", "2026-01-01T00:00:00Z");
        put_capture(&t, "new", "2026-01-02T00:00:00Z");
        ck_assert(fake_kube_touch(t.api, "cocoonsnapshots", "ns", "new", rows[i].patch));
        if (rows[i].fate == TAG_LOST)
            cc_memory_registry_drop_tag(t.store, VM_M, "new");
        if (rows[i].fate == DAMAGED)
            damage_config(&t, "new");
        if (rows[i].fate == COLLECTED) {
            cc_memory_registry_set_hook(t.store, collect_newest, t.store);
            ck_assert_int_eq(op_pass(&t), 0);
            ck_assert_ptr_null(fake_kube_get(t.api, "pods", "ns", "demo-0"));
        }
        ck_assert_int_eq(op_pass(&t), 0);
        if (rows[i].fate == DAMAGED)
            replace_failed_pod(&t);
        ck_assert_msg(cc_text_contains(t.event_log.data, loss), "row %zu: %s", i, t.event_log.data);
        ck_assert(op_has_tag(&t, VM_M, "hibernate") && op_has_tag(&t, VM_M, rows[i].resumed));
        ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/cocoonsnapshots/"), 0);
        cc_cache_free(nodes);
        op_test_end(&t);
    }
}

static void begin_failover(struct op_test *t) {
    op_test_begin(t, true);
    op_stop_operator(t);
    op_start_operator(t);
    t->controller->options.virtual_nodes = op_new_cache(t, &cc_node_resource);
    t->controller->options.discard_retention_s = 3600;
    t->controller->options.cluster_id = "here";
    op_put_set(t, 1, "{'agent':{'image':'" IMG "'}}",
               "{'guests':[{'podName':'demo-0','podUID':'p','vmID':'v','nodeName':'node-a','hostLost':true}]}");
    put_capture(t, "old", "2026-01-01T00:00:00Z");
}

static void end_failover(struct op_test *t) {
    ck_assert_msg(cc_text_contains(t->event_log.data, "it resumes from CocoonSnapshot old"), "%s", t->event_log.data);
    cc_cache_free(t->controller->options.virtual_nodes);
    op_test_end(t);
}

/* Checkpoints that are off would be pruned before a node has found the damage. */
static void skip_damaged_checkpoint(bool are_on) {
    struct op_test t;

    begin_failover(&t);
    if (are_on)
        op_edit_spec(&t, 1, SPEC);
    put_capture(&t, "demo-0-checkpoint-1", "2026-01-02T00:00:00Z");
    ck_assert(fake_kube_touch(t.api, "cocoonsnapshots", "ns", "demo-0-checkpoint-1",
                              "{'metadata':{'labels':{'" CC_KEY_SET_NAME "':'demo','" CC_KEY_SNAPSHOT_KIND
                              "':'" CC_KIND_CHECKPOINT "'},'annotations':{'" CC_KEY_SNAPSHOT_MEMBERS
                              "':'[{\\\"podName\\\":\\\"demo-0\\\",\\\"podUID\\\":\\\"p\\\"}]'}},"
                              "'status':{'completionTime':'2026-01-02T00:00:00Z'}}"));
    damage_config(&t, "demo-0-checkpoint-1");
    ck_assert_int_eq(op_pass(&t), 0);
    if (are_on)
        replace_failed_pod(&t);
    ck_assert_msg(cc_text_contains(t.event_log.data, "SavedStateDamaged") &&
                      cc_text_contains(t.event_log.data, "skips checkpoint demo-0-checkpoint-1"),
                  "%s", t.event_log.data);
    const json_t *kept = fake_kube_get(t.api, "cocoonsnapshots", "ns", "demo-0-checkpoint-1");

    ck_assert_pstr_eq(cc_json_text(cc_json_path(kept, "metadata", "labels", NULL), CC_KEY_SNAPSHOT_KIND),
                      CC_KIND_DISCARDED);
    end_failover(&t);
}

static void a_damaged_checkpoint_is_skipped_and_kept(void *arg CC_UNUSED) {
    skip_damaged_checkpoint(false);
    skip_damaged_checkpoint(true);
}

static void an_intact_state_is_read_once_if_its_pod_fails(void *arg CC_UNUSED) {
    struct op_test t;

    begin_failover(&t);
    ck_assert_int_eq(op_pass(&t), 0);
    int before = cc_memory_registry_calls(t.store, CC_REGISTRY_GET_BLOB);

    fail_the_resume(&t);
    int after = cc_memory_registry_calls(t.store, CC_REGISTRY_GET_BLOB);

    ck_assert_int_gt(after, before);
    op_passes(&t, 3);
    ck_assert_int_eq(cc_memory_registry_calls(t.store, CC_REGISTRY_GET_BLOB), after);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/"), 0);
    end_failover(&t);
}

/* No node would pull it. */
static void the_state_of_a_suspended_set_is_read_at_once(void *arg CC_UNUSED) {
    struct op_test t;

    begin_failover(&t);
    op_edit_spec(&t, 2, "{'agent':{'image':'" IMG "'},'suspend':true}");
    put_capture(&t, "new", "2026-01-02T00:00:00Z");
    damage_config(&t, "new");
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(op_has_event(&t, "skips CocoonSnapshot new"));
    end_failover(&t);
}

static const char *manifest_at(const struct op_test *t, const char *tag) {
    return cc_memory_registry_manifest(t->store, VM_M, cc_memory_registry_tag(t->store, VM_M, tag), NULL);
}

/* Whether a tag with that prefix has a copy of the capture, whose UID is its name. */
static bool has_copy_of(const struct op_test *t, const char *prefix, const char *capture) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};

    cc_memory_registry_tags(t->store, VM_M, &arena, &tags);
    for (size_t i = 0; i < tags.count; i++)
        if (cc_text_starts_with(tags.items[i], prefix) &&
            cc_text_contains(manifest_at(t, tags.items[i]), cc_arena_printf(&arena, "\"v/%s/", capture)))
            return true;
    return false;
}

/* No node has pulled the copy, so the deletion reads it. */
static void a_damaged_copy_never_becomes_latest(void *arg CC_UNUSED) {
    static const char *const captures[] = {"new", "old"};

    for (size_t damaged = 0; damaged <= CC_ARRAY_LENGTH(captures); damaged++) {
        struct op_test t;

        begin_failover(&t);
        put_capture(&t, "new", "2026-01-02T00:00:00Z");
        op_put_tag(&t, VM_M, "latest", IMG);
        char *earlier cc_cleanup(cc_free_p) = cc_xstrdup(manifest_at(&t, "latest"));

        for (size_t i = 0; i < damaged; i++)
            damage_config(&t, captures[i]);
        ck_assert_int_eq(op_pass(&t), 0);
        op_drop_pod(&t, "demo-0");
        json_t *set = op_copy(&t, "cocoonsets", "demo");

        cc_json_set_text(api_at(set, "metadata", NULL), "deletionTimestamp", "2026-09-01T09:00:00Z");
        op_put(&t, set);
        t.controller->options.discard_retention_s = 0;
        for (int i = 0; i < 5; i++)
            cc_ignore(op_pass(&t), "the reconcile that replaces the copy ends with an error");
        ck_assert_msg(!op_has_tag(&t, VM_M, "hibernate"), "%s", t.err.msg);
        if (damaged < CC_ARRAY_LENGTH(captures))
            ck_assert_msg(has_copy_of(&t, "latest", captures[damaged]), "%s", manifest_at(&t, "latest"));
        else
            ck_assert_str_eq(manifest_at(&t, "latest"), earlier);
        ck_assert_msg(op_has_event(&t, "SavedStateDamaged") == (damaged > 0), "%s", t.event_log.data);
        ck_assert(has_copy_of(&t, "previous-", "new") == (damaged > 0));
        cc_cache_free(t.controller->options.virtual_nodes);
        op_test_end(&t);
    }
}

/* Clients stop waiting when they see the condition Failed, and the operator may yet find another state. */
static void a_failed_resume_is_not_final(void *arg CC_UNUSED) {
    struct op_test t;

    begin_failover(&t);
    ck_assert(fake_kube_touch(t.api, "cocoonsets", "ns", "demo", "{'status':{'phase':'Running'}}"));
    ck_assert_int_eq(op_pass(&t), 0);
    fail_the_resume(&t);
    op_passes(&t, 3);
    const json_t *conditions =
        cc_json_path(fake_kube_get(t.api, "cocoonsets", "ns", "demo"), "status", "conditions", NULL);

    ck_assert_uint_gt(json_array_size(conditions), 0);
    for (size_t i = 0; i < json_array_size(conditions); i++)
        ck_assert_str_ne(cc_json_text(json_array_get(conditions, i), "type"), "Failed");
    end_failover(&t);
}

static void an_error_page_is_no_absent_base(void *arg CC_UNUSED) {
    struct op_test t;

    begin_failover(&t);
    cc_memory_registry_put_tag(t.store, VM_M, "base", "<html>Bad gateway</html>");
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(!op_has_tag(&t, VM_M, "hibernate") && !fake_kube_get(t.api, "pods", "ns", "demo-0"));
    cc_memory_registry_drop_tag(t.store, VM_M, "base");
    ck_assert_int_eq(op_pass(&t), 0);
    end_failover(&t);
}

#define OUTAGE_MS 600000
#define LOSS_OF(vm)                                                                                                    \
    "{'stateLosses':[{'podName':'demo-0','vmID':'" vm "','cause':'PodReplaced','time':'2026-01-01T00:00:00Z'}]}"

/* A periodic copy of the first pod's VM, with one annotation changed. */
static void put_base(struct op_test *t, struct cc_pair change) {
    const struct cc_pair pairs[] = {{CC_ANNOTATION_OWNER_CLUSTER, "here"},
                                    {CC_ANNOTATION_OWNER_NAMESPACE, "ns"},
                                    {CC_ANNOTATION_OWNER_SET, "demo"},
                                    {CC_ANNOTATION_SET_UID, SET_UID},
                                    {CC_ANNOTATION_POSITION, "1.0 running 1700000000 p"},
                                    {CC_ANNOTATION_SAVED_FROM, "v"},
                                    {CC_ANNOTATION_FROM_NODE, "node-a"},
                                    change};
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    char digest[CC_DIGEST_BYTES];

    op_put_tag(t, VM_M, "source", IMG);
    ck_assert_int_eq(cc_snapshot_read_manifest(&t->registry, VM_M, "source", &manifest, digest, &t->err), 0);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pairs); i++)
        cc_strmap_set(&manifest->annotations, &manifest->arena, pairs[i].key, pairs[i].value);
    manifest->artifact_type = CC_TYPE_BASE_V3;
    ck_assert_int_eq(cc_snapshot_copy(&t->registry, VM_M, manifest, VM_M, "base", digest, &t->err), 0);
}

static void begin_with_nodes(struct op_test *t, const char *spec, const char *status) {
    op_test_begin(t, true);
    t->controller->options.virtual_nodes = op_new_cache(t, &cc_node_resource);
    t->controller->options.cluster_id = "here";
    op_put_set(t, 1, spec, status);
}

static void end_with_nodes(struct op_test *t) {
    cc_cache_free(t->controller->options.virtual_nodes);
    op_test_end(t);
}

static void only_the_sets_own_unlisted_guest_is_resumed(void *arg CC_UNUSED) {
    static const struct {
        struct cc_pair change;
        const char *status;
        bool resumes;
    } rows[] = {{{"a", "b"}, NULL, true},
                {{CC_ANNOTATION_SET_UID, "earlier"}, NULL, false},
                {{CC_ANNOTATION_SET_UID, ""}, NULL, false},
                {{CC_ANNOTATION_OWNER_CLUSTER, "there"}, NULL, false},
                {{CC_ANNOTATION_OWNER_NAMESPACE, "other"}, NULL, false},
                {{CC_ANNOTATION_POSITION, "1.1 hibernated 1700000000 p"}, NULL, false},
                {{"a", "b"}, LOSS_OF("later"), false},
                {{CC_ANNOTATION_POSITION, "2.0 running 1700000000 p"}, LOSS_OF("v"), false},
                {{CC_ANNOTATION_POSITION, "2.0 running 1700000000 p"}, LOSS_OF("earlier"), true}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct op_test t;

        begin_with_nodes(&t, "{'agent':{'image':'" IMG "'}}", rows[i].status);
        put_base(&t, rows[i].change);
        ck_assert_int_eq(cc_sleep_ms(OUTAGE_MS, NULL), 0);
        ck_assert_msg(op_pass(&t) == 0 && op_has_pod(&t, "demo-0"), "row %zu: %s", i, t.err.msg);
        ck_assert_msg(op_has_tag(&t, VM_M, "hibernate") == rows[i].resumes, "row %zu: %s", i, t.event_log.data);
        ck_assert(op_has_event(&t, "(OlderSnapshot): its VM on node node-a was lost") == rows[i].resumes);
        ck_assert(op_has_event(&t, "GuestMayBeLost") == !rows[i].resumes);
        end_with_nodes(&t);
    }
}

/* An upgrade has ended the operator between the finalizer and the pod, or the set waits for a quota. */
static void a_set_that_never_ran_gets_no_warning(void *arg CC_UNUSED) {
    for (int waits = 0; waits <= 1; waits++) {
        struct op_test t;

        begin_with_nodes(&t, "{'agent':{'image':'" IMG "'}}", waits ? "{'phase':'Pending'}" : NULL);
        ck_assert_int_eq(cc_sleep_ms(waits ? OUTAGE_MS : 30000, NULL), 0);
        ck_assert_msg(op_pass(&t) == 0 && op_has_pod(&t, "demo-0"), "%s", t.err.msg);
        ck_assert_msg(!op_has_event(&t, "GuestMayBeLost"), "%s", t.event_log.data);
        end_with_nodes(&t);
    }
}

CC_YIELDS static int refuse_base(void *ctx CC_UNUSED, enum cc_registry_op op CC_UNUSED,
                                 const char *repository CC_UNUSED, const char *reference, struct cc_err *err) {
    return cc_text_equal(reference, "base") ? cc_err_set(err, CC_UNAVAILABLE, "the base was read") : 0;
}

/* A set with copyOf has a phase before its finalizer. */
static void a_new_copy_is_not_searched(void *arg CC_UNUSED) {
    struct op_test t;

    begin_with_nodes(&t, "{'agent':{'image':'" IMG "'}}", "{'phase':'Pending'}");
    json_t *set = op_copy(&t, "cocoonsets", "demo");

    cc_json_set_new(json_object_get(set, "metadata"), "finalizers", json_array());
    op_put(&t, set);
    cc_memory_registry_set_hook(t.store, refuse_base, NULL);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_msg(op_pass(&t) == 0 && op_has_pod(&t, "demo-0"), "%s", t.err.msg);
    end_with_nodes(&t);
}

static void a_hibernated_guest_is_not_searched(void *arg CC_UNUSED) {
    struct op_test t;

    begin_with_nodes(&t, "{'suspend':true,'hibernatePolicy':'release','agent':{'image':'" IMG "'}}",
                     "{'phase':'Suspended','guests':[{'podName':'demo-0','vmID':'v','hibernated':true}]}");
    fake_kube_add_resource(t.api, "apps/v1", "ControllerRevision", "controllerrevisions", true);
    ck_assert_msg(op_pass(&t) == 0, "%s", t.err.msg);
    ck_assert_int_eq(cc_memory_registry_calls(t.store, CC_REGISTRY_OP_COUNT), 0);
    end_with_nodes(&t);
}

static void (*const cases[])(void *) = {only_a_marked_pod_is_replaced_for_its_lost_vm,
                                        an_old_ready_condition_does_not_keep_it,
                                        a_lower_number_never_follows,
                                        the_first_after_a_reboot_is_new,
                                        the_newest_outlives_an_unsaved_guest,
                                        a_late_one_of_another_vm_displaces_none,
                                        an_unusable_capture_gives_way,
                                        a_damaged_checkpoint_is_skipped_and_kept,
                                        an_intact_state_is_read_once_if_its_pod_fails,
                                        the_state_of_a_suspended_set_is_read_at_once,
                                        a_damaged_copy_never_becomes_latest,
                                        a_failed_resume_is_not_final,
                                        an_error_page_is_no_absent_base,
                                        only_the_sets_own_unlisted_guest_is_resumed,
                                        a_set_that_never_ran_gets_no_warning,
                                        a_new_copy_is_not_searched,
                                        a_hibernated_guest_is_not_searched};

START_TEST(checkpoints__cases) {
    cc_test_run_virtual(cases[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator checkpoints", checkpoints__cases, cases)

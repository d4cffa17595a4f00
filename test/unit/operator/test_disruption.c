/* Evictions and edits keep the guest (decision 83). */
#include "cocoonset/pass/late_creates.h"
#include "op_restart.h"

#include "meta/claim.h"
#include "meta/guest_network.h"
#include "meta/idle.h"
#include "cocoonset/pass/starting_pods.h"
#include "meta/saved_pods.h"
#include "oci/late_write.h"
#include "oci/snapshot.h"

#define SPEC(more) "{'agent':{'image':'" IMG "','replicas':1" more "}}"
#define EDITED SPEC(",'serviceAccountName':'agent'")

static void begin_running(struct op_test *t, bool has_registry, const char *spec) {
    op_test_begin(t, has_registry);
    op_put_set(t, 1, spec, NULL);
    op_put_agent(t, 0, P_RUNS);
    op_put_agent(t, 1, P_RUNS);
    op_passes(t, 3);
    ck_assert_str_eq(op_phase(t), "Running");
    fake_kube_forget_requests(t->api);
}

static void evict(struct op_test *t, const char *name) {
    json_t *pod = op_copy(t, "pods", name);
    json_array_append_new(cc_json_path(pod, "status", "conditions", NULL),
                          api_json("{'type':'DisruptionTarget','status':'True'}"));
    op_put(t, pod);
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("/api/v1/namespaces/ns/pods/%s", name);
    ck_assert_int_eq(fake_kube_request(t->api, "DELETE", path, NULL, NULL, NULL), 200);
}

/* What the node does at the end of an eviction. */
static void push_and_go(struct op_test *t, const char *name, const char *vm_name) {
    char manifest[300];
    snprintf(manifest, sizeof manifest, "{\"annotations\":{\"" CC_ANNOTATION_EVICTED_POD "\":\"%s\"}}",
             fake_kube_text(t->api, "pods", "ns", name, "metadata/uid"));
    cc_memory_registry_put_tag(t->store, vm_name, "hibernate", manifest);
    op_drop_pod(t, name);
}

static const char *pod_text(const struct op_test *t, const char *name, const char *path) {
    return cc_text_or(fake_kube_text(t->api, "pods", "ns", name, path), "");
}

static const char *affinity(const struct op_test *t, const char *name, char **text) {
    const json_t *found = cc_json_path(fake_kube_get(t->api, "pods", "ns", name), "spec", "affinity", NULL);
    *text = found ? cc_json_dump(found) : cc_xstrdup("");
    return *text;
}

static bool status_says(const struct op_test *t, const char *text) {
    char *status cc_cleanup(cc_free_p) =
        cc_json_dump(cc_json_member(fake_kube_get(t->api, "cocoonsets", "ns", "demo"), "status"));
    return strstr(status, text) != NULL;
}

static void eviction_is_recorded_before_it_is_acknowledged(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(""));
    evict(&t, "demo-1");
    fake_kube_fail(t.api, &(struct fake_kube_fault){
                              .kind = FAKE_KUBE_REFUSE, .method = "PATCH", .path = "/cocoonsets/demo", .count = -1});
    ck_assert_int_ne(op_pass(&t), 0);
    ck_assert(!op_is_flagged(&t, "demo-1", CC_KEY_EVICTION_RECORDED));
    fake_kube_heal(t.api);
    op_restart_sets(&t);
    op_passes(&t, 3);
    ck_assert(op_is_flagged(&t, "demo-1", CC_KEY_EVICTION_RECORDED));
    ck_assert_ptr_nonnull(strstr(op_set_annotation(&t, CC_KEY_HIBERNATE_RECLAIM), VM_S1));
    ck_assert(status_says(&t, "pod demo-1 is being evicted from node node-a"));
    op_test_end(&t);
}

/* The create of the first pod was sent twice, and the second request arrives after that pod's eviction. */
static int losses_after_a_late_create(bool has_resumed) {
    struct op_test t;
    begin_running(&t, true, SPEC(""));
    json_t *late = op_copy(&t, "pods", "demo-0");
    push_and_go(&t, "demo-0", VM_M);
    char *saved cc_cleanup(cc_free_p) = cc_xasprintf("1.1 %s", cc_memory_registry_tag(t.store, VM_M, "hibernate"));
    cc_json_set_text(json_object_get(late, "metadata"), "uid", "late");
    cc_json_set_text(cc_json_path(late, "metadata", "annotations", NULL), CC_KEY_SNAPSHOT, has_resumed ? saved : "");
    op_put(&t, late);
    op_restart_sets(&t);
    op_passes(&t, 3);
    ck_assert_str_eq(pod_text(&t, "demo-0", "metadata/uid"), "late");
    ck_assert(has_resumed || op_has_tag(&t, VM_M, "hibernate"));
    int losses = op_count_events(&t, "GuestStateLost");
    op_test_end(&t);
    return losses;
}

static void late_pod_that_resumes_is_no_loss(void *arg CC_UNUSED) {
    ck_assert_int_eq(losses_after_a_late_create(true), 0);
}

static void late_pod_that_boots_is_a_loss(void *arg CC_UNUSED) {
    ck_assert_int_eq(losses_after_a_late_create(false), 1);
}

static void eviction_that_no_operator_saw_is_no_loss(void *arg) {
    struct op_test t;
    char *text cc_cleanup(cc_free_p) = NULL;
    (void)arg;
    begin_running(&t, true, SPEC(""));
    push_and_go(&t, "demo-1", VM_S1);
    op_restart_sets(&t);
    op_passes(&t, 3);
    ck_assert(op_is_flagged(&t, "demo-1", CC_KEY_RESTORE));
    ck_assert_str_eq(pod_text(&t, "demo-1", "spec/nodeName"), "");
    ck_assert_ptr_nonnull(strstr(affinity(&t, "demo-1", &text), "preferred"));
    ck_assert(!op_has_event(&t, "GuestStateLost"));
    ck_assert(op_has_tag(&t, VM_S1, "hibernate"));
    op_test_end(&t);
}

/* The node has saved the guest for a request, and cannot remove its VM. It may end the pod at any time from now on. */
static void saved_guest_is_stored_before_its_eviction_is_acknowledged(void *arg CC_UNUSED) {
    struct op_test t;

    begin_running(&t, true, SPEC(""));
    evict(&t, "demo-1");
    op_annotate(&t, "pods", "demo-1", CC_KEY_HIBERNATE, "true");
    op_annotate(&t, "pods", "demo-1", CC_KEY_LIFECYCLE_STATE, CC_STATE_FAILED);
    op_annotate(&t, "pods", "demo-1", CC_KEY_SNAPSHOT,
                "1.1 sha256:0000000000000000000000000000000000000000000000000000000000000001");
    op_annotate(&t, "pods", "demo-1", CC_KEY_VM_ID, NULL);
    op_passes(&t, 2);
    ck_assert(op_is_flagged(&t, "demo-1", CC_KEY_EVICTION_RECORDED));
    const json_t *guests = cc_json_path(fake_kube_get(t.api, "cocoonsets", "ns", "demo"), "status", "guests", NULL);

    ck_assert(cc_json_bool(json_array_get(guests, 1), "hibernated"));
    op_test_end(&t);
}

/* Should its host die now, a failover finds the copies of that VM by the id in the status. */
static void guest_that_resumed_just_before_its_eviction_is_listed(void *arg CC_UNUSED) {
    struct op_test t;

    begin_running(&t, true, SPEC(""));
    push_and_go(&t, "demo-1", VM_S1);
    op_passes(&t, 3);
    op_drop_pod(&t, "demo-1");
    op_put_agent(&t, 1, P_RUNS);
    op_annotate(&t, "pods", "demo-1", CC_KEY_RESTORE, "true");
    op_annotate(&t, "pods", "demo-1", CC_KEY_VM_ID, "resumed");
    evict(&t, "demo-1");
    op_passes(&t, 2);
    ck_assert_str_eq(op_set_text(&t, "status/guests/1/vmID"), "resumed");
    const json_t *guests = cc_json_path(fake_kube_get(t.api, "cocoonsets", "ns", "demo"), "status", "guests", NULL);

    ck_assert(!cc_json_bool(json_array_get(guests, 1), "hibernated"));
    ck_assert(op_is_flagged(&t, "demo-1", CC_KEY_EVICTION_RECORDED));
    op_test_end(&t);
}

static void loss_during_an_unseen_eviction_is_reported(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(""));
    json_t *manifest cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s,s:s}}", "annotations", CC_ANNOTATION_EVICTED_POD, pod_text(&t, "demo-1", "metadata/uid"),
                  CC_ANNOTATION_STATE_LOSS,
                  "{\"time\":\"2026-08-30T12:03:03Z\",\"cause\":\"VMStopped\",\"message\":\"it stopped\"}");
    char *text cc_cleanup(cc_free_p) = cc_json_dump(manifest);
    cc_memory_registry_put_tag(t.store, VM_S1, "hibernate", text);
    op_drop_pod(&t, "demo-1");
    op_restart_sets(&t);
    op_passes(&t, 3);
    ck_assert(op_is_flagged(&t, "demo-1", CC_KEY_RESTORE));
    ck_assert_int_eq(op_count_events(&t, "GuestStateLost"), 1);
    ck_assert(status_says(&t, "VMStopped"));
    op_test_end(&t);
}

/* As after a change of leader: another operator has recorded an eviction that this one's cache does not show. */
static void node_of_a_local_snapshot_outlives_a_stale_cache(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, false, SPEC(""));
    op_annotate_set(&t, CC_KEY_HIBERNATED_ON_NODE, "node-a");
    op_settle();
    fake_kube_hold_watches(t.api, true);
    evict(&t, "demo-0");
    op_passes(&t, 3);
    ck_assert_str_eq(op_set_annotation(&t, CC_KEY_HIBERNATED_ON_NODE), "node-a");
    fake_kube_hold_watches(t.api, false);
    op_test_end(&t);
}

static void status_that_another_leader_changed_is_written_again(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(""));
    op_edit_spec(&t, 2, SPEC(",'forcePull':true"));
    op_settle();
    fake_kube_hold_watches(t.api, true);
    json_t *set = op_copy(&t, "cocoonsets", "demo");
    json_object_del(cc_json_path(set, "status", NULL), "guests");
    json_object_del(cc_json_path(set, "status", NULL), "agents");
    op_put(&t, set);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_uint_eq(fake_kube_requests(t.api, "PATCH", "/cocoonsets/demo/status"), 2); /* one conflict */
    fake_kube_hold_watches(t.api, false);
    op_test_end(&t);
}

static void edit_right_after_a_migration_replaces_the_pod(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(""));
    op_edit_spec(&t, 2, EDITED);
    op_passes(&t, 3);
    op_set_state(&t, "demo-0", P_STATE_HIBERNATED, 2);
    op_put_tag(&t, VM_M, "hibernate", IMG);
    json_t *set = op_copy(&t, "cocoonsets", "demo");
    json_object_set_new(cc_json_path(set, "status", NULL), "phase", json_string("Migrating"));
    json_object_set_new(cc_json_path(set, "spec", NULL), "nodeName", json_string("node-a"));
    op_put(&t, set);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/demo-0"), 1);
    op_test_end(&t);
}

static void expect_return_to_the_node(const char *last_state, bool is_forced) {
    struct op_test t;
    char *text cc_cleanup(cc_free_p) = NULL;
    begin_running(&t, false, SPEC(""));
    evict(&t, "demo-0");
    op_passes(&t, 3);
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_EVICTION_RECORDED));
    op_annotate(&t, "pods", "demo-0", CC_KEY_LIFECYCLE_STATE, last_state);
    op_annotate(&t, "pods", "demo-0", CC_KEY_VM_ID, NULL);
    if (!is_forced) {
        op_passes(&t, 3);
        ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_EVICTION_RECORDED));
    }
    op_drop_pod(&t, "demo-0");
    if (!is_forced)
        op_restart_sets(&t);
    op_passes(&t, 3);
    ck_assert_ptr_nonnull(strstr(affinity(&t, "demo-0", &text), "required"));
    ck_assert_ptr_nonnull(strstr(text, "node-a"));
    ck_assert(!op_has_event(&t, "GuestStateLost"));
    op_test_end(&t);
}

/* status: of the reads of the Node; 0 = they succeed. */
static void expect_list_of_saved_pods(const char *node, int status, bool has_pod, bool returns) {
    struct op_test t;
    begin_running(&t, false, SPEC(""));
    const char *uid = cc_json_text(cc_json_member(fake_kube_get(t.api, "pods", "ns", "demo-0"), "metadata"), "uid");
    op_put(&t, json_pack("{s:s, s:s, s:{s:s, s:{s:s}}}", "apiVersion", "v1", "kind", "Node", "metadata", "name", node,
                         "annotations", CC_KEY_SAVED_PODS, uid));
    op_drop_pod(&t, "demo-0");
    op_restart_sets(&t);
    if (status != 0)
        fake_kube_fail(t.api,
                       &(struct fake_kube_fault){.method = "GET", .path = "/nodes/", .count = -1, .status = status});
    for (int i = 0; i < 3; i++)
        ck_assert_int_eq(op_pass(&t) == 0, has_pod);
    ck_assert_int_eq(op_has_pod(&t, "demo-0"), has_pod);
    ck_assert_pstr_eq(op_set_annotation(&t, CC_KEY_HIBERNATED_ON_NODE), returns ? "node-a" : NULL);
    ck_assert_int_eq(op_has_event(&t, "GuestStateLost"), has_pod && !returns);
    op_test_end(&t);
}

enum sighting { NOT_SEEN, SEEN_RUNNING, SEEN_SAVED };

/* The main starts and is evicted between two reconciles, and the removal of its VM fails. If an operator sees that pod
 * before its forced deletion, another one reconciles afterwards. */
static void expect_unlisted_guest_to_return(enum sighting seen, bool is_saved) {
    struct op_test t;
    op_test_begin(&t, false);
    op_put_set(&t, 1, SPEC(""), NULL);
    op_put_agent(&t, 0, 0);
    op_passes(&t, 2);
    op_set_state(&t, "demo-0", P_RUNS, 1);
    evict(&t, "demo-0");
    if (seen == SEEN_RUNNING)
        op_passes(&t, 2);
    op_annotate(&t, "pods", "demo-0", CC_KEY_LIFECYCLE_STATE, CC_STATE_FAILED);
    op_annotate(&t, "pods", "demo-0", CC_KEY_VM_ID, NULL);
    op_put(&t,
           json_pack("{s:s, s:s, s:{s:s, s:{s:s}}}", "apiVersion", "v1", "kind", "Node", "metadata", "name", "node-a",
                     "annotations", CC_KEY_SAVED_PODS, is_saved ? pod_text(&t, "demo-0", "metadata/uid") : "another"));
    if (seen == SEEN_SAVED)
        op_passes(&t, 2);
    op_drop_pod(&t, "demo-0");
    if (seen != NOT_SEEN)
        op_restart_sets(&t);
    op_passes(&t, 3);
    ck_assert(op_has_pod(&t, "demo-0"));
    ck_assert_pstr_eq(op_set_annotation(&t, CC_KEY_HIBERNATED_ON_NODE), is_saved ? "node-a" : NULL);
    ck_assert_int_eq(op_has_event(&t, "GuestStateLost"), seen == SEEN_RUNNING && !is_saved);
    op_test_end(&t);
}

static void expect_no_guest_of_a_pod_that_only_the_cache_has(void) {
    struct op_test t;
    op_test_begin(&t, false);
    op_put_set(&t, 1, SPEC(""), NULL);
    op_put_agent(&t, 0, 0);
    op_passes(&t, 2);
    op_set_state(&t, "demo-0", P_RUNS, 1);
    evict(&t, "demo-0");
    op_settle();
    fake_kube_hold_watches(t.api, true);
    op_drop_pod(&t, "demo-0");
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_ptr_null(cc_json_path(fake_kube_get(t.api, "cocoonsets", "ns", "demo"), "status", "guests", NULL));
    fake_kube_hold_watches(t.api, false);
    op_test_end(&t);
}

/* The main's pod comes and goes unseen. namespace: of the Node's entry; status: of the list of Nodes, 0 = it works. */
static void expect_starting_pod_to_be_searched(const char *namespace, int status, bool has_pod, bool returns) {
    struct op_test t;
    char entry[CC_SAVED_POD_BYTES_MAX];
    op_test_begin(&t, false);
    op_put_set(&t, 1, "{'agent':{'image':'r/i:1'}}", NULL);
    for (int i = 0; i < 3 && !op_has_pod(&t, "demo-0"); i++)
        ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_ptr_nonnull(strstr(op_set_annotation(&t, OP_KEY_STARTING_PODS), pod_text(&t, "demo-0", "metadata/uid")));
    snprintf(entry, sizeof entry, "%s/%s", pod_text(&t, "demo-0", "metadata/uid"), namespace);
    op_put(&t,
           json_pack("{s:s, s:s, s:{s:s, s:{s:s}, s:{s:s}}}", "apiVersion", "v1", "kind", "Node", "metadata", "name",
                     "node-b", "labels", "type", "virtual-kubelet", "annotations", CC_KEY_SAVED_PODS, entry));
    op_drop_pod(&t, "demo-0");
    op_restart_sets(&t);
    if (status != 0)
        fake_kube_fail(t.api,
                       &(struct fake_kube_fault){.method = "LIST", .path = "/nodes", .count = -1, .status = status});
    for (int i = 0; i < 3; i++)
        ck_assert_int_eq(op_pass(&t) == 0, has_pod);
    ck_assert_int_eq(op_has_pod(&t, "demo-0"), has_pod);
    ck_assert_pstr_eq(op_set_annotation(&t, CC_KEY_HIBERNATED_ON_NODE), returns ? "node-b" : NULL);
    ck_assert(!op_has_event(&t, "GuestStateLost"));
    ck_assert_int_eq(op_count_events(&t, "Warning StartRepeated"), has_pod && !returns);
    op_test_end(&t);
}

static void expect_seen_end_of_a_starting_pod_to_be_quiet(void) {
    struct op_test t;
    op_test_begin(&t, false);
    op_put_set(&t, 1, "{'agent':{'image':'r/i:1'}}", NULL);
    op_passes(&t, 3);
    ck_assert_ptr_nonnull(op_set_annotation(&t, OP_KEY_STARTING_PODS));
    op_drop_pod(&t, "demo-0");
    op_passes(&t, 2);
    ck_assert(op_has_pod(&t, "demo-0"));
    ck_assert(!op_has_event(&t, "StartRepeated"));
    op_test_end(&t);
}

static void expect_refused_starting_pods_to_be_reported(void) {
    struct op_test t;
    op_test_begin(&t, false);
    op_put_set(&t, 1, "{'agent':{'image':'r/i:1'}}", NULL);
    op_passes(&t, 3);
    op_annotate(&t, "cocoonsets", "demo", OP_KEY_STARTING_PODS, "{}");
    fake_kube_fail(t.api,
                   &(struct fake_kube_fault){.method = "PATCH", .path = "/cocoonsets/demo", .count = 1, .status = 422});
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(op_has_event(&t, "Warning StartNotRecorded"));
    op_test_end(&t);
}

/* A user may create a set with any value of the annotation. */
static void expect_starting_pods_to_end(const char *value) {
    struct op_test t;
    op_test_begin(&t, false);
    op_put_set(&t, 1, "{'agent':{'image':'r/i:1'}}", NULL);
    op_annotate(&t, "cocoonsets", "demo", OP_KEY_STARTING_PODS, value);
    op_passes(&t, 3);
    ck_assert(op_has_pod(&t, "demo-0"));
    ck_assert_ptr_null(op_set_annotation(&t, CC_KEY_HIBERNATED_ON_NODE));
    op_set_state(&t, "demo-0", P_RUNS, 1);
    for (int i = 0; i < 2; i++)
        ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_ptr_null(op_set_annotation(&t, OP_KEY_STARTING_PODS));
    op_test_end(&t);
}

static void expect_node_to_be_recorded_while_the_pod_is_kept(void) {
    struct op_test t;
    begin_running(&t, false, SPEC(""));
    t.controller->takeover_ends = cc_mono_add_ms(cc_now_mono(), CC_LATE_WRITE_MS);
    op_annotate(&t, "pods", "demo-0", OP_KEY_MAY_BE_REPEATED, "true");
    evict(&t, "demo-0");
    op_annotate(&t, "pods", "demo-0", CC_KEY_LIFECYCLE_STATE, CC_STATE_HIBERNATED);
    op_annotate(&t, "pods", "demo-0", CC_KEY_VM_ID, NULL);
    op_passes(&t, 3);
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_EVICTION_RECORDED));
    ck_assert_pstr_eq(op_set_annotation(&t, CC_KEY_HIBERNATED_ON_NODE), "node-a");
    size_t writes = fake_kube_requests(t.api, "PATCH", "/cocoonsets/");
    op_passes(&t, 2);
    ck_assert_uint_eq(fake_kube_requests(t.api, "PATCH", "/cocoonsets/"), writes);
    op_test_end(&t);
}

/* The previous leader has recorded the sub-agent, and the cache shows the set from before that. */
static void expect_record_not_to_be_overwritten(void) {
    struct op_test t;
    const char *record = "{\"generation\":0,\"vms\":[\"" VM_S1 "\"],\"restore\":[\"" VM_S1 "\"]}";
    begin_running(&t, false, SPEC(""));
    op_put(&t, json_pack("{s:s, s:s, s:{s:s, s:{s:s}}}", "apiVersion", "v1", "kind", "Node", "metadata", "name",
                         "node-a", "annotations", CC_KEY_SAVED_PODS, pod_text(&t, "demo-0", "metadata/uid")));
    op_drop_pod(&t, "demo-0");
    op_settle();
    fake_kube_hold_watches(t.api, true);
    op_annotate(&t, "cocoonsets", "demo", CC_KEY_HIBERNATE_RECLAIM, record);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_ptr_nonnull(strstr(op_set_annotation(&t, CC_KEY_HIBERNATE_RECLAIM), VM_S1));
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_pstr_eq(op_set_annotation(&t, CC_KEY_HIBERNATED_ON_NODE), "node-a");
    fake_kube_hold_watches(t.api, false);
    op_test_end(&t);
}

static void evict_and_save(void *ctx, const char *method CC_UNUSED, const char *path) {
    struct op_test *t = ctx;
    if (!strstr(path, "/demo/status"))
        return;
    fake_kube_on_request(t->api, NULL, NULL);
    evict(t, "demo-1");
    op_annotate(t, "pods", "demo-1", CC_KEY_LIFECYCLE_STATE, CC_STATE_HIBERNATED);
    op_annotate(t, "pods", "demo-1", CC_KEY_VM_ID, NULL);
    ck_assert_int_eq(cc_sleep_ms(100, NULL), 0);
}

/* The main's loss makes the reconcile write the status between its two reads of the cache. */
static void expect_eviction_amid_a_reconcile_to_be_stored(void) {
    struct op_test t;
    begin_running(&t, false, SPEC(""));
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS,
                "{\"time\":\"2026-08-30T12:03:03Z\",\"cause\":\"VMStopped\",\"message\":\"it stopped\"}");
    fake_kube_on_request(t.api, evict_and_save, &t);
    for (int i = 0; i < 3 && !op_is_flagged(&t, "demo-1", CC_KEY_EVICTION_RECORDED); i++)
        ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(op_is_flagged(&t, "demo-1", CC_KEY_EVICTION_RECORDED));
    const json_t *guests = cc_json_path(fake_kube_get(t.api, "cocoonsets", "ns", "demo"), "status", "guests", NULL);
    ck_assert(cc_json_bool(json_array_get(guests, 1), "hibernated"));
    op_test_end(&t);
}

static void eviction_without_a_registry_returns_to_the_node(void *arg) {
    (void)arg;
    for (int is_forced = 0; is_forced < 2; is_forced++) {
        expect_return_to_the_node(CC_STATE_HIBERNATED, is_forced);
        expect_return_to_the_node(CC_STATE_HIBERNATING, is_forced);
        expect_return_to_the_node(CC_STATE_FAILED, is_forced);
    }
    expect_node_to_be_recorded_while_the_pod_is_kept();
    expect_eviction_amid_a_reconcile_to_be_stored();
    expect_record_not_to_be_overwritten();
    expect_list_of_saved_pods("node-a", 0, true, true);
    expect_list_of_saved_pods("node-b", 0, true, false);
    expect_list_of_saved_pods("node-a", 403, false, false);
    expect_list_of_saved_pods("node-a", 500, false, false);
    expect_no_guest_of_a_pod_that_only_the_cache_has();
    expect_starting_pod_to_be_searched("ns", 0, true, true);
    expect_starting_pod_to_be_searched("ns2", 0, true, false);
    expect_starting_pod_to_be_searched("ns", 403, false, false);
    expect_starting_pod_to_be_searched("ns", 500, false, false);
    expect_seen_end_of_a_starting_pod_to_be_quiet();
    expect_refused_starting_pods_to_be_reported();
    expect_starting_pods_to_end(NULL);
    expect_starting_pods_to_end("{");
    expect_starting_pods_to_end("[1]");
    expect_starting_pods_to_end("{\"demo-0\":{\"uid\":1},\"other\":{\"uid\":\"u\"}}");
    expect_starting_pods_to_end("{\"demo-0\":{\"uid\":\"u\",\"node\":\"../secrets?x\"}}");
    for (enum sighting seen = NOT_SEEN; seen <= SEEN_SAVED; seen++) {
        expect_unlisted_guest_to_return(seen, true);
        expect_unlisted_guest_to_return(seen, false);
    }
}

static void expect_deletion_to_outlast(struct fake_kube_fault fault, int code) {
    struct op_test t;
    op_test_begin(&t, false);
    t.controller->options.late_write_ms = CC_LATE_WRITE_MS;
    op_put_set(&t, 1, SPEC(""), NULL);
    fault.method = "POST";
    fault.path = "/pods";
    fault.count = 1;
    fake_kube_fail(t.api, &fault);
    ck_assert_int_eq(op_pass(&t), code);
    ck_assert_int_eq(fake_kube_request(t.api, "DELETE",
                                       "/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/cocoonsets/demo", NULL, NULL,
                                       NULL),
                     200);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_uint_eq(fake_kube_count(t.api, "cocoonsets"), 1);
    ck_assert_int_eq(cc_sleep_ms(CC_LATE_WRITE_MS, NULL), 0);
    op_passes(&t, 3);
    ck_assert_uint_eq(fake_kube_count(t.api, "cocoonsets"), 0);
    op_test_end(&t);
}

static void deletion_without_a_registry_outlasts_a_late_create(void *arg) {
    (void)arg;
    expect_deletion_to_outlast((struct fake_kube_fault){.status = 504, .reason = "Timeout"}, CC_OUTCOME_UNKNOWN);
    expect_deletion_to_outlast((struct fake_kube_fault){.status = 502, .reason = ""}, CC_UNAVAILABLE);
    expect_deletion_to_outlast((struct fake_kube_fault){.kind = FAKE_KUBE_LOST_BEFORE}, CC_OUTCOME_UNKNOWN);
}

static void create_is_not_repeated_without_a_registry(void *arg) {
    struct op_test t;
    (void)arg;
    op_test_begin(&t, false);
    op_put_set(&t, 1, SPEC(""), NULL);
    op_settle();
    fake_kube_hold_watches(t.api, true);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_uint_eq(fake_kube_requests(t.api, "POST", "/pods"), 1);
    op_test_end(&t);
}

static void evicted_pod_outlasts_a_create_that_has_timed_out(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, false, SPEC(""));
    cc_json_set_int(t.controller->late_creates, VM_M, cc_mono_add_ms(cc_now_mono(), CC_LATE_WRITE_MS).ns);
    op_set_state(&t, "demo-0", P_STATE_HIBERNATED, 1);
    evict(&t, "demo-0");
    op_passes(&t, 3);
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_EVICTION_RECORDED));
    ck_assert_int_eq(cc_sleep_ms(CC_LATE_WRITE_MS, NULL), 0);
    op_passes(&t, 3);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_EVICTION_RECORDED));
    op_test_end(&t);
}

static void eviction_of_an_unseen_replacement_does_not_hide_the_loss(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, false, SPEC(""));
    op_drop_pod(&t, "demo-1");
    op_put_agent(&t, 1, P_SLEEPS);
    evict(&t, "demo-1");
    op_passes(&t, 3);
    ck_assert(op_is_flagged(&t, "demo-1", CC_KEY_EVICTION_RECORDED));
    ck_assert_str_eq(op_set_text(&t, "status/stateLosses/0/cause"), "PodReplaced");
    ck_assert_int_eq(op_count_events(&t, "Warning GuestStateLost"), 1);
    op_test_end(&t);
}

static void discard_reaches_a_pod_that_is_being_evicted(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(",'os':'macos'"));
    ck_assert_str_eq(pod_text(&t, "demo-1", "metadata/labels/cocoonset.cocoonstack.io~1refuses-eviction"), "true");
    evict(&t, "demo-0");
    op_passes(&t, 3);
    ck_assert(status_says(&t, "cannot be hibernated"));
    op_edit_spec(&t, 2, "{'disruptionPolicy':'discard','agent':{'image':'" IMG "','replicas':1,'os':'macos'}}");
    op_passes(&t, 3);
    ck_assert_str_eq(op_annotation(&t, "pods", "demo-0", CC_KEY_DISRUPTION_POLICY), "discard");
    ck_assert_str_eq(pod_text(&t, "demo-1", "metadata/labels/cocoonset.cocoonstack.io~1refuses-eviction"), "");
    op_edit_spec(&t, 3, SPEC(",'os':'macos'"));
    op_passes(&t, 3);
    ck_assert_str_eq(op_annotation(&t, "pods", "demo-0", CC_KEY_DISRUPTION_POLICY), "hibernate");
    op_test_end(&t);
}

static void harmless_edits_are_patched_in_place(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(",'storage':'20Gi'"));
    op_edit_spec(&t, 2,
                 "{'snapshotPolicy':'never','podMetadata':{'labels':{'team':'a'},'annotations':{'" CC_KEY_VM_NAME
                 "':'other'}},'agent':{'image':'" IMG "','replicas':1,'storage':'21474836480','probePort':22}}");
    op_passes(&t, 3);
    ck_assert_str_eq(op_annotation(&t, "pods", "demo-1", CC_KEY_SNAPSHOT_POLICY), "never");
    ck_assert_str_eq(op_annotation(&t, "pods", "demo-1", CC_KEY_PROBE_PORT), "22");
    ck_assert_str_eq(op_annotation(&t, "pods", "demo-1", CC_KEY_VM_NAME), VM_S1);
    ck_assert_str_eq(pod_text(&t, "demo-1", "metadata/labels/team"), "a");
    op_edit_spec(&t, 3, SPEC(",'storage':'20Gi'"));
    op_passes(&t, 3);
    ck_assert_str_eq(pod_text(&t, "demo-1", "metadata/labels/team"), "");
    ck_assert_ptr_null(op_annotation(&t, "pods", "demo-1", CC_KEY_PROBE_PORT));
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 0);
    op_test_end(&t);
}

static void refused_pod_metadata_stops_nothing(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(""));
    op_edit_spec(&t, 2, "{'podMetadata':{'labels':{'team':'a'}},'agent':{'image':'" IMG "','replicas':2}}");
    fake_kube_fail(t.api, &(struct fake_kube_fault){
                              .kind = FAKE_KUBE_STATUS, .method = "PATCH", .path = "/pods/", .skip = 1, .status = 403});
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(op_has_event(&t, "Warning PodMetadataRefused"));
    ck_assert_str_eq(pod_text(&t, "demo-2", "metadata/labels/team"), "a");
    op_test_end(&t);
}

static void admission_is_no_drift_and_an_older_pod_gets_the_record(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(",'resources':{'requests':{'cpu':'2'}}"));
    op_annotate(&t, "pods", "demo-0", CC_KEY_BUILT_FROM, NULL);
    op_passes(&t, 3);
    json_t *pod = op_copy(&t, "pods", "demo-0");
    cc_json_set_text(api_at(pod, "spec", "containers", "0", "resources", "requests", NULL), "cpu", "250m");
    op_put(&t, pod);
    op_passes(&t, 3);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 0);
    op_edit_spec(&t, 2, SPEC(",'resources':{'requests':{'cpu':'3'}}"));
    op_passes(&t, 3);
    ck_assert(status_says(&t, "pod demo-0 keeps its old size"));
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 0);
    op_test_end(&t);
}

/* The operator restarts between every two steps. */
static void pod_goes_only_after_its_snapshot_is_durable(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(""));
    op_edit_spec(&t, 2, EDITED);
    for (int step = 0; step < 3; step++) {
        op_passes(&t, 3);
        ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
        ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 0);
        ck_assert(status_says(&t, "serviceAccountName was edited"));
        if (step == 1)
            op_set_state(&t, "demo-0", P_STATE_HIBERNATED, 2);
        op_restart_sets(&t);
    }
    op_put_tag(&t, VM_M, "hibernate", IMG);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", "/pods/demo-0"), 1);
    op_drop_pod(&t, "demo-0");
    op_restart_sets(&t);
    op_passes(&t, 3);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_RESTORE));
    ck_assert_str_eq(pod_text(&t, "demo-0", "spec/serviceAccountName"), "agent");
    ck_assert(!op_has_event(&t, "GuestStateLost"));
    op_test_end(&t);
}

static void reverted_edit_resumes_in_place(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(""));
    op_edit_spec(&t, 2, EDITED);
    op_passes(&t, 3);
    op_edit_spec(&t, 3, SPEC(""));
    op_passes(&t, 3);
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 0);
    op_test_end(&t);
}

static void vm_that_vanishes_during_an_edit_is_not_waited_for(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(""));
    op_edit_spec(&t, 2, EDITED);
    op_passes(&t, 3);
    op_annotate(&t, "pods", "demo-0", CC_KEY_LIFECYCLE_STATE, CC_STATE_FAILED);
    op_passes(&t, 3);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS,
                "{\"time\":\"2099-01-01T00:00:00Z\",\"cause\":\"VMGone\",\"message\":\"vm id-1 vanished\"}");
    op_passes(&t, 3);
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    op_set_state(&t, "demo-0", P_RUNS, 2);
    op_annotate(&t, "pods", "demo-0", CC_KEY_VM_ID, "id-2");
    op_passes(&t, 3);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 0);
    op_test_end(&t);
}

static void vanished_vm_is_known_by_its_id_and_not_the_clock(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(""));
    op_edit_spec(&t, 2, EDITED);
    op_passes(&t, 3);
    json_t *pod = op_copy(&t, "pods", "demo-0");
    cc_json_set_text(json_object_get(pod, "status"), "startTime", "2026-01-01T00:00:00Z");
    op_put(&t, pod);
    op_annotate(&t, "pods", "demo-0", CC_KEY_LIFECYCLE_STATE, CC_STATE_FAILED);
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS,
                "{\"time\":\"2099-01-01T00:00:00Z\",\"cause\":\"VMGone\",\"message\":\"gone\",\"vmID\":\"id-0\"}");
    op_passes(&t, 3);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS,
                "{\"time\":\"2001-01-01T00:00:00Z\",\"cause\":\"VMGone\",\"message\":\"gone\",\"vmID\":\"id-1\"}");
    op_passes(&t, 3);
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    op_test_end(&t);
}

static void move_does_not_wait_for_the_request_of_an_idle_suspend(void *arg) {
    (void)arg;
    for (int has_failed = 0; has_failed < 2; has_failed++) {
        struct op_test t;
        op_test_begin(&t, true);
        op_put_set(&t, 1, "{'agent':{'image':'" IMG "'}}", "{'phase':'Migrating'}");
        op_put_agent(&t, 0, P_LIVE | P_HIBERNATE | (has_failed ? P_STATE_FAILED : P_STATE_READY));
        op_put_tag(&t, VM_M, "hibernate", IMG);
        op_annotate(&t, "pods", "demo-0", CC_KEY_HIBERNATE_IF_IDLE, "true");
        op_edit_spec(&t, 2, "{'nodeName':'node-b','agent':{'image':'" IMG "'}}");
        op_passes(&t, 3);
        ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE_IF_IDLE));
        ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 0);
        op_test_end(&t);
    }
}

static void failed_resume_is_not_rebuilt_for_the_loss_of_an_earlier_vm(void *arg) {
    (void)arg;
    for (int lost = 0; lost < 2; lost++) {
        struct op_test t;
        char *loss cc_cleanup(cc_free_p) = cc_xasprintf(
            "{\"time\":\"2099-01-01T00:00:00Z\",\"cause\":\"VMGone\",\"message\":\"gone\",\"vmID\":\"id-%d\"}", lost);
        begin_running(&t, false, SPEC(""));
        op_annotate(&t, "pods", "demo-1", CC_KEY_STATE_LOSS, loss);
        op_set_state(&t, "demo-1", P_STATE_FAILED, 1);
        ck_assert_int_eq(op_pass(&t), 0);
        ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), lost == 1);
        op_test_end(&t);
    }
}

static void pod_of_a_vanished_vm_stays_while_another_may_run(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(""));
    op_set_state(&t, "demo-1", P_LIVE | P_STATE_FAILED, 1);
    op_annotate(&t, "pods", "demo-1", CC_KEY_STATE_LOSS,
                "{\"time\":\"2099-01-01T00:00:00Z\",\"cause\":\"VMGone\",\"message\":\"gone\",\"vmID\":\"id-1\"}");
    op_annotate(&t, "pods", "demo-1", CC_KEY_LIFECYCLE_MESSAGE, CC_MESSAGE_VM_UNKNOWN);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 0);
    op_annotate(&t, "pods", "demo-1", CC_KEY_LIFECYCLE_MESSAGE, "no space");
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 1);
    op_test_end(&t);
}

static void guest_that_cannot_move_keeps_its_pod(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, false, SPEC(""));
    op_edit_spec(&t, 2, "{'nodePool':'gpu','agent':{'image':'" IMG "','replicas':1}}");
    op_passes(&t, 3);
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 0);
    ck_assert(status_says(&t, "pod demo-0 keeps its old nodePool"));
    op_test_end(&t);
}

static void loss_in_a_suspended_set_does_not_wait_for_the_next_pod(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(""));
    op_drop_pod(&t, "demo-1");
    op_edit_spec(&t, 2, "{'suspend':true,'agent':{'image':'" IMG "','replicas':1}}");
    op_restart_sets(&t);
    op_passes(&t, 3);
    ck_assert_int_eq(op_count_events(&t, "GuestStateLost"), 1);
    ck_assert(status_says(&t, "PodReplaced"));
    op_test_end(&t);
}

static void bind_at_the_history_write(void *ctx, const char *method, const char *path) {
    struct op_test *t = ctx;
    if (cc_text_equal(method, "PATCH") && cc_text_ends_with(path, "/cocoonsets/demo"))
        op_put_built_pod(t, op_copy(t, "pods", "demo-0"), "node-a", P_RUNS, 2);
}

static void pod_that_is_bound_while_it_is_replaced_stays(void *arg) {
    struct op_test t;
    (void)arg;
    op_test_begin(&t, true);
    op_put_set(&t, 1, SPEC(""), NULL);
    op_passes(&t, 3);
    op_edit_spec(&t, 2, "{'nodeName':'node-b','agent':{'image':'" IMG "'}}");
    fake_kube_on_request(t.api, bind_at_the_history_write, &t);
    ck_assert_int_eq(op_pass(&t), CC_CONFLICT);
    ck_assert_str_eq(pod_text(&t, "demo-0", "spec/nodeName"), "node-a");
    ck_assert_str_eq(pod_text(&t, "demo-0", "metadata/deletionTimestamp"), "");
    op_test_end(&t);
}

/* The sub-agent came, was evicted and left between two reconciles, and then its slot left the spec. */
static void tag_of_an_unlisted_evicted_guest_goes_with_the_set(void *arg) {
    struct op_test t;
    (void)arg;
    op_test_begin(&t, true);
    op_put_set(&t, 1, SPEC(""), NULL);
    op_put_agent(&t, 0, P_LIVE);
    op_passes(&t, 3);
    op_put_agent(&t, 1, P_STATE_HIBERNATED);
    evict(&t, "demo-1");
    push_and_go(&t, "demo-1", VM_S1);
    op_passes(&t, 3);
    op_edit_spec(&t, 2, "{'snapshotPolicy':'never','agent':{'image':'" IMG "'}}");
    op_passes(&t, 3);
    ck_assert(op_has_tag(&t, VM_S1, "hibernate"));
    const char *path = "/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/cocoonsets/demo";
    ck_assert_int_eq(fake_kube_request(t.api, "DELETE", path, NULL, NULL, NULL), 200);
    op_drop_pod(&t, "demo-0");
    op_passes(&t, 3);
    ck_assert(!op_has_tag(&t, VM_S1, "hibernate"));
    op_test_end(&t);
}

/* The cache may show the claimed pod before it shows that the set has left its pool. */
static void stale_set_leaves_a_claimed_pod_its_list(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t, true, SPEC(""));
    json_t *pod = op_copy(&t, "pods", "demo-0");
    json_t *annotations = cc_json_path(pod, "metadata", "annotations", NULL);
    cc_json_set_text(annotations, CC_KEY_CLAIM_RECORD, "{\"uid\":\"u\"}");
    cc_json_set_text(annotations, CC_KEY_EGRESS, "{}");
    op_put(&t, pod);
    for (int is_stale = 1; is_stale >= 0; is_stale--) {
        json_t *set = op_copy(&t, "cocoonsets", "demo");
        cc_json_set_new(cc_json_member(set, "metadata"), "ownerReferences",
                        json_pack("[{s:s, s:s, s:s, s:b}]", "kind", is_stale ? "CocoonPool" : "CocoonClaim", "name",
                                  "owner", "uid", "u", "controller", true));
        op_put(&t, set);
        op_passes(&t, 2);
        annotations = cc_json_path(fake_kube_get(t.api, "pods", "ns", "demo-0"), "metadata", "annotations", NULL);
        ck_assert_str_eq(cc_text_or(cc_json_text(annotations, CC_KEY_EGRESS), ""), is_stale ? "{}" : "");
    }
    op_test_end(&t);
}

static void (*const CASES[])(void *) = {
    eviction_is_recorded_before_it_is_acknowledged,
    eviction_that_no_operator_saw_is_no_loss,
    late_pod_that_resumes_is_no_loss,
    late_pod_that_boots_is_a_loss,
    saved_guest_is_stored_before_its_eviction_is_acknowledged,
    guest_that_resumed_just_before_its_eviction_is_listed,
    loss_during_an_unseen_eviction_is_reported,
    node_of_a_local_snapshot_outlives_a_stale_cache,
    status_that_another_leader_changed_is_written_again,
    edit_right_after_a_migration_replaces_the_pod,
    eviction_without_a_registry_returns_to_the_node,
    deletion_without_a_registry_outlasts_a_late_create,
    create_is_not_repeated_without_a_registry,
    evicted_pod_outlasts_a_create_that_has_timed_out,
    eviction_of_an_unseen_replacement_does_not_hide_the_loss,
    discard_reaches_a_pod_that_is_being_evicted,
    harmless_edits_are_patched_in_place,
    refused_pod_metadata_stops_nothing,
    stale_set_leaves_a_claimed_pod_its_list,
    admission_is_no_drift_and_an_older_pod_gets_the_record,
    pod_goes_only_after_its_snapshot_is_durable,
    reverted_edit_resumes_in_place,
    vm_that_vanishes_during_an_edit_is_not_waited_for,
    vanished_vm_is_known_by_its_id_and_not_the_clock,
    move_does_not_wait_for_the_request_of_an_idle_suspend,
    failed_resume_is_not_rebuilt_for_the_loss_of_an_earlier_vm,
    pod_of_a_vanished_vm_stays_while_another_may_run,
    guest_that_cannot_move_keeps_its_pod,
    loss_in_a_suspended_set_does_not_wait_for_the_next_pod,
    pod_that_is_bound_while_it_is_replaced_stays,
    tag_of_an_unlisted_evicted_guest_goes_with_the_set,
};

START_TEST(disruption__keeps_the_guest) {
    cc_test_run_virtual(CASES[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator disruption", disruption__keeps_the_guest, CASES)

/* Which snapshot a guest resumes from, by the set's record and the registry: docs/internals/snapshot-record.md. */
#include "guest/source.h"
#include "meta/snapshot_owner.h"
#include "oci/snapshot.h"
#include "op_harness.h"
#include "cocoonset/pass/pass.h"

#define AGENT "'agent':{'image':'" IMG "'}"
#define RECLAIM "{\"generation\":0,\"vms\":[\"" VM_M "\"],\"suspended\":[\"" VM_M "\"]}"

static void begin(struct op_test *t, const char *spec, const char *status) {
    op_test_begin(t, true);
    t->controller->options.cluster_id = "here";
    op_put_set(t, 1, spec, status);
}

static void start_again(struct op_test *t) {
    op_start_operator(t);
    t->controller->options.cluster_id = "here";
}

static const char *tagged(const struct op_test *t) {
    return cc_memory_registry_tag(t->store, VM_M, "hibernate");
}

static const char *loss(const struct op_test *t) {
    const json_t *losses =
        cc_json_path(fake_kube_get(t->api, "cocoonsets", "ns", "demo"), "status", "stateLosses", NULL);
    return cc_json_text(json_array_get(losses, 0), "cause");
}

static struct cc_memory_id push(struct op_test *t, const char *tag, const char *epoch, const char *set) {
    struct cc_memory_id id = cc_memory_id_parse(epoch);
    char *manifest cc_cleanup(cc_free_p) = cc_xasprintf("{\"annotations\":{\"%s\":\"%s\",\"%s\":\"%s\"}}",
                                                        CC_ANNOTATION_EPOCH, epoch, CC_ANNOTATION_OWNER_SET, set);
    cc_memory_registry_put_tag(t->store, VM_M, tag, manifest);
    cc_digest_of(manifest, strlen(manifest), id.digest);
    return id;
}

static void record(struct op_test *t, const char *uid, struct cc_memory_id id) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    op_annotate_set(t, CC_KEY_HIBERNATE_RECLAIM, RECLAIM);
    op_annotate_set(
        t, CC_KEY_SNAPSHOTS,
        cc_arena_printf(&arena, "{\"uid\":\"%s\",\"guests\":{\"0\":\"%s\"}}", uid, cc_memory_id_encode(&id, &arena)));
}

static void the_tag_wins_unless_it_is_older(void *arg) {
    static const struct {
        const char *owner, *tag_epoch, *pod_number;
        bool is_repaired;
    } rows[] = {{"demo", "7.1", "8", true},   {"demo", "6.9", "8", true}, {"demo", "7.10", "8", false},
                {"demo", "9.1", "10", false}, {"demo", "", "8", false},   {"other", "7.1", "8", false}};
    (void)arg;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct op_test t;
        begin(&t, "{" AGENT "}", "{'phase':'Suspended'}");
        struct cc_memory_id recorded = push(&t, "hibernate", "7.2", rows[i].owner);
        struct cc_memory_id written = push(&t, "hibernate", rows[i].tag_epoch, "demo");
        record(&t, SET_UID, recorded);
        op_edit_spec(&t, 5, "{" AGENT "}");
        ck_assert_msg(op_pass(&t) == 0, "%s", t.err.msg);
        ck_assert_pstr_eq(tagged(&t), rows[i].is_repaired ? recorded.digest : written.digest);
        ck_assert_pstr_eq(op_annotation(&t, "pods", "demo-0", CC_KEY_EPOCH), rows[i].pod_number);
        ck_assert_pstr_eq(op_annotation(&t, "pods", "demo-0", "vm.cocoonstack.io/created-for-generation"), "5");
        op_test_end(&t);
    }
}

static void a_copy_has_no_epoch(void *arg) {
    static const char *const marks[] = {CC_ANNOTATION_COPIED_FROM, CC_ANNOTATION_KEPT_AS};
    (void)arg;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(marks); i++) {
        struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
        struct cc_strmap annotations = {0};
        cc_strmap_set(&annotations, &arena, CC_ANNOTATION_EPOCH, "3.1");
        ck_assert_int_eq(cc_epoch_of_manifest(&annotations).pod, 3);
        cc_strmap_set(&annotations, &arena, marks[i], "x");
        ck_assert_int_eq(cc_epoch_of_manifest(&annotations).pod, 0);
    }
}

static void without_a_tag_only_a_restored_set_uses_latest(void *arg) {
    static const struct {
        const char *uid, *latest_epoch, *latest_owner, *loss;
        bool resumes;
    } rows[] = {{"old", "7.2", "demo", NULL, true},
                {"old", "", "demo", "OlderSnapshot", true},
                {NULL, "", "demo", "OlderSnapshot", true},
                {"old", "7.2", "other", "SnapshotGone", false},
                {SET_UID, "7.2", "demo", "SnapshotGone", false}};
    (void)arg;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct op_test t;
        begin(&t, "{" AGENT "}", cc_text_equal(rows[i].uid, SET_UID) ? "{'phase':'Suspended'}" : NULL);
        record(&t, cc_text_or(rows[i].uid, ""), push(&t, "latest", "7.2", "demo"));
        if (!rows[i].uid)
            op_annotate_set(&t, CC_KEY_SNAPSHOTS, NULL);
        struct cc_memory_id latest = push(&t, "latest", rows[i].latest_epoch, rows[i].latest_owner);
        /* The status that this failure writes must not hide where the set came from. */
        op_registry_down(&t);
        ck_assert_int_ne(op_pass(&t), 0);
        op_stop_operator(&t);
        cc_memory_registry_heal(t.store);
        start_again(&t);
        op_passes(&t, 4);
        ck_assert(op_has_pod(&t, "demo-0"));
        ck_assert_int_eq(op_is_flagged(&t, "demo-0", CC_KEY_RESTORE), rows[i].resumes);
        ck_assert_pstr_eq(tagged(&t), rows[i].resumes ? latest.digest : NULL);
        ck_assert_pstr_eq(loss(&t), rows[i].loss);
        op_test_end(&t);
    }
}

static void a_latest_that_cannot_be_tagged_is_reported_once(void *arg) {
    struct op_test t;
    (void)arg;
    begin(&t, "{" AGENT "}", NULL);
    record(&t, "old", push(&t, "latest", "7.2", "demo"));
    push(&t, "latest", "", "demo");
    cc_memory_registry_fail(t.store, CC_REGISTRY_PUT_MANIFEST, 1, -1, CC_DENIED, 403, NULL, false);
    for (int i = 0; i < 3; i++)
        ck_assert_int_ne(op_pass(&t), 0);
    cc_memory_registry_heal(t.store);
    op_passes(&t, 4);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_RESTORE));
    ck_assert_int_eq(op_count_events(&t, "GuestStateLost"), 1);
    op_test_end(&t);
}

static void a_backup_does_not_displace_the_guest_of_a_later_set(void *arg) {
    struct op_test t;
    (void)arg;
    begin(&t, "{" AGENT "}", NULL);
    record(&t, "old", push(&t, "latest", "7.2", "demo"));
    struct cc_memory_id later = push(&t, "hibernate", "1.1", "demo");
    op_passes(&t, 4);
    ck_assert_pstr_eq(tagged(&t), later.digest);
    ck_assert(strstr(op_annotation(&t, "pods", "demo-0", CC_KEY_RESUME_FROM), later.digest));
    ck_assert_pstr_eq(loss(&t), "OlderSnapshot");
    op_test_end(&t);
}

static void a_record_cannot_outrank_the_live_pod(void *arg) {
    struct op_test t;
    (void)arg;
    begin(&t, "{'suspend':true," AGENT "}", "{'phase':'Suspending'}");
    op_put_agent(&t, 0, P_SLEEPS);
    op_annotate(&t, "pods", "demo-0", CC_KEY_EPOCH, "1");
    op_annotate(&t, "pods", "demo-0", CC_KEY_SNAPSHOT, "1.1");
    record(&t, SET_UID, push(&t, "latest", "7.2", "demo"));
    struct cc_memory_id saved = push(&t, "hibernate", "1.1", "demo");
    op_passes(&t, 3);
    ck_assert_pstr_eq(tagged(&t), saved.digest);
    ck_assert(strstr(op_set_annotation(&t, CC_KEY_SNAPSHOTS), saved.digest));
    op_test_end(&t);
}

static void a_resume_whose_pod_goes_unseen_is_reported(void *arg) {
    (void)arg;
    for (int is_seen = 0; is_seen < 2; is_seen++) {
        struct op_test t;
        begin(&t, "{'suspend':true," AGENT "}", "{'phase':'Suspending'}");
        op_put_agent(&t, 0, P_SLEEPS);
        push(&t, "hibernate", "", "demo");
        op_passes(&t, 3);
        ck_assert_str_eq(op_phase(&t), "Suspended");
        op_edit_spec(&t, 2, "{" AGENT "}");
        ck_assert_int_eq(op_pass(&t), 0);
        if (!is_seen)
            op_stop_operator(&t);
        op_drop_pod(&t, "demo-0");
        if (!is_seen)
            start_again(&t);
        op_passes(&t, 4);
        ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_RESTORE));
        ck_assert_pstr_eq(loss(&t), is_seen ? NULL : "OlderSnapshot");
        op_test_end(&t);
    }
}

CC_YIELDS static void drop_pod_during_write(void *ctx, const char *method, const char *path) {
    struct op_test *t = ctx;
    if (!cc_text_equal(method, "PATCH") || !strstr(path, "/cocoonsets/") || !op_has_pod(t, "demo-0"))
        return;
    op_drop_pod(t, "demo-0");
    ck_assert_int_eq(cc_sleep_ms(100, NULL), 0);
}

static void a_pod_that_goes_while_the_record_is_written_is_no_loss(void *arg) {
    struct op_test t;
    (void)arg;
    begin(&t, "{'suspend':true," AGENT "}", "{'phase':'Suspending'}");
    op_put_agent(&t, 0, P_SLEEPS);
    push(&t, "hibernate", "", "demo");
    op_passes(&t, 3);
    op_edit_spec(&t, 2, "{" AGENT "}");
    fake_kube_on_request(t.api, drop_pod_during_write, &t);
    cc_ignore(op_pass(&t), "it may fail on the pod that has gone");
    fake_kube_heal(t.api);
    op_passes(&t, 4);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_RESTORE));
    ck_assert_pstr_eq(loss(&t), NULL);
    op_test_end(&t);
}

static void full_annotations_stop_no_guest(void *arg) {
    const size_t bytes = (size_t)256 * 1024 - 300;
    char *filler cc_cleanup(cc_free_p) = cc_xcalloc(bytes + 1, 1);
    struct op_test t;
    (void)arg;
    begin(&t, "{'suspend':true," AGENT "}", "{'phase':'Running'}");
    op_put_agent(&t, 0, P_RUNS);
    op_annotate_set(&t, "filler", memset(filler, 'x', bytes));
    ck_assert_int_eq(op_pass(&t), CC_LIMIT);
    char *status cc_cleanup(cc_free_p) =
        cc_json_dump(cc_json_member(fake_kube_get(t.api, "cocoonsets", "ns", "demo"), "status"));
    ck_assert(strstr(status, "no guest is stopped"));
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    op_test_end(&t);
}

static void a_restored_set_names_its_vms_before_it_reads_the_registry(void *arg CC_UNUSED) {
    struct op_test t;
    begin(&t, "{" AGENT ",'toolboxes':[{'name':'tb','image':'" IMG "'}]}", NULL);
    record(&t, "old", push(&t, "hibernate", "7.2", "demo"));
    op_registry_down(&t);
    ck_assert_int_ne(op_pass(&t), 0);
    ck_assert(cc_text_contains(op_set_annotation(&t, CC_KEY_DELETE_VM_NAMES), VM_TB));
    op_test_end(&t);
}

static void a_deletion_finds_an_evicted_guest_that_no_status_listed(void *arg CC_UNUSED) {
    struct op_test t;
    begin(&t, "{'snapshotPolicy':'always'," AGENT "}", "{'phase':'Running'}");
    op_put_tag(&t, VM_S1, "hibernate", IMG);
    char *saved cc_cleanup(cc_free_p) = cc_xasprintf("1.1 %s", cc_memory_registry_tag(t.store, VM_S1, "hibernate"));
    op_put_agent(&t, 1, P_STATE_HIBERNATED);
    op_annotate(&t, "pods", "demo-1", CC_KEY_SNAPSHOT, saved);
    ck_assert(fake_kube_touch(t.api, "pods", "ns", "demo-1",
                              "{'status':{'conditions':[{'type':'DisruptionTarget','status':'True',"
                              "'reason':'EvictionByEvictionAPI'}]}}"));
    ck_assert_int_eq(fake_kube_request(t.api, "DELETE", "/api/v1/namespaces/ns/pods/demo-1", NULL, NULL, NULL), 200);
    ck_assert(fake_kube_touch(t.api, "cocoonsets", "ns", "demo",
                              "{'metadata':{'deletionTimestamp':'2026-08-30T12:00:00Z'}}"));
    op_settle();
    op_drop_pod(&t, "demo-1");
    op_passes(&t, 3);
    ck_assert(op_has_tag(&t, VM_S1, "latest"));
    ck_assert(!op_has_tag(&t, VM_S1, "hibernate"));
    op_test_end(&t);
}

static void a_fork_that_fails_later_does_not_record_its_origin_again(void *arg CC_UNUSED) {
    struct op_test t;
    begin(&t, "{" AGENT "}", "{'phase':'Running'}");
    struct cc_memory_id origin = push(&t, "latest", "", "demo");
    char *text cc_cleanup(cc_free_p) = cc_xasprintf("0.0 %s", origin.digest);
    op_put_agent(&t, 0, P_RUNS);
    op_annotate(&t, "pods", "demo-0", CC_KEY_EPOCH, "1");
    op_annotate(&t, "pods", "demo-0", CC_KEY_RESUME_FROM, text);
    op_passes(&t, 3);
    op_set_state(&t, "demo-0", P_LIVE | P_STATE_FAILED, 1);
    op_passes(&t, 3);
    ck_assert_pstr_eq(op_set_annotation(&t, CC_KEY_SNAPSHOTS), NULL);
    op_test_end(&t);
}

static const cc_fiber_fn cases[] = {a_fork_that_fails_later_does_not_record_its_origin_again,
                                    a_deletion_finds_an_evicted_guest_that_no_status_listed,
                                    a_restored_set_names_its_vms_before_it_reads_the_registry,
                                    the_tag_wins_unless_it_is_older,
                                    a_copy_has_no_epoch,
                                    without_a_tag_only_a_restored_set_uses_latest,
                                    a_latest_that_cannot_be_tagged_is_reported_once,
                                    a_backup_does_not_displace_the_guest_of_a_later_set,
                                    a_record_cannot_outrank_the_live_pod,
                                    a_resume_whose_pod_goes_unseen_is_reported,
                                    a_pod_that_goes_while_the_record_is_written_is_no_loss,
                                    full_annotations_stop_no_guest};

START_TEST(record__cases) {
    cc_test_run_virtual(cases[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator record", record__cases, cases)

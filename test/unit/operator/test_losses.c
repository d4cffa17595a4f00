/* No loss of a guest is silent, none is reported twice, and none is reported that did not happen (decision 86). */
#include "op_harness.h"

#include "cocoonset/conclude.h"
#include "cocoonset/memory/losses.h"
#include "meta/state_loss.h"

#define AGENT "'agent':{'image':'" IMG "'}"
#define SPEC "{" AGENT "}"
#define SPEC_FULL "{'agent':{'image':'" IMG "','replicas':1},'toolboxes':[{'name':'tb','image':'" IMG "'}]}"
#define LOST "Warning GuestStateLost"
#define REPORT(cause, time) "{\"time\":\"" time "\",\"cause\":\"" cause "\",\"message\":\"the host rebooted\"}"
#define VANISHED(id) "{\"time\":\"" T1 "\",\"cause\":\"VMGone\",\"message\":\"vm " id " vanished from node n1\"}"
#define T1 "2001-02-03T04:05:06Z"
#define T2 "2000-01-01T00:00:00Z"

static void reconcile(struct op_test *t, int times) {
    for (int i = 0; i < times; i++)
        ck_assert_msg(op_pass(t) == 0, "%s", t->err.msg);
}

static double counted(const struct op_test *t, const char *cause) {
    return cc_metric_value(t->controller->metrics.losses, (const char *[]){cause});
}

static size_t stored(const struct op_test *t) {
    return json_array_size(
        cc_json_path(fake_kube_get(t->api, "cocoonsets", "ns", "demo"), "status", "stateLosses", NULL));
}

static const char *expects_snapshot(const struct op_test *t) {
    const json_t *pod = fake_kube_get(t->api, "pods", "ns", "demo-0");

    return cc_text_or(cc_json_text(cc_json_path(pod, "metadata", "annotations", NULL), CC_KEY_EXPECTS_SNAPSHOT), "");
}

static void restart(struct op_test *t) {
    op_stop_operator(t);
    op_start_operator(t);
}

static void begin_running(struct op_test *t, bool with_registry) {
    op_test_begin(t, with_registry);
    op_put_set(t, 1, SPEC, NULL);
    op_put_agent(t, 0, P_RUNS);
    reconcile(t, 1);
}

static void begin_released(struct op_test *t) {
    begin_running(t, true);
    op_edit_spec(t, 2, "{" AGENT ",'hibernatePolicy':'release','suspend':true}");
    reconcile(t, 1);
    op_set_state(t, "demo-0", P_SLEEPS, 2);
    op_put_tag(t, VM_M, "hibernate", IMG);
    reconcile(t, 1);
    op_drop_pod(t, "demo-0");
    reconcile(t, 1);
    ck_assert_str_eq(op_phase(t), "Suspended");
}

static void expect_one_loss(const struct op_test *t, const char *cause) {
    ck_assert_int_eq(op_count_events(t, LOST), 1);
    ck_assert_uint_eq(stored(t), 1);
    ck_assert_str_eq(op_set_text(t, "status/stateLosses/0/vmName"), VM_M);
    ck_assert_str_eq(op_set_text(t, "status/stateLosses/0/cause"), cause);
    ck_assert_str_ne(op_set_text(t, "status/stateLosses/0/time"), "");
}

static void a_deleted_pod_of_any_role(void *arg) {
    static const char *const pods[] = {"demo-0", "demo-1", "demo-tb"};
    static const char *const vms[] = {VM_M, VM_S1, VM_TB};
    struct op_test t;

    (void)arg;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++) {
        op_test_begin(&t, true);
        fake_kube_admit(t.api);
        op_put_set(&t, 1, SPEC_FULL, NULL);
        op_put_agent(&t, 0, P_RUNS);
        op_put_agent(&t, 1, P_RUNS);
        op_put_toolbox(&t, 0, P_RUNS);
        reconcile(&t, 1);
        op_drop_pod(&t, pods[i]);
        reconcile(&t, 4);
        ck_assert_int_eq(op_count_events(&t, LOST), 1);
        ck_assert_double_eq(counted(&t, "PodReplaced"), 1);
        ck_assert_uint_eq(stored(&t), 1);
        ck_assert_str_eq(op_set_text(&t, "status/stateLosses/0/podName"), pods[i]);
        ck_assert_str_eq(op_set_text(&t, "status/stateLosses/0/vmName"), vms[i]);
        ck_assert_str_eq(op_set_text(&t, "status/stateLosses/0/vmID"), "id-1");
        op_test_end(&t);
    }
}

/* The status has long stopped listing the pod when its replacement can be created. */
static void a_restart_after_every_reconcile(void *arg) {
    struct op_test t;

    (void)arg;
    begin_running(&t, true);
    op_exhaust_quota(&t);
    op_drop_pod(&t, "demo-0");
    ck_assert_int_eq(op_pass(&t), CC_DENIED);
    ck_assert_str_eq(op_set_text(&t, "status/agents/0/podName"), "");
    fake_kube_heal(t.api);
    for (int i = 0; i < 4; i++) {
        restart(&t);
        reconcile(&t, 1);
    }
    expect_one_loss(&t, "PodReplaced");
    op_test_end(&t);
}

static void only_the_latest_loss_of_a_pod_is_kept(void *arg) {
    struct op_test t;

    (void)arg;
    begin_running(&t, true);
    for (int i = 1; i <= 3; i++) {
        op_drop_pod(&t, "demo-0");
        reconcile(&t, 2);
        op_set_state(&t, "demo-0", P_RUNS, 1);
        reconcile(&t, 1);
        ck_assert_int_eq(op_count_events(&t, LOST), i);
        ck_assert_uint_eq(stored(&t), 1);
    }
    op_test_end(&t);
}

static void a_failed_write_is_repeated(void *arg) {
    struct op_test t;

    (void)arg;
    begin_running(&t, true);
    op_drop_pod(&t, "demo-0");
    fake_kube_fail(t.api, &(struct fake_kube_fault){
                              .kind = FAKE_KUBE_STATUS, .method = "PATCH", .path = "/status", .status = 400});
    ck_assert_int_ne(op_pass(&t), 0);
    ck_assert(!op_has_pod(&t, "demo-0"));
    ck_assert_int_eq(op_count_events(&t, LOST), 0);
    reconcile(&t, 2);
    expect_one_loss(&t, "PodReplaced");
    op_test_end(&t);
}

/* also_upgraded: the set was suspended by an operator that wrote neither status.guests nor the selector. */
static void wake_without_its_tag(bool also_upgraded) {
    struct op_test t;

    begin_released(&t);
    if (also_upgraded)
        ck_assert(fake_kube_touch(t.api, "cocoonsets", "ns", "demo", "{'status':{'guests':null,'selector':null}}"));
    cc_memory_registry_drop_tag(t.store, VM_M, "hibernate");
    restart(&t);
    op_edit_spec(&t, 3, "{" AGENT ",'hibernatePolicy':'release'}");
    reconcile(&t, 1);
    restart(&t);
    reconcile(&t, 3);
    expect_one_loss(&t, "SnapshotGone");
    ck_assert(op_has_event(&t, "A local copy may be left on node node-a"));
    op_test_end(&t);
}

static void a_wake_finds_its_tag_gone(void *arg) {
    (void)arg;
    wake_without_its_tag(false);
    wake_without_its_tag(true);
}

static void a_release_and_wake_is_no_loss(void *arg) {
    struct op_test t;

    (void)arg;
    begin_released(&t);
    op_edit_spec(&t, 3, "{" AGENT ",'hibernatePolicy':'release'}");
    reconcile(&t, 2);
    op_set_state(&t, "demo-0", P_RUNS, 3);
    reconcile(&t, 3);
    ck_assert_str_eq(op_phase(&t), "Running");
    ck_assert_int_eq(op_count_events(&t, LOST), 0);
    ck_assert_uint_eq(stored(&t), 0);
    /* Only the write before the pod's deletion was about the guests alone, and a settled set makes no request. */
    size_t guests_only = 0;
    const struct fake_kube_request_log *write;
    for (size_t i = 0; (write = fake_kube_request_at(t.api, "PATCH", "/status", i)) != NULL; i++) {
        const json_t *status = cc_json_member(write->body, "status");
        ck_assert_uint_gt(json_object_size(status), 0);
        guests_only += json_object_size(status) == 1 && cc_json_member(status, "guests");
    }
    ck_assert_uint_eq(guests_only, 1);
    op_settle();
    fake_kube_forget_requests(t.api);
    reconcile(&t, 2);
    ck_assert_uint_eq(fake_kube_requests(t.api, NULL, NULL), 0);
    op_test_end(&t);
}

/* Only the reclaim record says that the unmarked pod restores, and the reconcile that first sees the pod empties it. */
static void an_unmarked_restore_is_no_loss(void *arg) {
    struct op_test t;

    (void)arg;
    begin_running(&t, true);
    op_set_state(&t, "demo-0", P_SLEEPS, 1);
    op_put_tag(&t, VM_M, "hibernate", IMG);
    op_drop_pod(&t, "demo-0");
    reconcile(&t, 1);
    ck_assert(!op_is_flagged(&t, "demo-0", CC_KEY_RESTORE));
    ck_assert_str_eq(expects_snapshot(&t), "true");
    op_set_state(&t, "demo-0", P_RUNS, 1);
    op_annotate(&t, "pods", "demo-0", CC_KEY_VM_ID, "id-2");
    op_settle();
    fake_kube_fail(t.api, &(struct fake_kube_fault){
                              .kind = FAKE_KUBE_STATUS, .method = "PATCH", .path = "/status", .status = 400});
    ck_assert_int_ne(op_pass(&t), 0);
    restart(&t);
    reconcile(&t, 3);
    ck_assert(!op_has_tag(&t, VM_M, "hibernate"));
    ck_assert_int_eq(op_count_events(&t, LOST), 0);
    op_test_end(&t);
}

static void a_leftover_tag_stands_in_for_a_running_guest(void *arg) {
    struct op_test t;

    (void)arg;
    for (int row = 0; row < 4; row++) {
        bool is_asked = row % 2 == 1, restarts = row >= 2;

        begin_running(&t, true);
        op_put_tag(&t, VM_M, "hibernate", IMG);
        op_annotate(&t, "pods", "demo-0", CC_KEY_HIBERNATE, is_asked ? "true" : NULL);
        op_drop_pod(&t, "demo-0");
        if (restarts)
            restart(&t);
        reconcile(&t, 4);
        expect_one_loss(&t, "OlderSnapshot");
        op_test_end(&t);
    }
}

static void a_release_that_a_restart_follows_is_no_loss(void *arg) {
    struct op_test t;

    (void)arg;
    begin_running(&t, true);
    op_edit_spec(&t, 2, "{" AGENT ",'hibernatePolicy':'release','suspend':true}");
    reconcile(&t, 1);
    op_set_state(&t, "demo-0", P_SLEEPS, 2);
    op_put_tag(&t, VM_M, "hibernate", IMG);
    reconcile(&t, 1);
    op_drop_pod(&t, "demo-0");
    restart(&t);
    op_edit_spec(&t, 3, SPEC);
    reconcile(&t, 4);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_RESTORE));
    ck_assert_int_eq(op_count_events(&t, LOST), 0);
    op_test_end(&t);
}

static void a_guest_resumes_and_goes_between_reconciles(void *arg) {
    struct op_test t;

    (void)arg;
    begin_running(&t, true);
    op_edit_spec(&t, 2, "{" AGENT ",'suspend':true}");
    reconcile(&t, 1);
    op_set_state(&t, "demo-0", P_SLEEPS, 2);
    op_put_tag(&t, VM_M, "hibernate", IMG);
    reconcile(&t, 1);
    op_edit_spec(&t, 3, SPEC);
    reconcile(&t, 1);
    op_set_state(&t, "demo-0", P_RUNS, 3);
    op_drop_pod(&t, "demo-0");
    reconcile(&t, 4);
    expect_one_loss(&t, "OlderSnapshot");
    op_test_end(&t);
}

static void slots_without_a_guest_lose_nothing(void *arg) {
    struct op_test t;

    (void)arg;
    op_test_begin(&t, true);
    op_put_set(&t, 1, SPEC_FULL, NULL);
    op_put_agent(&t, 0, P_RUNS);
    op_put_agent(&t, 1, P_RUNS);
    op_put_toolbox(&t, 0, 0);
    reconcile(&t, 1);
    op_drop_pod(&t, "demo-tb");
    reconcile(&t, 2);
    op_edit_spec(&t, 2, SPEC);
    reconcile(&t, 1);
    fake_kube_drop(t.api, "pods", "ns", "demo-1");
    fake_kube_drop(t.api, "pods", "ns", "demo-tb");
    reconcile(&t, 1);
    op_edit_spec(&t, 3, SPEC_FULL);
    reconcile(&t, 3);
    ck_assert(op_has_pod(&t, "demo-1"));
    ck_assert_int_eq(op_count_events(&t, LOST), 0);
    op_test_end(&t);
}

static void without_a_registry(void *arg) {
    static const char *const nodes[] = {"{'spec':{'nodeName':'node-a'}}", "{'spec':{'nodeName':'node-b'}}"};
    struct op_test t;

    (void)arg;
    for (int moved = 0; moved < 2; moved++) {
        begin_running(&t, false);
        op_edit_spec(&t, 2, "{" AGENT ",'suspend':true}");
        reconcile(&t, 1);
        op_set_state(&t, "demo-0", P_SLEEPS, 2);
        reconcile(&t, 1);
        op_drop_pod(&t, "demo-0");
        reconcile(&t, 2);
        ck_assert_str_eq(expects_snapshot(&t), "node-a"); /* elsewhere the operator reports the loss itself */
        ck_assert(fake_kube_touch(t.api, "pods", "ns", "demo-0", nodes[moved]));
        reconcile(&t, 2);
        ck_assert_int_eq(op_count_events(&t, LOST), moved);
        op_test_end(&t);
    }
}

static void the_node_reports_a_loss(void *arg) {
    struct op_test t;

    (void)arg;
    begin_running(&t, true);
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS, REPORT("VMStopped", "2001-02-03T04:05:06.5Z"));
    reconcile(&t, 2);
    ck_assert_double_eq(counted(&t, "VMStopped"), 1);
    restart(&t);
    reconcile(&t, 2);
    expect_one_loss(&t, "VMStopped");
    ck_assert_str_eq(op_set_text(&t, "status/stateLosses/0/time"), T1);
    ck_assert(op_has_event(&t, "the host rebooted"));
    /* The node's clock may go back, and a newer node may know more causes. */
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS, REPORT("Meteor", T2));
    reconcile(&t, 2);
    ck_assert_str_eq(op_set_text(&t, "status/stateLosses/0/cause"), "Meteor");
    ck_assert_double_eq(counted(&t, "Other"), 1);
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS, "{not json");
    reconcile(&t, 1);
    ck_assert_int_eq(op_count_events(&t, LOST), 2);
    op_test_end(&t);
}

static void an_intended_stop_is_only_recorded(void *arg) {
    struct op_test t;

    (void)arg;
    begin_running(&t, true);
    op_annotate_set(&t, CC_KEY_REBOOTS_ITSELF, "true");
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS, REPORT("VMStopped", T1));
    reconcile(&t, 2);
    ck_assert_uint_eq(stored(&t), 1);
    ck_assert_double_eq(counted(&t, "VMStopped"), 0);
    ck_assert_int_eq(op_count_events(&t, LOST), 0);
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS, REPORT("VMGone", T2));
    reconcile(&t, 2);
    expect_one_loss(&t, "VMGone");
    op_test_end(&t);
}

static void a_late_report_does_not_cover_the_next_vm(void *arg) {
    struct op_test t;

    (void)arg;
    begin_running(&t, true);
    op_annotate(&t, "pods", "demo-0", CC_KEY_VM_ID, "id-2");
    reconcile(&t, 1);
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS, VANISHED("id-1"));
    reconcile(&t, 2);
    expect_one_loss(&t, "VMGone");
    op_drop_pod(&t, "demo-0");
    reconcile(&t, 4);
    ck_assert_int_eq(op_count_events(&t, LOST), 2);
    ck_assert_str_eq(op_set_text(&t, "status/stateLosses/0/cause"), "PodReplaced");
    op_test_end(&t);
}

static void the_node_reports_and_deletes_the_pod(void *arg) {
    struct op_test t;

    (void)arg;
    begin_running(&t, true);
    op_annotate(&t, "pods", "demo-0", CC_KEY_VM_ID, "id-1");
    reconcile(&t, 1);
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS, VANISHED("id-1"));
    op_drop_pod(&t, "demo-0");
    reconcile(&t, 4);
    expect_one_loss(&t, "VMGone");
    /* The next guest's loss is another one. */
    op_set_state(&t, "demo-0", P_RUNS, 1);
    op_annotate(&t, "pods", "demo-0", CC_KEY_VM_ID, "id-2");
    reconcile(&t, 1);
    op_drop_pod(&t, "demo-0");
    reconcile(&t, 3);
    ck_assert_int_eq(op_count_events(&t, LOST), 2);
    op_test_end(&t);
}

static void a_step_names_the_cause(void *arg) {
    struct op_test t;
    struct op_pass pass;

    (void)arg;
    begin_released(&t);
    cc_memory_registry_drop_tag(t.store, VM_M, "hibernate");
    op_settle();
    op_pass_init(&pass, t.controller, cc_cocoonset_of(cc_cache_get(t.sets, "ns", "demo")));
    op_pass_list_pods(&pass, false);
    ck_assert_int_eq(op_losses_observe(&pass, &t.err), 0);
    op_loss_record(&pass, "demo-0", VM_M, OP_LOSS_IMAGE_CHANGED, "it was of image %s", IMG);
    /* Another controller writes the set meanwhile. */
    ck_assert(fake_kube_touch(t.api, "cocoonsets", "ns", "demo", "{'status':{'service':{'message':'new'}}}"));
    ck_assert_int_eq(op_conclude(&pass, 0, &t.result, &t.err), 0);
    op_pass_done(&pass);
    op_edit_spec(&t, 3, "{" AGENT ",'hibernatePolicy':'release'}");
    reconcile(&t, 3);
    ck_assert(op_has_pod(&t, "demo-0"));
    expect_one_loss(&t, "ImageChanged");
    op_test_end(&t);
}

/* A new leader's cache shows the pod before the one that the status knows. */
static void a_stale_pod_is_no_replacement(void *arg) {
    struct op_test t;

    (void)arg;
    begin_running(&t, true);
    ck_assert(fake_kube_touch(t.api, "cocoonsets", "ns", "demo",
                              "{'status':{'guests':[{'podName':'demo-0','podUID':'newer','vmID':'id-2'}]}}"));
    op_settle();
    fake_kube_hold_watches(t.api, true);
    op_drop_pod(&t, "demo-0");
    reconcile(&t, 1);
    ck_assert_int_eq(op_count_events(&t, LOST), 0);
    op_test_end(&t);
}

static void a_tag_that_the_node_pushed_for_a_vanished_vm_is_reclaimed(void *arg) {
    struct op_test t;

    (void)arg;
    begin_running(&t, true);
    op_set_state(&t, "demo-0", 0, 1);
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS, REPORT("OlderSnapshot", T1));
    reconcile(&t, 1);
    op_put_tag(&t, VM_M, "hibernate", IMG);
    reconcile(&t, 1);
    ck_assert(op_has_tag(&t, VM_M, "hibernate"));
    op_set_state(&t, "demo-0", P_RUNS, 1);
    reconcile(&t, 1);
    ck_assert(!op_has_tag(&t, VM_M, "hibernate"));
    op_test_end(&t);
}

/* The response to a patch has shown the guest running. A late watch must not turn it into a hibernated one again, whose
 * resume from the old tag would be no loss. */
static void a_late_watch_does_not_hide_a_resume(void *arg) {
    struct op_test t;

    (void)arg;
    begin_running(&t, true);
    op_set_state(&t, "demo-0", P_SLEEPS, 1);
    op_put_tag(&t, VM_M, "hibernate", IMG);
    op_settle();
    fake_kube_hold_watches(t.api, true);
    op_set_state(&t, "demo-0", P_LIVE, 1);
    reconcile(&t, 1);
    const struct cc_object *cached = cc_cache_get(t.pods, "ns", "demo-0");
    ck_assert_str_eq(cc_pod_annotation(cc_pod_of(cached), CC_KEY_VM_ID), "id-1");
    cc_object_unref(cached);
    fake_kube_step_watches(t.api, 1);
    reconcile(&t, 1);
    const json_t *guests = cc_json_path(fake_kube_get(t.api, "cocoonsets", "ns", "demo"), "status", "guests", NULL);
    ck_assert(json_array_size(guests) == 1 && !cc_json_bool(json_array_get(guests, 0), "hibernated"));
    fake_kube_hold_watches(t.api, false);
    op_test_end(&t);
}

/* The pod has left the cache after the reconcile read the pods that had departed. */
static void an_old_report_does_not_replace_the_end_of_its_vm(void *arg) {
    struct op_test t;

    (void)arg;
    begin_running(&t, true);
    op_annotate(&t, "pods", "demo-0", CC_KEY_STATE_LOSS, REPORT("VMStopped", T1));
    reconcile(&t, 2);
    const struct cc_object *pod = cc_cache_get(t.pods, "ns", "demo-0");
    op_drop_pod(&t, "demo-0");
    reconcile(&t, 3);
    const struct cc_object *set = cc_cache_get(t.sets, "ns", "demo");
    struct op_set_notes *notes = op_notes_put(&t.controller->notes, cc_cocoonset_of(set));
    cc_object_unref(set);
    ck_assert_uint_eq(notes->departed_count, 0);
    notes->departed = cc_xrealloc(notes->departed, sizeof *notes->departed);
    notes->departed[notes->departed_count++] = (struct op_departed_pod){.pod = cc_pod_of(pod)};
    reconcile(&t, 2);
    ck_assert_str_eq(op_set_text(&t, "status/stateLosses/0/cause"), "PodReplaced");
    ck_assert_int_eq(op_count_events(&t, LOST), 2);
    op_test_end(&t);
}

/* The previous leader listed a guest whose pod has gone since, and this one's cache lacks that status. */
static void a_stale_status_hides_no_loss(void *arg) {
    struct op_test t;

    (void)arg;
    op_test_begin(&t, true);
    op_put_set(&t, 1, SPEC, NULL);
    op_put_agent(&t, 0, P_RUNS);
    op_settle();
    fake_kube_hold_watches(t.api, true);
    json_t *set = op_copy(&t, "cocoonsets", "demo");
    cc_json_set_new(
        set, "status",
        json_pack("{s:[{s:s, s:s, s:s}]}", "guests", "podName", "demo-0", "podUID", "earlier", "vmID", "old"));
    op_put(&t, set);
    cc_ignore(op_pass(&t), "its write is refused");
    fake_kube_hold_watches(t.api, false);
    reconcile(&t, 2);
    expect_one_loss(&t, "PodReplaced");
    op_test_end(&t);
}

static void a_stale_spec_hides_no_loss(void *arg CC_UNUSED) {
    struct op_test t;

    begin_running(&t, true);
    op_edit_spec(&t, 2, "{'agent':{'image':'" IMG "','replicas':1}}");
    op_put_agent(&t, 1, P_RUNS);
    reconcile(&t, 2);
    op_edit_spec(&t, 3, SPEC);
    reconcile(&t, 1);
    op_drop_pod(&t, "demo-1");
    op_settle();
    fake_kube_hold_watches(t.api, true);
    op_edit_spec(&t, 4, "{'agent':{'image':'" IMG "','replicas':1}}");
    cc_ignore(op_pass(&t), "its write is refused");
    fake_kube_hold_watches(t.api, false);
    reconcile(&t, 3);
    ck_assert_str_eq(op_set_text(&t, "status/stateLosses/0/vmName"), VM_S1);
    op_test_end(&t);
}

/* The next pod may boot and be evicted before any reconcile lists it. */
static void a_loss_is_stored_before_the_next_pod_is_seen(void *arg CC_UNUSED) {
    struct op_test t;

    begin_running(&t, true);
    op_drop_pod(&t, "demo-0");
    reconcile(&t, 1);
    ck_assert(op_has_pod(&t, "demo-0"));
    expect_one_loss(&t, "PodReplaced");
    op_test_end(&t);
}

static void a_spec_that_comes_with_a_stored_loss_ends_the_reconcile(void *arg CC_UNUSED) {
    struct op_test t;

    op_test_begin(&t, true);
    op_put_set(&t, 1, "{'agent':{'image':'" IMG "','replicas':1}}", NULL);
    op_put_agent(&t, 0, P_RUNS);
    op_put_agent(&t, 1, P_RUNS);
    reconcile(&t, 1);
    op_drop_pod(&t, "demo-0");
    op_settle();
    fake_kube_hold_watches(t.api, true);
    op_edit_spec(&t, 2, "{'agent':{'image':'" IMG "','replicas':1},'suspend':true}");
    reconcile(&t, 1);
    expect_one_loss(&t, "PodReplaced");
    ck_assert(!op_is_flagged(&t, "demo-1", CC_KEY_HIBERNATE));
    op_test_end(&t);
}

/* The leader before has recorded an eviction, of which this cache sees nothing but the end. */
static void a_stale_pod_does_not_hide_a_local_snapshot(void *arg CC_UNUSED) {
    struct op_test t;

    begin_running(&t, false);
    json_t *set = op_copy(&t, "cocoonsets", "demo");
    cc_json_set_new(json_array_get(cc_json_path(set, "status", "guests", NULL), 0), "hibernated", json_true());
    op_put(&t, set);
    op_annotate_set(&t, CC_KEY_HIBERNATE_RECLAIM, "{\"generation\":0,\"vms\":[\"" VM_M "\"]}");
    op_settle();
    fake_kube_hold_watches(t.api, true);
    op_drop_pod(&t, "demo-0");
    ck_assert_int_eq(op_pass(&t), CC_CONFLICT);
    fake_kube_hold_watches(t.api, false);
    reconcile(&t, 3);
    ck_assert_str_eq(expects_snapshot(&t), "node-a");
    ck_assert_int_eq(op_count_events(&t, LOST), 0);
    op_test_end(&t);
}

static void (*const cases[])(void *) = {
    a_stale_pod_does_not_hide_a_local_snapshot,
    a_loss_is_stored_before_the_next_pod_is_seen,
    a_spec_that_comes_with_a_stored_loss_ends_the_reconcile,
    a_stale_spec_hides_no_loss,
    a_deleted_pod_of_any_role,
    a_restart_after_every_reconcile,
    only_the_latest_loss_of_a_pod_is_kept,
    a_failed_write_is_repeated,
    a_wake_finds_its_tag_gone,
    a_release_and_wake_is_no_loss,
    an_unmarked_restore_is_no_loss,
    a_leftover_tag_stands_in_for_a_running_guest,
    a_release_that_a_restart_follows_is_no_loss,
    a_guest_resumes_and_goes_between_reconciles,
    slots_without_a_guest_lose_nothing,
    without_a_registry,
    the_node_reports_a_loss,
    an_intended_stop_is_only_recorded,
    the_node_reports_and_deletes_the_pod,
    a_late_report_does_not_cover_the_next_vm,
    a_step_names_the_cause,
    a_stale_pod_is_no_replacement,
    a_tag_that_the_node_pushed_for_a_vanished_vm_is_reclaimed,
    a_late_watch_does_not_hide_a_resume,
    a_stale_status_hides_no_loss,
    an_old_report_does_not_replace_the_end_of_its_vm,
};

START_TEST(losses__cases) {
    cc_test_run_virtual(cases[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator losses", losses__cases, cases)

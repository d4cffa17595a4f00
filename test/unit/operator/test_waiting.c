/* The conditions of a set say what it waits for, and a VM that was never created does not hold up a
 * suspend. The controller runs with its workers, so that timers and the number of status writes are the real ones. */
#include "op_harness.h"

#include "api/node.h"
#include "cocoonset/batching.h"
#include "cocoonset/memory/lost_pods.h"
#include "meta/pod_reason.h"
#include "plan/status.h"
#include "plan/waiting.h"

#define AGENT "'agent':{'image':'tpl:v1'}"
#define PAIR "'agent':{'image':'tpl:v1','replicas':1}"
#define SPEC "{" AGENT "}"
#define SUSPENDED "{" AGENT ",'suspend':true}"
#define RELEASE "'hibernatePolicy':'release'"
#define NO_SOURCE "pull snapshot tpl:v1: no such manifest"
#define UNSCHEDULABLE                                                                                                  \
    "{'status':{'conditions':[{'type':'PodScheduled','status':'False','reason':'Unschedulable',"                       \
    "'message':'0/3 nodes are available'}]}}"

static struct op_test test;
static struct cc_fiber *workers;

CC_YIELDS static void run_sets(void *arg) {
    cc_ignore(op_cocoonset_run(((struct op_test *)arg)->controller, NULL), "cancelled at the end");
}

static void wait_s(int seconds) {
    ck_assert_int_eq(cc_sleep_ms(1000 * (int64_t)seconds, NULL), 0);
}

/* running: how many agents run on node-a already; the operator creates the others. */
static struct op_test *begin(const char *spec, int running) {
    op_test_begin(&test, true);
    cc_log_set_sink(op_swallow_log, NULL);
    op_put_set(&test, 1, spec, NULL);
    for (int slot = 0; slot < running; slot++)
        op_put_agent(&test, slot, P_RUNS);
    op_settle();
    workers = cc_fiber_start(cc_loop_current(), "sets", run_sets, &test);
    wait_s(3);
    return &test;
}

static void end(void) {
    cc_fiber_join_p(&workers);
    op_test_end(&test);
    cc_log_set_sink(NULL, NULL);
}

/* "Status Reason: message"; "" when the set has no such condition. Valid until the next call. */
static const char *condition(const char *type) {
    static char text[2048];
    const struct cc_cocoonset *set = op_stored_set(&test);
    const struct cc_condition *found = cc_condition_find(set->status.conditions, set->status.condition_count, type);

    text[0] = '\0';
    if (found)
        snprintf(text, sizeof text, "%s %s: %s", found->status, found->reason, found->message);
    api_set_free(set);
    return text;
}

#define EXPECT(type, prefix) ck_assert_msg(cc_text_starts_with(condition(type), prefix), "%s", condition(type))
#define EXPECT_NONE(type) ck_assert_str_eq(condition(type), "")

static void touch(const char *pod, const char *patch) {
    ck_assert(fake_kube_touch(test.api, "pods", "ns", pod, patch));
}

static size_t status_writes(void) {
    size_t count = fake_kube_requests(test.api, "PATCH", "/status");

    fake_kube_forget_requests(test.api);
    return count;
}

static void fail_create(const char *pod, int64_t generation, const char *message) {
    char *status cc_cleanup(cc_free_p) = cc_xasprintf(
        "{'spec':{'nodeName':'node-a'},'status':{'phase':'Pending','reason':'ProviderFailed','message':'%s'}}",
        message);

    op_set_state(&test, pod, P_STATE_FAILED, generation);
    op_annotate(&test, "pods", pod, CC_KEY_LIFECYCLE_MESSAGE, message);
    touch(pod, status);
    wait_s(1);
}

static void retry_create(const char *pod) {
    for (int i = 0; i < 5; i++) {
        op_annotate(&test, "pods", pod, CC_KEY_LIFECYCLE_STATE, CC_STATE_CREATING);
        wait_s(2);
        op_annotate(&test, "pods", pod, CC_KEY_LIFECYCLE_STATE, CC_STATE_FAILED);
        wait_s(60);
    }
}

static void suspend(const char *spec) {
    op_edit_spec(&test, 2, spec);
    wait_s(1);
    op_put_tag(&test, VM_M, "hibernate", "tpl:v1");
    op_set_state(&test, "demo-0", P_SLEEPS, 2);
    wait_s(1);
    ck_assert_str_eq(op_phase(&test), "Suspended");
}

/* --- conditions --------------------------------------------------------------------------------------------------- */

/* Each write below changes the phase, the generation, a count or a VM id as well. */
static void a_suspend_and_a_resume(void *arg) {
    struct op_test *t = begin("{" PAIR "}", 2);

    (void)arg;
    EXPECT("Suspended", "False NotRequested");
    EXPECT_NONE("Reconciling");
    status_writes();
    op_edit_spec(t, 2, "{" PAIR ",'suspend':true}");
    wait_s(1);
    EXPECT("Suspended", "False Suspending");
    EXPECT("Reconciling", "True PodHibernating: pod demo-0 (and 1 more) is being hibernated on node node-a");
    ck_assert_uint_eq(status_writes(), 1);
    op_put_tag(t, VM_M, "hibernate", "tpl:v1");
    op_put_tag(t, VM_S1, "hibernate", "tpl:v1");
    op_annotate(t, "pods", "demo-1", CC_KEY_LIFECYCLE_STATE, CC_STATE_HIBERNATING);
    op_annotate(t, "pods", "demo-0", CC_KEY_LIFECYCLE_STATE, CC_STATE_HIBERNATING);
    wait_s(100);
    ck_assert_uint_eq(status_writes(), 0);
    op_set_state(t, "demo-0", P_SLEEPS, 2);
    wait_s(1);
    op_set_state(t, "demo-1", P_SLEEPS, 2);
    wait_s(600);
    ck_assert_uint_eq(status_writes(), 2);
    EXPECT("Suspended", "True Suspended");
    EXPECT("Ready", "False AgentsNotReady");
    EXPECT_NONE("Reconciling");
    EXPECT_NONE("Stalled");
    op_edit_spec(t, 3, "{" PAIR "}");
    wait_s(1);
    EXPECT("Suspended", "False NotRequested");
    EXPECT("Reconciling", "True PodNotReady: pod demo-0 (and 1 more) is not Ready");
    op_annotate(t, "pods", "demo-0", CC_KEY_LIFECYCLE_STATE, CC_STATE_CREATING);
    op_annotate(t, "pods", "demo-1", CC_KEY_LIFECYCLE_STATE, CC_STATE_CREATING);
    wait_s(100);
    ck_assert_uint_eq(status_writes(), 1);
    op_set_state(t, "demo-0", P_RUNS, 3);
    wait_s(1);
    op_set_state(t, "demo-1", P_RUNS, 3);
    wait_s(600);
    ck_assert_uint_eq(status_writes(), 2);
    EXPECT("Ready", "True");
    EXPECT_NONE("Reconciling");
    end();
}

static void a_suspended_set_of_helm_or_flux_has_no_ready(void *arg) {
    struct op_test *t = begin(SPEC, 1);
    static const struct {
        const char *metadata;
        bool has_ready;
    } rows[] = {
        {"{'metadata':{'labels':{'app.kubernetes.io/managed-by':'Helm'}}}", false},
        {"{'metadata':{'labels':{'app.kubernetes.io/managed-by':'other'}}}", true},
        {"{'metadata':{'labels':{'kustomize.toolkit.fluxcd.io/name':'apps'}}}", false},
        {"{'metadata':{'annotations':{'" OP_KEY_OMIT_READY "':'false'}}}", true},
        {"{'metadata':{'labels':null,'annotations':{'" OP_KEY_OMIT_READY "':'true'}}}", false},
    };

    (void)arg;
    suspend(SUSPENDED);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        ck_assert(fake_kube_touch(t->api, "cocoonsets", "ns", "demo", rows[i].metadata));
        wait_s(1);
        ck_assert_msg((*condition("Ready") != '\0') == rows[i].has_ready, "row %zu", i);
    }
    op_edit_spec(t, 3, SPEC);
    wait_s(1);
    EXPECT("Ready", "False");
    end();
}

static void a_guest_without_a_node_waits_in_the_registry(void *arg) {
    struct op_test *t = begin("{" AGENT "," RELEASE "}", 1);

    (void)arg;
    suspend("{" AGENT "," RELEASE ",'suspend':true}");
    op_drop_pod(t, "demo-0");
    op_edit_spec(t, 3, "{" AGENT "," RELEASE "}");
    wait_s(7);
    touch("demo-0", UNSCHEDULABLE);
    wait_s(1);
    EXPECT("Reconciling", "True PodUnschedulable: pod demo-0 cannot be scheduled, and its guest waits in the registry: "
                          "0/3 nodes are available");
    ck_assert(cc_text_contains(condition("Ready"), "toolboxes ready: pod demo-0 cannot be scheduled"));
    status_writes();
    wait_s(600);
    ck_assert_uint_eq(status_writes(), 0);
    end();
}

static void a_failed_main_stalls_the_set(void *arg) {
    struct op_test *t = begin(SPEC, 0);

    (void)arg;
    fail_create("demo-0", 1, NO_SOURCE);
    EXPECT("Stalled", "True PodFailed: pod demo-0 has failed: " NO_SOURCE);
    EXPECT("Ready", "False AgentsNotReady: 0/1 agents ready, 0/0 toolboxes ready: pod demo-0 has failed: " NO_SOURCE);
    EXPECT("Suspended", "False");
    EXPECT_NONE("Reconciling");
    op_set_state(t, "demo-0", P_RUNS, 1);
    wait_s(1);
    EXPECT_NONE("Stalled");
    end();
}

static void a_clone_that_does_not_fit_is_named(void *arg) {
    const struct cc_lifecycle failed = {CC_STATE_FAILED, 1, "5 MiB are missing"};
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct op_test *t = begin(SPEC, 0);

    (void)arg;
    fail_create("demo-0", 1, failed.message);
    op_annotate(t, "pods", "demo-0", CC_KEY_LIFECYCLE_REASON,
                cc_pod_reason_encode(CC_POD_REASON_DISK_FULL, &failed, &arena));
    wait_s(1);
    EXPECT("Stalled", "True DiskFull: pod demo-0 on node node-a: 5 MiB are missing");
    end();
}

/* The pod is already not Ready when its node finds the cause. */
static void a_guest_that_its_host_has_stopped_is_explained(void *arg) {
    begin(SPEC, 1);

    (void)arg;
    touch("demo-0", "{'status':{'conditions':[{'type':'Ready','status':'False','message':'ping failed'}]}}");
    wait_s(OP_BATCH_MS / 1000 + 1);
    touch("demo-0", "{'status':{'conditions':[{'type':'Ready','status':'False','reason':'DiskError','message':'a'}]}}");
    wait_s(OP_BATCH_MS / 1000 + 1);
    EXPECT("Reconciling", "True PodNotReady: pod demo-0 is not Ready: a");
    touch("demo-0", "{'status':{'conditions':[{'type':'Ready','status':'False','reason':'VMFrozen','message':'b'}]}}");
    wait_s(OP_BATCH_MS / 1000 + 1);
    EXPECT("Reconciling", "True PodNotReady: pod demo-0 is not Ready: b");
    end();
}

static void a_sub_agent_stalls_the_set_once_its_rebuilds_are_used_up(void *arg) {
    struct op_test *t = begin("{" PAIR "}", 2);

    (void)arg;
    op_annotate(t, "pods", "demo-1", CC_KEY_DEAD_LETTER, "1");
    fail_create("demo-1", 1, "no space left");
    ck_assert_str_eq(op_phase(t), "Scaling");
    EXPECT("Stalled", "True PodFailed: pod demo-1 has failed: no space left");
    end();
}

static void a_silent_node_is_named(void *arg) {
    struct op_test *t = begin(SPEC, 1);

    (void)arg;
    suspend(SUSPENDED);
    wait_s(600);
    op_edit_spec(t, 3, SPEC);
    wait_s(OP_NODE_RESPONSE_MS / 1000 - 2);
    EXPECT("Reconciling", "True PodNotReady");
    wait_s(8);
    EXPECT("Reconciling", "True NodeNotResponding: pod demo-0 waits for node node-a, which does not respond: check");
    status_writes();
    wait_s(600);
    ck_assert_uint_eq(status_writes(), 0);
    op_set_state(t, "demo-0", P_RUNS, 3);
    wait_s(1);
    EXPECT_NONE("Reconciling");
    end();
}

static void a_silent_node_of_a_sub_agent_is_named_without_an_event(void *arg) {
    (void)arg;
    begin("{" PAIR "}", 1);
    touch("demo-1", "{'spec':{'nodeName':'node-a'}}");
    wait_s(OP_NODE_RESPONSE_MS / 1000 + 2);
    EXPECT("Reconciling", "True NodeNotResponding: pod demo-1 waits for node node-a");
    end();
}

static void a_node_that_refuses_a_pod_has_responded(void *arg) {
    (void)arg;
    begin("{" PAIR "}", 1);
    touch("demo-1", "{'spec':{'nodeName':'node-a'},'status':{'reason':'ProviderFailed','message':'an earlier vm'}}");
    wait_s(OP_NODE_RESPONSE_MS / 1000 + 2);
    EXPECT("Reconciling", "True PodFailed: pod demo-1 has failed: an earlier vm");
    end();
}

static void a_node_that_is_not_ready_is_named_at_once(void *arg) {
    (void)arg;
    begin(SPEC, 1);
    touch("demo-0", "{'status':{'conditions':[{'type':'Ready','status':'False'},"
                    "{'type':'ContainersReady','status':'True'}]}}");
    wait_s(1);
    EXPECT("Reconciling", "True NodeNotResponding: pod demo-0 waits for node node-a");
    end();
}

/* Only the Node changes, as for a pod that was not Ready before. */
static void a_silent_host_is_explained(void *arg CC_UNUSED) {
    struct op_test *t = begin(SPEC, 1);
    struct cc_cache *nodes = op_new_cache(t, &cc_node_resource);

    t->controller->options.virtual_nodes = nodes;
    op_lost_pods_watch(t->controller);
    cc_cache_start(nodes);
    touch("demo-0", "{'status':{'conditions':[{'type':'Ready','status':'False'}]}}");
    wait_s(1);
    EXPECT("Reconciling", "True PodNotReady: pod demo-0 is not Ready");
    fake_kube_put_text(t->api, "{'apiVersion':'v1','kind':'Node','metadata':{'name':'node-a'},"
                               "'status':{'conditions':[{'type':'Ready','status':'Unknown'}]}}");
    wait_s(1);
    EXPECT("Reconciling", "True PodNotReady: pod demo-0 is not Ready. Its host is silent");
    ck_assert(cc_text_contains(condition("Reconciling"), "powered off, and then taint its own Node with node.kub"));
    ck_assert(fake_kube_touch(t->api, "nodes", "", "node-a", "{'status':{'conditions':null}}"));
    wait_s(1);
    ck_assert(!cc_text_contains(condition("Reconciling"), "silent"));
    t->controller->options.virtual_nodes = NULL;
    cc_cache_free(nodes);
    end();
}

static void an_evicted_pod_is_named(void *arg) {
    struct op_test *t = begin(SPEC, 1);

    (void)arg;
    op_annotate(t, "pods", "demo-0", CC_KEY_DISRUPTION_POLICY, CC_DISRUPTION_HIBERNATE);
    touch("demo-0", "{'status':{'conditions':[{'type':'DisruptionTarget','status':'True'}]}}");
    ck_assert_int_eq(fake_kube_request(t->api, "DELETE", "/api/v1/namespaces/ns/pods/demo-0", NULL, NULL, NULL), 200);
    wait_s(1);
    EXPECT("Reconciling", "True Evicting: pod demo-0 is being evicted from node node-a");
    end();
}

/* --- a VM that was never created ---------------------------------------------------------------------------------- */

static void suspend_after_failure(const char *spec, const char *message) {
    fail_create("demo-0", 1, message);
    op_edit_spec(&test, 2, spec);
    wait_s(1);
    fail_create("demo-0", 2, message);
    wait_s(6);
}

static void a_missing_source_does_not_hold_up_a_suspend(void *arg) {
    struct op_test *t = begin(SPEC, 0);

    (void)arg;
    suspend_after_failure(SUSPENDED, NO_SOURCE);
    EXPECT("Suspended", "True");
    status_writes();
    retry_create("demo-0");
    ck_assert_uint_eq(status_writes(), 0);
    ck_assert(op_is_flagged(t, "demo-0", CC_KEY_DEFER_BOOT));
    fail_create("demo-0", 2, CC_MESSAGE_BOOT_DEFERRED);
    wait_s(6);
    ck_assert_str_eq(op_phase(t), "Suspended");
    op_edit_spec(t, 3, SPEC);
    wait_s(1);
    ck_assert(!op_is_flagged(t, "demo-0", CC_KEY_HIBERNATE) && !op_is_flagged(t, "demo-0", CC_KEY_DEFER_BOOT));
    op_set_state(t, "demo-0", P_RUNS, 3);
    wait_s(1);
    ck_assert_str_eq(op_phase(t), "Running");
    ck_assert(!op_has_event(t, "GuestStateLost"));
    end();
}

static void a_vm_that_appears_is_waited_for(void *arg) {
    struct op_test *t = begin(SPEC, 0);

    (void)arg;
    suspend_after_failure(SUSPENDED, NO_SOURCE);
    op_annotate(t, "pods", "demo-0", CC_KEY_LIFECYCLE_STATE, CC_STATE_CREATING);
    op_annotate(t, "pods", "demo-0", CC_KEY_VM_ID, "id-1");
    wait_s(1);
    EXPECT("Suspended", "False Suspending");
    ck_assert(!op_is_flagged(t, "demo-0", CC_KEY_DEFER_BOOT));
    end();
}

static void a_released_set_without_a_vm_boots_later(void *arg) {
    struct op_test *t = begin("{" AGENT "," RELEASE "}", 0);

    (void)arg;
    suspend_after_failure("{" AGENT "," RELEASE ",'suspend':true}", NO_SOURCE);
    EXPECT("Suspended", "True");
    ck_assert_ptr_nonnull(fake_kube_text(t->api, "pods", "ns", "demo-0", "metadata/deletionTimestamp"));
    op_drop_pod(t, "demo-0");
    wait_s(6);
    op_edit_spec(t, 3, "{" AGENT "," RELEASE "}");
    wait_s(3);
    ck_assert(op_has_pod(t, "demo-0"));
    ck_assert(!op_is_flagged(t, "demo-0", CC_KEY_RESTORE) && !op_is_flagged(t, "demo-0", CC_KEY_EXPECTS_SNAPSHOT));
    ck_assert(!op_has_event(t, "GuestStateLost"));
    end();
}

static void an_unschedulable_pod_does_not_hold_up_a_suspend(void *arg) {
    (void)arg;
    begin(SUSPENDED, 0);
    EXPECT("Suspended", "False Suspending");
    touch("demo-0", UNSCHEDULABLE);
    wait_s(1);
    EXPECT("Suspended", "True");
    end();
}

static void a_pod_without_a_vm_is_replaced_without_a_loss(void *arg) {
    struct op_test *t = begin(SPEC, 0);

    (void)arg;
    suspend_after_failure(SUSPENDED, NO_SOURCE);
    ck_assert_int_eq(fake_kube_request(t->api, "DELETE", "/api/v1/namespaces/ns/pods/demo-0", NULL, NULL, NULL), 200);
    wait_s(1);
    op_drop_pod(t, "demo-0");
    wait_s(10);
    fail_create("demo-0", 2, NO_SOURCE);
    EXPECT("Suspended", "True");
    op_edit_spec(t, 3, SPEC);
    wait_s(1);
    op_set_state(t, "demo-0", P_RUNS, 3);
    wait_s(1);
    ck_assert_str_eq(op_phase(t), "Running");
    ck_assert(!op_has_event(t, "GuestStateLost"));
    end();
}

static void any_doubt_keeps_the_pod(void *arg) {
    static const struct {
        const char *message, *pod;
        bool has_tag, has_run;
    } rows[] = {
        {"clone vm " VM_M " from snapshot tpl:v1: signal: killed", "{}", false, false},
        {CC_MESSAGE_VM_UNKNOWN, "{}", false, false},
        {NO_SOURCE, "{'metadata':{'annotations':{'" CC_KEY_RESTORE "':'true'}}}", false, false},
        {NO_SOURCE, "{'metadata':{'annotations':{'" CC_KEY_EXPECTS_SNAPSHOT "':'true'}}}", false, false},
        {NO_SOURCE, "{}", true, false},
        {NO_SOURCE, "{}", false, true},
    };

    (void)arg;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct op_test *t = begin("{" AGENT "," RELEASE "}", rows[i].has_run);

        touch("demo-0", rows[i].pod);
        if (rows[i].has_tag)
            op_put_tag(t, VM_M, "hibernate", "tpl:v1");
        suspend_after_failure("{" AGENT "," RELEASE ",'suspend':true}", rows[i].message);
        ck_assert_msg(cc_text_equal(op_phase(t), "Suspending"), "row %zu: %s", i, op_phase(t));
        ck_assert_uint_eq(fake_kube_requests(t->api, "DELETE", NULL), 0);
        end();
    }
}

static void a_create_that_the_cache_lacks_keeps_the_pod(void *arg) {
    struct op_test *t = &test;

    (void)arg;
    op_test_begin(t, true);
    op_put_set(t, 2, "{" AGENT "," RELEASE ",'suspend':true}", NULL);
    op_put_agent(t, 0, P_HIBERNATE);
    fail_create("demo-0", 2, NO_SOURCE);
    fake_kube_hold_watches(t->api, true);
    op_set_state(t, "demo-0", P_LIVE, 2);
    ck_assert_int_eq(op_pass(t), 0);
    ck_assert_str_eq(op_phase(t), "Suspending");
    ck_assert_uint_eq(fake_kube_requests(t->api, "DELETE", NULL), 0);
    op_test_end(t);
}

static void (*const cases[])(void *) = {
    a_suspend_and_a_resume,
    a_suspended_set_of_helm_or_flux_has_no_ready,
    a_guest_without_a_node_waits_in_the_registry,
    a_failed_main_stalls_the_set,
    a_clone_that_does_not_fit_is_named,
    a_guest_that_its_host_has_stopped_is_explained,
    a_sub_agent_stalls_the_set_once_its_rebuilds_are_used_up,
    a_silent_node_is_named,
    a_silent_node_of_a_sub_agent_is_named_without_an_event,
    a_node_that_refuses_a_pod_has_responded,
    a_node_that_is_not_ready_is_named_at_once,
    a_silent_host_is_explained,
    an_evicted_pod_is_named,
    a_missing_source_does_not_hold_up_a_suspend,
    a_vm_that_appears_is_waited_for,
    a_released_set_without_a_vm_boots_later,
    an_unschedulable_pod_does_not_hold_up_a_suspend,
    a_pod_without_a_vm_is_replaced_without_a_loss,
    any_doubt_keeps_the_pod,
    a_create_that_the_cache_lacks_keeps_the_pod,
};

START_TEST(waiting__case) {
    cc_test_run_virtual(cases[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator waiting", waiting__case, cases)

/* How many requests a set costs, and that the cheaper checks still refuse what the LIST refused. */
#include "op_harness.h"

#include "cocoonset/batching.h"

#define SPEC(more) "{'agent':{'image':'" IMG "','replicas':2}" more "}"
#define SUSPENDED SPEC(",'suspend':true")
#define RELEASED SPEC(",'suspend':true,'hibernatePolicy':'release'")
#define NODE_STEP_MS 30

static const char *const pods[] = {"demo-0", "demo-1", "demo-2"};

static void begin_running(struct op_test *t) {
    op_test_begin(t, true);
    op_put_set(t, 1, SPEC(""), NULL);
    for (int32_t slot = 0; slot < (int32_t)CC_ARRAY_LENGTH(pods); slot++)
        op_put_agent(t, slot, P_RUNS);
    op_passes(t, 3);
    ck_assert_str_eq(op_phase(t), "Running");
    fake_kube_forget_requests(t->api);
}

static void sleep_ms(int64_t ms) {
    ck_assert_int_eq(cc_sleep_ms(ms, NULL), 0);
}

static void hibernate(struct op_test *t, const char *pod, int64_t generation) {
    op_annotate(t, "pods", pod, CC_KEY_LIFECYCLE_STATE, CC_STATE_HIBERNATING);
    sleep_ms(NODE_STEP_MS);
    op_put_tag(t, op_annotation(t, "pods", pod, CC_KEY_VM_NAME), "hibernate", IMG);
    op_annotate(t, "pods", pod, CC_KEY_VM_ID, NULL);
    sleep_ms(NODE_STEP_MS);
    op_set_state(t, pod, P_SLEEPS, generation);
}

static void hibernate_all(struct op_test *t, int64_t generation) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++)
        hibernate(t, pods[i], generation);
}

static void resume(struct op_test *t, const char *pod, int64_t generation) {
    op_annotate(t, "pods", pod, CC_KEY_LIFECYCLE_STATE, CC_STATE_CREATING);
    sleep_ms(NODE_STEP_MS);
    op_annotate(t, "pods", pod, CC_KEY_VM_ID, "id-1");
    sleep_ms(NODE_STEP_MS);
    op_set_state(t, pod, P_RUNS, generation);
}

static void run_controller(void *arg) {
    cc_ignore(op_cocoonset_run(((struct op_test *)arg)->controller, NULL), "it ends with its cancellation");
}

static struct cc_fiber *start_controller(struct op_test *t) {
    struct cc_fiber *fiber = cc_fiber_start(cc_loop_current(), "controller", run_controller, t);
    sleep_ms(2000);
    fake_kube_forget_requests(t->api);
    return fiber;
}

static size_t take_request_count(struct op_test *t) {
    size_t count = fake_kube_requests(t->api, NULL, NULL) - fake_kube_requests(t->api, "WATCH", NULL);
    fake_kube_forget_requests(t->api);
    return count;
}

static size_t lists(const struct op_test *t) {
    return fake_kube_requests(t->api, "LIST", "labelSelector");
}

static void delete_set(struct op_test *t) {
    const char *path = "/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/cocoonsets/demo";
    ck_assert_int_eq(fake_kube_request(t->api, "DELETE", path, NULL, NULL, NULL), 200);
}

static void three_pods_cost_seven_requests_to_suspend_and_eleven_to_resume(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t);
    struct cc_fiber *controller = start_controller(&t);
    op_edit_spec(&t, 2, SUSPENDED);
    sleep_ms(NODE_STEP_MS);
    ck_assert_str_eq(op_phase(&t), "Suspending");
    hibernate_all(&t, 2);
    sleep_ms(NODE_STEP_MS);
    ck_assert_str_eq(op_phase(&t), "Suspended");
    ck_assert_ptr_null(op_set_annotation(&t, CC_KEY_SUSPENDING_SINCE));
    sleep_ms(10000);
    ck_assert_uint_eq(take_request_count(&t), 7);

    op_edit_spec(&t, 3, SPEC(""));
    sleep_ms(NODE_STEP_MS);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++)
        resume(&t, pods[i], 3);
    sleep_ms(NODE_STEP_MS);
    ck_assert_str_eq(op_phase(&t), "Running");
    ck_assert(!op_has_tag(&t, VM_M, "hibernate") && !op_set_annotation(&t, CC_KEY_HIBERNATE_RECLAIM));
    sleep_ms(10000);
    ck_assert_uint_eq(take_request_count(&t), 11);
    cc_fiber_join_p(&controller);
    op_test_end(&t);
}

static int64_t ready_agents(const struct op_test *t) {
    return cc_json_int(cc_json_member(fake_kube_get(t->api, "cocoonsets", "ns", "demo"), "status"), "readyAgents", 0);
}

static void progress_shows_within_the_window_and_a_failure_at_once(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t);
    struct cc_fiber *controller = start_controller(&t);
    op_edit_spec(&t, 2, SUSPENDED);
    sleep_ms(3000);
    hibernate(&t, "demo-1", 2);
    sleep_ms(NODE_STEP_MS);
    ck_assert_int_eq(ready_agents(&t), 3);
    sleep_ms(OP_BATCH_MS);
    ck_assert_int_eq(ready_agents(&t), 2);
    op_set_state(&t, "demo-2", P_STATE_FAILED, 2);
    sleep_ms(NODE_STEP_MS);
    ck_assert_int_eq(ready_agents(&t), 1);
    cc_fiber_join_p(&controller);
    op_test_end(&t);
}

static void a_new_operator_lists_before_it_says_suspended(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t);
    op_edit_spec(&t, 2, SUSPENDED);
    ck_assert_int_eq(op_pass(&t), 0);
    hibernate_all(&t, 2);
    op_stop_operator(&t);
    op_start_operator(&t);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_str_eq(op_phase(&t), "Suspended");
    ck_assert_uint_eq(lists(&t), 1);
    op_test_end(&t);
}

/* The responses to its patches show the pods hibernated, and say nothing about a pod that the watch has not brought. */
static void responses_do_not_stand_in_for_the_watch(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t);
    op_edit_spec(&t, 2, SUSPENDED);
    op_settle();
    fake_kube_hold_watches(t.api, true);
    op_put_agent(&t, 3, P_RUNS);
    hibernate_all(&t, 2);
    op_passes(&t, 3);
    ck_assert_str_eq(op_phase(&t), "Suspending");
    ck_assert_uint_gt(lists(&t), 0);
    fake_kube_hold_watches(t.api, false);
    op_test_end(&t);
}

static void a_pod_that_was_scheduled_unseen_is_waited_for(void *arg) {
    const char *unschedulable = "{'status':{'conditions':[{'type':'PodScheduled','status':'False',"
                                "'reason':'Unschedulable','message':'no node'}]}}";
    struct op_test t;
    (void)arg;
    op_test_begin(&t, true);
    op_put_set(&t, 1, "{'agent':{'image':'" IMG "'}}", NULL);
    op_passes(&t, 3);
    op_edit_spec(&t, 2, "{'agent':{'image':'" IMG "'},'suspend':true}");
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(fake_kube_touch(t.api, "pods", "ns", "demo-0", unschedulable));
    op_settle();
    fake_kube_hold_watches(t.api, true);
    ck_assert(fake_kube_touch(t.api, "pods", "ns", "demo-0", "{'spec':{'nodeName':'node-a'}}"));
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_str_eq(op_phase(&t), "Suspending");
    ck_assert_uint_eq(lists(&t), 1);
    fake_kube_hold_watches(t.api, false);
    op_test_end(&t);
}

static void a_pod_that_was_resumed_unseen_is_not_released(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t);
    op_edit_spec(&t, 2, RELEASED);
    ck_assert_int_eq(op_pass(&t), 0);
    hibernate_all(&t, 2);
    op_settle();
    fake_kube_hold_watches(t.api, true);
    op_annotate(&t, "pods", "demo-0", CC_KEY_HIBERNATE, NULL);
    op_set_state(&t, "demo-0", P_RUNS, 2);
    ck_assert_int_eq(op_pass(&t), CC_CONFLICT);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 0);
    ck_assert_str_eq(op_phase(&t), "Suspending");
    fake_kube_hold_watches(t.api, false);
    op_test_end(&t);
}

static void a_deletion_lists_only_if_it_deleted_no_pod_itself(void *arg) {
    (void)arg;
    for (size_t restarts = 0; restarts <= 1; restarts++) {
        struct op_test t;
        begin_running(&t);
        delete_set(&t);
        ck_assert_int_eq(op_pass(&t), 0);
        for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++)
            op_drop_pod(&t, pods[i]);
        if (restarts) {
            op_stop_operator(&t);
            op_start_operator(&t);
        }
        ck_assert_int_eq(op_pass(&t), 0);
        ck_assert_ptr_null(fake_kube_get(t.api, "cocoonsets", "ns", "demo"));
        ck_assert_uint_eq(lists(&t), restarts);
        op_test_end(&t);
    }
}

static void a_pod_that_stays_hibernated_gets_the_generation_too(void *arg) {
    struct op_test t;
    (void)arg;
    begin_running(&t);
    op_edit_spec(&t, 2, SUSPENDED);
    ck_assert_int_eq(op_pass(&t), 0);
    hibernate_all(&t, 2);
    op_put_hibernation(&t, "demo-1", "Hibernate", "Hibernated");
    op_edit_spec(&t, 3, SPEC(""));
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(op_is_flagged(&t, "demo-1", CC_KEY_HIBERNATE));
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++)
        ck_assert_str_eq(op_annotation(&t, "pods", pods[i], CC_KEY_GENERATION), "3");
    op_test_end(&t);
}

static const cc_fiber_fn cases[] = {
    three_pods_cost_seven_requests_to_suspend_and_eleven_to_resume,
    progress_shows_within_the_window_and_a_failure_at_once,
    a_new_operator_lists_before_it_says_suspended,
    responses_do_not_stand_in_for_the_watch,
    a_pod_that_was_scheduled_unseen_is_waited_for,
    a_pod_that_was_resumed_unseen_is_not_released,
    a_deletion_lists_only_if_it_deleted_no_pod_itself,
    a_pod_that_stays_hibernated_gets_the_generation_too,
};

START_TEST(cost__cases) {
    cc_test_run_virtual(cases[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator cost", cost__cases, cases)

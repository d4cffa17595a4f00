/* The status is true also while reconciles wait or fail, deadlines hold, and a pod that was never scheduled follows
 * every edit. Both controllers run with their workers, so that backoff and timers are the real ones. */
#include "op_harness.h"

#define AGENT "'agent':{'image':'" IMG "'}"
#define TOOLBOX "'toolboxes':[{'name':'tb','image':'" IMG "'}]"
#define SPEC "{" AGENT "}"
#define SUSPENDED "{" AGENT ",'suspend':true}"
#define READY "status/conditions/0/"
#define PROGRESSING "status/conditions/1/"

struct operator_test {
    struct op_test t;
    struct cc_fiber *sets, *hibernations;
};

CC_YIELDS static void run_sets(void *arg) {
    cc_ignore(op_cocoonset_run(((struct op_test *)arg)->controller, NULL), "cancelled at the end");
}

CC_YIELDS static void run_hibernations(void *arg) {
    cc_ignore(op_hibernation_run(((struct op_test *)arg)->hibernation, NULL), "cancelled at the end");
}

static void wait_s(int seconds) {
    ck_assert_int_eq(cc_sleep_ms(1000 * (int64_t)seconds, NULL), 0);
}

/* The main runs on node-a. */
static struct op_test *begin(struct operator_test *test, const char *spec) {
    struct op_test *t = &test->t;

    op_test_begin(t, true);
    cc_log_set_sink(op_swallow_log, NULL);
    op_put_set(t, 1, spec, NULL);
    op_put_agent(t, 0, P_RUNS);
    op_settle();
    test->sets = cc_fiber_start(cc_loop_current(), "sets", run_sets, t);
    test->hibernations = cc_fiber_start(cc_loop_current(), "hibernations", run_hibernations, t);
    wait_s(3);
    return t;
}

static void end(struct operator_test *test) {
    cc_fiber_join_p(&test->sets);
    cc_fiber_join_p(&test->hibernations);
    op_test_end(&test->t);
    cc_log_set_sink(NULL, NULL);
}

static void refuse_pod_patches(struct op_test *t) {
    fake_kube_fail(t->api, &(struct fake_kube_fault){.kind = FAKE_KUBE_STATUS,
                                                     .method = "PATCH",
                                                     .path = "/pods/",
                                                     .count = -1,
                                                     .status = 403,
                                                     .message = "denied by the webhook"});
}

static const char *cr_text(const struct op_test *t, const char *path) {
    return cc_text_or(fake_kube_text(t->api, "cocoonhibernations", "ns", "demo-0", path), "");
}

static const char *pod_text(const struct op_test *t, const char *pod, const char *path) {
    return cc_text_or(fake_kube_text(t->api, "pods", "ns", pod, path), "");
}

/* --- a true status ------------------------------------------------------------------------------------------------ */

static void a_quota_is_named(void *arg) {
    struct operator_test test;
    struct op_test *t = begin(&test, SPEC);

    (void)arg;
    op_exhaust_quota(t);
    op_drop_pod(t, "demo-0");
    fake_kube_forget_requests(t->api);
    wait_s(600);
    ck_assert_str_eq(op_phase(t), "Pending");
    ck_assert_str_eq(op_set_text(t, READY "status"), "False");
    ck_assert(cc_text_contains(op_set_text(t, READY "message"), "exceeded quota: no-pods"));
    ck_assert_str_eq(op_set_text(t, PROGRESSING "reason"), "ReconcileFailed");
    ck_assert_str_eq(op_set_text(t, "status/stateLosses/0/cause"), "PodReplaced");
    ck_assert_uint_eq(fake_kube_requests(t->api, "PATCH", "/status"), 2); /* the loss, and the failure */
    fake_kube_heal(t->api);
    wait_s(600);
    ck_assert(op_has_pod(t, "demo-0"));
    ck_assert_str_eq(op_set_text(t, READY "message"), "0/1 agents ready, 0/0 toolboxes ready");
    ck_assert_str_eq(op_set_text(t, PROGRESSING "reason"), "Reconciling");
    end(&test);
}

static void a_terminating_main_is_not_ready(void *arg) {
    struct operator_test test;
    struct op_test *t = begin(&test, SPEC);

    (void)arg;
    ck_assert_int_eq(fake_kube_request(t->api, "DELETE", "/api/v1/namespaces/ns/pods/demo-0", NULL, NULL, NULL), 200);
    wait_s(1);
    ck_assert(op_has_pod(t, "demo-0"));
    ck_assert_str_eq(op_phase(t), "Pending");
    ck_assert_str_eq(op_set_text(t, READY "status"), "False");
    end(&test);
}

static void woken_guests_are_not_called_suspended(void *arg) {
    struct operator_test test;
    struct op_test *t = begin(&test, SUSPENDED);

    (void)arg;
    op_put_tag(t, VM_M, "hibernate", IMG);
    op_set_state(t, "demo-0", P_SLEEPS, 1);
    wait_s(1);
    op_refuse_deletes(t);
    op_edit_spec(t, 2, SPEC);
    wait_s(1);
    op_set_state(t, "demo-0", P_RUNS, 2);
    wait_s(1);
    ck_assert_str_eq(op_phase(t), "Running");
    ck_assert_str_eq(op_set_text(t, READY "status"), "True");
    ck_assert_str_eq(op_set_text(t, PROGRESSING "reason"), "ReconcileFailed");
    end(&test);
}

static int fail_with_a_request_id(void *ctx, enum cc_registry_op op, const char *repository, const char *reference,
                                  struct cc_err *err) {
    int *calls = ctx;

    (void)op;
    (void)repository;
    (void)reference;
    ck_assert_int_lt(++*calls, 40);
    return cc_err_set(err, CC_UNAVAILABLE, "request %d failed", *calls);
}

static void a_changing_error_keeps_its_backoff(void *arg) {
    struct operator_test test;
    struct op_test *t = begin(&test, SPEC);
    int calls = 0;

    (void)arg;
    cc_memory_registry_set_hook(t->store, fail_with_a_request_id, &calls);
    op_drop_pod(t, "demo-0");
    fake_kube_forget_requests(t->api);
    wait_s(60);
    ck_assert(cc_text_contains(op_set_text(t, READY "message"), "failed"));
    ck_assert_uint_le(fake_kube_requests(t->api, "PATCH", "/status"), 2);
    end(&test);
}

static void a_hibernation_that_cannot_begin_says_so(void *arg) {
    struct operator_test test;
    struct op_test *t = begin(&test, SPEC);

    (void)arg;
    op_put_hibernation(t, "demo-0", "Wake", "");
    wait_s(3);
    ck_assert_str_eq(cr_text(t, READY "status"), "True");
    refuse_pod_patches(t);
    fake_kube_forget_requests(t->api);
    ck_assert(fake_kube_touch(t->api, "cocoonhibernations", "ns", "demo-0", "{'spec':{'desire':'Hibernate'}}"));
    wait_s(60);
    ck_assert_str_eq(cr_text(t, READY "status"), "False");
    ck_assert(cc_text_contains(cr_text(t, READY "message"), "denied by the webhook"));
    ck_assert_uint_eq(fake_kube_requests(t->api, "PATCH", "/status"), 1);
    end(&test);
}

static void a_wake_without_its_pod_says_so(void *arg) {
    struct operator_test test;
    struct op_test *t = begin(&test, SPEC);

    (void)arg;
    op_put_hibernation(t, "demo-0", "Hibernate", "");
    wait_s(3);
    op_put_tag(t, VM_M, "hibernate", IMG);
    op_set_state(t, "demo-0", P_SLEEPS, 1);
    wait_s(1);
    op_exhaust_quota(t);
    op_drop_pod(t, "demo-0");
    ck_assert(fake_kube_touch(t->api, "cocoonhibernations", "ns", "demo-0", "{'spec':{'desire':'Wake'}}"));
    wait_s(10);
    ck_assert_str_eq(cr_text(t, "status/phase"), "Hibernated");
    ck_assert_str_eq(cr_text(t, READY "status"), "False");
    ck_assert_str_eq(cr_text(t, READY "message"), "pod ns/demo-0 not yet present");
    end(&test);
}

/* --- deadlines ---------------------------------------------------------------------------------------------------- */

static void expect_timeout_in(const struct op_test *t, const char *reason, int seconds) {
    wait_s(seconds - 3);
    ck_assert(!op_has_event(t, reason));
    wait_s(10);
    ck_assert_int_eq(op_count_events(t, reason), 1);
}

static void a_suspend_under_a_quota_has_its_deadline(void *arg) {
    struct operator_test test;
    struct op_test *t = begin(&test, SPEC);

    (void)arg;
    op_exhaust_quota(t);
    op_drop_pod(t, "demo-0");
    wait_s(600);
    op_edit_spec(t, 2, SUSPENDED);
    expect_timeout_in(t, "SuspendTimedOut", 180);
    ck_assert(op_has_event(t, "within 3m0s: create agent demo-0"));
    end(&test);
}

static void a_suspend_that_cannot_annotate_has_its_deadline(void *arg) {
    struct operator_test test;
    struct op_test *t = begin(&test, SPEC);

    (void)arg;
    refuse_pod_patches(t);
    op_edit_spec(t, 2, SUSPENDED);
    expect_timeout_in(t, "SuspendTimedOut", 180);
    end(&test);
}

static void a_failing_probe_does_not_delay_the_deadline(void *arg) {
    struct operator_test test;
    struct op_test *t = begin(&test, SPEC);

    (void)arg;
    op_registry_down(t);
    op_edit_spec(t, 2, SUSPENDED);
    op_settle();
    op_set_state(t, "demo-0", P_SLEEPS, 2);
    expect_timeout_in(t, "SuspendTimedOut", 180);
    end(&test);
}

static void report(struct op_test *t, const char *prefix, int ahead) {
    char message[64];

    snprintf(message, sizeof message, "%s%d pushes ahead", prefix, ahead);
    op_annotate(t, "pods", "demo-0", CC_KEY_LIFECYCLE_STATE, CC_STATE_HIBERNATING);
    op_annotate(t, "pods", "demo-0", CC_KEY_LIFECYCLE_MESSAGE, message);
}

/* Returns the reason of its timeout. */
static const char *hibernate(struct op_test *t, bool by_suspend) {
    if (by_suspend)
        op_edit_spec(t, 2, SUSPENDED);
    else
        op_put_hibernation(t, "demo-0", "Hibernate", "");
    op_settle();
    return by_suspend ? "SuspendTimedOut" : "HibernateTimedOut";
}

static void progress_is_no_timeout(void *arg) {
    (void)arg;
    for (int by_suspend = 0; by_suspend < 2; by_suspend++) {
        struct operator_test test;
        struct op_test *t = begin(&test, SPEC);
        const char *reason = hibernate(t, by_suspend);

        for (int ahead = 12; ahead > 0; ahead--) {
            report(t, CC_MESSAGE_PROGRESS, ahead);
            wait_s(54);
        }
        op_put_tag(t, VM_M, "hibernate", IMG);
        op_set_state(t, "demo-0", P_SLEEPS, 2);
        wait_s(1);
        ck_assert(!op_has_event(t, reason));
        ck_assert_str_eq(by_suspend ? op_phase(t) : cr_text(t, "status/phase"),
                         by_suspend ? "Suspended" : "Hibernated");
        end(&test);
    }
}

static void the_deadline_counts_from_the_last_progress(void *arg) {
    (void)arg;
    for (int by_suspend = 0; by_suspend < 2; by_suspend++) {
        struct operator_test test;
        struct op_test *t = begin(&test, SPEC);
        const char *reason = hibernate(t, by_suspend);

        for (int ahead = 4; ahead > 0; ahead--) {
            wait_s(54);
            report(t, CC_MESSAGE_PROGRESS, ahead);
        }
        wait_s(60);
        op_annotate(t, "pods", "demo-0", "example.org/other", "change");
        expect_timeout_in(t, reason, 120);
        end(&test);
    }
}

static void other_messages_are_no_progress(void *arg) {
    (void)arg;
    for (int by_suspend = 0; by_suspend < 2; by_suspend++) {
        struct operator_test test;
        struct op_test *t = begin(&test, SPEC);
        const char *reason = hibernate(t, by_suspend);

        wait_s(100);
        report(t, "retrying: ", 1);
        expect_timeout_in(t, reason, 80);
        end(&test);
    }
}

static void a_stuck_vm_is_not_excused_by_another(void *arg) {
    struct operator_test test;
    struct op_test *t = begin(&test, "{" AGENT "," TOOLBOX "}");

    (void)arg;
    op_edit_spec(t, 2, "{" AGENT "," TOOLBOX ",'suspend':true}");
    wait_s(100);
    report(t, CC_MESSAGE_PROGRESS, 1);
    expect_timeout_in(t, "SuspendTimedOut", 80);
    end(&test);
}

/* --- pods that were never scheduled ------------------------------------------------------------------------------- */

#define POOL "spec/nodeSelector/cocoonstack.io~1pool"

static void expect_restore_in_default_pool(struct op_test *t, const char *phase) {
    ck_assert_str_eq(pod_text(t, "demo-0", POOL), "default");
    ck_assert(op_is_flagged(t, "demo-0", CC_KEY_RESTORE));
    ck_assert(op_has_tag(t, VM_M, "hibernate"));
    ck_assert_str_eq(op_phase(t), phase);
    ck_assert(!op_has_event(t, "GuestStateLost"));
}

static void begin_without_a_pod(struct operator_test *test, const char *suspended_spec) {
    struct op_test *t = begin(test, suspended_spec);

    op_put_tag(t, VM_M, "hibernate", IMG);
    op_set_state(t, "demo-0", P_SLEEPS, 1);
    wait_s(1);
    ck_assert_str_eq(op_phase(t), "Suspended");
    op_exhaust_quota(t);
    op_drop_pod(t, "demo-0");
    wait_s(1);
    ck_assert_str_eq(op_phase(t), "Suspended");
    fake_kube_heal(t->api);
}

static void a_wake_follows_the_pool(void *arg) {
    struct operator_test test;
    struct op_test *t = &test.t;

    (void)arg;
    begin_without_a_pod(&test, "{" AGENT ",'hibernatePolicy':'release','suspend':true}");
    op_edit_spec(t, 2, "{" AGENT ",'hibernatePolicy':'release','nodePool':'nowhere'}");
    wait_s(20);
    ck_assert_str_eq(pod_text(t, "demo-0", POOL), "nowhere");
    op_edit_spec(t, 3, "{" AGENT ",'hibernatePolicy':'release'}");
    wait_s(2);
    expect_restore_in_default_pool(t, "Waking");
    op_edit_spec(t, 4, "{" AGENT ",'hibernatePolicy':'release','snapshotCompatibilityClass':'n2'}");
    wait_s(2);
    ck_assert_str_eq(pod_text(t, "demo-0", "spec/nodeSelector/cocoonstack.io~1snapshot-cpu-class"), "n2");
    expect_restore_in_default_pool(t, "Waking");
    end(&test);
}

static void a_migration_follows_the_pool(void *arg) {
    struct operator_test test;
    struct op_test *t = begin(&test, SPEC);

    (void)arg;
    op_edit_spec(t, 2, "{" AGENT ",'nodeName':'node-b','nodePool':'nowhere'}");
    wait_s(1);
    op_put_tag(t, VM_M, "hibernate", IMG);
    op_set_state(t, "demo-0", P_SLEEPS, 2);
    wait_s(1);
    op_drop_pod(t, "demo-0");
    wait_s(10);
    ck_assert_str_eq(pod_text(t, "demo-0", POOL), "nowhere");
    op_edit_spec(t, 3, "{" AGENT ",'nodeName':'node-b'}");
    wait_s(2);
    expect_restore_in_default_pool(t, "Migrating");
    end(&test);
}

static void a_suspended_set_follows_the_pool(void *arg) {
    struct operator_test test;
    struct op_test *t = &test.t;

    (void)arg;
    begin_without_a_pod(&test, SUSPENDED);
    op_edit_spec(t, 2, "{" AGENT ",'suspend':true,'nodePool':'nowhere'}");
    wait_s(20);
    op_edit_spec(t, 3, SUSPENDED);
    wait_s(3);
    expect_restore_in_default_pool(t, "Suspending");
    end(&test);
}

static void a_toolbox_does_not_wait_for_the_main(void *arg) {
    struct operator_test test;
    struct op_test *t = begin(&test, "{" AGENT "," TOOLBOX "}");

    (void)arg;
    op_set_state(t, "demo-0", P_LIVE, 1);
    op_edit_spec(t, 2, "{" AGENT ",'toolboxes':[{'name':'tb','image':'" IMG2 "'}]}");
    wait_s(2);
    ck_assert(!op_has_pod(t, "demo-tb"));
    end(&test);
}

static void a_binding_that_the_cache_lacks_counts(void *arg) {
    struct op_test t;

    (void)arg;
    op_test_begin(&t, true);
    op_put_set(&t, 1, SPEC, NULL);
    ck_assert_int_eq(op_pass(&t), 0);
    op_edit_spec(&t, 2, "{" AGENT ",'snapshotCompatibilityClass':'n2'}");
    op_annotate(&t, "pods", "demo-0", CC_KEY_GENERATION, "2");
    op_settle();
    fake_kube_hold_watches(t.api, true);
    ck_assert(fake_kube_touch(t.api, "pods", "ns", "demo-0", "{'spec':{'nodeName':'node-a'}}"));
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_uint_eq(fake_kube_requests(t.api, "DELETE", NULL), 0);
    op_test_end(&t);
}

static void (*const cases[])(void *) = {
    a_quota_is_named,
    a_terminating_main_is_not_ready,
    woken_guests_are_not_called_suspended,
    a_changing_error_keeps_its_backoff,
    a_hibernation_that_cannot_begin_says_so,
    a_wake_without_its_pod_says_so,
    a_suspend_under_a_quota_has_its_deadline,
    a_suspend_that_cannot_annotate_has_its_deadline,
    a_failing_probe_does_not_delay_the_deadline,
    progress_is_no_timeout,
    the_deadline_counts_from_the_last_progress,
    other_messages_are_no_progress,
    a_stuck_vm_is_not_excused_by_another,
    a_wake_follows_the_pool,
    a_migration_follows_the_pool,
    a_suspended_set_follows_the_pool,
    a_toolbox_does_not_wait_for_the_main,
    a_binding_that_the_cache_lacks_counts,
};

START_TEST(conclude__cases) {
    cc_test_run_virtual(cases[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator conclude", conclude__cases, cases)

/* The status write that wakes an idle set, against other writers of the set, and expiry. The controller runs with its
 * workers, so that backoff and batching are the real ones. */
#include "op_harness.h"

#define SPEC "{'agent':{'image':'" IMG "'},'idle':{'suspendAfter':'10s'}}"
#define STATUS_PATH "/cocoonsets/demo/status"

struct idle_test {
    struct op_test t;
    struct cc_fiber *workers;
    int rival_writes, errors;
};

CC_YIELDS static void run_workers(void *arg) {
    cc_ignore(op_cocoonset_run(((struct op_test *)arg)->controller, NULL), "cancelled at the end");
}

static void count_errors(void *ctx, enum cc_log_level level, const char *message CC_UNUSED,
                         const struct cc_log_field *fields CC_UNUSED, size_t count CC_UNUSED) {
    ((struct idle_test *)ctx)->errors += level == CC_LOG_ERROR;
}

static void wait_ms(int64_t ms) {
    ck_assert_int_eq(cc_sleep_ms(ms, NULL), 0);
}

/* The set is suspended for idleness, and keeps its pod. */
static struct op_test *begin(struct idle_test *test) {
    struct op_test *t = &test->t;

    *test = (struct idle_test){0};
    op_test_begin(t, true);
    cc_log_set_sink(count_errors, test);
    op_put_set(t, 1, SPEC, "{'suspendReason':'Idle'}");
    op_put_agent(t, 0, P_SLEEPS);
    op_put_tag(t, VM_M, "hibernate", IMG);
    op_settle();
    test->workers = cc_fiber_start(cc_loop_current(), "sets", run_workers, t);
    wait_ms(10000);
    ck_assert_str_eq(op_phase(t), "Suspended");
    fake_kube_forget_requests(t->api);
    return t;
}

static void end(struct idle_test *test) {
    cc_fiber_join_p(&test->workers);
    op_test_end(&test->t);
    cc_log_set_sink(NULL, NULL);
}

/* A change that causes no reconcile by itself, just before the operator's write. */
CC_YIELDS static void write_first(void *ctx, const char *method, const char *path) {
    struct idle_test *test = ctx;
    char value[16];

    if (test->rival_writes == 0 || !cc_text_equal(method, "PATCH") || !strstr(path, STATUS_PATH))
        return;
    snprintf(value, sizeof value, "%d", test->rival_writes--);
    op_annotate_set(&test->t, "example.com/rival", value);
    wait_ms(1);
}

static void wake_against_a_rival(bool is_watch_late, size_t reads) {
    struct idle_test test;
    struct op_test *t = begin(&test);

    test.rival_writes = 2;
    fake_kube_on_request(t->api, write_first, &test);
    fake_kube_hold_watches(t->api, is_watch_late);
    op_annotate_set(t, CC_KEY_WAKE_REQUEST, CC_WAKE_BY_CONNECTION "1");
    fake_kube_step_watches(t->api, 1);
    wait_ms(4); /* less than the shortest backoff */
    ck_assert_int_eq(fake_kube_request_at(t->api, "PATCH", STATUS_PATH, 0)->status, 409);
    ck_assert(!op_is_flagged(t, "demo-0", CC_KEY_HIBERNATE));
    ck_assert_uint_eq(fake_kube_requests(t->api, "GET", "/cocoonsets/demo"), reads);
    ck_assert_int_eq(op_count_events(t, "ResumedFromIdle"), 1);
    ck_assert_int_eq(test.errors, 0);
    end(&test);
}

static void a_conflict_is_retried_at_once(void *arg CC_UNUSED) {
    wake_against_a_rival(false, 0);
}

static void a_conflict_does_not_wait_for_the_watch(void *arg CC_UNUSED) {
    wake_against_a_rival(true, 2);
}

static void a_conflict_without_a_newer_set_backs_off(void *arg CC_UNUSED) {
    struct idle_test test;
    struct op_test *t = begin(&test);

    fake_kube_fail(t->api,
                   &(struct fake_kube_fault){
                       .kind = FAKE_KUBE_STATUS, .method = "PATCH", .path = STATUS_PATH, .count = -1, .status = 409});
    op_annotate_set(t, CC_KEY_WAKE_REQUEST, CC_WAKE_BY_CONNECTION "1");
    wait_ms(1000);
    ck_assert_uint_le(fake_kube_requests(t->api, "PATCH", STATUS_PATH), 10);
    ck_assert_int_gt(test.errors, 0);
    fake_kube_heal(t->api);
    wait_ms(2000);
    ck_assert(!op_is_flagged(t, "demo-0", CC_KEY_HIBERNATE));
    end(&test);
}

static void a_set_that_waits_for_its_snapshot_expires(void *arg CC_UNUSED) {
    struct op_test t;
    char time[CC_RFC3339_BYTES];
    char *spec cc_cleanup(cc_free_p) =
        cc_xasprintf("{'agent':{'image':'" IMG "'},'fromSnapshot':'absent',"
                     "'lifecycle':{'shutdownTime':'%s','shutdownPolicy':'Delete'}}",
                     cc_rfc3339_seconds((struct cc_wall){cc_now_wall().ns + 60 * CC_NS_PER_S}, time));

    op_test_begin(&t, true);
    op_put_set(&t, 1, spec, NULL);
    struct cc_fiber *workers = cc_fiber_start(cc_loop_current(), "sets", run_workers, &t);
    wait_ms(58000);
    ck_assert_str_eq(op_set_text(&t, "status/fromSnapshot/phase"), "Pending");
    ck_assert(!op_has_event(&t, "Expired"));
    wait_ms(3000);
    ck_assert(op_has_event(&t, "Expired"));
    ck_assert_ptr_null(fake_kube_get(t.api, "cocoonsets", "ns", "demo"));
    cc_fiber_join_p(&workers);
    op_test_end(&t);
}

#define SEEN(generation) "{'observedGeneration':" #generation "}"
#define DECIDED(time, policy)                                                                                          \
    "{'observedGeneration':1,'expiry':{'shutdownTime':'" time "','shutdownPolicy':'" policy "'}}"
static const struct {
    const char *time, *status; /* of a set at generation 2 */
    const char *outcome, *warning;
} TIMES[] = {
    {"2020-01-01T00:00:00,123456789+00:00", NULL, "deleted", NULL},
    {"1970-01-01T00:00:00Z", NULL, "deleted", NULL},
    {"1970-01-01T01:00:00+01:00", NULL, "deleted", NULL},
    {"0000-02-29T00:00:00Z", NULL, "deleted", NULL},
    {"2020-01-01T00:00:00.123456789012Z", NULL, "deleted", NULL},
    {"2020-01-01T00:00:00Z", SEEN(2), "deleted", NULL},
    {"2020-01-01T00:00:00,5Z", SEEN(2), "Expired", "DeletionWithheld"},
    {"1970-01-01T00:00:00Z", SEEN(1), "Expired", "DeletionWithheld"},
    {"2099-01-01T00:00:00,5Z", SEEN(2), "", "DeletionWithheld"},
    {"2099-01-01T00:00:00,5Z", SEEN(1), "", NULL},
    {"2020-01-01T00:00:00,5Z", DECIDED("2020-01-01T00:00:00.5Z", "Suspend"), "Expired", "DeletionWithheld"},
    {"2020-01-01T00:00:00,5Z", DECIDED("2020-01-01T00:00:00.5Z", "Delete"), "deleted", NULL},
    {"2020-01-01T00:00:00,5Z", DECIDED("2019-01-01T00:00:00.5Z", "Suspend"), "deleted", NULL},
    {"2020-01-01T00:00:00+25:00", NULL, "Expired", "UnreadableValue"},
    {"2020-01-01T00:00:00ZTomorrow", NULL, "Expired", "UnreadableValue"},
    {"2099-01-01T00:00:00:123Z", NULL, "", "UnreadableValue"},
};

static void every_time_counts_and_an_upgrade_deletes_nothing(void *arg CC_UNUSED) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(TIMES); i++) {
        struct op_test t;
        char *spec cc_cleanup(cc_free_p) = cc_xasprintf(
            "{'agent':{'image':'" IMG "'},'lifecycle':{'shutdownTime':'%s','shutdownPolicy':'Delete'}}", TIMES[i].time);

        op_test_begin(&t, true);
        op_put_set(&t, 2, spec, TIMES[i].status);
        struct cc_fiber *workers = cc_fiber_start(cc_loop_current(), "sets", run_workers, &t);
        wait_ms(20000);
        const char *outcome =
            fake_kube_get(t.api, "cocoonsets", "ns", "demo") ? op_set_text(&t, "status/suspendReason") : "deleted";
        ck_assert_msg(cc_text_equal(outcome, TIMES[i].outcome), "row %zu: %s", i, cc_text_or(outcome, "running"));
        ck_assert_int_eq(op_has_event(&t, "DeletionWithheld"), cc_text_equal(TIMES[i].warning, "DeletionWithheld"));
        ck_assert_int_eq(op_has_event(&t, "UnreadableValue"), cc_text_equal(TIMES[i].warning, "UnreadableValue"));
        cc_fiber_join_p(&workers);
        op_test_end(&t);
    }
}

#define PAST "'2020-01-01T00:00:00Z'"
#define FORK(more) "'fork':{'family':'f','deadline':" PAST more "}"
#define ENDS(more) "'lifecycle':{'shutdownPolicy':'Delete','shutdownTime':" PAST more "}"
#define POSTPONED(from) "{'phase':'Suspended','postponed':[{'from':" from ",'to':'2026-08-30T12:01:00Z'}]}"
static const struct {
    const char *limits, *status; /* without a status, the set comes from a backup */
    int64_t lasts_s;
} LIMITS[] = {
    {FORK("") "," ENDS(""), POSTPONED(PAST), 60}, /* first, while the clock is at its start */
    {FORK(",'durationSeconds':100") "," ENDS(""), NULL, 100},
    {FORK("") "," ENDS(""), NULL, 86400},
    {ENDS(",'durationSeconds':100"), NULL, 100},
    {ENDS(""), NULL, 0},
    {FORK(",'durationSeconds':100"), "{'phase':'Suspended'}", 0},
    {FORK(",'durationSeconds':100"), "{'fromSnapshot':{'phase':'Replacing'}}", 0},
    {ENDS(""), POSTPONED("'2019-01-01T00:00:00Z'"), 0},
};

static void expect_end(size_t row) {
    struct op_test t;
    char *spec cc_cleanup(cc_free_p) =
        cc_xasprintf("{'agent':{'image':'" IMG "'},'suspend':true,'hibernatePolicy':'release',%s}", LIMITS[row].limits);

    op_test_begin(&t, true);
    op_put_set(&t, 1, spec, LIMITS[row].status);
    op_annotate_set(&t, CC_KEY_HIBERNATE_RECLAIM, "{\"vms\":[\"" VM_M "\"]}");
    op_put_tag(&t, VM_M, "hibernate", IMG);
    op_settle();
    fake_kube_fail(t.api, &(struct fake_kube_fault){.method = "PATCH", .path = STATUS_PATH, .status = 500});
    struct cc_fiber *workers = cc_fiber_start(cc_loop_current(), "sets", run_workers, &t);
    if (LIMITS[row].lasts_s > 0)
        wait_ms((LIMITS[row].lasts_s - 2) * 1000);
    ck_assert_msg(!op_has_event(&t, "Expired"), "row %zu", row);
    wait_ms(10000);
    ck_assert_msg(op_has_event(&t, "Expired"), "row %zu", row);
    cc_fiber_join_p(&workers);
    op_test_end(&t);
}

static void durations_start_again_only_in_a_backup(void *arg CC_UNUSED) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(LIMITS); i++)
        expect_end(i);
}

static void (*const cases[])(void *) = {
    durations_start_again_only_in_a_backup,
    every_time_counts_and_an_upgrade_deletes_nothing,
    a_conflict_is_retried_at_once,
    a_conflict_does_not_wait_for_the_watch,
    a_conflict_without_a_newer_set_backs_off,
    a_set_that_waits_for_its_snapshot_expires,
};

START_TEST(idle__cases) {
    cc_test_run_virtual(cases[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator idle", idle__cases, cases)

/* Goal: a node is asked to capture a guest only for a CocoonSnapshot that still wants it. */
#include "meta/disk_pressure.h"
#include "meta/deferred_check.h"
#include "op_harness.h"
#include "snapshot/capture.h"

#define REQUEST CC_KEY_CAPTURE_PREFIX "snapshot-u"

static int capture(struct op_test *t) {
    const struct op_snapshot_options options = {
        .kube = &t->kube, .sets = t->sets, .pods = t->pods, .snapshots = t->snapshots, .registry = &t->registry};
    struct op_snapshot_reconcile reconcile;

    op_settle();
    op_snapshot_begin(&reconcile, &options, cc_cocoonsnapshot_of(cc_cache_get(t->snapshots, "ns", "s")));
    int rc = op_capture_members(&reconcile, &t->err);
    op_snapshot_end(&reconcile);
    return rc;
}

/* The status says Requested, and the pod has no request. */
static void begin(struct op_test *t) {
    op_test_begin(t, true);
    op_put_set(t, 1, "{'agent':{'image':'" IMG "'}}", NULL);
    op_put_agent(t, 0, P_RUNS);
    op_put(t, api_json("{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSnapshot',"
                       "'metadata':{'name':'s','namespace':'ns','uid':'u'},"
                       "'spec':{'source':{'kind':'Pod','name':'demo-0'}},'status':{'tag':'snapshot-u',"
                       "'members':[{'podName':'demo-0','vmName':'" VM_M "','state':'Pending'}]}}"));
    ck_assert_int_eq(capture(t), 0);
    op_annotate(t, "pods", "demo-0", REQUEST, NULL);
    op_settle();
}

static void a_missing_request_is_repeated(void *arg CC_UNUSED) {
    struct op_test t;

    begin(&t);
    ck_assert_int_eq(capture(&t), 0);
    ck_assert_pstr_eq(op_annotation(&t, "pods", "demo-0", REQUEST), "id-1");
    op_test_end(&t);
}

static void a_snapshot_that_only_the_cache_has_requests_nothing(void *arg CC_UNUSED) {
    struct op_test t;

    begin(&t);
    fake_kube_hold_watches(t.api, true);
    ck_assert(fake_kube_drop(t.api, "cocoonsnapshots", "ns", "s"));
    ck_assert_int_eq(capture(&t), CC_CONFLICT);
    ck_assert_ptr_null(op_annotation(&t, "pods", "demo-0", REQUEST));
    op_test_end(&t);
}

/* The reason of the condition Failed after the node has reported that result, or NULL. */
static const char *failure_after(struct op_test *t, const char *result) {
    op_annotate(t, "pods", "demo-0", CC_KEY_CAPTURE_RESULT, result);
    ck_assert_int_eq(capture(t), 0);
    const json_t *snapshot = fake_kube_get(t->api, "cocoonsnapshots", "ns", "s");
    const json_t *condition;
    size_t i;

    json_array_foreach (cc_json_path(snapshot, "status", "conditions", NULL), i, condition)
        if (cc_text_equal(cc_json_text(condition, "type"), "Failed") &&
            cc_text_equal(cc_json_text(condition, "status"), "True"))
            return cc_json_text(condition, "reason");
    return NULL;
}

static void only_a_fork_gives_up_on_a_full_disk(void *arg CC_UNUSED) {
    const char *full = "snapshot-u " CC_CAPTURE_LACKS_SPACE "5 MiB are missing";
    struct op_test t;

    begin(&t);
    ck_assert_int_eq(capture(&t), 0);
    ck_assert_ptr_null(failure_after(&t, full));
    op_annotate(&t, "cocoonsnapshots", "s", CC_KEY_FOR_FORK, "true");
    ck_assert_pstr_eq(failure_after(&t, full), "DiskFull");
    ck_assert_ptr_null(failure_after(&t, "snapshot-u the registry is down"));
    op_test_end(&t);
}

static const cc_fiber_fn cases[] = {only_a_fork_gives_up_on_a_full_disk, a_missing_request_is_repeated,
                                    a_snapshot_that_only_the_cache_has_requests_nothing};

START_TEST(snapshot_requests__cases) {
    cc_test_run_virtual(cases[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("snapshot requests", snapshot_requests__cases, cases)

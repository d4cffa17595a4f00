/* Sets whose names are never used again leave nothing in the operator. */
#include "op_harness.h"

#include "cocoonset/pass/pass.h"
#include "kube/work_queue_internal.h"
#include "meta/claim.h"

static void put_set(struct op_test *t, const char *name, const char *pooled) {
    char *text cc_cleanup(cc_free_p) =
        cc_xasprintf("{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet','spec':{'agent':{'image':'i'}},"
                     "'metadata':{'namespace':'ns','name':'%s','annotations':{'" CC_KEY_POOLED "':'%s'}}}",
                     name, pooled);
    fake_kube_put_text(t->api, text);
}

static void come_and_go(struct op_test *t, int count, const char *pooled) {
    for (int i = 0; i < count; i++) {
        char *name cc_cleanup(cc_free_p) = cc_xasprintf("s%d", i);
        put_set(t, name, pooled);
        ck_assert(fake_kube_drop(t->api, "cocoonsets", "ns", name));
        ck_assert_int_eq(cc_sleep_ms(1, NULL), 0);
    }
}

static void standby_keeps_only_the_keys_of_sets_that_exist(void *arg CC_UNUSED) {
    struct op_test t;
    const char *key;
    op_test_begin(&t, true);
    struct cc_work_queue *queue = t.controller->queue;
    put_set(&t, "stays", "");
    come_and_go(&t, 500, CC_POOLED_AHEAD);
    ck_assert_uint_lt(cc_work_queue_depth(queue), 100);
    cc_work_queue_set_workers(queue, 1);
    ck_assert_int_eq(cc_work_queue_get(queue, &key, NULL), 0);
    ck_assert_str_eq(key, "ns/stays");
    cc_work_queue_done(queue, key);
    /* A leader has state to clear for each. */
    come_and_go(&t, 500, CC_POOLED_AHEAD);
    ck_assert_uint_eq(cc_work_queue_depth(queue), 500);
    op_test_end(&t);
}

static void counters_go_with_a_set_of_a_pool(void *arg CC_UNUSED) {
    struct op_test t;
    const char *labels[] = {"ns", "s0", "pool"};
    op_test_begin(&t, true);
    const struct op_cocoonset_metrics *metrics = &t.controller->metrics;
    cc_metric_add(metrics->released_pods, 1, labels);
    cc_metric_add(metrics->wakes, 1, labels);
    come_and_go(&t, 1, "");
    ck_assert_int_eq((int)(cc_metric_value(metrics->released_pods, labels) + cc_metric_value(metrics->wakes, labels)),
                     2);
    come_and_go(&t, 1, CC_POOLED_AHEAD);
    ck_assert_int_eq((int)(cc_metric_value(metrics->released_pods, labels) + cc_metric_value(metrics->wakes, labels)),
                     0);
    op_test_end(&t);
}

static void (*const cases[])(void *) = {standby_keeps_only_the_keys_of_sets_that_exist,
                                        counters_go_with_a_set_of_a_pool};

START_TEST(growth__cases) {
    cc_test_run_virtual(cases[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator growth", growth__cases, cases)

/* The sets of a lost host take turns, and hold up no other set of their namespace. */
#include "aio/fiber.h"
#include "cocoonset/memory/failover_turns.h"
#include "op_harness.h"
#include "store/slots.h"

#define LOST_SETS 200

struct stall {
    struct cc_event ends;
    int waiting;
};

/* Every request about a lost guest hangs. */
CC_YIELDS static int stall_lost(void *ctx, enum cc_registry_op op CC_UNUSED, const char *repository,
                                const char *reference CC_UNUSED, struct cc_err *err) {
    struct stall *stall = ctx;

    if (!cc_text_contains(repository, "-lost"))
        return 0;
    stall->waiting++;
    int rc = cc_event_wait(&stall->ends, err);

    stall->waiting--;
    return rc;
}

static void put_lost_set(struct op_test *t, int number) {
    char *text cc_cleanup(cc_free_p) = cc_xasprintf(
        "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet','metadata':{'name':'lost%d','namespace':'ns',"
        "'uid':'u%d','generation':1,'finalizers':['" CC_FINALIZER_SET "']},'spec':{'agent':{'image':'" IMG "'}},"
        "'status':{'guests':[{'podName':'lost%d-0','podUID':'p','vmID':'v','nodeName':'node-a','hostLost':true}]}}",
        number, number, number);

    fake_kube_put_text(t->api, text);
}

static int count_new_pods(const struct op_test *t) {
    int count = 0;

    for (int i = 0; i < LOST_SETS; i++) {
        char *name cc_cleanup(cc_free_p) = cc_xasprintf("lost%d-0", i);

        count += op_has_pod(t, name);
    }
    return count;
}

CC_YIELDS static int run_controller(void *controller, struct cc_err *err) {
    return op_cocoonset_run(controller, err);
}

static void another_set_does_not_wait(void *arg CC_UNUSED) {
    struct stall stall = {0};
    struct cc_group group;
    struct op_test t;

    op_test_begin(&t, true);
    op_stop_operator(&t);
    t.has_nodes = true;
    op_start_operator(&t);
    t.controller->options.cluster_id = "here";
    cc_memory_registry_set_hook(t.store, stall_lost, &stall);
    for (int i = 0; i < LOST_SETS; i++)
        put_lost_set(&t, i);
    cc_group_init(&group, 0);
    ck_assert_int_eq(cc_group_go(&group, "controller", run_controller, t.controller, NULL), 0);
    op_settle();
    op_put_set(&t, 1, "{'agent':{'image':'" IMG "'}}", NULL);
    op_settle();
    ck_assert(op_has_pod(&t, "demo-0"));
    ck_assert_int_eq(stall.waiting, OP_FAILOVERS_PER_NAMESPACE_MAX);
    ck_assert_int_eq(count_new_pods(&t), 0);

    /* Each turn that ends starts the next, long before the sets' own retries. */
    cc_event_set(&stall.ends);
    op_settle();
    ck_assert_int_eq(count_new_pods(&t), LOST_SETS);
    cc_group_cancel(&group);
    cc_ignore(cc_group_wait(&group, NULL), "it was cancelled");
    op_test_end(&t);
}

static void namespaces_share_the_turns(void *arg CC_UNUSED) {
    struct cc_work_queue *queue = cc_work_queue_new(cc_loop_current(), &(struct cc_work_queue_options){.name = "test"});
    struct op_slot a1 = {0}, a2 = {0}, a3 = {0}, ab1 = {0}, c1 = {0};
    struct op_slots slots;

    op_slots_init(&slots, queue, 3, 2);
    ck_assert(op_slot_acquire_or_defer(&slots, "a/1", &a1) && op_slot_acquire_or_defer(&slots, "a/1", &a1));
    /* A slot that was waited for counts too. */
    ck_assert_int_eq(op_slot_acquire(&slots, "a", &a2, NULL), 0);
    ck_assert(!op_slot_acquire_or_defer(&slots, "a/3", &a3));
    ck_assert(op_slot_acquire_or_defer(&slots, "ab/1", &ab1));
    ck_assert(!op_slot_acquire_or_defer(&slots, "c/1", &c1));
    op_slot_release(&a3);
    ck_assert_uint_eq(cc_work_queue_depth(queue), 0);

    /* The first waiter's namespace has its share already. */
    op_slot_release(&ab1);
    ck_assert_uint_eq(cc_work_queue_depth(queue), 1);
    ck_assert(!op_slot_acquire_or_defer(&slots, "a/3", &a3) && op_slot_acquire_or_defer(&slots, "c/1", &c1));
    op_slot_release(&a2);
    ck_assert_uint_eq(cc_work_queue_depth(queue), 2);
    ck_assert(op_slot_acquire_or_defer(&slots, "a/3", &a3));
    op_slot_release(&a1);
    op_slot_release(&a3);
    op_slot_release(&c1);
    ck_assert_ptr_null(slots.shares);
    op_slots_done(&slots);
    cc_work_queue_free(queue);
}

static void (*const cases[])(void *) = {another_set_does_not_wait, namespaces_share_the_turns};

START_TEST(failover_turns__cases) {
    cc_test_run_virtual(cases[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator failover turns", failover_turns__cases, cases)

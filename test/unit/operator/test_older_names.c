/* Goal: the VMs of an older operator, whose names have another form, keep their memory through all
 * that makes their pods anew. Method: whole passes over pods with such names. */
#include "op_harness.h"

#define OLD_M "vk-ns-demo-0"  /* August 2026 */
#define OLD_S1 "vk-ns.demo-1" /* the form after it */
#define OLD_TB "vk-ns.demo-tb"

static void rename_vm(struct op_test *t, const char *pod, const char *vm_name) {
    op_annotate(t, "pods", pod, CC_KEY_VM_NAME, vm_name);
}

static void check_restored(const struct op_test *t, const char *pod, const char *vm_name) {
    ck_assert_msg(op_has_pod(t, pod), "%s is not there", pod);
    ck_assert_pstr_eq(op_annotation(t, "pods", pod, CC_KEY_VM_NAME), vm_name);
    ck_assert_msg(op_has_tag(t, vm_name, "hibernate"), "%s has lost its snapshot", vm_name);
}

static void released_and_woken(void *arg) {
    struct op_test t;

    (void)arg;
    op_test_begin(&t, true);
    op_put_set(&t, 2, "{'suspend':true,'hibernatePolicy':'release','agent':{'image':'" IMG "'}}", NULL);
    op_put_agent(&t, 0, P_SLEEPS);
    rename_vm(&t, "demo-0", OLD_M);
    op_put_tag(&t, OLD_M, "hibernate", IMG);
    ck_assert_int_eq(op_pass(&t), 0);
    op_drop_pod(&t, "demo-0");
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_str_eq(op_phase(&t), "Suspended");
    op_edit_spec(&t, 3, "{'hibernatePolicy':'release','agent':{'image':'" IMG "'}}");
    ck_assert_int_eq(op_pass(&t), 0);
    check_restored(&t, "demo-0", OLD_M);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_RESTORE));
    op_set_state(&t, "demo-0", P_RUNS, 3);
    ck_assert_int_le(op_passes(&t, 5), 5);
    ck_assert(!op_has_tag(&t, OLD_M, "hibernate"));
    ck_assert_ptr_null(op_set_annotation(&t, CC_KEY_HIBERNATE_RECLAIM));
    ck_assert_str_eq(op_phase(&t), "Running");
    op_test_end(&t);
}

static void moved(void *arg) {
    struct op_test t;

    (void)arg;
    op_test_begin(&t, true);
    op_put_set(&t, 3, "{'nodeName':'node-b','agent':{'image':'" IMG "'}}", "{'phase':'Running'}");
    op_put_agent(&t, 0, P_RUNS);
    rename_vm(&t, "demo-0", OLD_M);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_HIBERNATE));
    op_put_tag(&t, OLD_M, "hibernate", IMG);
    op_set_state(&t, "demo-0", P_STATE_HIBERNATED, 3);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_ptr_nonnull(fake_kube_text(t.api, "pods", "ns", "demo-0", "metadata/deletionTimestamp"));
    op_drop_pod(&t, "demo-0");
    ck_assert_int_eq(op_pass(&t), 0);
    check_restored(&t, "demo-0", OLD_M);
    ck_assert(op_is_flagged(&t, "demo-0", CC_KEY_RESTORE));
    op_test_end(&t);
}

#define SPEC "'agent':{'image':'" IMG "','replicas':1},'toolboxes':[{'name':'tb','image':'t'}]}"

static void deleted_while_suspended(void *arg) {
    struct op_test t;

    (void)arg;
    op_test_begin(&t, true);
    op_put_set(&t, 2, "{'suspend':true," SPEC, NULL);
    op_put_agent(&t, 0, P_SLEEPS);
    op_put_agent(&t, 1, P_SLEEPS);
    op_put_toolbox(&t, 0, P_SLEEPS);
    rename_vm(&t, "demo-1", OLD_S1);
    rename_vm(&t, "demo-tb", OLD_TB);
    op_put_tag(&t, VM_M, "hibernate", IMG);
    op_put_tag(&t, OLD_S1, "hibernate", IMG);
    op_put_tag(&t, OLD_TB, "hibernate", "t");
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_str_eq(op_phase(&t), "Suspended");
    op_drop_pod(&t, "demo-1");
    op_drop_pod(&t, "demo-tb");
    op_edit_spec(&t, 3, "{" SPEC);
    ck_assert_int_eq(op_pass(&t), 0);
    op_set_state(&t, "demo-0", P_RUNS, 3);
    ck_assert_int_eq(op_pass(&t), 0);
    check_restored(&t, "demo-1", OLD_S1);
    check_restored(&t, "demo-tb", OLD_TB);
    op_test_end(&t);
}

/* One whose pod goes while a CocoonHibernation has it asleep. */
static void deleted_while_hibernated(void *arg) {
    static const char *const pods[] = {"demo-0", "demo-1", "demo-tb"};
    static const char *const names[] = {OLD_M, OLD_S1, OLD_TB};
    struct op_test t;

    (void)arg;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(pods); i++) {
        op_test_begin(&t, true);
        op_put_set(&t, 2, "{" SPEC, NULL);
        op_put_agent(&t, 0, i == 0 ? P_SLEEPS : P_RUNS);
        op_put_agent(&t, 1, i == 1 ? P_SLEEPS : P_RUNS);
        op_put_toolbox(&t, 0, i == 2 ? P_SLEEPS : P_RUNS);
        rename_vm(&t, pods[i], names[i]);
        op_put_tag(&t, names[i], "hibernate", i == 2 ? "t" : IMG);
        op_put_hibernation(&t, pods[i], "Hibernate", "Hibernated");
        json_t *pod = op_copy(&t, "pods", pods[i]);
        cc_json_set_text(json_object_get(pod, "metadata"), "deletionTimestamp", "2026-08-30T12:00:00Z");
        op_put(&t, pod);
        ck_assert_int_eq(op_pass(&t), 0);
        op_drop_pod(&t, pods[i]);
        ck_assert_int_eq(op_pass(&t), 0);
        check_restored(&t, pods[i], names[i]);
        op_test_end(&t);
    }
}

static const cc_fiber_fn cases[] = {released_and_woken, moved, deleted_while_suspended, deleted_while_hibernated};

START_TEST(older_names__cases) {
    cc_test_run_virtual(cases[_i], NULL);
}
END_TEST

OP_LOOP_MAIN("operator older names", older_names__cases, cases)

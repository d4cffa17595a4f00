/* The operator deletes no guest and no snapshot unless a user asked for it: decisions 87, 93 and 96. */
#include "op_restart.h"

#include "meta/pod_reason.h"
#include "meta/state_loss.h"

#define MEMBERS "'agent':{'image':'" IMG "','replicas':1},'toolboxes':[{'name':'tb','image':'" IMG "'}]"
#define STARTED "2026-08-30T12:00:00Z"

static const struct member {
    const char *pod, *vm;
} members[] = {{"demo-0", VM_M}, {"demo-1", VM_S1}, {"demo-tb", VM_TB}};

static void reconcile_for(struct op_test *t, int minutes) {
    for (int i = 0; i < minutes; i++) {
        ck_assert_msg(op_pass(t) == 0, "%s", t->err.msg);
        ck_assert_int_eq(cc_sleep_ms(60000, NULL), 0);
    }
}

static size_t pod_deletes(const struct op_test *t) {
    return fake_kube_requests(t->api, "DELETE", "/pods/");
}

static void set_start_time(struct op_test *t, const char *name) {
    json_t *pod = op_copy(t, "pods", name);

    cc_json_set_text(json_object_get(pod, "status"), "startTime", STARTED);
    op_put(t, pod);
}

static void put_family(struct op_test *t, int64_t generation, const char *spec, int state) {
    op_put_set(t, generation, spec, NULL);
    op_put_agent(t, 0, state);
    op_put_agent(t, 1, state);
    op_put_toolbox(t, 0, state);
}

/* Suspended at generation 2, resumed at 3; no node has reacted to that yet. */
static void begin_resuming(struct op_test *t, bool with_registry) {
    op_test_begin(t, with_registry);
    put_family(t, 2, "{'suspend':true," MEMBERS "}", P_SLEEPS);
    for (size_t i = 0; with_registry && i < CC_ARRAY_LENGTH(members); i++)
        op_put_tag(t, members[i].vm, "hibernate", IMG);
    ck_assert_int_eq(op_pass(t), 0);
    op_edit_spec(t, 3, "{" MEMBERS "}");
    ck_assert_int_eq(op_pass(t), 0);
}

static void begin_failed_wake(struct op_test *t, bool with_registry, const struct member *failing) {
    begin_resuming(t, with_registry);
    for (const struct member *member = members; member < members + CC_ARRAY_LENGTH(members); member++)
        op_set_state(t, member->pod, member == failing ? P_STATE_FAILED : P_RUNS, 3);
    op_annotate(t, "pods", failing->pod, CC_KEY_LIFECYCLE_MESSAGE, "digest mismatch");
}

/* Goal: a hibernated sub-agent whose pod vanishes keeps its memory. Method: the operator restarts never, before or
 * after the pods go. */
static void vanished_pods(void *arg) {
    int when = *(const int *)arg;
    struct op_test t;

    begin_resuming(&t, true);
    if (when == 1)
        op_restart_sets(&t);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(members); i++)
        op_drop_pod(&t, members[i].pod);
    if (when == 2)
        op_restart_sets(&t);
    ck_assert_int_eq(op_pass(&t), 0);
    op_set_state(&t, "demo-0", P_RUNS, 3);
    reconcile_for(&t, 3);
    ck_assert(op_has_tag(&t, VM_S1, "hibernate"));
    ck_assert(op_is_flagged(&t, "demo-1", CC_KEY_RESTORE));
    ck_assert(op_has_tag(&t, VM_TB, "hibernate"));
    /* An older operator goes by this list. */
    ck_assert_ptr_nonnull(strstr(op_set_annotation(&t, CC_KEY_HIBERNATE_RECLAIM), "\"restore\":[\"" VM_S1));
    op_test_end(&t);
}

START_TEST(keep__vanished_pods_over_a_restart) {
    for (int when = 2; when >= 0; when--)
        cc_test_run_virtual(vanished_pods, &when);
}
END_TEST

/* Goal: a wake that fails for an hour costs neither pod nor tag, and resumes after the repair. */
static void failing_wake(void *arg) {
    const struct member *member = arg;
    struct op_test t;

    begin_failed_wake(&t, true, member);
    reconcile_for(&t, 30);
    op_restart_sets(&t);
    reconcile_for(&t, 30);
    ck_assert_uint_eq(pod_deletes(&t), 0);
    ck_assert(op_has_tag(&t, member->vm, "hibernate"));
    char *remedy cc_cleanup(cc_free_p) = cc_xasprintf(
        "`kubectl annotate pod -n ns %s " CC_KEY_DISCARD_SNAPSHOT "=true`. Cause: digest mismatch", member->pod);
    ck_assert(op_has_event(&t, "Warning RestoreFailed") && op_has_event(&t, remedy));
    op_set_state(&t, member->pod, P_RUNS, 3);
    reconcile_for(&t, 2);
    ck_assert(!op_has_tag(&t, member->vm, "hibernate"));
    ck_assert_str_eq(op_phase(&t), "Running");
    op_test_end(&t);
}

/* Goal: the pod of a failed wake that a user deletes comes back marked for restore. */
static void failed_wake_deleted(void *arg) {
    const struct member *member = arg;
    struct op_test t;

    begin_failed_wake(&t, true, member);
    reconcile_for(&t, 1);
    op_drop_pod(&t, member->pod);
    reconcile_for(&t, 2);
    ck_assert(op_has_tag(&t, member->vm, "hibernate"));
    ck_assert(op_is_flagged(&t, member->pod, CC_KEY_RESTORE));
    op_test_end(&t);
}

/* Goal: the local snapshot may be the only copy, and the node removes it with the pod. Method: no registry, or one that
 * has lost the tag. */
static void failed_wake_without_tag(void *arg) {
    const struct member *member = arg;

    for (int with_registry = 0; with_registry < 2; with_registry++) {
        struct op_test t;

        begin_failed_wake(&t, with_registry, member);
        if (with_registry) {
            cc_memory_registry_drop_tag(t.store, member->vm, "hibernate");
            set_start_time(&t, member->pod);
        }
        reconcile_for(&t, 10);
        ck_assert_uint_eq(pod_deletes(&t), 0);
        ck_assert(op_has_event(&t, "cocoon snapshot rm") == !with_registry);
        op_test_end(&t);
    }
}

/* Goal: the annotation discards a snapshot, once, also when the operator restarts between any two steps. */
static void discard_on_request(void *arg) {
    const struct member *member = arg;
    struct op_test t;

    begin_failed_wake(&t, true, member);
    op_annotate(&t, "pods", member->pod, CC_KEY_DISCARD_SNAPSHOT, "true");
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_uint_eq(pod_deletes(&t), 1);
    op_restart_sets(&t);
    reconcile_for(&t, 1);
    ck_assert(op_has_tag(&t, member->vm, "hibernate")); /* its node may still be reading it */
    op_drop_pod(&t, member->pod);
    op_restart_sets(&t);
    op_refuse_deletes(&t);
    ck_assert_int_ne(op_pass(&t), 0);
    ck_assert(!op_has_pod(&t, member->pod));
    cc_memory_registry_heal(t.store);
    op_restart_sets(&t);
    reconcile_for(&t, 2);
    ck_assert(!op_has_tag(&t, member->vm, "hibernate"));
    ck_assert(op_has_pod(&t, member->pod) && !op_is_flagged(&t, member->pod, CC_KEY_RESTORE));
    ck_assert_ptr_null(strstr(cc_text_or(op_set_annotation(&t, CC_KEY_HIBERNATE_RECLAIM), ""), member->vm));
    op_test_end(&t);
}

static void for_each_member(cc_fiber_fn body) {
    for (size_t i = CC_ARRAY_LENGTH(members); i-- > 0;)
        cc_test_run_virtual(body, (void *)&members[i]);
}

START_TEST(keep__a_wake_that_fails_for_an_hour) {
    for_each_member(failing_wake);
}
END_TEST

START_TEST(keep__a_failed_wake_is_recreated_for_restore) {
    for_each_member(failed_wake_deleted);
}
END_TEST

START_TEST(keep__a_failed_wake_without_a_tag) {
    for_each_member(failed_wake_without_tag);
}
END_TEST

START_TEST(discard__on_request) {
    for_each_member(discard_on_request);
}
END_TEST

/* Goal: a request that comes too late neither ends the guest nor waits for its next snapshot. Method: the cache still
 * shows the failed wake. */
static void discard_too_late(void *arg) {
    struct op_test t;

    (void)arg;
    begin_failed_wake(&t, true, &members[1]);
    op_annotate(&t, "pods", "demo-1", CC_KEY_DISCARD_SNAPSHOT, "true");
    op_settle();
    fake_kube_hold_watches(t.api, true);
    op_set_state(&t, "demo-1", P_RUNS, 3);
    ck_assert_int_eq(op_pass(&t), 0);
    fake_kube_hold_watches(t.api, false);
    ck_assert_uint_eq(pod_deletes(&t), 0);
    ck_assert(!op_is_flagged(&t, "demo-1", CC_KEY_DISCARD_SNAPSHOT));
    ck_assert(op_has_event(&t, "Warning DiscardIgnored pod demo-1 has a VM"));
    op_test_end(&t);
}

/* Goal: the id of a VM that is gone does not refuse the discard of a snapshot that cannot be restored. */
static void discard_after_a_lost_vm(void *arg) {
    struct op_test t;

    (void)arg;
    begin_failed_wake(&t, true, &members[1]);
    op_annotate(&t, "pods", "demo-1", CC_KEY_VM_ID, "id-1");
    op_annotate(&t, "pods", "demo-1", CC_KEY_STATE_LOSS,
                "{\"time\":\"2026-08-30T12:06:03Z\",\"cause\":\"VMGone\",\"message\":\"gone\",\"vmID\":\"id-1\"}");
    op_annotate(&t, "pods", "demo-1", CC_KEY_DISCARD_SNAPSHOT, "true");
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_uint_eq(pod_deletes(&t), 1);
    ck_assert(!op_has_event(&t, "DiscardIgnored"));
    op_test_end(&t);
}

/* Goal: a decision whose pod was not deleted after all does not outlive the annotation. */
static void discard_cancelled(void *arg) {
    struct op_test t;

    (void)arg;
    begin_failed_wake(&t, true, &members[1]);
    op_annotate_set(&t, CC_KEY_HIBERNATE_RECLAIM,
                    "{\"generation\":3,\"vms\":[\"" VM_S1 "\"],\"discard\":[\"" VM_S1 "\"]}");
    reconcile_for(&t, 1);
    op_drop_pod(&t, "demo-1");
    reconcile_for(&t, 2);
    ck_assert(op_has_tag(&t, VM_S1, "hibernate"));
    ck_assert(op_is_flagged(&t, "demo-1", CC_KEY_RESTORE));
    op_test_end(&t);
}

/* Goal: a slot that was scaled away returns as a new fork, by a decision that survives a restart. */
static void scaled_away(void *arg) {
    struct op_test t;

    (void)arg;
    begin_failed_wake(&t, true, &members[1]);
    op_edit_spec(&t, 4, "{'agent':{'image':'" IMG "'},'toolboxes':[{'name':'tb','image':'" IMG "'}]}");
    reconcile_for(&t, 1);
    op_drop_pod(&t, "demo-1");
    reconcile_for(&t, 1);
    ck_assert_str_eq(op_set_annotation(&t, CC_KEY_HIBERNATE_RECLAIM),
                     "{\"generation\":3,\"vms\":[\"" VM_S1 "\"],\"discard\":[\"" VM_S1 "\"]}");
    op_restart_sets(&t);
    op_edit_spec(&t, 5, "{" MEMBERS "}");
    reconcile_for(&t, 2);
    ck_assert(!op_has_tag(&t, VM_S1, "hibernate"));
    ck_assert(op_has_pod(&t, "demo-1") && !op_is_flagged(&t, "demo-1", CC_KEY_RESTORE));
    op_test_end(&t);
}

START_TEST(discard__after_a_lost_vm) {
    cc_test_run_virtual(discard_after_a_lost_vm, NULL);
}
END_TEST

START_TEST(discard__too_late) {
    cc_test_run_virtual(discard_too_late, NULL);
}
END_TEST

START_TEST(discard__cancelled) {
    cc_test_run_virtual(discard_cancelled, NULL);
}
END_TEST

START_TEST(discard__scaled_away) {
    cc_test_run_virtual(scaled_away, NULL);
}
END_TEST

/* Goal: lifecycle `failed` deletes no pod that has a VM or is being hibernated. Method: with and without a snapshot
 * class that was added after the pods were created. */
static void failed_with_guest(void *arg) {
    static const int states[] = {P_LIVE | P_HIBERNATE, P_LIVE, P_HIBERNATE};
    const struct member *member = arg;

    for (size_t i = 0; i < 2 * CC_ARRAY_LENGTH(states); i++) {
        int state = states[i / 2];
        struct op_test t;

        op_test_begin(&t, true);
        put_family(&t, 1, "{" MEMBERS "}", P_RUNS);
        op_edit_spec(&t, 2, i % 2 ? "{" MEMBERS "}" : "{'snapshotCompatibilityClass':'c1'," MEMBERS "}");
        if (state & P_HIBERNATE)
            op_put_hibernation(&t, member->pod, "Hibernate", "Hibernating");
        op_set_state(&t, member->pod, state | P_STATE_FAILED, 2);
        reconcile_for(&t, 10);
        ck_assert_msg(pod_deletes(&t) == 0, "%s, row %zu", member->pod, i);
        op_test_end(&t);
    }
}

START_TEST(keep__a_failed_pod_that_has_a_guest) {
    for_each_member(failed_with_guest);
}
END_TEST

/* Goal: when a set gets its first domain list and asks for confirmation, an unscheduled pod is replaced, and a
 * scheduled one is kept. */
static void first_domain_list(void *arg CC_UNUSED) {
    for (size_t is_waiting = 0; is_waiting < 2; is_waiting++) {
        struct op_test t;

        op_test_begin(&t, true);
        op_put_set(&t, 1, "{'agent':{'image':'" IMG "'}}", NULL);
        op_put_agent(&t, 0, is_waiting ? 0 : P_RUNS);
        if (is_waiting)
            ck_assert(fake_kube_touch(t.api, "pods", "ns", "demo-0", "{'spec':{'nodeName':null}}"));
        op_edit_spec(&t, 2,
                     "{'confirmEgress':true,'egress':{'domains':[{'name':'a.example'}]},'agent':{'image':'" IMG "'}}");
        reconcile_for(&t, 3);
        ck_assert_uint_eq(pod_deletes(&t), is_waiting);
        const char *selector =
            fake_kube_text(t.api, "pods", "ns", "demo-0", "spec/nodeSelector/cocoonstack.io~1guest-firewall");
        ck_assert_pstr_eq(selector, is_waiting ? "true" : NULL);
        op_test_end(&t);
    }
}

START_TEST(keep__a_scheduled_pod_over_its_first_domain_list) {
    cc_test_run_virtual(first_domain_list, NULL);
}
END_TEST

/* Goal: a set that was suspended before its first boot resumes, although its pod has been outdated or is on the wrong
 * node since. */
static void edited_before_its_first_boot(void *spec) {
    struct op_test t;

    op_test_begin(&t, true);
    op_put_set(&t, 1, "{'suspend':true,'agent':{'image':'" IMG "'}}", NULL);
    op_put_agent(&t, 0, P_HIBERNATE | P_STATE_FAILED);
    ck_assert(fake_kube_touch(
        t.api, "pods", "ns", "demo-0",
        "{'spec':{'nodeName':'node-a'},'metadata':{'annotations':{'" CC_KEY_DEFER_BOOT "':'true',"
        "'vm.cocoonstack.io/lifecycle-reason':'BootDeferred 42dfe038',"
        "'vm.cocoonstack.io/lifecycle-state-message':'the first boot waits until the CocoonSet is resumed'}}}"));
    op_edit_spec(&t, 2, spec);
    reconcile_for(&t, 3);
    const json_t *annotations =
        cc_json_path(fake_kube_get(t.api, "pods", "ns", "demo-0"), "metadata", "annotations", NULL);
    ck_assert(annotations && !cc_text_equal(cc_json_text(annotations, CC_KEY_HIBERNATE), "true"));
    op_test_end(&t);
}

START_TEST(keep__a_deferred_boot_does_not_wait_for_a_hibernate) {
    cc_test_run_virtual(edited_before_its_first_boot, "{'agent':{'image':'" IMG "','serviceAccountName':'other'}}");
    cc_test_run_virtual(edited_before_its_first_boot, "{'nodeName':'node-b','agent':{'image':'" IMG "'}}");
}
END_TEST

/* Goal: a sub-agent is still rebuilt when its node reports that nothing is left of its guest, but not on an older
 * report, and not over a tag. */
static void reported_gone(void *arg) {
    static const struct {
        const char *time;
        bool has_tag, is_rebuilt;
    } rows[] = {{"2026-08-30T13:00:00Z", false, true},
                {"2026-08-30T11:00:00Z", false, false},
                {"2026-08-30T13:00:00Z", true, false}};

    (void)arg;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        struct cc_state_loss loss = {.cause = CC_LOSS_VM_GONE, .message = "vm vanished"};
        struct cc_arena arena = {0};
        struct op_test t;

        begin_failed_wake(&t, true, &members[1]);
        set_start_time(&t, "demo-1");
        if (!rows[i].has_tag)
            cc_memory_registry_drop_tag(t.store, VM_S1, "hibernate");
        ck_assert(cc_rfc3339_parse(rows[i].time, &loss.time));
        op_annotate(&t, "pods", "demo-1", CC_KEY_STATE_LOSS, cc_state_loss_encode(&loss, &arena));
        reconcile_for(&t, 10);
        ck_assert_uint_eq(pod_deletes(&t), rows[i].is_rebuilt);
        cc_arena_done(&arena);
        op_test_end(&t);
    }
}

/* Goal: a sub-agent that was created to fork while the registry denied its tag resumes from that tag. */
static void fork_refused(void *arg) {
    struct op_test t;

    (void)arg;
    op_test_begin(&t, true);
    put_family(&t, 1, "{" MEMBERS "}", P_RUNS);
    op_set_state(&t, "demo-1", P_STATE_FAILED, 1);
    op_annotate(&t, "pods", "demo-1", CC_KEY_LIFECYCLE_MESSAGE, "the pod names an explicit clone source");
    op_put_tag(&t, VM_S1, "hibernate", IMG);
    reconcile_for(&t, 3);
    ck_assert_uint_eq(pod_deletes(&t), 0);
    ck_assert(op_has_tag(&t, VM_S1, "hibernate"));
    ck_assert(op_is_flagged(&t, "demo-1", CC_KEY_RESTORE));
    op_set_state(&t, "demo-1", P_RUNS, 1);
    reconcile_for(&t, 2);
    ck_assert(!op_has_tag(&t, VM_S1, "hibernate"));
    op_test_end(&t);
}

START_TEST(keep__not_what_is_reported_gone) {
    cc_test_run_virtual(fork_refused, NULL);
    cc_test_run_virtual(reported_gone, NULL);
}
END_TEST

/* Goal: a pod that shows a VM but reads `failed` keeps its tag when its CocoonHibernation goes: the VM may be stopped.
 */
static void failed_beside_deleted_cr(void *arg) {
    struct op_test t;

    (void)arg;
    op_test_begin(&t, true);
    put_family(&t, 1, "{" MEMBERS "}", P_RUNS);
    op_set_state(&t, "demo-1", P_LIVE | P_STATE_FAILED, 1);
    op_put_tag(&t, VM_S1, "hibernate", IMG);
    op_put_hibernation(&t, "demo-1", "Wake", "Waking");
    json_t *cr = op_copy(&t, "cocoonhibernations", "demo-1");
    cc_json_set_new(json_object_get(cr, "metadata"), "finalizers", json_pack("[s]", CC_FINALIZER_HIBERNATION));
    cc_json_set_text(json_object_get(cr, "status"), "vmName", VM_S1);
    op_put(&t, cr);
    fake_kube_request(t.api, "DELETE", "/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/cocoonhibernations/demo-1",
                      NULL, NULL, NULL);
    ck_assert_int_eq(op_hibernation_pass(&t, "demo-1"), 0);
    ck_assert(op_has_tag(&t, VM_S1, "hibernate"));
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert_int_eq(op_hibernation_pass(&t, "demo-1"), 0);
    ck_assert_ptr_null(fake_kube_get(t.api, "cocoonhibernations", "ns", "demo-1"));
    op_set_state(&t, "demo-1", P_RUNS, 1);
    ck_assert_int_eq(op_pass(&t), 0);
    ck_assert(!op_has_tag(&t, VM_S1, "hibernate"));
    op_test_end(&t);
}

START_TEST(keep__a_failed_pod_beside_a_deleted_cr) {
    cc_test_run_virtual(failed_beside_deleted_cr, NULL);
}
END_TEST

/* Goal: a user who may annotate pods, but not write their status, cannot have a started pod replaced by reporting an
 * image conflict in its node's name. Where the pod has never started, the tag stays. */
static void forged_image_conflict(void *arg) {
    bool has_started = *(const bool *)arg;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_lifecycle failed = {.state = "failed", .observed_generation = 1, .message = "forged"};
    struct op_test t;

    op_test_begin(&t, true);
    put_family(&t, 1, "{" MEMBERS "}", P_RUNS);
    op_set_state(&t, "demo-0", P_STATE_FAILED, 1);
    if (has_started)
        set_start_time(&t, "demo-0");
    op_annotate(&t, "pods", "demo-0", CC_KEY_LIFECYCLE_MESSAGE, failed.message);
    op_annotate(&t, "pods", "demo-0", CC_KEY_LIFECYCLE_REASON,
                cc_pod_reason_encode(CC_POD_REASON_IMAGE_CONFLICT, &failed, &arena));
    op_put_tag(&t, VM_M, "hibernate", IMG);
    reconcile_for(&t, 3);
    ck_assert_uint_eq(pod_deletes(&t), has_started ? 0 : 1);
    ck_assert(op_has_tag(&t, VM_M, "hibernate"));
    op_test_end(&t);
}

START_TEST(keep__a_pod_with_a_forged_image_conflict) {
    cc_test_run_virtual(forged_image_conflict, &(bool){true});
    cc_test_run_virtual(forged_image_conflict, &(bool){false});
}
END_TEST

OP_SUITE_MAIN("keep_guests", keep__vanished_pods_over_a_restart, keep__a_wake_that_fails_for_an_hour,
              keep__a_failed_wake_is_recreated_for_restore, keep__a_failed_wake_without_a_tag, discard__on_request,
              discard__too_late, discard__after_a_lost_vm, discard__cancelled, discard__scaled_away,
              keep__a_failed_pod_that_has_a_guest, keep__not_what_is_reported_gone,
              keep__a_failed_pod_beside_a_deleted_cr, keep__a_pod_with_a_forged_image_conflict,
              keep__a_deferred_boot_does_not_wait_for_a_hibernate, keep__a_scheduled_pod_over_its_first_domain_list)

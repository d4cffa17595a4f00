/* Every state of a guest against every request. Where the operator does nothing, the row says who acts next. */
#include "op_harness.h"
#include "plan/decide.h"

#define SPEC(agent, rest) "{'agent':{'image':'" IMG "','replicas':1" agent "}" rest "}"
#define STATES (OP_GUEST_TERMINATING + 1)
#define NONE OP_DO_NOTHING
#define CREATE OP_DO_CREATE
#define RESUME OP_DO_RESUME
#define HIBERNATE OP_DO_HIBERNATE
#define RELEASE OP_DO_RELEASE
#define REBUILD OP_DO_REBUILD
#define REMOVE OP_DO_REMOVE
#define DELETE OP_DO_DELETE
#define ANNOTATE OP_DO_ANNOTATE

/* Columns: absent, unscheduled, starting, running, hibernating, hibernated, failed, terminating. A terminating pod ends
 * as an absent one, and the scheduler and the node take an unscheduled or starting one to running or failed. */
static const struct request {
    const char *name, *spec;
    enum op_action actions[STATES];
    const char *phase, *restore_phase, *annotation;
    int32_t slot;
    bool is_urgent, is_saved, is_held, is_recorded, keeps_snapshot, is_evicted, main_is_down;
} requests[] = {
    {"run a main; its user deletes a failed one",
     SPEC("", ""),
     {CREATE, NONE, NONE, NONE, RESUME, RESUME, NONE, NONE},
     .slot = 0},
    {"run a sub-agent", SPEC("", ""), {CREATE, NONE, NONE, NONE, RESUME, RESUME, REBUILD, NONE}, .slot = 1},
    {"run a sub-agent; its main comes first",
     SPEC("", ""),
     {NONE, NONE, NONE, NONE, RESUME, RESUME, NONE, NONE},
     .slot = 1,
     .main_is_down = true},
    {"resume",
     SPEC("", ""),
     {CREATE, NONE, NONE, OP_DO_COLLECT, RESUME, RESUME, REBUILD, NONE},
     .slot = 1,
     .is_recorded = true},
    {"resume; a CocoonSnapshot copies the tag",
     SPEC("", ""),
     {CREATE, NONE, NONE, NONE, RESUME, RESUME, REBUILD, NONE},
     .slot = 1,
     .is_recorded = true,
     .keeps_snapshot = true},
    {"a CocoonHibernation, which has its own controller",
     SPEC("", ""),
     {CREATE, NONE, NONE, NONE, NONE, NONE, REBUILD, NONE},
     .slot = 1,
     .is_held = true},
    {"suspend a main",
     SPEC("", ",'suspend':true"),
     {CREATE, HIBERNATE, HIBERNATE, HIBERNATE, HIBERNATE, HIBERNATE, HIBERNATE, NONE},
     .slot = 0},
    {"suspend a sub-agent",
     SPEC("", ",'suspend':true"),
     {NONE, HIBERNATE, HIBERNATE, HIBERNATE, HIBERNATE, HIBERNATE, HIBERNATE, NONE},
     .slot = 1},
    {"retain", SPEC("", ",'suspend':true"), {CREATE, NONE, NONE, NONE, NONE, NONE, NONE, NONE}, .is_saved = true},
    {"release; the suspend saves the others first",
     SPEC("", ",'suspend':true,'hibernatePolicy':'release'"),
     {NONE, NONE, NONE, NONE, NONE, RELEASE, NONE, NONE},
     .is_saved = true},
    {"move",
     SPEC("", ",'nodeName':'node-b'"),
     {CREATE, NONE, HIBERNATE, HIBERNATE, HIBERNATE, RELEASE, NONE, NONE},
     .phase = "Migrating"},
    {"move, urgent",
     SPEC("", ",'nodeName':'node-b'"),
     {NONE, REBUILD, NONE, NONE, NONE, NONE, NONE, NONE},
     .is_urgent = true},
    {"cancel a move", SPEC("", ""), {CREATE, NONE, NONE, NONE, RESUME, RESUME, NONE, NONE}, .phase = "Migrating"},
    {"edit the pod",
     SPEC(",'serviceAccountName':'other'", ""),
     {CREATE, REBUILD, NONE, HIBERNATE, HIBERNATE, RELEASE, REBUILD, NONE},
     .slot = 1},
    {"edit the image",
     "{'agent':{'image':'" IMG2 "'}}",
     {CREATE, REBUILD, REBUILD, REBUILD, RESUME, REBUILD, REBUILD, NONE},
     .slot = 0},
    {"scale down; a slot without a pod is not asked",
     "{'agent':{'image':'" IMG "'}}",
     {CREATE, REMOVE, REMOVE, REMOVE, RESUME, RESUME, REMOVE, NONE},
     .slot = 1},
    {"discard",
     SPEC("", ""),
     {NONE, DELETE, DELETE, ANNOTATE, ANNOTATE, DELETE, DELETE, NONE},
     .is_urgent = true,
     .annotation = CC_KEY_DISCARD_SNAPSHOT},
    {"evict",
     SPEC("", ""),
     {NONE, NONE, NONE, NONE, NONE, NONE, NONE, OP_DO_ALLOW_EVICTION},
     .is_urgent = true,
     .is_evicted = true},
    {"evict and discard",
     SPEC("", ",'disruptionPolicy':'discard'"),
     {NONE, NONE, NONE, NONE, NONE, NONE, NONE, ANNOTATE},
     .is_urgent = true,
     .is_evicted = true},
    {"replace the guest; the rollback needs no pod",
     SPEC("", ",'suspend':true"),
     {NONE, HIBERNATE, HIBERNATE, HIBERNATE, HIBERNATE, HIBERNATE, HIBERNATE, NONE},
     .restore_phase = CC_RESTORE_REPLACING},
    {"replace the guest, urgent",
     SPEC("", ""),
     {NONE, DELETE, NONE, NONE, NONE, NONE, NONE, NONE},
     .is_urgent = true,
     .restore_phase = CC_RESTORE_REPLACING},
    {"nothing urgent", SPEC("", ""), {NONE, NONE, NONE, NONE, NONE, NONE, NONE, NONE}, .is_urgent = true},
};

/* As the spec before the request has built it. */
static const struct cc_pod *pod_in(const struct request *request, enum op_guest_state state) {
    static const int shown[STATES] = {[OP_GUEST_RUNNING] = P_RUNS,
                                      [OP_GUEST_HIBERNATING] = P_RUNS | P_HIBERNATE,
                                      [OP_GUEST_HIBERNATED] = P_SLEEPS,
                                      [OP_GUEST_FAILED] = P_FAILED,
                                      [OP_GUEST_TERMINATING] = P_RUNS};
    struct op_test t;
    if (state == OP_GUEST_ABSENT)
        return NULL;
    op_test_begin(&t, true);
    op_put_set(&t, 1, SPEC("", ""), NULL);
    op_put_agent(&t, request->slot, shown[state]);
    json_t *pod cc_cleanup(cc_json_decref_p) = op_copy(&t, "pods", request->slot ? "demo-1" : "demo-0");
    json_t *annotations = api_at(pod, "metadata", "annotations", NULL);
    op_test_end(&t);
    cc_json_set_text(annotations, CC_KEY_DISRUPTION_POLICY, "hibernate");
    if (request->annotation)
        cc_json_set_text(annotations, request->annotation, "true");
    if (request->is_evicted)
        json_array_append_new(api_at(pod, "status", "conditions", NULL),
                              api_json("{'type':'DisruptionTarget','status':'True'}"));
    if (state == OP_GUEST_UNSCHEDULED)
        json_object_del(api_at(pod, "spec", NULL), "nodeName");
    if (state == OP_GUEST_TERMINATING)
        cc_json_set_text(api_at(pod, "metadata", NULL), "deletionTimestamp", "2026-01-01T00:00:00Z");
    return api_pod_of(pod);
}

static struct op_decision decide(const struct request *request, const struct cc_pod *pod, bool has_tag) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_cocoonset *stored = api_set("ns", "demo", 1, request->spec);
    struct cc_cocoonset set = *stored;
    struct cc_reclaim_record record = {0};
    struct op_owned_pod owned = {pod, request->slot ? OP_POD_SUB_AGENT : OP_POD_MAIN, request->slot, NULL, false, NULL};
    struct op_view view = {&set,
                           &record,
                           &(struct op_guests){0},
                           "",
                           .has_registry = true,
                           .is_main_ready = !request->main_is_down,
                           .is_saved = request->is_saved};
    struct op_guest guest = {request->slot ? "demo-1" : "demo-0", request->slot ? VM_S1 : VM_M, &owned,
                             .keeps_snapshot = request->keeps_snapshot, .hold.hibernates = request->is_held};
    set.status.phase = cc_text_or(request->phase, "Running");
    set.restore_status.phase = cc_text_or(request->restore_phase, "");
    if (request->is_recorded)
        op_reclaim_apply(&record, guest.vm_name, OP_VM_ON_SNAPSHOT, &arena);
    struct op_decision next = (request->is_urgent ? op_decide_urgent : op_decide)(&view, &guest);
    guest.tag = has_tag ? OP_PRESENT : OP_ABSENT;
    if (next.action == OP_DO_READ_TAG)
        next = op_decide(&view, &guest);
    api_set_free(stored);
    return next;
}

static void check_request(void *arg) {
    const struct request *request = &requests[*(int *)arg];
    const unsigned live = OP_IF_POD_AGREES | OP_IF_POD_UNCHANGED;
    for (enum op_guest_state state = 0; state < STATES; state++) {
        const struct cc_pod *pod = pod_in(request, state);
        ck_assert_int_eq(op_guest_state_of(pod), state);
        struct op_decision next = decide(request, pod, state == OP_GUEST_HIBERNATED);
        ck_assert_msg(next.action == request->actions[state], "%s, state %d: action %d", request->name, state,
                      next.action);
        bool moves = next.action == RELEASE && !request->is_saved;
        if (moves || next.action == DELETE || (next.action == REBUILD && !next.is_outdated))
            ck_assert_uint_eq(next.guards & live, live);
        if (moves)
            ck_assert_int_ne(decide(request, pod, false).action, RELEASE);
        if (state == OP_GUEST_TERMINATING && !request->is_urgent)
            ck_assert_int_gt(next.wait_ms, 0);
        cc_pod_unref(pod);
    }
}

START_TEST(decide__every_state_and_request) {
    cc_test_run_virtual(check_request, &_i);
}
END_TEST

OP_LOOP_MAIN("operator decisions", decide__every_state_and_request, requests)

/* What each edit does to a guest in each state. */
#include "op_harness.h"

#include "guest/reclaim.h"
#include "plan/edit.h"

#define SET(agent, rest) "{'agent':{'image':'" IMG "'" agent "}" rest "}"
#define RUN(agent, rest) SET(",'mode':'run'" agent, rest)
#define MEMORY(quantity) ",'resources':{'limits':{'cpu':'2','memory':'" quantity "'}}"
#define CPU_REQUEST ",'resources':{'requests':{'cpu':'1'},'limits':{'cpu':'2','memory':'1Gi'}}"
#define SMALL MEMORY("1Gi")
#define LARGE MEMORY("2Gi")
#define SMALL_SIZES "limits.cpu=2,limits.memory=1Gi"
#define LARGE_SIZES "limits.cpu=2,limits.memory=2Gi"
#define TOOLBOX(fields) ",'toolboxes':[{'name':'tb','image':'" IMG "'" fields "}]"
#define STAYS OP_EDIT_IN_PLACE
#define MOVES OP_EDIT_NEW_POD
#define REBUILDS OP_EDIT_REBUILD

enum state { RUNS, STARTS, BOOTS, HIBERNATED, FAILED, ABSENT };

static const struct row {
    const char *name, *to;
    enum op_pod_edit pod;
    enum op_size_edit size;
    const char *kept;      /* the field that is reported as not applied */
    const char *from;      /* the spec of the pod; NULL = RUN(SMALL, "") */
    enum op_pod_kind kind; /* OP_POD_OTHER = the main agent */
    enum state state;
    const char *listed, *listed_network; /* in status.guests; NULL = it has no entry */
    struct op_reboot reboot;
    bool lacks_registry, is_held, was_suspended;
} rows[] = {
    {"no edit", RUN(SMALL, ""), .pod = STAYS},
    {"a field that is patched", RUN(SMALL ",'probePort':80", ",'snapshotPolicy':'never'"), .pod = STAYS},
    {"the same quantity", RUN(MEMORY("1024Mi"), ""), .pod = STAYS},
    {"a size that is left out", RUN("", ""), .pod = STAYS},

    {"image", "{'agent':{'image':'" IMG2 "','mode':'run'" LARGE "}}", .pod = REBUILDS},
    {"mode", SET(SMALL, ""), .pod = REBUILDS},
    {"os", RUN(SMALL ",'os':'windows'", ""), .pod = REBUILDS},
    {"backend", RUN(SMALL ",'backend':'firecracker'", ""), .pod = REBUILDS},
    {"class", RUN(SMALL, ",'snapshotCompatibilityClass':'b'"), REBUILDS,
     .from = RUN(SMALL, ",'snapshotCompatibilityClass':'a'")},

    {"network", RUN(SMALL ",'network':'b'", ""), .pod = MOVES},
    {"noDirectIO", RUN(SMALL ",'noDirectIO':true", ""), .pod = MOVES},
    {"env", RUN(SMALL ",'env':[{'name':'A','value':'a'}]", ""), .pod = MOVES},
    {"envFrom", RUN(SMALL ",'envFrom':[{'secretRef':{'name':'s'}}]", ""), .pod = MOVES},
    {"serviceAccountName", RUN(SMALL ",'serviceAccountName':'b'", ""), .pod = MOVES},
    {"nodePool", RUN(SMALL, ",'nodePool':'b'"), .pod = MOVES},
    {"network without a registry", RUN(SMALL ",'network':'b'", ""), MOVES, .lacks_registry = true},
    {"nodePool without a registry", RUN(SMALL ",'network':'b'", ",'nodePool':'b'"), STAYS, .kept = "nodePool",
     .lacks_registry = true},
    {"network of macOS", RUN(",'os':'macos','network':'b'", ""), STAYS, .kept = "network",
     .from = RUN(",'os':'macos'", "")},
    {"a network is removed", RUN(SMALL, ""), STAYS, .kept = "network", .from = RUN(SMALL ",'network':'a'", "")},
    {"a network is removed during a pause", RUN(SMALL, ""), STAYS, .kept = "network",
     .from = RUN(SMALL ",'network':'a'", ""), .state = HIBERNATED, .listed = SMALL_SIZES, .listed_network = "a"},
    {"a network is removed that the guest never joined", RUN(SMALL, ""), MOVES, .from = RUN(SMALL ",'network':'a'", ""),
     .state = STARTS, .listed = SMALL_SIZES},

    {"memory", RUN(LARGE, ""), STAYS, .size = OP_SIZE_REBOOT},
    {"storage", RUN(SMALL ",'storage':'20Gi'", ""), STAYS, .size = OP_SIZE_REBOOT},
    {"memory and env", RUN(LARGE ",'env':[{'name':'A','value':'a'}]", ""), MOVES, .size = OP_SIZE_REBOOT},
    {"memory during a reboot", RUN(LARGE, ""), STAYS, OP_SIZE_WAITS, .reboot.stage = OP_REBOOT_SYNCING},
    {"memory during an eviction", RUN(LARGE, ""), STAYS, OP_SIZE_WAITS, .state = ABSENT, .listed = SMALL_SIZES},
    {"memory during a resume", RUN(LARGE, ""), STAYS, OP_SIZE_WAITS, .state = STARTS, .listed = SMALL_SIZES},
    {"memory after its refusal", RUN(LARGE, ""), STAYS, OP_SIZE_DECIDED, "size",
     .reboot.history = {.decided_sizes = LARGE_SIZES, .obstacle = "no host"}},
    {"memory after its refusal, and scaling", RUN(LARGE ",'replicas':1", ""), STAYS, OP_SIZE_DECIDED, "size",
     .reboot.history = {.decided_sizes = LARGE_SIZES, .obstacle = "no host"}},
    {"memory after its refusal, without a pod", RUN(LARGE, ""), STAYS, OP_SIZE_DECIDED, "size", .state = ABSENT,
     .listed = SMALL_SIZES, .reboot.history = {.decided_sizes = LARGE_SIZES, .obstacle = "no host"}},
    {"memory after the refusal of another size", RUN(MEMORY("3Gi"), ""), STAYS, OP_SIZE_REBOOT,
     .reboot.history = {.decided_sizes = LARGE_SIZES, .obstacle = "no host"}},

    {"memory with sub-agents", RUN(LARGE ",'replicas':1", ""), STAYS, OP_SIZE_DECLINE, .kept = "size"},
    {"memory without a registry", RUN(LARGE, ""), STAYS, OP_SIZE_DECLINE, "size", .lacks_registry = true},
    {"memory of a clone", SET(LARGE, ""), STAYS, OP_SIZE_DECLINE, "size", .from = SET(SMALL, "")},
    {"memory of Windows", RUN(LARGE ",'os':'windows'", ""), STAYS, OP_SIZE_DECLINE, "size",
     .from = RUN(SMALL ",'os':'windows'", "")},
    {"memory of macOS", RUN(LARGE ",'os':'macos'", ""), STAYS, OP_SIZE_DECLINE, "size",
     .from = RUN(SMALL ",'os':'macos'", "")},
    {"memory during a pause", RUN(LARGE, ",'suspend':true"), STAYS, OP_SIZE_DECLINE, "size", .state = HIBERNATED},
    {"memory during a pause without a pod", RUN(LARGE, ",'suspend':true"), STAYS, OP_SIZE_DECLINE, "size",
     .state = ABSENT, .listed = SMALL_SIZES},
    {"memory with the end of a pause", RUN(LARGE, ""), STAYS, OP_SIZE_DECLINE, "size", .state = HIBERNATED,
     .was_suspended = true},
    {"memory during a CocoonHibernation", RUN(LARGE, ""), STAYS, OP_SIZE_DECLINE, "size", .state = HIBERNATED,
     .is_held = true},
    {"memory of a sub-agent", RUN(LARGE ",'replicas':1", ""), STAYS, OP_SIZE_DECIDED, "size", .kind = OP_POD_SUB_AGENT},
    {"memory of a toolbox", RUN(SMALL, TOOLBOX(LARGE)), STAYS, OP_SIZE_DECIDED, "size",
     .from = RUN(SMALL, TOOLBOX(SMALL)), .kind = OP_POD_TOOLBOX},

    {"the CPU request", RUN(CPU_REQUEST, ""), STAYS, .size = OP_SIZE_NEW_POD},
    {"the CPU request of a clone with sub-agents", SET(CPU_REQUEST ",'replicas':1", ""), STAYS, OP_SIZE_NEW_POD,
     .from = SET(SMALL, "")},
    {"the CPU request, once it is checked", RUN(CPU_REQUEST, ""), MOVES, OP_SIZE_DECIDED,
     .reboot.history = {.decided_sizes = "requests.cpu=1," SMALL_SIZES, .obstacle = ""}},
    {"a pod that was built for a reverted edit", RUN(SMALL, ""), MOVES, .from = RUN(LARGE, ""), .state = STARTS,
     .listed = SMALL_SIZES},

    {"memory before the first boot", RUN(LARGE, ""), REBUILDS, .state = STARTS},
    {"memory during the first boot", RUN(LARGE, ""), STAYS, OP_SIZE_WAITS, .state = BOOTS},
    {"memory of a pod in the phase Failed", RUN(LARGE, ""), REBUILDS, .state = FAILED, .listed = SMALL_SIZES},
    {"memory before a sub-agent's fork", RUN(LARGE ",'replicas':1", ""), STAYS, .kind = OP_POD_SUB_AGENT,
     .state = STARTS},
    {"memory before the first pod", RUN(LARGE, ""), STAYS, .state = ABSENT},
};

static const struct cc_pod *pod_of(const struct row *row, const char *name) {
    static const int shown[] = {
        [RUNS] = P_RUNS, [BOOTS] = P_STATE_CREATING, [HIBERNATED] = P_SLEEPS, [FAILED] = P_FAILED};
    struct op_test t;

    if (row->state == ABSENT)
        return NULL;
    op_test_begin(&t, true);
    op_put_set(&t, 1, cc_text_or(row->from, RUN(SMALL, "")), NULL);
    if (row->kind == OP_POD_TOOLBOX)
        op_put_toolbox(&t, 0, shown[row->state]);
    else
        op_put_agent(&t, row->kind == OP_POD_SUB_AGENT, shown[row->state]);
    const struct cc_pod *pod = api_pod_of(fake_kube_get(t.api, "pods", "ns", name));

    op_test_end(&t);
    return pod;
}

static void check_row(void *arg) {
    const struct row *row = &rows[*(int *)arg];
    const char *name = row->kind == OP_POD_TOOLBOX ? "demo-tb" : row->kind == OP_POD_SUB_AGENT ? "demo-1" : "demo-0";
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_cocoonset *set = api_set("ns", "demo", 2, row->to);
    const struct cc_pod *pod = pod_of(row, name);
    struct op_owned_pod owned = pod ? op_classify_one(pod) : (struct op_owned_pod){.kind = OP_POD_MAIN};
    struct cc_guest_status entry = {name, .hibernated = true, .size = row->listed, .network = row->listed_network};
    struct cc_reclaim_record record = {0};
    struct op_view view = {set,
                           &record,
                           &(struct op_guests){&entry, row->listed != NULL, 0},
                           "",
                           .has_registry = !row->lacks_registry,
                           .reboot = row->reboot};

    if (row->was_suspended)
        op_reclaim_apply(&record, VM_M, OP_VM_ON_SUSPEND, &arena);
    struct op_edit edit =
        op_edit_decide(&view, &(struct op_guest){name, VM_M, &owned, .hold.hibernates = row->is_held});

    ck_assert_msg(edit.pod == row->pod && edit.size == row->size && cc_text_equal(edit.kept_field, row->kept),
                  "%s: pod %d, size %d, kept \"%s\"", row->name, edit.pod, edit.size, cc_text_or(edit.kept_field, ""));
    ck_assert(!row->kept || (*edit.obstacle && *edit.remedy));
    cc_pod_unref(pod);
    api_set_free(set);
}

START_TEST(edit__has_the_effect_of_its_row) {
    cc_test_run_virtual(check_row, &_i);
}
END_TEST

OP_LOOP_MAIN("edit", edit__has_the_effect_of_its_row, rows)

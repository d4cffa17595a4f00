/* Which states a failover tries, and in which order. The lost VM is "v", of pod "p", and it started from ORIGIN. */
#include "guest/saved_states.h"
#include "op_harness.h"

#define ORIGIN "sha256:0000000000000000000000000000000000000000000000000000000000000001"
#define STATES_MAX 4

/* A state's name is its tag. A base is named "base" unless a capture has written it. */
#define STATE(of, name, vm, seconds) .kind = (of), .tag = (name), .vm_id = (vm), .saved = {(seconds) * CC_NS_PER_S}
#define CHECKPOINT(n, vm, seconds) STATE(OP_STATE_CHECKPOINT, "c" #n, vm, seconds), .number = (n)
#define USER(name, vm, seconds) STATE(OP_STATE_USER_SNAPSHOT, name, vm, seconds)
#define BASE(vm, seconds) STATE(OP_STATE_BASE, "base", vm, seconds)
#define AT(save, uid) .position = {CC_STAGE_RUNNING, {3, save}, 1, uid}

#define ENTRY(recorded) .pod_uid = "p", .vm_id = "v", .snapshot = (recorded)
#define RESUMED ENTRY("3.2 " ORIGIN), .is_host_lost = true
#define BOOTED ENTRY(""), .is_host_lost = true

static const struct row {
    const char *what;
    struct cc_guest_status guest;
    struct op_saved_state states[STATES_MAX];
    const char *order;
} rows[] = {
    {"no state", {BOOTED}, {{0}}, ""},
    {"the pre-copy of a guest that was never hibernated", {BOOTED}, {{BASE("v", 1)}}, "base"},
    {"the last hibernate", {RESUMED}, {{BASE("earlier", 1), .digest = ORIGIN}}, "base"},
    {"the copy of a fork, rollback or failover",
     {RESUMED},
     {{BASE("x", 1), .digest = ORIGIN, .is_copy = true}},
     "base"},
    {"the base of a deleted capture", {BOOTED}, {{STATE(OP_STATE_BASE, "gone", "v", 1)}}, "gone"},
    {"one VM's states go by time",
     {RESUMED},
     {{CHECKPOINT(1, "v", 2)}, {USER("monday", "v", 1)}, {USER("saturday", "v", 6)}, {BASE("v", 5)}},
     "saturday base c1 monday"},
    {"so does a cancelled hibernate, from which the same VM was restored",
     {RESUMED},
     {{CHECKPOINT(1, "v", 1)}, {USER("before", "v", 2)}, {USER("after", "v", 4)}, {BASE("v", 3), .digest = ORIGIN}},
     "after base before c1"},
    {"the base wins a tie", {RESUMED}, {{CHECKPOINT(1, "v", 1)}, {USER("s", "v", 1)}, {BASE("v", 1)}}, "base c1 s"},
    {"so does the capture that has written it",
     {RESUMED},
     {{USER("s", "v", 1)}, {USER("t", "v", 1)}, {STATE(OP_STATE_BASE, "t", "v", 1)}},
     "t s"},
    {"the clock of another host does not count",
     {RESUMED},
     {{CHECKPOINT(1, "earlier", 9)}, {USER("s", "v", 1)}, {BASE("earlier", 8), .digest = ORIGIN}},
     "s base c1"},
    {"checkpoints go by number if the clock was set back",
     {RESUMED},
     {{CHECKPOINT(2, "v", 1)}, {CHECKPOINT(1, "v", 9)}, {USER("s", "v", 5)}},
     "c2 c1 s"},
    {"a late checkpoint of an earlier VM", {RESUMED}, {{CHECKPOINT(1, "v", 1)}, {CHECKPOINT(2, "x", 2)}}, "c1 c2"},
    {"the first checkpoint is the origin",
     {RESUMED},
     {{CHECKPOINT(1, "v", 9), .is_copy = true}, {USER("s", "v", 1)}, {BASE("earlier", 9), .digest = ORIGIN}},
     "s c1 base"},
    /* States of other guests. */
    {"before a fresh boot in the same pod", {BOOTED}, {{USER("s", "x", 1)}, {BASE("x", 1), AT(2, "p")}}, ""},
    {"before a rollback", {RESUMED}, {{USER("s", "x", 1)}, {BASE("x", 1), AT(1, "p")}}, ""},
    {"a copy that names the lost VM", {RESUMED}, {{USER("s", "v", 1), .is_copy = true}}, ""},
    {"no VM and no digest", {BOOTED}, {{USER("s", "", 1)}, {BASE("", 1), .digest = "sha256:other"}}, ""},
    /* A node of 0.7.0 names no VM. */
    {"its pre-copy", {RESUMED}, {{BASE("", 1), AT(2, "p")}}, "base"},
    {"its pre-copy before a rollback", {RESUMED}, {{BASE("", 1), AT(1, "p")}}, ""},
    {"its pre-copy of another pod", {RESUMED}, {{BASE("", 1), AT(2, "q")}}, ""},
    {"its pre-copy before a loss", {ENTRY("3.2"), .is_host_lost = true}, {{BASE("", 1), AT(2, "p")}}, ""},
    /* Only checkpoints count. */
    {"the host is not lost", {ENTRY("")}, {{CHECKPOINT(1, "v", 1)}, {USER("s", "v", 2)}, {BASE("v", 3)}}, "c1"},
    {"the pod was deleted",
     {ENTRY(OP_SNAPSHOT_GIVEN_UP), .is_host_lost = true},
     {{USER("s", "v", 2)}, {BASE("v", 3)}},
     ""},
    {"the guest is hibernated", {RESUMED, .hibernated = true}, {{CHECKPOINT(1, "v", 1)}, {BASE("v", 3)}}, "c1"},
};

START_TEST(saved_states__order) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct row row = rows[_i];
    const char *order = "";
    size_t count = 0;

    for (; count < STATES_MAX && row.states[count].tag; count++)
        row.states[count].digest = cc_text_or(row.states[count].digest, "sha256:own");
    count = op_saved_states_sort(&row.guest, row.states, count);
    for (size_t i = 0; i < count; i++)
        order = cc_arena_printf(&arena, "%s%s%s", order, i > 0 ? " " : "", row.states[i].tag);
    ck_assert_msg(cc_text_equal(order, row.order), "%s: \"%s\"", row.what, order);
}
END_TEST

OP_LOOP_MAIN("operator saved states", saved_states__order, rows)

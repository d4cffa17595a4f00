/* Every change of a VM's state in the reclaim record, and the lists that an older operator reads for it. */
#include <check.h>
#include <stdlib.h>

#include "base/text.h"
#include "guest/reclaim.h"
#include "support/runner.h"

#define OTHER_ONLY "{\"generation\":3,\"vms\":[\"other\"],\"restore\":[\"other\"]}"
#define BOTH "{\"generation\":3,\"vms\":[\"other\",\"vm\"],"

static const char *const stored[OP_VM_STATE_COUNT] = {
    [OP_VM_UNRECORDED] = OTHER_ONLY,
    [OP_VM_RECORDED] = BOTH "\"restore\":[\"other\"]}",
    [OP_VM_SUSPENDED] = BOTH "\"restore\":[\"other\"],\"suspended\":[\"vm\"]}",
    [OP_VM_RESTORE] = BOTH "\"restore\":[\"other\",\"vm\"]}",
    [OP_VM_SUSPENDED_RESTORE] = BOTH "\"restore\":[\"other\",\"vm\"],\"suspended\":[\"vm\"]}",
    [OP_VM_DISCARD] = BOTH "\"restore\":[\"other\"],\"discard\":[\"vm\"]}",
};

enum { U, R, S, P, SP, D }; /* the states, in their order */
static const int expected[OP_VM_CHANGE_COUNT][OP_VM_STATE_COUNT] = {
    [OP_VM_ON_SNAPSHOT] = {R, R, S, P, SP, D},  [OP_VM_ON_SUSPEND] = {S, S, S, SP, SP, D},
    [OP_VM_ON_POD_GONE] = {P, P, SP, P, SP, D}, [OP_VM_ON_UNSUSPENDED] = {U, R, R, P, P, D},
    [OP_VM_ON_DISCARD] = {D, D, D, D, D, D},    [OP_VM_ON_DISCARD_CANCELLED] = {U, R, S, P, SP, R},
    [OP_VM_ON_TAG_GONE] = {U, U, U, U, U, U},   [OP_VM_NO_CHANGE] = {U, R, S, P, SP, D},
};

START_TEST(reclaim__every_change_of_every_state) {
    int before = _i % OP_VM_STATE_COUNT, change = _i / OP_VM_STATE_COUNT, after = expected[change][before];
    struct cc_arena arena = {0};
    struct cc_reclaim_record record;

    ck_assert(cc_reclaim_parse(stored[before], &arena, &record));
    ck_assert_int_eq(op_reclaim_state(&record, "vm"), before);
    ck_assert_int_eq(op_reclaim_apply(&record, "vm", (enum op_vm_change)change, &arena), after != before);
    ck_assert_str_eq(cc_reclaim_encode(&record, &arena), stored[after]);
    cc_arena_done(&arena);
}
END_TEST

START_TEST(reclaim__a_suspend_ends_for_names_that_no_other_list_has) {
    struct cc_arena arena = {0};
    struct cc_reclaim_record record;

    ck_assert(cc_reclaim_parse("{\"vms\":[\"a\",\"b\"],\"suspended\":[\"a\",\"b\",\"c\"],\"discard\":[\"b\"]}", &arena,
                               &record));
    op_reclaim_end_suspend(&record, &arena);
    ck_assert_str_eq(cc_reclaim_encode(&record, &arena),
                     "{\"generation\":0,\"vms\":[\"a\",\"b\",\"c\"],\"discard\":[\"b\"]}");
    cc_arena_done(&arena);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_loop_test(tests, reclaim__every_change_of_every_state, 0, OP_VM_STATE_COUNT * OP_VM_CHANGE_COUNT);
    tcase_add_test(tests, reclaim__a_suspend_ends_for_names_that_no_other_list_has);
    return cc_test_main("operator reclaim record", tests);
}

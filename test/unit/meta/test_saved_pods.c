/* A Node's list of saved pods. */
#include <check.h>

#include "meta/saved_pods.h"
#include "support/runner.h"

static const char *uid_of(int number, struct cc_arena *arena) {
    return cc_arena_printf(arena, "00000000-0000-4000-8000-%012d", number);
}

START_TEST(saved_pods__keeps_the_newest_256) {
    struct cc_arena arena = {0};
    const char *list = "";

    for (int i = 0; i < 300; i++)
        list = cc_saved_pods_add(list, uid_of(i, &arena), "ns", &arena);
    for (int i = 0; i < 300; i++)
        ck_assert_int_eq(cc_saved_pods_have(list, uid_of(i, &arena)), i >= 300 - 256);
    ck_assert(!cc_saved_pods_have(list, "00000000") && !cc_saved_pods_have(list, ""));
    cc_arena_done(&arena);
}
END_TEST

START_TEST(saved_pods__a_tenant_pushes_out_only_its_own) {
    struct cc_arena arena = {0};
    const char *list = "";

    for (int i = 0; i < 400; i++)
        list = cc_saved_pods_add(list, uid_of(i, &arena), i < 100 ? "quiet" : "busy", &arena);
    for (int i = 0; i < 400; i++)
        ck_assert_int_eq(cc_saved_pods_have(list, uid_of(i, &arena)), i < 100 || i >= 400 - 156);
    ck_assert(!cc_saved_pods_have(list, "quiet"));
    cc_arena_done(&arena);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_test(tests, saved_pods__keeps_the_newest_256);
    tcase_add_test(tests, saved_pods__a_tenant_pushes_out_only_its_own);
    return cc_test_main("meta saved pods", tests);
}

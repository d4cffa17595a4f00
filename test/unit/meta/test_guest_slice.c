/* Goal: the guests' slice gets the weight of its running guests, and only if it is ours. A directory stands for it. */
#include <check.h>
#include <stdlib.h>

#include "aio/process.h"
#include "base/alloc.h"
#include "base/text.h"
#include "meta/guest_slice.h"
#include "support/fiber_test.h"
#include "support/runner.h"

#define SLICE                                                                                                          \
    "child() { mkdir $1; echo $2 > $1/cpu.weight; printf 'populated %s\\nfrozen 0\\n' ${3:-1} > $1/cgroup.events; }\n" \
    "echo 777 > cpu.weight"

static const struct slice {
    const char *change, *result;
} slices[] = {
    {"", "grep -x 100 cpu.weight"},
    {"child vm-A.scope 39", "grep -x 100 cpu.weight"},
    {"child vm-A.scope 79; child vm-B.scope 157; child vk-cocoon-cli.scope 100", "grep -x 236 cpu.weight"},
    {"child vm-A.scope 200; child vm-ENDED.scope 300 0; mkdir vm-GOING.scope", "grep -x 200 cpu.weight"},
    {"child vm-A.scope 10000; child vm-B.scope 1", "grep -x 10000 cpu.weight"},
    {"child vm-A.scope 200; child vm-B.scope 99999999999999999999999999999999999", "grep -x 200 cpu.weight"},
    {"child vm-A.scope 200; child kubepods-burstable.slice 50", "grep -x 777 cpu.weight"},
    {"child vm-A.scope 200; rm cpu.weight", "test ! -e cpu.weight"},
    {"child vm-A.scope 777; touch -d 2001-01-01 cpu.weight", "test cpu.weight -ot vm-A.scope"},
};

static void shell(const char *directory, const char *script, const char *more) {
    const char *argv[] = {"sh", "-ec", "cd \"$0\"; eval \"$1\"; eval \"$2\"", directory, script, more, NULL};
    struct cc_buf out cc_cleanup(cc_buf_done);
    struct cc_exit exit = {0};

    cc_buf_init(&out, 4096);
    ck_assert_int_eq(cc_process_run(argv, NULL, 0, &out, NULL, &exit, NULL), 0);
    ck_assert_msg(exit.status == 0, "%s: %s", script, out.data);
}

static void update(void *arg) {
    const struct slice *slice = &slices[*(int *)arg];
    char directory[] = "/tmp/cocoon-slice-XXXXXX";

    ck_assert_ptr_nonnull(mkdtemp(directory));
    shell(directory, SLICE, slice->change);
    ck_assert(cc_guest_slice_update_weight(directory));
    shell(directory, slice->result, "rm -r \"$0\"");
    ck_assert(cc_guest_slice_update_weight(directory));
}

START_TEST(guest_slice__has_the_weight_of_its_running_guests) {
    cc_test_run(update, &_i);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, guest_slice__has_the_weight_of_its_running_guests, 0, CC_ARRAY_LENGTH(slices));
    return cc_test_main("guest_slice", tests);
}

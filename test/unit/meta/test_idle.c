/* The annotations by which the operator and a node agree that a guest is idle. */
#include "meta/idle.h"

#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "support/runner.h"

#define NOON "2026-08-30T12:00:00Z"
#define NOON_NS (INT64_C(1788091200) * CC_NS_PER_S)
#define LONG_WORD "0000000000000000000000000000000000000001"

START_TEST(idle__a_policy_reads_back) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_idle_spec policy;

    ck_assert_str_eq(cc_idle_policy_encode(&(struct cc_idle_spec){600, 50, 1024}, &arena), "600 50 1024");
    ck_assert_str_eq(cc_idle_policy_encode(&(struct cc_idle_spec){0, 50, 1024}, &arena), "");
    ck_assert(cc_idle_policy_parse("600 0 9223372036854775807", &policy));
    ck_assert_int_eq(policy.suspend_after_s, 600);
    ck_assert_int_eq(policy.cpu_millis, 0);
    ck_assert_int_eq(policy.network_bytes_per_s, INT64_MAX);
}
END_TEST

static const char *const bad_policies[] = {
    NULL,
    "",
    "600",
    "600 50",
    "600 50 1024 1",
    "600  50 1024",
    "0 50 1024",
    "315360001 50 1024",
    "600 -1 1024",
    "600 50m 1Ki",
    "600 50 9223372036854775808",
    ("600 50 " LONG_WORD),
};

START_TEST(idle__a_malformed_policy_is_none) {
    struct cc_idle_spec policy;

    ck_assert(!cc_idle_policy_parse(bad_policies[_i], &policy));
}
END_TEST

START_TEST(idle__a_report_reads_back_in_whole_seconds) {
    char *text cc_cleanup(cc_free_p) = cc_idle_report_new((struct cc_wall){NOON_NS + CC_NS_PER_S - 1}, "vm1");
    struct cc_wall since;

    ck_assert_str_eq(text, "idle " NOON " vm1");
    ck_assert(cc_idle_report_parse(text, "vm1", &since));
    ck_assert_int_eq(since.ns, NOON_NS);
    ck_assert(cc_idle_report_parse(text, "vm1", NULL));
}
END_TEST

static const struct {
    const char *text, *vm_id;
} bad_reports[] = {
    {NULL, "vm1"},
    {"", "vm1"},
    {CC_ACTIVITY_IN_USE, "vm1"},
    {"idle " NOON " vm1", "vm2"},
    {"idle " NOON " vm10", "vm1"},
    {"idle " NOON " vm1", NULL},
    {"idle " NOON " ", ""}, /* a hibernated pod has no VM id */
    {"idle " NOON, ""},
    {"idle yesterday vm1", "vm1"},
    {"idle " LONG_WORD " vm1", "vm1"},
};

START_TEST(idle__only_a_report_of_this_vm_counts) {
    ck_assert(!cc_idle_report_parse(bad_reports[_i].text, bad_reports[_i].vm_id, NULL));
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("idle");

    tcase_add_test(tcase, idle__a_policy_reads_back);
    tcase_add_loop_test(tcase, idle__a_malformed_policy_is_none, 0, CC_ARRAY_LENGTH(bad_policies));
    tcase_add_test(tcase, idle__a_report_reads_back_in_whole_seconds);
    tcase_add_loop_test(tcase, idle__only_a_report_of_this_vm_counts, 0, CC_ARRAY_LENGTH(bad_reports));
    return cc_test_main("idle", tcase);
}

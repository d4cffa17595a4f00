/* The order of two snapshots of one VM name. */
#include <check.h>

#include "meta/position.h"
#include "oci/snapshot.h"
#include "support/runner.h"

static struct cc_position parse(const char *text, const char *other_key) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strmap annotations = {0};

    cc_strmap_set(&annotations, &arena, CC_ANNOTATION_POSITION, text);
    cc_strmap_set(&annotations, &arena, other_key, "x");
    return cc_position_of_manifest(&annotations);
}

static const struct {
    const char *left, *right;
    enum cc_order order;
} rows[] = {
    {"7.2 hibernated 100 a", "7.2 running 100 a", CC_ORDER_OLDER},
    {"7.2 running 100 a", "7.3 hibernated 100 a", CC_ORDER_OLDER},
    {"7.2 running 100 a", "7.2 deleted 100 a", CC_ORDER_OLDER},
    {"7.2 deleted 100 a", "7.3 hibernated 100 a", CC_ORDER_OLDER},
    {"7.2 running 100 a", "7.2 running 100 a", CC_ORDER_SAME},
    {"7.9 deleted 100 a", "8.0 running 200 b", CC_ORDER_OLDER},
    {"7.9 deleted 100 a", "8.0 running 100 b", CC_ORDER_OLDER},
    /* The set was created again. */
    {"1.9 deleted 100 a", "1.0 running 200 b", CC_ORDER_OLDER},
    {"7.9 deleted 100 a", "1.0 running 200 b", CC_ORDER_UNKNOWN},
    /* Pods without a number. */
    {"7.9 deleted 100 a", "0.0 running 200 b", CC_ORDER_OLDER},
    {"0.0 deleted 100 a", "0.0 running 100 b", CC_ORDER_UNKNOWN},
    {"0.0 hibernated 100 a", "0.0 running 100 a", CC_ORDER_UNKNOWN},
    {"0.0 running 100 a", "0.0 deleted 100 a", CC_ORDER_OLDER},
    /* Absent or malformed. */
    {"", "8.0 running 200 b", CC_ORDER_UNKNOWN},
    {"7.2 running 100", "8.0 running 200 b", CC_ORDER_UNKNOWN},
    {"7.2 paused 100 a", "8.0 running 200 b", CC_ORDER_UNKNOWN},
    {"7.2 running -1 a", "8.0 running 200 b", CC_ORDER_UNKNOWN},
};

START_TEST(position__orders_both_ways) {
    struct cc_position one = parse(rows[_i].left, CC_ANNOTATION_KEPT_AS);
    struct cc_position other = parse(rows[_i].right, CC_ANNOTATION_FROM_NODE);
    enum cc_order order = rows[_i].order;

    ck_assert_int_eq(cc_position_compare(&one, &other), order);
    ck_assert_int_eq(cc_position_compare(&other, &one), order == CC_ORDER_OLDER ? CC_ORDER_NEWER : order);
}
END_TEST

START_TEST(position__of_a_rollback_is_unknown) {
    ck_assert_int_eq(parse("7.2 running 100 a", CC_ANNOTATION_COPIED_FROM).stage, CC_STAGE_NONE);
}
END_TEST

static bool is_copy_outdated(struct cc_epoch replaced, const char *copied_from, struct cc_epoch recorded) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strmap annotations = {0};
    struct cc_memory_id copy = {.digest = "copy"};

    cc_epoch_mark_copy(replaced, "uid/1", &annotations, &arena);
    cc_strmap_set(&annotations, &arena, CC_ANNOTATION_COPIED_FROM, copied_from);
    cc_memory_id_of_manifest(&annotations, &copy);
    return cc_tag_is_outdated(&copy, &(struct cc_memory_id){.epoch = recorded, .digest = "other"});
}

START_TEST(copy__is_outdated_by_a_later_epoch_only) {
    ck_assert(!is_copy_outdated((struct cc_epoch){7, 2}, "uid/1", (struct cc_epoch){7, 2}));
    ck_assert(is_copy_outdated((struct cc_epoch){7, 2}, "uid/1", (struct cc_epoch){7, 3}));
    ck_assert(!is_copy_outdated((struct cc_epoch){0}, "uid/1", (struct cc_epoch){0}));
    ck_assert(is_copy_outdated((struct cc_epoch){0}, "uid/1", (struct cc_epoch){1, 1}));
    /* 0.2.0 has copied it again. */
    ck_assert(!is_copy_outdated((struct cc_epoch){7, 2}, "uid/2", (struct cc_epoch){8, 1}));
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_loop_test(tests, position__orders_both_ways, 0, sizeof rows / sizeof *rows);
    tcase_add_test(tests, position__of_a_rollback_is_unknown);
    tcase_add_test(tests, copy__is_outdated_by_a_later_epoch_only);
    return cc_test_main("meta position", tests);
}

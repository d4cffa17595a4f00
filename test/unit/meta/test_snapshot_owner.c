#include <check.h>
#include <string.h>

#include "base/text.h"
#include "meta/snapshot_owner.h"
#include "support/runner.h"

#define WHO(cluster_id, name, set_name, shared, adopted)                                                               \
    {.cluster = (cluster_id), .namespace = (name), .set = (set_name), .shared_with = (shared), .adopts = (adopted)}
#define OWNER(shared, adopted) WHO("a", "ns", "demo", shared, adopted)
#define TENANT(name, ...) {.cluster = "a", .namespace = (name), .set = "demo", __VA_ARGS__}
#define OLD TENANT("ns", .namespace_uids = "old,older", .tokens = "secret,other")
#define SHARES TENANT("ns", .shared_with = "x,y", .shared_uids = "{\"x\":\"cba06b5736faf67e\"}") /* of "old" */
#define EARLIER "earlier namespace", "earlier namespace"

static const struct {
    struct cc_snapshot_owner owner, user;
    const char *use, *clone; /* part of the refusal; NULL = allowed */
} CASES[] = {
    {OWNER("", ""), OWNER("", ""), NULL, NULL},
    {WHO("", "", "", "", ""), WHO("b", "other", "x", "", ""), NULL, NULL},
    {OWNER("", ""), WHO("a", "ns", "de", "", ""), "CocoonSet ns/demo", NULL},
    {OWNER("", ""), WHO("a", "other", "demo", "*", "*"), "CocoonSet ns/demo", "not shared with other"},
    {OWNER("x, other", ""), WHO("a", "other", "demo", "", ""), "CocoonSet ns/demo", NULL},
    {OWNER("others,oth,,*x", ""), WHO("a", "other", "demo", "", ""), "CocoonSet ns/demo", "not shared"},
    {OWNER("*", ""), WHO("b", "other", "demo", "", ""), "CocoonSet ns/demo", NULL},
    {OWNER("", ""), WHO("b", "ns", "demo", "", ""), "adopt-snapshots=a", "adopt-snapshots=a"},
    {OWNER("", ""), WHO("b", "ns", "demo", "", "c"), "cluster a", "cluster a"},
    {OWNER("", ""), WHO("b", "ns", "demo", "", "c,a"), NULL, NULL},
    {OWNER("", ""), WHO("", "ns", "demo", "", ""), NULL, NULL},
    {OWNER("", ""), WHO("", "other", "", "", ""), "CocoonSet ns/demo", "not shared"},
    {OLD, TENANT("ns", .namespace_uids = "old"), NULL, NULL},
    {OLD, TENANT("ns", .namespace_uids = "new"), EARLIER},
    {OLD, TENANT("ns", .namespace_uids = "new,*,older,ol", .tokens = "*,old,other,secre,"), EARLIER},
    {OLD, TENANT("ns", .namespace_uids = "new, old"), NULL, NULL},
    {OLD, TENANT("ns", .namespace_uids = "new", .tokens = "own,secret"), NULL, NULL},
    {OLD, TENANT("x", .namespace_uids = "old", .tokens = "secret"), "CocoonSet ns/demo", "not shared"},
    {OLD, {.cluster = "b", .namespace = "ns", .adopts = "*", .namespace_uids = "new"}, EARLIER},
    {TENANT("ns", .namespace_uids = "old"), TENANT("ns", .namespace_uids = "new", .tokens = ","), EARLIER},
    {OWNER("", ""), TENANT("ns", .namespace_uids = "new"), NULL, NULL},
    {SHARES, TENANT("x", .namespace_uids = "old"), "CocoonSet ns/demo", NULL},
    {SHARES, TENANT("x", .namespace_uids = "new"), "CocoonSet ns/demo", "not shared"},
    {SHARES, TENANT("x", .namespace_uids = "new,old"), "CocoonSet ns/demo", NULL},
    {SHARES, TENANT("y", .namespace_uids = "new"), "CocoonSet ns/demo", NULL},
};

static void assert_refusal(const char *actual, const char *expected) {
    ck_assert_msg(expected ? actual && strstr(actual, expected) : !actual, "%s", cc_text_or(actual, "allowed"));
}

START_TEST(owner__is_judged_after_a_trip_through_the_manifest) {
    struct cc_arena arena = {0};
    struct cc_strmap annotations = {0};
    struct cc_snapshot_owner owner;

    cc_snapshot_owner_apply(&CASES[_i].owner, &annotations, &arena);
    cc_snapshot_owner_parse(&annotations, &owner);
    assert_refusal(cc_snapshot_owner_refusal(&owner, &CASES[_i].user, &arena), CASES[_i].use);
    assert_refusal(cc_snapshot_clone_refusal(&owner, &CASES[_i].user, &arena), CASES[_i].clone);
    cc_arena_done(&arena);
}
END_TEST

START_TEST(owner__is_not_recorded_without_a_cluster) {
    struct cc_arena arena = {0};
    struct cc_strmap annotations = {0};

    cc_snapshot_owner_apply(&(struct cc_snapshot_owner)WHO("", "ns", "demo", "*", ""), &annotations, &arena);
    ck_assert_uint_eq(annotations.count, 0);
    cc_arena_done(&arena);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");
    tcase_add_loop_test(tests, owner__is_judged_after_a_trip_through_the_manifest, 0, CC_ARRAY_LENGTH(CASES));
    tcase_add_test(tests, owner__is_not_recorded_without_a_cluster);
    return cc_test_main("snapshot_owner", tests);
}

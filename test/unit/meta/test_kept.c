/* Every kind of kept guest against every event. */
#include <check.h>
#include <string.h>

#include "base/json.h"
#include "meta/kept.h"
#include "meta/keys.h"
#include "meta/lost_vms.h"
#include "support/api_objects.h"
#include "support/runner.h"

#define EXPIRY {100}

static const struct cc_kept_event events[] = {
    {.now = {99}},
    {.now = EXPIRY},
    {.set_uid = "own", .set = CC_SET_REBOOTED},
    {.set_uid = "own", .set = CC_SET_DELETED_SAVED},
    {.set_uid = "own", .set = CC_SET_DELETED_UNSAVED},
    {.set_uid = "namesake", .set = CC_SET_REBOOTED},
    {.set_uid = "namesake", .set = CC_SET_DELETED_UNSAVED},
    {.set_uid = "", .set = CC_SET_DELETED_UNSAVED},
    {.set = CC_SET_STAYS},
};

/* goes: a column for each event. */
static const struct {
    const char *goes, *what;
    struct cc_kept kept;
} rows[] = {
    {".........", "a user's snapshot", {"", "", .is_for_good = true}},
    {".x.......", "a user's snapshot that expires", {"", "", .expiry = EXPIRY}},
    {".x.......", "an undo whose kind was removed", {"own", "", .expiry = EXPIRY}},
    {"...xx....", "a checkpoint", {"own", CC_KIND_CHECKPOINT, .is_for_good = true}},
    {".x..x....", "a discarded guest", {"own", CC_KIND_DISCARDED, .expiry = EXPIRY}},
    {"....x....", "one that is being copied, or a tag without an expiry", {"own", .reason = CC_KIND_DISCARDED}},
    {".........", "such a tag that names no set", {"", .reason = CC_KIND_DISCARDED}},
    {".........",
     "one that a user keeps for good",
     {"own", CC_KIND_DISCARDED, .is_for_good = true, .later_reboots = 3}},
    {".........", "one that is needed", {"own", CC_KIND_DISCARDED, EXPIRY, .is_needed = true, .later_reboots = 3}},
    {".x..x....", "the third last reboot", {"own", CC_KIND_DISCARDED, EXPIRY, .later_reboots = 2}},
    {".xx.x....", "an earlier reboot", {"own", CC_KIND_DISCARDED, EXPIRY, .later_reboots = 3}},
    {".x..x....", "the state before a rollback", {"own", CC_KIND_REPLACED, .expiry = EXPIRY}},
    {".x.......", "a deleted set", {"own", CC_KIND_DELETED, .expiry = EXPIRY}},
    {".x.......", "an earlier set", {"", CC_KIND_DELETED, .expiry = EXPIRY}},
    {".........", "an old VM", {"", CC_KIND_LOST, .is_for_good = true}},
    {".x.......", "an old VM that has a checkpoint", {"", CC_KIND_LOST, .expiry = EXPIRY}},
    {".........", ":latest or a `previous-` tag", {.owner = NULL}},
    {".x.......", "the same under a retention", {.expiry = EXPIRY}},
};

START_TEST(kept__goes_only_on_its_events) {
    ck_assert_uint_eq(strlen(rows[_i].goes), CC_ARRAY_LENGTH(events));
    for (size_t i = 0; i < CC_ARRAY_LENGTH(events); i++)
        ck_assert_msg(cc_kept_may_go(&rows[_i].kept, events[i]) == (rows[_i].goes[i] == 'x'), "%s, event %zu",
                      rows[_i].what, i);
}
END_TEST

START_TEST(kept__a_label_alone_gives_no_reason) {
    json_t *json cc_cleanup(cc_json_decref_p) =
        api_json("{'metadata':{'name':'s','labels':{'" CC_KEY_SNAPSHOT_KIND "':'discarded'}},"
                 "'spec':{'source':{'kind':'Pod','name':'p'},'ttlSecondsAfterFinished':5},"
                 "'status':{'completionTime':'1970-01-01T00:01:00Z'}}");
    struct cc_object *snapshot = NULL;

    ck_assert_int_eq(cc_cocoonsnapshot_decode(json, &snapshot, NULL), 0);
    struct cc_kept kept = cc_kept_of_snapshot(cc_cocoonsnapshot_of(snapshot));

    ck_assert(!*kept.reason && !kept.is_for_good && kept.expiry.ns == 65 * CC_NS_PER_S);
    cc_object_unref(snapshot);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_loop_test(tests, kept__goes_only_on_its_events, 0, CC_ARRAY_LENGTH(rows));
    tcase_add_test(tests, kept__a_label_alone_gives_no_reason);
    return cc_test_main("meta kept", tests);
}

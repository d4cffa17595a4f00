/* A CocoonSnapshot from and to JSON, and the fields of a CocoonSet that name one. */
#include <check.h>
#include <stdlib.h>

#include "api/cocoonsnapshot.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "support/api_objects.h"
#include "support/runner.h"

#define META "'metadata':{'name':'s','namespace':'ns','uid':'u'}"
#define SPEC "'spec':{'source':{'kind':'CocoonSet','name':'demo'}}"
#define READY_STATUS                                                                                                   \
    "{'phase':'Ready','readyToUse':true,'tag':'snapshot-u','setName':'demo','storedBytes':300,'uploadedBytes':7,"      \
    "'creationTime':'2026-08-30T12:00:01Z','completionTime':'2026-08-30T12:00:09Z',"                                   \
    "'withdrawalTime':'2026-08-30T12:00:10Z','members':["                                                              \
    "{'podName':'demo-0','vmName':'vm-0','podUID':'p','vmID':'id','sourceDigest':'sha256:a','state':'Ready',"          \
    "'digest':'sha256:b','image':'r/y:1','backend':'firecracker','os':'linux','snapshotCompatibilityClass':'n2',"      \
    "'storedBytes':100,'uploadedBytes':7,'creationTime':'2026-08-30T12:00:05Z'},"                                      \
    "{'podName':'demo-1','storedBytes':200,'uploadedBytes':0,'creationTime':'2026-08-30T12:00:01Z'}],"                 \
    "'conditions':[{'type':'Ready','status':'True','reason':'Captured','message':'done',"                              \
    "'lastTransitionTime':'2026-08-30T12:00:09Z'}]}"

static const struct cc_cocoonsnapshot *decode_json(json_t *take_json) {
    struct cc_object *object = NULL;
    struct cc_err err = {0};

    ck_assert_msg(cc_cocoonsnapshot_decode(take_json, &object, &err) == 0, "%s", err.msg);
    json_decref(take_json);
    return cc_cocoonsnapshot_of(object);
}

static const struct cc_cocoonsnapshot *decode(const char *text) {
    return decode_json(api_json(text));
}

static void expect_json(json_t *take_json, const char *wanted) {
    json_t *json cc_cleanup(cc_json_decref_p) = take_json, *expected cc_cleanup(cc_json_decref_p) = api_json(wanted);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(json);

    ck_assert_msg(json_equal(json, expected), "%s", text);
}

START_TEST(snapshot__a_new_one_has_no_ttl_and_no_status) {
    const struct cc_cocoonsnapshot *snapshot = decode("{" META "," SPEC "}");

    ck_assert_str_eq(snapshot->source_kind, "CocoonSet");
    ck_assert_str_eq(snapshot->source_name, "demo");
    ck_assert_int_eq(snapshot->ttl_seconds, -1);
    ck_assert_uint_eq(snapshot->planned_count, 0);
    ck_assert(!cc_cocoonsnapshot_is_finished(snapshot));
    ck_assert_str_eq(cc_cocoonsnapshot_message(snapshot), "");
    expect_json(cc_cocoonsnapshot_status_encode(&snapshot->status), "{}");
    cc_object_unref(&snapshot->base);
}
END_TEST

START_TEST(snapshot__a_ttl_of_zero_is_a_ttl) {
    const struct cc_cocoonsnapshot *snapshot = decode("{" META ",'spec':{'ttlSecondsAfterFinished':0}}");

    ck_assert_int_eq(snapshot->ttl_seconds, 0);
    cc_object_unref(&snapshot->base);
}
END_TEST

START_TEST(snapshot__a_ready_status_survives_a_round_trip) {
    const struct cc_cocoonsnapshot *snapshot = decode("{" META "," SPEC ",'status':" READY_STATUS "}");
    const struct cc_snapshot_member *member = &snapshot->status.members[0];
    char *texts cc_cleanup(cc_free_p) =
        cc_xasprintf("%s %s %s %s %s %s %s %s %s %s %s", member->pod_name, member->vm_name, member->pod_uid,
                     member->vm_id, member->source_digest, member->state, member->digest, member->image,
                     member->backend, member->os, member->snapshot_class);

    ck_assert_str_eq(texts, "demo-0 vm-0 p id sha256:a Ready sha256:b r/y:1 firecracker linux n2");
    ck_assert_str_eq(snapshot->status.members[1].vm_name, "");
    ck_assert(cc_cocoonsnapshot_is_ready(snapshot) && cc_cocoonsnapshot_is_finished(snapshot));
    ck_assert_str_eq(cc_cocoonsnapshot_message(snapshot), "done");
    expect_json(cc_cocoonsnapshot_status_encode(&snapshot->status), READY_STATUS);
    cc_object_unref(&snapshot->base);
}
END_TEST

START_TEST(snapshot__has_no_totals_before_it_is_ready) {
    const struct cc_cocoonsnapshot *snapshot = decode(
        "{" META ",'status':{'phase':'Pending','readyToUse':true,'storedBytes':5,'members':[{'storedBytes':5}]}}");

    ck_assert(!cc_cocoonsnapshot_is_finished(snapshot));
    expect_json(
        cc_cocoonsnapshot_status_encode(&snapshot->status),
        "{'phase':'Pending','readyToUse':false,'members':[{'storedBytes':5,'uploadedBytes':0}],'conditions':[]}");
    cc_object_unref(&snapshot->base);
}
END_TEST

START_TEST(snapshot__is_not_ready_without_members_or_when_failed) {
    const struct cc_cocoonsnapshot *empty = decode("{" META ",'status':{'phase':'Ready'}}");
    const struct cc_cocoonsnapshot *failed = decode("{" META ",'status':{'phase':'Failed','members':[{}]}}");

    ck_assert(!cc_cocoonsnapshot_is_ready(empty) && !cc_cocoonsnapshot_is_finished(empty));
    ck_assert(!cc_cocoonsnapshot_is_ready(failed) && cc_cocoonsnapshot_is_finished(failed));
    cc_object_unref(&empty->base);
    cc_object_unref(&failed->base);
}
END_TEST

START_TEST(snapshot__members_and_sizes_are_bounded) {
    const int64_t largest = INT64_MAX / CC_SNAPSHOT_MEMBERS_MAX;
    json_t *json = api_json("{" META ",'status':{'phase':'Ready','members':[]}}");

    for (int i = 0; i <= CC_SNAPSHOT_MEMBERS_MAX; i++)
        cc_json_append_new(api_at(json, "status", "members", NULL),
                           json_pack("{s:I, s:I}", "storedBytes", (json_int_t)largest, "uploadedBytes",
                                     (json_int_t)(i % 2 ? -1 : largest + 1)));
    const struct cc_cocoonsnapshot *snapshot = decode_json(json);
    json_t *status cc_cleanup(cc_json_decref_p) = cc_cocoonsnapshot_status_encode(&snapshot->status);

    ck_assert_uint_eq(snapshot->status.member_count, CC_SNAPSHOT_MEMBERS_MAX);
    ck_assert_int_eq(cc_json_int(status, "storedBytes", -1), largest * CC_SNAPSHOT_MEMBERS_MAX);
    ck_assert_int_eq(cc_json_int(status, "uploadedBytes", -1), 0);
    cc_object_unref(&snapshot->base);
}
END_TEST

START_TEST(snapshot__a_malformed_spec_is_refused_unless_it_is_being_deleted) {
    static const char *const specs[] = {"7", "{'source':[]}", "{'source':{'kind':'Pod','name':7}}"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(specs); i++) {
        json_t *json = api_json("{" META ",'status':" READY_STATUS "}");
        struct cc_object *object = NULL;
        struct cc_err err = {0};

        cc_json_set_new(json, "spec", api_json(specs[i]));
        ck_assert_int_eq(cc_cocoonsnapshot_decode(json, &object, &err), CC_INVALID);
        ck_assert_ptr_null(object);
        ck_assert_msg(cc_text_contains(err.msg, "spec"), "%s", err.msg);
        cc_json_set_text(json_object_get(json, "metadata"), "deletionTimestamp", "2026-08-30T12:00:00Z");
        const struct cc_cocoonsnapshot *snapshot = decode_json(json);

        ck_assert_str_eq(snapshot->source_name, "");
        ck_assert_str_eq(snapshot->status.tag, "snapshot-u");
        ck_assert_uint_eq(snapshot->status.member_count, 2);
        cc_object_unref(&snapshot->base);
    }
}
END_TEST

static const struct cc_cocoonsnapshot *with_members_annotation(const char *text) {
    json_t *json = api_json("{" META "," SPEC "}");

    cc_json_set_new(json_object_get(json, "metadata"), "annotations",
                    json_pack("{s:s}", CC_KEY_SNAPSHOT_MEMBERS, text));
    return decode_json(json);
}

START_TEST(snapshot__the_members_annotation_is_decoded_and_not_cached) {
    struct cc_snapshot_member member = cc_snapshot_member_empty();

    member.vm_name = "vm-0";
    json_t *members cc_cleanup(cc_json_decref_p) = cc_snapshot_members_encode(&member, 1);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(members);
    const struct cc_cocoonsnapshot *snapshot = with_members_annotation(text);

    ck_assert_str_eq(text, "[{\"vmName\":\"vm-0\"}]");
    ck_assert_uint_eq(snapshot->planned_count, 1);
    ck_assert_str_eq(snapshot->planned[0].vm_name, "vm-0");
    ck_assert(!cc_strmap_has(&snapshot->base.meta.annotations, CC_KEY_SNAPSHOT_MEMBERS));
    cc_object_unref(&snapshot->base);
}
END_TEST

START_TEST(snapshot__a_malformed_or_huge_members_annotation_is_absent) {
    char *huge cc_cleanup(cc_free_p) = cc_xasprintf("[{\"vmName\":\"%*s\"}]", 256 * 1024, "");
    const char *const texts[] = {"", "[{", "{}", "7", "[]", huge};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(texts); i++) {
        const struct cc_cocoonsnapshot *snapshot = with_members_annotation(texts[i]);

        ck_assert_uint_eq(snapshot->planned_count, 0);
        cc_object_unref(&snapshot->base);
    }
}
END_TEST

/* --- the set ------------------------------------------------------------------------------------------------------ */

static const struct cc_cocoonset *set_with(const char *spec, json_t *take_status) {
    json_t *json cc_cleanup(cc_json_decref_p) = api_json("{" META "}");

    cc_json_set_new(json, "spec", api_json(spec));
    cc_json_set_new(json, "status", take_status);
    return api_set_of(json);
}

START_TEST(set__names_its_snapshots) {
    const struct cc_cocoonset *set = set_with("{'fromSnapshot':'a','restore':{'snapshotName':'b','requestID':'2'}}",
                                              api_json("{'fromSnapshot':{'snapshotName':'a','phase':'Completed'}}"));

    ck_assert_str_eq(set->from_snapshot, "a");
    ck_assert_str_eq(set->restore.snapshot_name, "b");
    ck_assert_str_eq(set->restore.request_id, "2");
    ck_assert_str_eq(set->origin_status.phase, CC_RESTORE_COMPLETED);
    ck_assert_str_eq(set->restore_status.phase, "");
    api_set_free(set);
}
END_TEST

START_TEST(set__checkpoints_that_the_crd_would_refuse_are_off) {
    static const struct {
        const char *spec;
        struct cc_checkpoint_spec wanted;
    } rows[] = {{"{}", {0, 3}},
                {"{'checkpoints':{'interval':'10s'}}", {10, 3}},
                {"{'checkpoints':{'interval':'1h30m','keep':1}}", {5400, 1}},
                {"{'checkpoints':{'interval':'10m','keep':0}}", {600, 3}},
                {"{'checkpoints':{'interval':'9s'}}", {0, 3}},
                {"{'checkpoints':{'interval':'1d'}}", {0, 3}},
                {"{'checkpoints':{'interval':600}}", {0, 3}},
                {"{'checkpoints':true}", {0, 3}}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rows); i++) {
        const struct cc_cocoonset *set = set_with(rows[i].spec, json_object());

        ck_assert_int_eq(set->checkpoints.interval_s, rows[i].wanted.interval_s);
        ck_assert_int_eq(set->checkpoints.keep, rows[i].wanted.keep);
        api_set_free(set);
    }
}
END_TEST

START_TEST(set__only_a_rollback_under_way_suspends_it) {
    static const char *const phases[] = {CC_RESTORE_HIBERNATING,
                                         CC_RESTORE_REPLACING,
                                         CC_RESTORE_PENDING,
                                         CC_RESTORE_COMPLETED,
                                         CC_RESTORE_SKIPPED,
                                         CC_RESTORE_FAILED,
                                         ""};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(phases); i++) {
        const struct cc_cocoonset *set = set_with("{}", json_pack("{s:{s:s}}", "restore", "phase", phases[i]));
        const struct cc_cocoonset *fork = set_with("{}", json_pack("{s:{s:s}}", "fromSnapshot", "phase", phases[i]));

        ck_assert_int_eq(cc_cocoonset_is_restoring(set), i < 2);
        ck_assert_int_eq(cc_cocoonset_is_suspended(set), i < 2);
        ck_assert(!cc_cocoonset_is_suspended(fork));
        api_set_free(set);
        api_set_free(fork);
    }
}
END_TEST

#define RESTORE_STATUS                                                                                                 \
    "{'snapshotName':'a','requestID':'1','phase':'Completed','reason':'Restored','message':'m',"                       \
    "'replacedSnapshotName':'b','finishedRequests':['a/','a/1']}"

START_TEST(set__the_restore_status_is_a_patch_of_every_field) {
    const struct cc_cocoonset *set = set_with("{}", api_json("{'restore':" RESTORE_STATUS "}"));

    expect_json(cc_restore_status_encode(&set->restore_status), RESTORE_STATUS);
    expect_json(cc_restore_status_encode(&set->origin_status),
                "{'snapshotName':null,'requestID':null,'phase':null,'reason':null,'message':null,"
                "'replacedSnapshotName':null,'finishedRequests':null}");
    api_set_free(set);
}
END_TEST

START_TEST(set__remembers_the_latest_requests) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_restore_status status = {0};

    for (int i = 1; i <= CC_RESTORE_HISTORY_MAX + 1; i++)
        cc_strlist_add(&status.done, &arena, cc_arena_printf(&arena, "a/%d", i));
    const struct cc_cocoonset *set = set_with("{}", json_pack("{s:o}", "restore", cc_restore_status_encode(&status)));

    ck_assert_uint_eq(set->restore_status.done.count, 32);
    ck_assert_str_eq(set->restore_status.done.items[0], "a/2");
    ck_assert_str_eq(set->restore_status.done.items[31], "a/33");
    api_set_free(set);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_test(tcase, snapshot__a_new_one_has_no_ttl_and_no_status);
    tcase_add_test(tcase, snapshot__a_ttl_of_zero_is_a_ttl);
    tcase_add_test(tcase, snapshot__a_ready_status_survives_a_round_trip);
    tcase_add_test(tcase, snapshot__has_no_totals_before_it_is_ready);
    tcase_add_test(tcase, snapshot__is_not_ready_without_members_or_when_failed);
    tcase_add_test(tcase, snapshot__members_and_sizes_are_bounded);
    tcase_add_test(tcase, snapshot__a_malformed_spec_is_refused_unless_it_is_being_deleted);
    tcase_add_test(tcase, snapshot__the_members_annotation_is_decoded_and_not_cached);
    tcase_add_test(tcase, snapshot__a_malformed_or_huge_members_annotation_is_absent);
    tcase_add_test(tcase, set__names_its_snapshots);
    tcase_add_test(tcase, set__checkpoints_that_the_crd_would_refuse_are_off);
    tcase_add_test(tcase, set__only_a_rollback_under_way_suspends_it);
    tcase_add_test(tcase, set__the_restore_status_is_a_patch_of_every_field);
    tcase_add_test(tcase, set__remembers_the_latest_requests);
    return cc_test_main("cocoonsnapshot", tcase);
}

/* Goal: a claim reaches its pod whole, and counts as in force only when its own node has said so of the present VM. */
#include <check.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/json.h"
#include "meta/claim.h"
#include "meta/keys.h"
#include "support/runner.h"

#define EMPTY "{\"uid\":\"u\"}"
#define LABELLED "{\"labels\":{\"tier\":\"\"},\"uid\":\"u\"}"
#define REPORT(reason, vm, claim) "{\"reason\":\"" reason "\",\"vmID\":\"" vm "\",\"claim\":\"" claim "\"}"

static struct cc_object_meta set_with(const char *record, struct cc_arena *arena) {
    struct cc_object_meta set = {0};

    cc_strmap_set(&set.annotations, arena, CC_KEY_POOLED, CC_POOLED_AHEAD);
    cc_strmap_set(&set.annotations, arena, CC_KEY_CLAIM_RECORD, record);
    return set;
}

START_TEST(claim__record_is_bounded) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_claim_record record = {.uid = "u", .env = "[]"};
    const char *text;

    cc_strmap_set(&record.labels, &arena, "tier", "");
    ck_assert_int_eq(cc_claim_record_encode(&record, &arena, &text, NULL), 0);
    ck_assert_str_eq(text, LABELLED);
    record.env = "{}";
    ck_assert_int_eq(cc_claim_record_encode(&record, &arena, &text, NULL), CC_INVALID);
    record.env = cc_arena_printf(&arena, "[\"%040000d\"]", 0);
    ck_assert_int_eq(cc_claim_record_encode(&record, &arena, &text, NULL), 0);
    record.env_from = record.env;
    ck_assert_int_eq(cc_claim_record_encode(&record, &arena, &text, NULL), CC_LIMIT);
}
END_TEST

START_TEST(claim__pod_is_written_only_when_needed) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *patch cc_cleanup(cc_json_decref_p) = json_object();
    struct cc_object_meta warm = set_with("", &arena), set = set_with(EMPTY, &arena);

    cc_claim_pod_metadata(&set, &warm, patch);
    cc_claim_pod_metadata(&warm, &set, patch);
    ck_assert_uint_eq(json_object_size(patch), 0);
    cc_strmap_set(&set.annotations, &arena, CC_KEY_POOLED, CC_POOLED_ON_CLAIM);
    cc_claim_pod_metadata(&set, &warm, patch);
    ck_assert_str_eq(cc_json_text(cc_json_member(patch, "annotations"), CC_KEY_CLAIM_RECORD), EMPTY);
    set = set_with(LABELLED, &arena);
    cc_claim_pod_metadata(&set, &warm, patch);
    ck_assert_str_eq(cc_json_text(cc_json_member(patch, "labels"), "tier"), "");
    cc_claim_keep_labels(&set, patch);
    ck_assert_ptr_null(cc_json_member(patch, "labels"));
}
END_TEST

/* Each changes one annotation of a ready, confirmed pod. */
static const struct {
    const char *record, *key, *value;
    int state;
    const char *reason;
} VERDICTS[] = {
    {EMPTY, CC_KEY_OS, "linux", CC_CLAIM_CONFIRMED, "Delivered"},
    {"", CC_KEY_OS, "linux", CC_CLAIM_FAILED, "InvalidClaimRecord"},
    {EMPTY, CC_KEY_OS, "windows", CC_CLAIM_FAILED, "UnsupportedGuest"},
    {EMPTY, CC_KEY_OS, "macos", CC_CLAIM_FAILED, "UnsupportedGuest"},
    {EMPTY, CC_KEY_IDENTITY, "", CC_CLAIM_FAILED, "UnsupportedNode"},
    {EMPTY, CC_KEY_IDENTITY, "own", CC_CLAIM_FAILED, "UnsupportedNode"},
    {EMPTY, CC_KEY_LIFECYCLE_STATE, "creating", CC_CLAIM_WAITING, "Pending"},
    {EMPTY, CC_KEY_ENVIRONMENT, REPORT("SourceNotFound", "vm", ""), CC_CLAIM_FAILED, "SourceNotFound"},
    {LABELLED, CC_KEY_ENVIRONMENT, "", CC_CLAIM_WAITING, "Pending"},
    {LABELLED, CC_KEY_ENVIRONMENT, REPORT("Delivered", "vm", ""), CC_CLAIM_WAITING, "Pending"},
    {LABELLED, CC_KEY_ENVIRONMENT, REPORT("Delivered", "vm", "other"), CC_CLAIM_WAITING, "Pending"},
    {LABELLED, CC_KEY_ENVIRONMENT, REPORT("Delivered", "earlier", "u"), CC_CLAIM_WAITING, "Pending"},
    {LABELLED, CC_KEY_ENVIRONMENT, REPORT("Forbidden", "vm", "u"), CC_CLAIM_FAILED, "Forbidden"},
    {LABELLED, CC_KEY_ENVIRONMENT, REPORT("Delivered", "vm", "u"), CC_CLAIM_CONFIRMED, "Delivered"},
};

START_TEST(claim__verdicts) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_object_meta set = set_with(VERDICTS[_i].record, &arena);
    struct cc_pod pod = {.base.meta.name = "p", .node_name = "n"};
    const struct cc_pair annotations[] = {{CC_KEY_MANAGED, "true"},
                                          {CC_KEY_VM_ID, "vm"},
                                          {CC_KEY_LIFECYCLE_STATE, "ready"},
                                          {CC_KEY_IDENTITY, "confirmed"},
                                          {VERDICTS[_i].key, VERDICTS[_i].value}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(annotations); i++)
        cc_strmap_set(&pod.base.meta.annotations, &arena, annotations[i].key, annotations[i].value);
    struct cc_claim_verdict verdict = cc_claim_judge(&set, &pod, &arena);

    ck_assert_str_eq(verdict.reason, VERDICTS[_i].reason);
    ck_assert_int_eq(verdict.state, VERDICTS[_i].state);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("claim");

    tcase_add_test(tcase, claim__record_is_bounded);
    tcase_add_test(tcase, claim__pod_is_written_only_when_needed);
    tcase_add_loop_test(tcase, claim__verdicts, 0, CC_ARRAY_LENGTH(VERDICTS));
    return cc_test_main("claim", tcase);
}

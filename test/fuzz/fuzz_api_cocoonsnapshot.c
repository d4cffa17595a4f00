/* A CocoonSnapshot from JSON: texts are never NULL, lists and sizes are bounded, and a status that was written reads as
 * one that is written in the same way. Otherwise the operator would patch it for ever. */
#include <stdlib.h>

#include "api/cocoonsnapshot.h"
#include "base/json.h"
#include "base/text.h"
#include "fuzz/fuzz.h"

static void check_members(const struct cc_snapshot_member *members, size_t count) {
    fuzz_require(count <= CC_SNAPSHOT_MEMBERS_MAX);
    for (size_t i = 0; i < count; i++) {
        const struct cc_snapshot_member *member = &members[i];
        fuzz_require(member->pod_name && member->vm_name && member->pod_uid && member->vm_id && member->source_digest);
        fuzz_require(member->state && member->digest && member->image && member->backend && member->os &&
                     member->snapshot_class);
        fuzz_require(member->stored_bytes >= 0 && member->uploaded_bytes >= 0);
    }
}

/* The status after it has been stored and read again. */
static json_t *written_again(json_t *status) {
    json_t *json cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:s}, s:O}", "metadata", "name", "s", "status", status);
    struct cc_object *object = NULL;
    struct cc_err err = {0};
    fuzz_require(cc_cocoonsnapshot_decode(json, &object, &err) == 0);
    json_t *again = cc_cocoonsnapshot_status_encode(&cc_cocoonsnapshot_of(object)->status);
    cc_object_unref(object);
    return again;
}

static void check_status(const struct cc_cocoonsnapshot *snapshot) {
    json_t *first cc_cleanup(cc_json_decref_p) = cc_cocoonsnapshot_status_encode(&snapshot->status);
    json_t *second cc_cleanup(cc_json_decref_p) = written_again(first);
    json_t *third cc_cleanup(cc_json_decref_p) = written_again(second);
    /* The first write drops what the operator never writes, such as fractions of a second. */
    fuzz_require(json_equal(second, third));
    fuzz_require(fuzz_same_text(cc_text_or(cc_json_text(second, "phase"), ""), snapshot->status.phase));
    fuzz_require(cc_json_int(first, "storedBytes", 0) >= 0 && cc_json_int(first, "uploadedBytes", 0) >= 0);
    if (cc_cocoonsnapshot_is_ready(snapshot))
        fuzz_require(cc_json_bool(second, "readyToUse") &&
                     json_array_size(json_object_get(second, "members")) == snapshot->status.member_count);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *object = NULL;
    struct cc_err err = {0};
    if (cc_json_parse((const char *)data, size, SIZE_MAX, &json, NULL) != 0)
        return 0;
    int rc = cc_cocoonsnapshot_decode(json, &object, &err);
    fuzz_require_error(rc, &err);
    fuzz_require((rc == 0) == (object != NULL) && (rc == 0 || rc == CC_INVALID));
    if (rc != 0)
        return 0;
    const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(object);
    const struct cc_cocoonsnapshot_status *status = &snapshot->status;
    fuzz_require(snapshot->source_kind && snapshot->source_name && status->phase && status->tag && status->set_name);
    fuzz_require(cc_cocoonsnapshot_message(snapshot) && snapshot->ttl_seconds <= INT32_MAX);
    check_members(snapshot->planned, snapshot->planned_count);
    check_members(snapshot->captured.members, snapshot->captured.member_count);
    fuzz_require(snapshot->captured.set_name && (snapshot->captured.is_present || !snapshot->captured.member_count));
    check_members(status->members, status->member_count);
    check_status(snapshot);
    cc_object_unref(object);
    return 0;
}

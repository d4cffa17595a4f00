/* The fields of a CocoonSet that concern CocoonSnapshots. */
#include "api/cocoonset_internal.h"
#include "api/decode_internal.h"
#include "base/json.h"
#include "base/text.h"

#define CHECKPOINT_INTERVAL_MIN_S 10
#define CHECKPOINTS_KEPT 3

static struct cc_restore_request decode_request(const json_t *json, struct cc_arena *arena) {
    return (struct cc_restore_request){cc_api_text(json, "snapshotName", arena), cc_api_text(json, "requestID", arena)};
}

void cc_cocoonset_snapshot_spec_decode(const json_t *spec, struct cc_arena *arena, struct cc_cocoonset *set) {
    const json_t *checkpoints = cc_json_member(spec, "checkpoints");
    int32_t keep = cc_api_int32(checkpoints, "keep", CHECKPOINTS_KEPT);
    int64_t interval_s = 0;

    set->restore = decode_request(cc_json_member(spec, "restore"), arena);
    if (!cc_duration_parse(cc_json_text(checkpoints, "interval"), &interval_s) ||
        interval_s < CHECKPOINT_INTERVAL_MIN_S)
        interval_s = 0;
    set->checkpoints = (struct cc_checkpoint_spec){interval_s, keep < 1 ? CHECKPOINTS_KEPT : keep};
}

void cc_restore_status_decode(const json_t *json, struct cc_arena *arena, struct cc_restore_status *ret) {
    const json_t *done = cc_json_member(json, "finishedRequests");

    *ret = (struct cc_restore_status){.request = decode_request(json, arena),
                                      .phase = cc_api_text(json, "phase", arena),
                                      .reason = cc_api_text(json, "reason", arena),
                                      .message = cc_api_text(json, "message", arena),
                                      .replaced = cc_api_text(json, "replacedSnapshotName", arena)};
    for (size_t i = 0; i < json_array_size(done) && i < CC_RESTORE_HISTORY_MAX; i++)
        cc_strlist_add(&ret->done, arena, cc_text_or(json_string_value(json_array_get(done, i)), ""));
}

json_t *cc_restore_status_encode(const struct cc_restore_status *status) {
    const struct cc_pair texts[] = {{"snapshotName", status->request.snapshot_name},
                                    {"requestID", status->request.request_id},
                                    {"phase", status->phase},
                                    {"reason", status->reason},
                                    {"message", status->message},
                                    {"replacedSnapshotName", status->replaced}};
    const struct cc_strlist *done = &status->done;
    json_t *object = json_object();
    json_t *array = done->count > 0 ? json_array() : json_null();

    for (size_t i = 0; i < CC_ARRAY_LENGTH(texts); i++)
        cc_json_set_text(object, texts[i].key, cc_text_is_empty(texts[i].value) ? NULL : texts[i].value);
    for (size_t i = done->count > CC_RESTORE_HISTORY_MAX ? done->count - CC_RESTORE_HISTORY_MAX : 0; i < done->count;
         i++)
        cc_json_append_new(array, json_string(done->items[i]));
    cc_json_set_new(object, "finishedRequests", array);
    return object;
}

bool cc_cocoonset_is_restoring(const struct cc_cocoonset *set) {
    return cc_text_equal(set->restore_status.phase, CC_RESTORE_HIBERNATING) ||
           cc_text_equal(set->restore_status.phase, CC_RESTORE_REPLACING);
}

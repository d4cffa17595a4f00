#include "api/cocoonsnapshot.h"

#include <stddef.h>
#include <string.h>

#include "api/conditions.h"
#include "api/decode_internal.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/lean_meta.h"

#define MEMBERS_BYTES_MAX ((size_t)256 * 1024)
#define MEMBER_BYTES_MAX (INT64_MAX / CC_SNAPSHOT_MEMBERS_MAX) /* so that their sum fits */

const struct cc_kube_resource cc_cocoonsnapshot_resource = {.api_version = "cocoonset.cocoonstack.io/v1",
                                                            .kind = "CocoonSnapshot",
                                                            .plural = "cocoonsnapshots",
                                                            .namespaced = true,
                                                            .decode = cc_cocoonsnapshot_decode};

static const struct cc_api_field SOURCE_FIELDS[] = {
    {"kind", CC_API_TEXT, offsetof(struct cc_cocoonsnapshot, source_kind)},
    {"name", CC_API_TEXT, offsetof(struct cc_cocoonsnapshot, source_name)},
};

static const struct {
    const char *key;
    size_t offset;
} MEMBER_TEXTS[] = {
    {"podName", offsetof(struct cc_snapshot_member, pod_name)},
    {"vmName", offsetof(struct cc_snapshot_member, vm_name)},
    {"podUID", offsetof(struct cc_snapshot_member, pod_uid)},
    {"vmID", offsetof(struct cc_snapshot_member, vm_id)},
    {"sourceDigest", offsetof(struct cc_snapshot_member, source_digest)},
    {"state", offsetof(struct cc_snapshot_member, state)},
    {"digest", offsetof(struct cc_snapshot_member, digest)},
    {"image", offsetof(struct cc_snapshot_member, image)},
    {"backend", offsetof(struct cc_snapshot_member, backend)},
    {"os", offsetof(struct cc_snapshot_member, os)},
    {"snapshotCompatibilityClass", offsetof(struct cc_snapshot_member, snapshot_class)},
};

static const char **text_of(struct cc_snapshot_member *member, size_t index) {
    return (const char **)(void *)((char *)member + MEMBER_TEXTS[index].offset);
}

struct cc_snapshot_member cc_snapshot_member_empty(void) {
    struct cc_snapshot_member member = {0};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(MEMBER_TEXTS); i++)
        *text_of(&member, i) = "";
    return member;
}

/* --- from JSON ---------------------------------------------------------------------------------------------------- */

static int64_t size_of(const json_t *item, const char *key) {
    int64_t bytes = cc_json_int(item, key, 0);

    return bytes < 0 || bytes > MEMBER_BYTES_MAX ? 0 : bytes;
}

static void decode_members(const json_t *array, struct cc_arena *arena, struct cc_snapshot_member **ret,
                           size_t *ret_count) {
    size_t count = json_array_size(array);

    *ret_count = count < CC_SNAPSHOT_MEMBERS_MAX ? count : CC_SNAPSHOT_MEMBERS_MAX;
    *ret = count > 0 ? CC_ARENA_ARRAY(arena, struct cc_snapshot_member, *ret_count) : NULL;
    for (size_t i = 0; i < *ret_count; i++) {
        const json_t *item = json_array_get(array, i);
        struct cc_snapshot_member *member = &(*ret)[i];

        for (size_t k = 0; k < CC_ARRAY_LENGTH(MEMBER_TEXTS); k++)
            *text_of(member, k) = cc_api_text(item, MEMBER_TEXTS[k].key, arena);
        member->stored_bytes = size_of(item, "storedBytes");
        member->uploaded_bytes = size_of(item, "uploadedBytes");
        member->time = cc_api_time(item, "creationTime");
    }
}

static struct cc_local_capture decode_local_capture(const json_t *json, struct cc_arena *arena) {
    return (struct cc_local_capture){.node_name = cc_api_text(json, "nodeName", arena),
                                     .id = cc_api_text(json, "id", arena),
                                     .size = cc_api_text(json, "guestSize", arena),
                                     .is_encrypted = cc_json_bool(json, "encrypted"),
                                     .is_upload_requested = cc_json_bool(json, "uploadRequested"),
                                     .time = cc_api_time(json, "creationTime")};
}

static void decode_status(const json_t *json, struct cc_arena *arena, struct cc_cocoonsnapshot_status *ret) {
    ret->phase = cc_api_text(json, "phase", arena);
    ret->tag = cc_api_text(json, "tag", arena);
    ret->set_name = cc_api_text(json, "setName", arena);
    ret->finished = cc_api_time(json, "completionTime");
    ret->withdrawn = cc_api_time(json, "withdrawalTime");
    ret->local = decode_local_capture(cc_json_member(json, "localCapture"), arena);
    decode_members(cc_json_member(json, "members"), arena, &ret->members, &ret->member_count);
    cc_conditions_decode(cc_json_member(json, "conditions"), arena, &ret->conditions, &ret->condition_count);
}

static void decode_plan(struct cc_cocoonsnapshot *snapshot) {
    const char *text = cc_strmap_get(&snapshot->base.meta.annotations, CC_KEY_SNAPSHOT_MEMBERS);
    json_t *array cc_cleanup(cc_json_decref_p) = NULL;

    if (text && cc_json_parse(text, strlen(text), MEMBERS_BYTES_MAX, &array, NULL) == 0)
        decode_members(array, &snapshot->base.arena, &snapshot->planned, &snapshot->planned_count);
    /* The operator caches every checkpoint, and the text says nothing that the members do not. */
    cc_strmap_remove(&snapshot->base.meta.annotations, CC_KEY_SNAPSHOT_MEMBERS);
}

static void decode_captured(struct cc_cocoonsnapshot *snapshot) {
    const char *text = cc_strmap_get(&snapshot->base.meta.annotations, CC_KEY_SNAPSHOT_CAPTURED);
    struct cc_snapshot_captured *captured = &snapshot->captured;
    struct cc_arena *arena = &snapshot->base.arena;
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;

    if (text)
        cc_ignore(cc_json_parse(text, strlen(text), MEMBERS_BYTES_MAX, &json, NULL), "it then has no members");
    const char *name = cc_api_text(json, "name", arena);

    captured->is_present = text && (!*name || cc_text_equal(name, snapshot->base.meta.name));
    captured->set_name = cc_api_text(json, "setName", arena);
    if (captured->is_present && *name)
        decode_members(cc_json_member(json, "members"), arena, &captured->members, &captured->member_count);
}

static int decode_spec(const json_t *json, struct cc_cocoonsnapshot *ret, struct cc_err *err) {
    const json_t *spec = NULL, *source = NULL;
    int rc = cc_api_read_object(json, "", "spec", &spec, err);

    if (rc == 0)
        rc = cc_api_read_object(spec, "spec", "source", &source, err);
    if (rc == 0)
        rc = cc_api_read_fields(source, "spec.source", SOURCE_FIELDS, CC_ARRAY_LENGTH(SOURCE_FIELDS), &ret->base.arena,
                                ret, err);
    /* Not every API server enforces the format int32. */
    int64_t ttl = cc_json_int(spec, "ttlSecondsAfterFinished", -1);
    ret->ttl_seconds = ttl < 0 ? -1 : ttl > INT32_MAX ? INT32_MAX : ttl;
    ret->allows_local_capture = cc_json_bool(spec, "allowLocalCapture");
    return rc;
}

int cc_cocoonsnapshot_decode(const json_t *json, struct cc_object **ret, struct cc_err *err) {
    struct cc_cocoonsnapshot *snapshot = CC_NEW(struct cc_cocoonsnapshot);

    snapshot->base.references = 1;
    int rc = cc_lean_meta_decode(json, NULL, &snapshot->base.arena, &snapshot->base.meta, err);

    /* Its deletion goes by the status: a spec that nobody can read must not hold the finalizer for ever. */
    if (rc == 0 && (rc = decode_spec(json, snapshot, err)) != 0 && cc_object_is_deleting(&snapshot->base.meta))
        rc = decode_spec(NULL, snapshot, err);
    if (rc != 0) {
        cc_object_unref(&snapshot->base);
        return rc;
    }
    decode_plan(snapshot);
    decode_captured(snapshot);
    const json_t *agent = cc_json_path(json, "status", "setSpec", "agent", NULL);
    snapshot->had_variables =
        json_array_size(cc_json_member(agent, "env")) + json_array_size(cc_json_member(agent, "envFrom")) > 0 ||
        cc_json_bool(cc_json_member(json, "status"), "hadClaimVariables");
    decode_status(cc_json_member(json, "status"), &snapshot->base.arena, &snapshot->status);
    *ret = &snapshot->base;
    return 0;
}

bool cc_cocoonsnapshot_is_ready(const struct cc_cocoonsnapshot *snapshot) {
    return cc_text_equal(snapshot->status.phase, CC_SNAPSHOT_READY) && snapshot->status.member_count > 0;
}

bool cc_cocoonsnapshot_is_finished(const struct cc_cocoonsnapshot *snapshot) {
    return cc_cocoonsnapshot_is_ready(snapshot) || cc_text_equal(snapshot->status.phase, CC_SNAPSHOT_FAILED);
}

bool cc_snapshot_has_local_capture(const struct cc_cocoonsnapshot_status *status) {
    return !cc_text_is_empty(status->local.node_name);
}

const char *cc_cocoonsnapshot_message(const struct cc_cocoonsnapshot *snapshot) {
    const struct cc_condition *ready =
        cc_condition_find(snapshot->status.conditions, snapshot->status.condition_count, "Ready");

    return ready ? ready->message : "";
}

const char *cc_cocoonsnapshot_reason(const struct cc_cocoonsnapshot *snapshot) {
    const struct cc_condition *ready =
        cc_condition_find(snapshot->status.conditions, snapshot->status.condition_count, "Ready");

    return ready ? ready->reason : "";
}

/* --- to JSON ------------------------------------------------------------------------------------------------------ */

static void put_time(json_t *object, const char *key, struct cc_wall time) {
    char text[CC_RFC3339_BYTES];

    if (cc_wall_is_set(time))
        cc_json_set_text(object, key, cc_rfc3339_seconds(time, text));
}

static void put_sizes(json_t *object, const struct cc_snapshot_member *member) {
    if (member->stored_bytes > 0) {
        cc_json_set_int(object, "storedBytes", member->stored_bytes);
        cc_json_set_int(object, "uploadedBytes", member->uploaded_bytes);
    }
    put_time(object, "creationTime", member->time);
}

json_t *cc_snapshot_members_encode(const struct cc_snapshot_member *members, size_t count) {
    json_t *array = json_array();

    for (size_t i = 0; i < count; i++) {
        struct cc_snapshot_member member = members[i];
        json_t *item = json_object();

        for (size_t k = 0; k < CC_ARRAY_LENGTH(MEMBER_TEXTS); k++)
            cc_json_set_text_nonempty(item, MEMBER_TEXTS[k].key, *text_of(&member, k));
        put_sizes(item, &member);
        cc_json_append_new(array, item);
    }
    return array;
}

char *cc_snapshot_captured_encode(const char *name, const struct cc_cocoonsnapshot_status *status) {
    json_t *object cc_cleanup(cc_json_decref_p) = json_object();

    cc_json_set_text(object, "name", name);
    cc_json_set_text_nonempty(object, "setName", status->set_name);
    cc_json_set_new(object, "members", cc_snapshot_members_encode(status->members, status->member_count));
    return cc_json_dump(object);
}

static json_t *encode_local_capture(const struct cc_local_capture *local) {
    json_t *object = json_object();

    cc_json_set_text(object, "nodeName", local->node_name);
    cc_json_set_text_nonempty(object, "id", local->id);
    cc_json_set_text_nonempty(object, "guestSize", local->size);
    cc_json_set_bool(object, "encrypted", local->is_encrypted);
    cc_json_set_bool(object, "uploadRequested", local->is_upload_requested);
    put_time(object, "creationTime", local->time);
    return object;
}

json_t *cc_cocoonsnapshot_status_encode(const struct cc_cocoonsnapshot_status *status) {
    json_t *object = json_object();
    struct cc_snapshot_member sum = {0};

    if (cc_text_is_empty(status->phase))
        return object;
    cc_json_set_text(object, "phase", status->phase);
    cc_json_set_bool(object, "readyToUse", cc_text_equal(status->phase, CC_SNAPSHOT_READY));
    cc_json_set_text_nonempty(object, "tag", status->tag);
    cc_json_set_text_nonempty(object, "setName", status->set_name);
    put_time(object, "completionTime", status->finished);
    put_time(object, "withdrawalTime", status->withdrawn);
    if (cc_snapshot_has_local_capture(status))
        cc_json_set_new(object, "localCapture", encode_local_capture(&status->local));
    for (size_t i = 0; i < status->member_count; i++) {
        const struct cc_snapshot_member *member = &status->members[i];

        sum.stored_bytes += member->stored_bytes;
        sum.uploaded_bytes += member->uploaded_bytes;
        if (cc_wall_is_set(member->time) && (!cc_wall_is_set(sum.time) || member->time.ns < sum.time.ns))
            sum.time = member->time;
    }
    if (cc_text_equal(status->phase, CC_SNAPSHOT_READY))
        put_sizes(object, &sum);
    if (status->member_count > 0)
        cc_json_set_new(object, "members", cc_snapshot_members_encode(status->members, status->member_count));
    json_t *conditions = json_array();

    for (size_t i = 0; i < status->condition_count; i++)
        cc_json_append_new(conditions, cc_condition_encode(&status->conditions[i]));
    cc_json_set_new(object, "conditions", conditions);
    return object;
}

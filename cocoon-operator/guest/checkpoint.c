#include "guest/checkpoint.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/kept.h"

bool op_snapshot_is_kind(const struct cc_cocoonsnapshot *snapshot, const char *kind) {
    return cc_text_equal(cc_strmap_text(&snapshot->base.meta.labels, CC_KEY_SNAPSHOT_KIND), kind) &&
           snapshot->planned_count > 0;
}

int64_t op_checkpoint_number(const struct cc_cocoonsnapshot *snapshot, const char *pod_name) {
    const char *name = snapshot->base.meta.name;
    int64_t number = 0;
    if (op_snapshot_is_kind(snapshot, CC_KIND_CHECKPOINT) && !cc_object_is_deleting(&snapshot->base.meta) &&
        cc_text_starts_with(name, pod_name) && cc_text_starts_with(name + strlen(pod_name), OP_CHECKPOINT_INFIX))
        cc_ignore(cc_parse_int64(name + strlen(pod_name) + strlen(OP_CHECKPOINT_INFIX), 1, INT32_MAX, &number),
                  "it stays 0");
    return number;
}

json_t *op_snapshot_plan_encode(const struct op_snapshot_plan *plan, const char *set_name, bool is_of_set) {
    const struct cc_kube_resource *resource = &cc_cocoonsnapshot_resource;
    json_t *members cc_cleanup(cc_json_decref_p) = cc_snapshot_members_encode(plan->members, plan->count);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(members);
    json_t *object = json_pack(
        "{s:s, s:s, s:{s:s, s:{s:s, s:s}, s:{s:s, s:s*, s:s*, s:s*, s:s*}, s:[s]}, s:{s:{s:s, s:s}}}", "apiVersion",
        resource->api_version, "kind", resource->kind, "metadata", "name", plan->name, "labels", CC_KEY_SET_NAME,
        set_name, CC_KEY_SNAPSHOT_KIND, plan->kind, "annotations", CC_KEY_SNAPSHOT_MEMBERS, text, CC_KEY_SUPERSEDES,
        plan->supersedes, CC_KEY_CHECKPOINT_GUEST, plan->guest, CC_KEY_NODE_EPOCH, plan->node_epoch,
        CC_KEY_GUEST_UNSAVED, plan->lacks_guest ? "true" : NULL, "finalizers", CC_FINALIZER_SNAPSHOT, "spec", "source",
        "kind", is_of_set ? "CocoonSet" : "Pod", "name", is_of_set ? set_name : plan->members[0].pod_name);
    if (plan->ttl_s > 0)
        cc_json_set_int(json_object_get(object, "spec"), "ttlSecondsAfterFinished", plan->ttl_s);
    return object;
}

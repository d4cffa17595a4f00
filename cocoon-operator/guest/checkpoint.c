#include "guest/checkpoint.h"

#include <string.h>

#include "base/text.h"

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

#include "meta/position.h"

#include <inttypes.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"

/* As in oci/snapshot.h, which this layer does not include. */
#define ANNOTATION_COPIED_FROM "cocoonstack.snapshot.copied-from"

static const char *const stage_names[] = {
    [CC_STAGE_HIBERNATED] = "hibernated", [CC_STAGE_RUNNING] = "running", [CC_STAGE_DELETED] = "deleted"};

static struct cc_position position_of(enum cc_stage stage, struct cc_epoch epoch, int64_t created_s, const char *uid) {
    struct cc_position position = {.stage = stage, .epoch = epoch, .pod_created_unix_s = created_s};

    if (cc_text_is_empty(uid) || strlen(uid) >= sizeof position.pod_uid || created_s <= 0)
        return (struct cc_position){0};
    memcpy(position.pod_uid, uid, strlen(uid) + 1);
    return position;
}

struct cc_position cc_position_of_pod(const struct cc_pod *pod, enum cc_stage stage) {
    struct cc_epoch epoch = cc_pod_number(pod) > 0 ? cc_pod_epoch(pod) : (struct cc_epoch){0};

    return position_of(stage, epoch, pod->base.meta.creation.ns / CC_NS_PER_S, pod->base.meta.uid);
}

void cc_position_apply(const struct cc_position *position, struct cc_strmap *annotations, struct cc_arena *arena) {
    if (position->stage == CC_STAGE_NONE) {
        cc_strmap_remove(annotations, CC_ANNOTATION_POSITION);
        return;
    }
    const char *epoch = cc_memory_id_encode(&(struct cc_memory_id){.epoch = position->epoch}, arena);

    cc_strmap_set(annotations, arena, CC_ANNOTATION_POSITION,
                  cc_arena_printf(arena, "%s %s %" PRId64 " %s", epoch, stage_names[position->stage],
                                  position->pod_created_unix_s, position->pod_uid));
}

struct cc_position cc_position_of_manifest(const struct cc_strmap *annotations) {
    char *text cc_cleanup(cc_free_p) = cc_xstrdup(cc_strmap_text(annotations, CC_ANNOTATION_POSITION));
    char *rest = text;
    const char *epoch = strsep(&rest, " ");
    const char *stage_name = strsep(&rest, " ");
    const char *created = strsep(&rest, " ");
    const char *uid = strsep(&rest, " ");
    int64_t created_s = 0;

    if (!uid || cc_strmap_has(annotations, ANNOTATION_COPIED_FROM) ||
        !cc_parse_int64(created, 1, INT64_MAX, &created_s))
        return (struct cc_position){0};
    for (enum cc_stage stage = CC_STAGE_HIBERNATED; stage <= CC_STAGE_DELETED; stage++) {
        if (cc_text_equal(stage_name, stage_names[stage]))
            return position_of(stage, cc_memory_id_parse(epoch).epoch, created_s, uid);
    }
    return (struct cc_position){0};
}

static enum cc_order order_of(int64_t left, int64_t right) {
    if (left == right)
        return CC_ORDER_SAME;
    return left < right ? CC_ORDER_OLDER : CC_ORDER_NEWER;
}

static bool are_numbered(const struct cc_position *left, const struct cc_position *right) {
    return left->epoch.pod > 0 && right->epoch.pod > 0;
}

static enum cc_order compare_within_pod(const struct cc_position *left, const struct cc_position *right) {
    enum cc_order by_epoch = order_of(cc_epoch_compare(left->epoch, right->epoch), 0);
    enum cc_order by_stage = order_of(left->stage, right->stage);

    /* A pod that is being deleted is not captured any more. It may still be hibernated. */
    if (left->stage != CC_STAGE_HIBERNATED && right->stage != CC_STAGE_HIBERNATED && by_stage != CC_ORDER_SAME)
        return by_stage;
    if (!are_numbered(left, right))
        return CC_ORDER_UNKNOWN;
    return by_epoch == CC_ORDER_SAME ? by_stage : by_epoch;
}

/* A set or a slot that is created again numbers its pods from 1 again, which only their creation times show. */
static enum cc_order compare_pods(const struct cc_position *left, const struct cc_position *right) {
    enum cc_order by_number = are_numbered(left, right) ? order_of(left->epoch.pod, right->epoch.pod) : CC_ORDER_SAME;
    enum cc_order by_creation = order_of(left->pod_created_unix_s, right->pod_created_unix_s);

    if (by_number == CC_ORDER_SAME)
        return by_creation == CC_ORDER_SAME ? CC_ORDER_UNKNOWN : by_creation;
    return by_creation == CC_ORDER_SAME || by_creation == by_number ? by_number : CC_ORDER_UNKNOWN;
}

enum cc_order cc_position_compare(const struct cc_position *left, const struct cc_position *right) {
    if (left->stage == CC_STAGE_NONE || right->stage == CC_STAGE_NONE)
        return CC_ORDER_UNKNOWN;
    return cc_text_equal(left->pod_uid, right->pod_uid) ? compare_within_pod(left, right) : compare_pods(left, right);
}

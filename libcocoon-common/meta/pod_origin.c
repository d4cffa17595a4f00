#include "meta/pod_origin.h"

#include <inttypes.h>

#include "base/text.h"

static int64_t generation_in(const struct cc_strmap *annotations, const char *key) {
    int64_t generation = 0;

    return cc_parse_int64(cc_strmap_text(annotations, key), 1, INT64_MAX, &generation) ? generation : 1;
}

void cc_pod_origin_apply(const struct cc_pod *pod, struct cc_strmap *manifest_annotations, struct cc_arena *arena) {
    const struct cc_owner_reference *set = cc_object_controller(&pod->base.meta);

    if (!set || cc_pod_number(pod) == 0)
        return;
    cc_strmap_set(manifest_annotations, arena, CC_ANNOTATION_SET_UID, set->uid);
    cc_strmap_set(manifest_annotations, arena, CC_ANNOTATION_CREATED_FOR,
                  cc_arena_printf(arena, "%" PRId64, generation_in(&pod->base.meta.annotations, CC_KEY_CREATED_FOR)));
}

/* A slot that returns to the spec numbers its pods from 1 again, so the generation comes first. */
enum cc_succession cc_succession_of(const struct cc_strmap *next, const struct cc_strmap *present) {
    struct cc_position own = cc_position_of_manifest(next), other = cc_position_of_manifest(present);
    const char *set_uid = cc_strmap_text(next, CC_ANNOTATION_SET_UID);
    int64_t lead = generation_in(next, CC_ANNOTATION_CREATED_FOR) - generation_in(present, CC_ANNOTATION_CREATED_FOR);

    if (!*set_uid || own.stage == CC_STAGE_NONE || cc_text_equal(own.pod_uid, other.pod_uid))
        return CC_SUCCESSION_NONE;
    if (!cc_text_equal(set_uid, cc_strmap_text(present, CC_ANNOTATION_SET_UID)))
        return CC_SUCCESSION_NEXT_POD;
    return lead > 0 || (lead == 0 && own.epoch.pod > other.epoch.pod) ? CC_SUCCESSION_NEXT_POD : CC_SUCCESSION_LATE_POD;
}

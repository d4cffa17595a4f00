#include "retention/tag_reports.h"

#include "base/json.h"
#include "base/text.h"
#include "meta/discarded.h"
#include "meta/kept.h"
#include "meta/pod_origin.h"
#include "meta/position.h"

#define ANNOTATIONS_BYTES_MAX ((size_t)128 * 1024)

const char *op_discarded_owner(const struct op_stored *stored, const char *tag) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_position position = cc_position_of_manifest(&stored->manifest->annotations);
    const char *owner = op_stored_annotation(stored, OP_ANNOTATION_DISCARDED_BY);

    return !*owner && cc_text_equal(tag, cc_discarded_tag(position.pod_uid, &arena))
               ? op_stored_annotation(stored, CC_ANNOTATION_SET_UID)
               : owner;
}

json_t *op_tag_report(const struct cc_cocoonset *set, const char *vm_name, const char *tag,
                      const struct op_stored *stored) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_object_meta *meta = &set->base.meta;
    const char *key = cc_arena_printf(&arena, CC_KEY_KEPT_TAG_PREFIX "%s", tag);

    if (cc_strmap_has(&meta->annotations, key) || !cc_text_equal(op_discarded_owner(stored, tag), meta->uid) ||
        cc_object_is_deleting(meta) || set->annotation_bytes > ANNOTATIONS_BYTES_MAX)
        return NULL;
    return json_pack("{s:{s:s, s:{s:s++}}}", "metadata", "uid", meta->uid, "annotations", key, meta->uid, "/", vm_name);
}

int op_tag_report_remove(const struct cc_kube *kube, const struct op_retention_record *record, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_kube_ref ref = {.resource = &cc_cocoonset_resource};
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:{s+:n}}}", "metadata", "annotations", CC_KEY_KEPT_TAG_PREFIX, record->tag);

    cc_object_key_split(record->set, &arena, &ref.namespace, &ref.name);
    int rc = cc_kube_patch(kube, &ref, CC_PATCH_MERGE, patch, NULL, err);

    return op_is_refusal(rc, err) ? 0 : rc;
}

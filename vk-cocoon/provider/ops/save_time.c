#include "provider/ops/save_time.h"

#include "base/text.h"
#include "oci/snapshot.h"
#include "provider/host/vms.h"

void vk_save_time_note_base(struct vk_entry *entry, const struct cc_strmap *annotations) {
    struct cc_wall saved;

    if (entry->vm && cc_text_equal(cc_strmap_text(annotations, CC_ANNOTATION_SAVED_FROM), entry->vm->id) &&
        cc_rfc3339_parse(cc_strmap_text(annotations, CC_ANNOTATION_SAVED), &saved) &&
        saved.ns > entry->capture.latest_save.ns)
        entry->capture.latest_save = saved;
}

void vk_save_time_note_leftover(struct vk_provider *provider, int64_t created_unix_s) {
    struct vk_entry *entry, *next;

    HASH_ITER (hh, provider->entries, entry, next)
        if (entry->vm && created_unix_s > entry->capture.latest_save.ns / CC_NS_PER_S)
            entry->capture.latest_save.ns = created_unix_s * CC_NS_PER_S;
}

void vk_save_time_annotate(struct vk_op *op, const char *snapshot, struct cc_strmap *annotations) {
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct cc_wall saved = op->saved, *latest = &op->entry->capture.latest_save;
    char text[CC_RFC3339_BYTES];

    if (cc_wall_is_set(saved) && saved.ns < latest->ns)
        saved.ns = latest->ns + CC_NS_PER_S;
    if (!cc_wall_is_set(saved) && vk_snapshot_inspect(op->provider, snapshot, &record, &(struct cc_err){0}) == 0 &&
        record)
        saved.ns = record->created_unix_s * CC_NS_PER_S;
    if (saved.ns > latest->ns)
        *latest = saved;
    if (cc_wall_is_set(saved))
        cc_strmap_set(annotations, &op->arena, CC_ANNOTATION_SAVED, cc_rfc3339_seconds(saved, text));
}

#include "meta/kept.h"

#include "base/text.h"
#include "meta/keys.h"

struct cc_kept cc_kept_of_snapshot(const struct cc_cocoonsnapshot *snapshot) {
    const struct cc_object_meta *meta = &snapshot->base.meta;
    const struct cc_cocoonsnapshot_status *status = &snapshot->status;
    struct cc_wall since = cc_wall_is_set(status->finished) ? status->finished : status->local.time;
    int64_t ttl_s = snapshot->ttl_seconds < INT32_MAX ? snapshot->ttl_seconds : INT32_MAX;

    return (struct cc_kept){.owner = cc_strmap_text(&meta->annotations, CC_KEY_SET_UID),
                            .reason =
                                snapshot->planned_count > 0 ? cc_strmap_text(&meta->labels, CC_KEY_SNAPSHOT_KIND) : "",
                            .expiry = {ttl_s >= 0 && cc_wall_is_set(since) ? since.ns + (ttl_s * CC_NS_PER_S) : 0},
                            .is_for_good = ttl_s < 0};
}

bool cc_kept_may_go(const struct cc_kept *kept, struct cc_kept_event event) {
    bool is_own = !cc_text_is_empty(kept->owner) && cc_text_equal(kept->owner, event.set_uid);
    bool is_undo = cc_text_equal(kept->reason, CC_KIND_DISCARDED) || cc_text_equal(kept->reason, CC_KIND_REPLACED);

    if (is_own && cc_text_equal(kept->reason, CC_KIND_CHECKPOINT) && event.set >= CC_SET_DELETED_SAVED)
        return true;
    if (kept->is_needed || kept->is_for_good)
        return false;
    if (cc_wall_is_set(kept->expiry) && kept->expiry.ns <= event.now.ns)
        return true;
    return is_own && is_undo &&
           (event.set == CC_SET_DELETED_UNSAVED ||
            (event.set == CC_SET_REBOOTED && kept->later_reboots >= CC_KEPT_REBOOTS_MAX));
}

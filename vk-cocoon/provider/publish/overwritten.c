#include "provider/publish/overwritten.h"

#include "base/text.h"
#include "provider/publish/endpoint.h"

static bool differs(const struct vk_entry *entry, const char *key) {
    return !cc_text_equal(vk_entry_annotation(entry, key), cc_pod_annotation(entry->observed, key));
}

/* For a key that the node never removes. */
static bool lacks(const struct vk_entry *entry, const char *key) {
    return *vk_entry_annotation(entry, key) && differs(entry, key);
}

bool vk_mark_overwritten(struct vk_entry *entry) {
    struct vk_published *published = &entry->published;

    if (!published->may_be_overwritten || !entry->pod || !entry->observed || !entry->intent.uid || entry->has_left ||
        vk_pod_is_over(entry->observed) || entry->inbox.action != VK_ACTION_NONE)
        return false;
    if (differs(entry, CC_KEY_LIFECYCLE_STATE) || differs(entry, CC_KEY_LIFECYCLE_GENERATION) ||
        lacks(entry, CC_KEY_SNAPSHOT) || lacks(entry, CC_KEY_IDENTITY) || lacks(entry, CC_KEY_GUEST_AGENT))
        published->serial = published->ready_serial = 0;
    if (lacks(entry, CC_KEY_STATE_LOSS))
        published->pending_reports |= VK_REPORT_LOSS;
    if (differs(entry, CC_KEY_ENVIRONMENT))
        published->pending_reports |= VK_REPORT_ENVIRONMENT;
    return vk_endpoint_mark_overwritten(entry) || published->serial == 0 || published->pending_reports != 0;
}

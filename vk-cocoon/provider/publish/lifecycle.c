#include "provider/publish/lifecycle.h"

#include "base/json.h"
#include "base/text.h"
#include "kube/patch.h"
#include "obs/log.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/patch.h"
#include "provider/publish/status.h"
#include "provider/publish/status_write.h"
#include "provider/state/guest_facts.h"
#include "provider/state/inbox.h"
#include "provider/state/transition.h"

bool vk_lifecycle_is_pending(const struct vk_entry *entry) {
    return entry->intent.uid && entry->published.serial != entry->intent.serial;
}

static bool lacks_ready_status(const struct vk_entry *entry) {
    return entry->state.phase == VK_PHASE_READY && entry->published.ready_serial != entry->intent.serial;
}

static int write_ready_status(struct vk_entry *entry, const void *unused, struct cc_err *err) {
    uint64_t serial = entry->intent.serial;

    (void)unused;
    if (!lacks_ready_status(entry))
        return 0;
    /* A finished pod gets no status. And nobody shall begin to use a guest that has been saved for its deletion. */
    if (!entry->pod || vk_pod_is_over(entry->observed) || vk_inbox_has_delete(entry))
        return cc_err_set(err, CC_CANCELED, "pod %s is ending", entry->key);
    int rc = vk_status_write(entry, entry, err);

    if (rc == 0)
        entry->published.ready_serial = serial;
    return rc;
}

/* pod: the response to a write; NULL = it was not read. */
static enum vk_write result_of(const json_t *pod) {
    const json_t *annotations = cc_json_path(pod, "metadata", "annotations", NULL);

    if (cc_json_path(pod, "metadata", "deletionTimestamp", NULL))
        return VK_WRITE_POD_TERMINATING;
    return cc_json_member(annotations, CC_KEY_DEFER_BOOT) && cc_json_member(annotations, CC_KEY_HIBERNATE)
               ? VK_WRITE_POD_DEFERS_BOOT
               : VK_WRITE_DONE;
}

static int patch_intent(struct vk_entry *entry, const char *message, struct cc_err *err) {
    struct cc_lifecycle lifecycle = {vk_phase_name(entry->state.phase), entry->intent.generation, message};
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(entry->intent.uid);
    json_t *pod cc_cleanup(cc_json_decref_p) = NULL;
    uint64_t serial = entry->intent.serial;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    enum cc_pod_reason reason =
        entry->published.progress_serial == serial ? CC_POD_REASON_PROGRESSING : entry->intent.reason;

    cc_lifecycle_patch(&lifecycle, patch);
    cc_patch_annotation(patch, CC_KEY_LIFECYCLE_REASON, cc_pod_reason_encode(reason, &lifecycle, &arena));
    vk_guest_facts_patch(entry, patch);
    /* Only a create needs the response: it makes no VM for a pod that is terminating or defers its boot. */
    int rc = vk_patch_pod(entry, NULL, patch, entry->state.phase == VK_PHASE_CREATING ? &pod : NULL, err);

    vk_endpoint_note_response(entry, pod);
    if (rc != 0 && !vk_is_pod_gone(err))
        return rc;
    entry->published.serial = serial;
    entry->published.result = rc != 0 ? VK_WRITE_POD_GONE : result_of(pod);
    return rc;
}

static int write_intent(struct vk_entry *entry, const void *unused, struct cc_err *err) {
    const struct vk_published *published = &entry->published;
    uint64_t serial = entry->intent.serial;

    (void)unused;
    /* A `ready` that was set while this write waited has a flush of its own. */
    if (!vk_lifecycle_is_pending(entry) || lacks_ready_status(entry))
        return 0;
    const char *message = published->progress_serial == serial ? published->progress : entry->intent.message;
    bool has_message = !cc_text_is_empty(message);
    int rc = patch_intent(entry, message, err);

    if (rc != CC_INVALID || err->uid_mismatch || entry->intent.serial != serial || !has_message)
        return rc;
    /* A message that the API server refuses must not hold the state back. */
    cc_log_warn("lifecycle message refused, publishing the state without it", CC_KV("pod", entry->key),
                CC_KV("error", err->msg));
    return patch_intent(entry, "", err);
}

enum vk_write vk_lifecycle_flush(struct vk_entry *entry) {
    if (lacks_ready_status(entry) &&
        vk_publish(entry, "status before ready", VK_WRITE_ATTEMPTS, write_ready_status, NULL) != 0)
        return VK_WRITE_FAILED;
    if (entry->state.phase != VK_PHASE_CREATING)
        vk_endpoint_end_deferral(entry);
    if (vk_lifecycle_is_pending(entry))
        cc_ignore(vk_publish(entry, "lifecycle state", VK_WRITE_ATTEMPTS, write_intent, NULL), "it stays pending");
    return vk_lifecycle_is_pending(entry) ? VK_WRITE_FAILED : entry->published.result;
}

enum vk_write vk_lifecycle_rewrite(struct vk_entry *entry) {
    entry->published.serial = 0;
    return vk_lifecycle_flush(entry);
}

void vk_lifecycle_set_progress(struct vk_entry *entry, const char *message) {
    vk_text_replace(&entry->published.progress, message);
    entry->published.progress_serial = entry->intent.serial;
    entry->published.serial = 0;
}

void vk_lifecycle_echo(struct vk_entry *entry) {
    bool has_status = !lacks_ready_status(entry);

    if (!entry->intent.uid ||
        cc_generation_of(&entry->pod->base.meta.annotations, CC_KEY_GENERATION) == entry->intent.generation)
        return;
    vk_entry_set_phase_for(entry, entry->state.phase, entry->intent.reason, entry->intent.message);
    if (has_status)
        entry->published.ready_serial = entry->intent.serial;
    vk_lifecycle_flush(entry);
}

void vk_lifecycle_inherit(struct vk_entry *entry) {
    vk_entry_inherit_phase(entry);
    entry->published.serial = entry->published.ready_serial = entry->intent.serial;
    entry->published.result = VK_WRITE_DONE;
    entry->published.may_be_overwritten = true;
    vk_status_remember(&entry->published.times, entry->pod);
}

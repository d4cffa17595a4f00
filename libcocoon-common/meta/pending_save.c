#include "meta/pending_save.h"

#include "base/text.h"
#include "meta/position.h"
#include "meta/state_loss.h"

const struct cc_loss_status *cc_abandoned_vm(const struct cc_cocoonset_status *status, const char *vm_name) {
    for (size_t i = 0; i < status->loss_count; i++) {
        const struct cc_loss_status *loss = &status->losses[i];
        if (cc_text_equal(loss->vm_name, vm_name) && !cc_text_is_empty(loss->vm_id) &&
            (cc_text_equal(loss->cause, CC_LOSS_POD_REPLACED) || cc_text_equal(loss->cause, CC_LOSS_OLDER_SNAPSHOT) ||
             cc_text_equal(loss->cause, CC_LOSS_CHECKPOINT)))
            return loss;
    }
    return NULL;
}

bool cc_save_may_be_pending(const struct cc_loss_status *abandoned, const struct cc_strmap *latest) {
    if (!abandoned || !latest)
        return abandoned != NULL;
    /* An older node names no VM, and would not hold back its write either. */
    return cc_strmap_has(latest, CC_ANNOTATION_POSITION) &&
           !cc_text_equal(cc_strmap_get(latest, CC_ANNOTATION_VM_ID), abandoned->vm_id);
}

bool cc_save_is_unexpected(const struct cc_cocoonset_status *status, const struct cc_object_meta *pod,
                           const char *vm_name, const char *vm_id, const struct cc_strmap *latest) {
    const struct cc_loss_status *abandoned = cc_abandoned_vm(status, vm_name);

    if (abandoned && cc_text_equal(abandoned->vm_id, vm_id) && cc_save_may_be_pending(abandoned, latest))
        return false;
    for (size_t i = 0; i < status->guest_count; i++)
        if (cc_text_equal(status->guests[i].pod_name, pod->name))
            return !cc_text_is_empty(status->guests[i].pod_uid) && !cc_text_equal(status->guests[i].pod_uid, pod->uid);
    return false;
}

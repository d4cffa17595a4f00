#include "provider/publish/loss.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/json.h"
#include "base/text.h"
#include "kube/patch.h"
#include "meta/state_loss.h"
#include "obs/log.h"
#include "provider/publish/events.h"
#include "provider/publish/patch.h"
#include "provider/state/transition.h"

static int write_loss(struct vk_entry *entry, const void *unused, struct cc_err *err) {
    (void)unused;
    if (!(entry->published.pending_reports & VK_REPORT_LOSS))
        return 0;
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(entry->pod->base.meta.uid);

    cc_patch_annotation(patch, CC_KEY_STATE_LOSS, vk_entry_annotation(entry, CC_KEY_STATE_LOSS));
    entry->published.pending_reports &= ~(unsigned)VK_REPORT_LOSS;
    int rc = vk_patch_pod(entry, NULL, patch, NULL, err);

    if (rc != 0 && !vk_is_pod_gone(err) && *vk_entry_annotation(entry, CC_KEY_STATE_LOSS))
        entry->published.pending_reports |= VK_REPORT_LOSS;
    return rc;
}

void vk_loss_flush(struct vk_entry *entry) {
    cc_ignore(vk_publish(entry, "loss of guest memory", 1, write_loss, NULL), "it stays pending");
}

void vk_loss_report(struct vk_entry *entry, const char *cause, const char *vm_id, const char *format, ...) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    char message[CC_STATE_LOSS_MESSAGE_BYTES];
    struct cc_state_loss known;
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(message, sizeof message, format, arguments);
    va_end(arguments);
    if (cc_state_loss_parse(vk_entry_annotation(entry, CC_KEY_STATE_LOSS), &arena, &known) &&
        cc_text_equal(known.message, message))
        return;
    cc_log_warn("guest memory lost", CC_KV("pod", entry->key), CC_KV("cause", cause), CC_KV("message", message));
    /* Event GuestMemoryLost (Warning, Pod): A guest lost its memory, or resumed from an older snapshot. The operator
     * copies this to `status.stateLosses` of the set. */
    vk_event_warn(entry->provider, entry->pod, "GuestMemoryLost", "%s", message);
    vk_entry_annotate(entry, CC_KEY_STATE_LOSS,
                      cc_state_loss_encode(&(struct cc_state_loss){cc_now_wall(), cause, message, vm_id}, &arena));
    entry->published.pending_reports |= VK_REPORT_LOSS;
    vk_loss_flush(entry);
}

void vk_loss_report_stop(struct vk_entry *entry, const struct vk_vm *vm) {
    vk_loss_report(entry, CC_LOSS_VM_STOPPED, vm->id,
                   "vm %s, started at %s, stopped without a snapshot on node %s; it is cold-booted from its disk",
                   vm->id, cc_text_or(vm->started, "an unknown time"), entry->provider->options.node_name);
}

void vk_loss_report_gone(struct vk_entry *entry, const char *vm_id) {
    vk_loss_report(entry, CC_LOSS_VM_GONE, vm_id, "vm %s vanished from node %s without a snapshot", vm_id,
                   entry->provider->options.node_name);
}

void vk_loss_report_older(struct vk_entry *entry, const char *vm_id) {
    vk_loss_report(
        entry, CC_LOSS_OLDER_SNAPSHOT, vm_id,
        "vm %s went down on node %s; the guest resumes from its last snapshot, without anything it did later", vm_id,
        entry->provider->options.node_name);
}

#include "provider/loss.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/json.h"
#include "base/text.h"
#include "kube/patch.h"
#include "obs/log.h"

/* Writes the latest loss of the job's pod. False: to be tried again. */
static bool write_latest(const struct vk_job *job) {
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(job->uid);
    struct cc_err err = {0};

    if (!vk_entry_is(job->entry, job->uid))
        return true;
    cc_patch_annotation(patch, CC_KEY_STATE_LOSS, vk_entry_annotation(job->entry, CC_KEY_STATE_LOSS));
    if (vk_annotations_patch(job->provider, job->entry, patch, NULL, &err) == 0)
        return true;
    cc_log_warn("loss of guest memory not written to the pod, trying again", CC_KV("pod", job->entry->key),
                CC_KV("error", err.msg));
    return false;
}

static void write_later(void *argument) {
    int64_t delay_ms = 0;

    do
        delay_ms = vk_retry_delay_ms(delay_ms);
    while (cc_sleep_ms(delay_ms, NULL) == 0 && !write_latest(argument));
}

void vk_loss_report(struct vk_provider *provider, struct vk_entry *entry, const char *cause, const char *format, ...) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    char message[CC_STATE_LOSS_MESSAGE_BYTES];
    struct cc_state_loss known;
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(message, sizeof message, format, arguments);
    va_end(arguments);
    if (!entry->pod || (cc_state_loss_parse(vk_entry_annotation(entry, CC_KEY_STATE_LOSS), &arena, &known) &&
                        cc_text_equal(known.message, message)))
        return;
    cc_log_warn("guest memory lost", CC_KV("pod", entry->key), CC_KV("cause", cause), CC_KV("message", message));
    vk_event_warn(provider, entry->pod, "GuestMemoryLost", "%s", message);
    vk_entry_annotate(entry, CC_KEY_STATE_LOSS,
                      cc_state_loss_encode(&(struct cc_state_loss){cc_now_wall(), cause, message}, &arena));
    struct vk_job *job = vk_job_new(provider, entry, "loss", false);

    if (write_latest(job))
        vk_job_free(job);
    else
        vk_task_start(provider, "loss report", false, write_later, job, vk_job_free);
}

void vk_loss_report_stop(struct vk_provider *provider, struct vk_entry *entry, const struct vk_vm *vm) {
    vk_loss_report(provider, entry, CC_LOSS_VM_STOPPED,
                   "vm %s, started at %s, stopped without a snapshot on node %s; it is cold-booted from its disk",
                   vm->id, cc_text_is_empty(vm->started) ? "an unknown time" : vm->started,
                   provider->options.node_name);
}

void vk_loss_report_gone(struct vk_provider *provider, struct vk_entry *entry, const char *vm_id) {
    vk_loss_report(provider, entry, CC_LOSS_VM_GONE, "vm %s vanished from node %s without a snapshot", vm_id,
                   provider->options.node_name);
}

void vk_loss_report_older(struct vk_provider *provider, struct vk_entry *entry, const char *vm_id) {
    vk_loss_report(
        provider, entry, CC_LOSS_OLDER_SNAPSHOT,
        "vm %s went down on node %s; the guest resumes from its last snapshot, without anything it did later", vm_id,
        provider->options.node_name);
}

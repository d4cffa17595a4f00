#include "provider/monitor/last_use.h"

#include "api/summary.h"
#include "base/json.h"
#include "kube/patch.h"
#include "provider/publish/patch.h"
#include "provider/state/tasks.h"

static bool is_pending(const struct vk_entry *entry) {
    return entry->pod && cc_wall_is_set(entry->activity.unreported_use);
}

static void note_open_sessions(struct vk_entry *entry) {
    if (entry->activity.sessions > 0 && entry->state.vm == VK_VM_UP)
        entry->activity.unreported_use = cc_now_wall();
}

/* A refused write is not repeated: the admission policy of an older chart does not know the annotation. */
CC_YIELDS static int write_use(struct vk_entry *entry, const void *unused CC_UNUSED, struct cc_err *err) {
    struct cc_wall use = entry->activity.unreported_use;
    char text[CC_RFC3339_BYTES];

    if (!is_pending(entry))
        return 0;
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(entry->pod->base.meta.uid);

    cc_patch_annotation(patch, CC_KEY_LAST_USE, cc_rfc3339_seconds(use, text));
    int rc = vk_patch_pod(entry, NULL, patch, NULL, err);

    if (!cc_code_is_transient(rc) && entry->activity.unreported_use.ns == use.ns)
        entry->activity.unreported_use = (struct cc_wall){0};
    return rc;
}

CC_YIELDS static void report(void *entry) {
    cc_ignore(vk_publish(entry, NULL, 1, write_use, NULL), "the next period tries again");
}

/* One for each pod, for as long as next_use_report is set. It ends after a period without use. */
CC_YIELDS static void report_periodically(void *argument) {
    struct vk_entry *entry = argument;
    struct vk_activity *activity = &entry->activity;

    while (cc_sleep_ms(cc_mono_diff_ms(activity->next_use_report, cc_now_mono()), NULL) == 0) {
        note_open_sessions(entry);
        if (!is_pending(entry))
            break;
        report(entry);
        activity->next_use_report = cc_mono_add_ms(cc_now_mono(), VK_LAST_USE_PERIOD_MS);
    }
    activity->next_use_report = (struct cc_mono){0};
}

void vk_last_use_note(struct vk_entry *entry) {
    struct vk_activity *activity = &entry->activity;

    if (entry->state.vm != VK_VM_UP)
        return;
    activity->unreported_use = cc_now_wall();
    if (activity->next_use_report.ns != 0)
        return;
    activity->next_use_report = cc_mono_add_ms(cc_now_mono(), VK_LAST_USE_DELAY_MS);
    if (!vk_task_start(entry->provider, "last use", report_periodically, vk_entry_pin(entry), vk_entry_unpin))
        activity->next_use_report = (struct cc_mono){0};
}

void vk_last_use_flush(struct vk_entry *entry) {
    note_open_sessions(entry);
    if (is_pending(entry))
        vk_task_start(entry->provider, "last use flush", report, vk_entry_pin(entry), vk_entry_unpin);
}

void vk_last_use_forget_deleted(struct vk_entry *entry) {
    if (!entry->pod)
        entry->activity.unreported_use = (struct cc_wall){0};
}

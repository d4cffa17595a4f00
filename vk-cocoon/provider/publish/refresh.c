#include "provider/publish/refresh.h"

#include "base/alloc.h"
#include "base/text.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/env_annotation.h"
#include "provider/publish/lifecycle.h"
#include "provider/publish/loss.h"
#include "provider/publish/overwritten.h"
#include "provider/publish/patch.h"
#include "provider/publish/status_write.h"
#include "provider/state/tasks.h"
#include "provider/state/transition.h"

#define STATUS_DEFERRAL_MS 1000

/* Bits of published.refresh. */
enum { RUNNING = 1, STATUS = 2, PENDING_ANNOTATIONS = 4 };

static bool is_deferred(const struct vk_entry *entry) {
    return entry->state.phase == VK_PHASE_CREATING &&
           cc_mono_is_before(cc_now_mono(), entry->published.status_deferred_until);
}

static int write_status_if_due(struct vk_entry *entry, const void *unused, struct cc_err *err) {
    return is_deferred(entry) ? 0 : vk_status_write(entry, unused, err);
}

static void refresh_once(struct vk_entry *entry) {
    struct vk_published *published = &entry->published;
    bool flushes = published->refresh & PENDING_ANNOTATIONS;

    published->refresh = RUNNING;
    if (flushes) {
        vk_loss_flush(entry);
        vk_env_annotation_flush(entry);
        vk_lifecycle_flush(entry);
    }
    if (!published->defers_endpoint)
        vk_endpoint_sync(entry);
    /* The drift pass repeats a failed write, so only the first failure is logged. */
    published->status_failed =
        vk_publish(entry, published->status_failed ? NULL : "status", 1, write_status_if_due, NULL) != 0;
    if (!is_deferred(entry))
        vk_endpoint_end_deferral(entry);
}

static void run(void *argument) {
    struct vk_entry *entry = argument;

    while (entry->published.refresh != RUNNING && cc_semaphore_acquire(&entry->provider->refreshes, 1, NULL) == 0) {
        refresh_once(entry);
        cc_semaphore_release(&entry->provider->refreshes, 1);
    }
    entry->published.refresh = 0;
}

static void request(struct vk_entry *entry, unsigned parts) {
    if (entry->published.refresh != 0 ||
        vk_task_start(entry->provider, "pod refresh", run, vk_entry_pin(entry), vk_entry_unpin))
        entry->published.refresh |= RUNNING | parts;
}

void vk_refresh(struct vk_entry *entry) {
    if (entry->pod)
        request(entry, STATUS);
}

static void refresh_after_pause(void *entry) {
    if (cc_sleep_ms(STATUS_DEFERRAL_MS, NULL) == 0)
        vk_refresh(entry);
}

void vk_refresh_defer_status(struct vk_entry *entry) {
    entry->published.status_deferred_until = cc_mono_add_ms(cc_now_mono(), STATUS_DEFERRAL_MS);
    vk_task_start(entry->provider, "delayed pod refresh", refresh_after_pause, vk_entry_pin(entry), vk_entry_unpin);
}

static enum vk_write publish_phase(struct vk_entry *entry) {
    enum vk_write result = vk_lifecycle_flush(entry);

    vk_refresh(entry);
    return result;
}

enum vk_write vk_phase_publish(struct vk_entry *entry, enum vk_phase phase, const char *message) {
    vk_entry_set_phase(entry, phase, message);
    return publish_phase(entry);
}

enum vk_write vk_phase_publish_for(struct vk_entry *entry, enum vk_phase phase, enum cc_pod_reason reason,
                                   const char *message) {
    vk_entry_set_phase_for(entry, phase, reason, message);
    return publish_phase(entry);
}

/* A push that has failed before reports nothing: one that always fails at its end would never time out. */
void vk_report_transfer(void *provider, const char *vm_name, const char *text) {
    for (struct vk_entry *entry = ((struct vk_provider *)provider)->entries; entry; entry = entry->hh.next) {
        bool is_pushing = entry->state.phase == VK_PHASE_HIBERNATING && entry->retry_delay_ms == 0;

        if (!(is_pushing || entry->state.phase == VK_PHASE_CREATING) ||
            !cc_text_equal(vk_entry_annotation(entry, CC_KEY_VM_NAME), vm_name) || !cc_pod_is_managed(entry->pod))
            continue;
        char *message cc_cleanup(cc_free_p) = cc_xasprintf(CC_MESSAGE_PROGRESS "%s", text);

        vk_lifecycle_set_progress(entry, message);
        request(entry, PENDING_ANNOTATIONS);
    }
}

void vk_flush_loop(void *argument) {
    struct vk_provider *provider = argument;

    while (cc_sleep_ms(VK_FLUSH_PASS_MS, NULL) == 0) {
        for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
            if (vk_lifecycle_is_pending(entry) || entry->published.pending_reports != 0)
                request(entry, PENDING_ANNOTATIONS);
        }
    }
}

void vk_repair_drift(struct vk_entry *entry) {
    if (vk_mark_overwritten(entry))
        request(entry, PENDING_ANNOTATIONS);
    vk_refresh(entry);
}

void vk_drift_loop(void *argument) {
    struct vk_provider *provider = argument;

    for (int64_t delay_ms = VK_DRIFT_FIRST_MS; cc_sleep_ms(delay_ms, NULL) == 0; delay_ms = VK_DRIFT_PASS_MS) {
        for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
            vk_status_note_watched(entry, NULL);
            vk_repair_drift(entry);
        }
    }
}

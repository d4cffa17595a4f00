/* A pod has at most four more fibers: its probe, its `readinessProbe`, one that prepares the images of a reboot, and a
 * refresh that writes its status, also during a long push.
 *
 * An action runs to its end, as does the hibernate of a terminating pod, whose successor needs that snapshot. These are
 * the exceptions:
 * - Any request or an exit of the VM interrupts a step towards ready, or the check of the pod's command.
 * - The push of a hibernate ends if the hibernate is cancelled, or the pod has left the API server.
 * - The push of a capture ends at any request, an exit of the VM, or its withdrawal. That of a checkpoint also yields
 *   to another pod's push.
 * - A periodic copy ends at any request, a capture or an edit for its pod, or if an operation needs its space.
 * - The transfers of a pre-copy end at its time limit, if the pod no longer moves, or if the daemon stops.
 * - The wait for an image or for the download of a wake ends if the pod is terminating or has left the API server. That
 *   for an image also ends if the daemon stops.
 *
 * A hibernate, capture or periodic copy can be interrupted only until its manifest is written. */
#include "provider/worker/worker.h"

#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"
#include "provider/guest/guest.h"
#include "provider/monitor/activity.h"
#include "provider/monitor/push_queue.h"
#include "provider/monitor/readiness_probe.h"
#include "provider/ops/capture.h"
#include "provider/ops/check_vm.h"
#include "provider/ops/command.h"
#include "provider/ops/create.h"
#include "provider/ops/delete.h"
#include "provider/ops/environment.h"
#include "provider/ops/hibernate.h"
#include "provider/ops/hibernate_recovery.h"
#include "provider/ops/periodic_copy.h"
#include "provider/ops/ready.h"
#include "provider/ops/reboot_images.h"
#include "provider/ops/recover.h"
#include "provider/ops/shutdown.h"
#include "provider/ops/wake.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/events.h"
#include "provider/publish/lifecycle.h"
#include "provider/publish/refresh.h"
#include "provider/state/backoff.h"
#include "provider/state/busy.h"
#include "provider/state/inbox.h"
#include "provider/state/transition.h"

#define ROUNDS_MAX 4 /* what became of the VM, its pending remove, then what the pod asks for */

static const struct {
    CC_YIELDS int (*run)(struct vk_op *op, struct cc_err *err);
    bool is_update; /* a step towards the pod's goal: another may follow, and a failure is published and retried */
} actions[VK_ACTION_COUNT] = {
    [VK_ACTION_ECHO] = {.run = vk_op_echo},
    [VK_ACTION_ADOPT] = {.run = vk_op_adopt},
    [VK_ACTION_CREATE] = {.run = vk_op_create},
    [VK_ACTION_DELETE] = {.run = vk_op_delete},
    [VK_ACTION_SAVE_FOR_SHUTDOWN] = {.run = vk_op_save_for_shutdown},
    [VK_ACTION_HIBERNATE] = {.run = vk_op_hibernate, .is_update = true},
    [VK_ACTION_RETRY_HIBERNATE] = {.run = vk_op_retry_hibernate, .is_update = true},
    [VK_ACTION_RESUME_HIBERNATE] = {.run = vk_op_resume_hibernate, .is_update = true},
    [VK_ACTION_FINISH_HIBERNATE] = {.run = vk_op_retry_remove, .is_update = true},
    [VK_ACTION_FIND_SNAPSHOT] = {.run = vk_op_find_snapshot, .is_update = true},
    [VK_ACTION_UNDO_HIBERNATE] = {.run = vk_op_undo_hibernate, .is_update = true},
    [VK_ACTION_REFUSE_HIBERNATE] = {.run = vk_op_refuse_hibernate},
    [VK_ACTION_WAKE] = {.run = vk_op_wake, .is_update = true},
    [VK_ACTION_RECOVER] = {.run = vk_op_recover, .is_update = true},
    [VK_ACTION_RESUME_SETUP] = {.run = vk_op_resume_setup},
    [VK_ACTION_SET_UP] = {.run = vk_op_set_up},
    [VK_ACTION_CHECK_VM] = {.run = vk_op_check_vm},
    [VK_ACTION_REPAIR] = {.run = vk_op_repair},
    [VK_ACTION_DELIVER_ENVIRONMENT] = {.run = vk_op_deliver_environment},
    [VK_ACTION_CHECK_COMMAND] = {.run = vk_op_check_command},
    [VK_ACTION_CAPTURE] = {.run = vk_op_capture},
    [VK_ACTION_COPY] = {.run = vk_op_periodic_copy},
};

bool vk_worker_is_operating(const struct vk_entry *entry) {
    return actions[entry->inbox.action].is_update;
}

enum vk_action vk_worker_next_action(const struct vk_entry *entry, enum vk_pod_event event) {
    struct vk_desired desired = {vk_entry_goal(entry), VK_CONTROL_NONE};

    /* Anything else could resume a guest that has been saved. */
    if (entry->provider->is_shutting_down && event != VK_ON_SHUTDOWN)
        return VK_ACTION_NONE;
    if (entry->pod)
        desired.control = vk_guest_type_of(entry->pod, entry->vm)->control;
    return entry->pod || event <= VK_ON_DELETE ? vk_next_action(&entry->state, desired, event) : VK_ACTION_NONE;
}

/* --- one event ---------------------------------------------------------------------------------------------------- */

static void clear_retry(struct vk_entry *entry) {
    vk_timer_clear(entry, VK_ON_RETRY);
    entry->retry_delay_ms = 0;
}

static void report_failure(const struct vk_op *op, const struct cc_err *err) {
    struct vk_entry *entry = op->entry;
    bool is_stop = err->code == CC_CANCELED;
    bool lacks_capacity = op->pod_reason == CC_POD_REASON_DISK_FULL || op->pod_reason == CC_POD_REASON_MEMORY_PRESSURE;
    bool is_refused =
        op->pod_reason == CC_POD_REASON_OTHER_PLATFORM || lacks_capacity || op->pod_reason == CC_POD_REASON_NOT_LOADED;

    if (!is_stop) {
        cc_log_warn("update failed", CC_KV("pod", entry->key), CC_KV("reason", op->reason), CC_KV("error", err->msg));
        vk_count_lifecycle(op->provider, "update", "failed", "");
        vk_event_warn(op->provider, entry->pod, op->reason, "%s: %s", op->origin, err->msg);
    }
    vk_entry_set_phase_for(entry, VK_PHASE_FAILED_OPERATION, is_refused ? op->pod_reason : CC_POD_REASON_ERROR,
                           err->msg);
    if (!op->is_final) {
        /* An attempt that is refused for capacity is cheap. Retries do not back off, so that the guest resumes soon
         * after the user has freed capacity. */
        int64_t longest_ms = lacks_capacity ? VK_RETRY_FIRST_MS : VK_RETRY_LONGEST_MS;

        entry->retry_delay_ms = vk_backoff_ms(entry->retry_delay_ms, VK_RETRY_FIRST_MS, longest_ms);
        vk_timer_set(entry, VK_ON_RETRY, entry->retry_delay_ms);
    }
    /* When the daemon stops, the next process resumes the operation, and `failed` would only mislead the operator. */
    if (!is_stop && !cc_fiber_is_canceled())
        vk_lifecycle_flush(entry);
    vk_refresh(entry);
}

/* The delete of an evicted pod is refused, not queued, while the worker operates. */
static void announce_delete_due(const struct vk_entry *entry) {
    const struct vk_provider *provider = entry->provider;

    if (provider->on_delete_due && entry->pod && !vk_push_slot_is_awaited(entry) &&
        (entry->is_evicted || vk_pod_is_evicted(vk_entry_newest(entry, entry->pod))))
        provider->on_delete_due(provider->delete_due_ctx, entry->key);
}

static int run_action(struct vk_entry *entry, enum vk_action action, enum vk_pod_event event, struct cc_err *err) {
    bool had_vm = entry->vm != NULL;
    struct vk_op op = {.provider = entry->provider, .entry = entry, .event = event};

    op.request = event <= VK_ON_DELETE ? entry->inbox.requests : NULL;
    op.pod = cc_pod_ref(op.request ? op.request->pod : entry->pod);
    op.type = vk_guest_type_of(op.pod, entry->vm);
    op.vm_id = cc_arena_strdup(&op.arena, entry->vm ? entry->vm->id : "");
    op.origin = event == VK_ON_CREATE ? "create" : "update";
    cc_vm_spec_parse(&op.pod->base.meta.annotations, &op.spec);
    entry->inbox.action = action;
    if (action != VK_ACTION_SET_UP && action != VK_ACTION_ECHO)
        vk_endpoint_end_deferral(entry);
    int rc = actions[action].run(&op, err);

    vk_space_release(&op.space);
    /* The push queue points to the entry, so a place in it must not outlast the hibernate that waits there. */
    if ((rc != 0 && !op.is_held) || !entry->vm || !vk_entry_wants_hibernate(entry) || !vk_push_slot_is_awaited(entry))
        vk_push_slot_release(entry);
    if (rc != 0 && actions[action].is_update)
        report_failure(&op, err);
    if (!had_vm)
        vk_hibernate_warn_if_unresumable(&op);
    entry->inbox.action = VK_ACTION_NONE;
    if (actions[action].is_update)
        announce_delete_due(entry);
    vk_activity_notice(entry);
    vk_environment_notice(entry);
    vk_command_notice(entry);
    vk_readiness_probe_notice(entry);
    vk_reboot_images_notice(entry);
    if (action != VK_ACTION_CAPTURE)
        vk_capture_notice(entry, event);
    cc_pod_unref(op.pod);
    cc_page_table_free(op.base);
    cc_arena_done(&op.arena);
    return rc;
}

/* The failure of an update is published and retried here, so its caller gets 0. */
static int handle(struct vk_entry *entry, enum vk_pod_event event, struct cc_err *err) {
    enum vk_action action = vk_worker_next_action(entry, event);
    bool is_counted = action != VK_ACTION_RESUME_HIBERNATE;

    if (action == VK_ACTION_NONE && entry->provider->is_shutting_down)
        return vk_busy(err,
                       cc_err_set(err, CC_UNAVAILABLE, "shutdown operation still in flight for pod %s", entry->key));
    if (action == VK_ACTION_ECHO && event == VK_ON_RETRY)
        clear_retry(entry);
    if (!actions[action].is_update)
        return action == VK_ACTION_NONE ? 0 : run_action(entry, action, event, err);
    for (int round = 0; round < ROUNDS_MAX && actions[action].is_update; round++) {
        /* Waiting for a slot is neither a success nor a failure: the delay of earlier failures stays. */
        if (run_action(entry, action, event, err) != 0 || vk_push_slot_is_awaited(entry))
            return 0;
        event = event == VK_ON_RESTART ? VK_ON_UPDATE : event;
        action = vk_worker_next_action(entry, event);
    }
    clear_retry(entry);
    if (is_counted)
        vk_count_lifecycle(entry->provider, "update", "ok", "");
    vk_refresh(entry);
    return 0;
}

/* --- the inbox ---------------------------------------------------------------------------------------------------- */

static bool has_all_of(const struct cc_strmap *all, const struct cc_strmap *some) {
    for (size_t i = 0; i < some->count; i++) {
        const char *key = some->items[i].key, *value = cc_strmap_get(all, key);

        if (!vk_is_own_annotation(key) && !cc_text_equal(key, CC_KEY_RESTORE) &&
            (!value || !cc_text_equal(value, some->items[i].value)))
            return false;
    }
    return true;
}

/* Every write of this daemon comes back as an update, which must not cut a retry's delay short. */
static int update(struct vk_entry *entry, const struct cc_pod *pod, struct cc_err *err) {
    if (!vk_entry_is(entry, pod->base.meta.uid))
        return entry->pod ? cc_err_set(err, CC_CONFLICT, "pod %s is tracked with another UID", entry->key)
                          : cc_err_set(err, CC_NOT_FOUND, "pod %s is not tracked", entry->key);
    const struct cc_strmap *before = &entry->pod->base.meta.annotations, *now = &pod->base.meta.annotations;
    bool is_echo = has_all_of(before, now) && has_all_of(now, before) &&
                   (vk_inbox_expects(entry, VK_ON_RETRY) || vk_push_slot_is_awaited(entry));

    vk_entry_track(entry, pod);
    if (!is_echo)
        clear_retry(entry);
    return handle(entry, is_echo ? VK_ON_ECHO : VK_ON_UPDATE, err);
}

static void clear_log_context(void) {
    size_t count;

    for (const struct cc_fiber_context *pairs = cc_fiber_context(&count); count > 0; count--)
        cc_fiber_context_set(pairs[count - 1].key, NULL);
}

static void serve(struct vk_entry *entry, struct vk_request *request) {
    struct cc_err *err = &request->err;

    for (size_t i = 0; i < request->log_context_count; i++)
        cc_fiber_context_set(request->log_context[i].key, request->log_context[i].value);
    request->progress = VK_REQUEST_RUNNING;
    err->code = request->event == VK_ON_UPDATE ? update(entry, request->pod, err) : handle(entry, request->event, err);
    entry->inbox.requests = request->next;
    cc_event_set(&request->done);
    cc_fiber_clear_interrupt();
}

/* Posts the timers that are due, and returns the time of the next one. */
static struct cc_mono fire_timers(struct vk_inbox *inbox) {
    struct cc_mono now = cc_now_mono(), next = CC_MONO_NEVER;

    for (enum vk_pod_event event = 0; event < VK_ON_COUNT; event++) {
        if (inbox->due[event].ns != 0 && !cc_mono_is_before(now, inbox->due[event])) {
            inbox->events |= 1U << event;
            inbox->due[event].ns = 0;
        } else if (inbox->due[event].ns != 0 && cc_mono_is_before(inbox->due[event], next)) {
            next = inbox->due[event];
        }
    }
    return next;
}

/* False when the inbox has nothing but timers. */
static bool handle_next(struct vk_entry *entry) {
    struct vk_inbox *inbox = &entry->inbox;
    const struct cc_pod *deferred = inbox->requests ? NULL : cc_take(inbox->update);
    struct cc_err err = {0};

    clear_log_context();
    if (inbox->requests) {
        serve(entry, inbox->requests);
    } else if (deferred) {
        cc_ignore(update(entry, deferred, &err), "the pod has gone, or shows the failure");
        cc_pod_unref(deferred);
    } else if (inbox->events != 0) {
        enum vk_pod_event event = (enum vk_pod_event)__builtin_ctz(inbox->events);

        vk_timer_clear(entry, event);
        cc_ignore(handle(entry, event, &err), "the pod shows the failure");
    } else {
        return false;
    }
    return true;
}

static void await_news(struct vk_inbox *inbox, struct cc_mono due) {
    CC_DEADLINE_MS((due.ns - cc_now_mono().ns + CC_NS_PER_MS - 1) / CC_NS_PER_MS);

    cc_event_clear(&inbox->news);
    cc_ignore(cc_event_wait(&inbox->news, NULL), "a timeout means that a timer is due");
}

void vk_worker_run(void *argument) {
    struct vk_entry *entry = argument;

    while (!cc_fiber_is_canceled()) {
        struct cc_mono due = fire_timers(&entry->inbox);

        if (handle_next(entry))
            continue;
        cc_event_set(&entry->inbox.idle);
        if (due.ns == CC_MONO_NEVER.ns)
            break;
        await_news(&entry->inbox, due);
    }
    entry->inbox.worker = NULL;
}

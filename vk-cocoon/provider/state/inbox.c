#include "provider/state/inbox.h"

#include <utlist.h>

#include "base/alloc.h"
#include "provider/state/tasks.h"

#define CANCELLED_WAIT_MS 60000 /* repeated until the operation has rolled back */

static bool wake_worker(struct vk_entry *entry) {
    struct vk_inbox *inbox = &entry->inbox;

    if (!inbox->worker)
        inbox->worker = vk_task_start(entry->provider, "pod worker", entry->provider->run_worker, vk_entry_pin(entry),
                                      vk_entry_unpin);
    cc_event_set(&inbox->news);
    cc_event_clear(&inbox->idle);
    return inbox->worker != NULL;
}

void vk_inbox_interrupt(struct vk_entry *entry, enum vk_interrupt cause) {
    if (entry->inbox.interrupt == cause)
        cc_fiber_interrupt(entry->inbox.worker);
}

static void await_cancelled(struct vk_entry *entry, struct vk_request *request) {
    request->progress = VK_REQUEST_CANCELLED;
    cc_fiber_interrupt(entry->inbox.worker);
    while (!request->done.set) {
        CC_SHIELD_MS(CANCELLED_WAIT_MS);
        cc_ignore(cc_event_wait(&request->done, NULL), "the worker borrows the request until it is done");
    }
}

int vk_inbox_call(struct vk_entry *entry, struct vk_request *request, struct cc_err *err) {
    if (!wake_worker(entry))
        return cc_err_set(err, CC_CANCELED, "the worker of pod %s could not be started", entry->key);
    request->log_context = cc_fiber_context(&request->log_context_count);
    cc_pod_unref(cc_take(entry->inbox.update));
    LL_APPEND(entry->inbox.requests, request);
    vk_inbox_interrupt(entry, VK_INTERRUPT_SETUP);
    int rc = cc_event_wait(&request->done, err);

    if (request->progress == VK_REQUEST_QUEUED) {
        LL_DELETE(entry->inbox.requests, request);
        return rc;
    }
    if (!request->done.set)
        await_cancelled(entry, request);
    if (err && request->err.code != 0)
        *err = request->err;
    return request->err.code;
}

void vk_inbox_defer_update(struct vk_entry *entry, const struct cc_pod *pod) {
    cc_pod_unref(entry->inbox.update);
    entry->inbox.update = cc_pod_ref(pod);
    wake_worker(entry);
}

void vk_inbox_post(struct vk_entry *entry, enum vk_pod_event event) {
    entry->inbox.events |= 1U << event;
    if (event == VK_ON_VM_EXIT)
        vk_inbox_interrupt(entry, VK_INTERRUPT_SETUP);
    wake_worker(entry);
}

int vk_inbox_await_idle(struct vk_entry *entry, struct cc_err *err) {
    return entry->inbox.worker ? cc_event_wait(&entry->inbox.idle, err) : 0;
}

bool vk_inbox_expects(const struct vk_entry *entry, enum vk_pod_event event) {
    return (entry->inbox.events & 1U << event) || entry->inbox.due[event].ns != 0;
}

bool vk_inbox_has_delete(const struct vk_entry *entry) {
    for (const struct vk_request *request = entry->inbox.requests; request; request = request->next) {
        if (request->event == VK_ON_DELETE)
            return true;
    }
    return false;
}

void vk_timer_set(struct vk_entry *entry, enum vk_pod_event event, int64_t delay_ms) {
    entry->inbox.due[event] = cc_mono_add_ms(cc_now_mono(), delay_ms);
}

void vk_timer_clear(struct vk_entry *entry, enum vk_pod_event event) {
    entry->inbox.due[event] = (struct cc_mono){0};
    entry->inbox.events &= ~(1U << event);
}

void vk_interrupts_allow(struct vk_entry *entry, enum vk_interrupt cause) {
    struct vk_inbox *inbox = &entry->inbox;

    inbox->interrupt = cause;
    if (inbox->requests || (inbox->events & 1U << VK_ON_VM_EXIT))
        vk_inbox_interrupt(entry, VK_INTERRUPT_SETUP);
    if (vk_entry_is_hibernate_cancelled(entry))
        vk_inbox_interrupt(entry, VK_INTERRUPT_PUSH);
}

void vk_interrupts_end(struct vk_entry *entry) {
    const struct vk_request *request = entry->inbox.requests;

    entry->inbox.interrupt = VK_INTERRUPT_NEVER;
    if (!request || request->progress != VK_REQUEST_CANCELLED)
        cc_fiber_clear_interrupt();
}

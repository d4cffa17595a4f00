/* How everything else talks to a pod's worker. The worker is a fiber that runs while the inbox has a request, an event
 * or a timer; posting starts it. */
#ifndef VK_PROVIDER_STATE_INBOX_H
#define VK_PROVIDER_STATE_INBOX_H

#include "provider/state/entry.h"

/* Lives on the caller's stack; pod and vm are borrowed. */
struct vk_request {
    enum vk_pod_event event; /* ADOPT, CREATE, DELETE or UPDATE */
    const struct cc_pod *pod;
    const struct vk_vm *vm; /* ADOPT: the pod's VM; NULL = it has none */
    int vnc_port;           /* ADOPT: of that VM; 0 = none */

    struct vk_request *next;
    const struct cc_fiber_context *log_context;
    size_t log_context_count;
    enum { VK_REQUEST_QUEUED, VK_REQUEST_RUNNING, VK_REQUEST_CANCELLED } progress;
    struct cc_event done;
    struct cc_err err; /* code 0 = success */
};

/* Waits until the worker has handled the request, and returns its result. When the caller is cancelled or its deadline
 * passes, a queued request is dropped, and a running one is cancelled and awaited. */
CC_YIELDS CC_MUST_USE int vk_inbox_call(struct vk_entry *entry, struct vk_request *request, struct cc_err *err);
/* An update that nobody waits for. It takes its own reference; a later update or request replaces it. */
void vk_inbox_defer_update(struct vk_entry *entry, const struct cc_pod *pod);
/* Posting an event that is pending has no further effect. */
void vk_inbox_post(struct vk_entry *entry, enum vk_pod_event event);
/* Cuts the worker's wait short if it has allowed this cause. */
void vk_inbox_interrupt(struct vk_entry *entry, enum vk_interrupt cause);
/* Waits until only timers are left. CANCELED or TIMEOUT. */
CC_YIELDS CC_MUST_USE int vk_inbox_await_idle(struct vk_entry *entry, struct cc_err *err);
/* The event is posted or has a timer. */
bool vk_inbox_expects(const struct vk_entry *entry, enum vk_pod_event event);
bool vk_inbox_has_delete(const struct vk_entry *entry);

/* The rest is for the worker. */
void vk_timer_set(struct vk_entry *entry, enum vk_pod_event event, int64_t delay_ms);
/* Also drops the event if it is posted. */
void vk_timer_clear(struct vk_entry *entry, enum vk_pod_event event);
/* From now on that cause makes the worker's awaits return CANCELED; so does one that has come already. NEVER stops
 * further interrupts without clearing one that has happened. */
void vk_interrupts_allow(struct vk_entry *entry, enum vk_interrupt cause);
/* Awaits work again, unless the request or the daemon was cancelled. */
void vk_interrupts_end(struct vk_entry *entry);

#endif

#include "provider/monitor/vm_events.h"

#include "base/text.h"
#include "obs/log.h"
#include "provider/state/backoff.h"
#include "provider/state/inbox.h"
#include "provider/state/tasks.h"

#define STREAM_PAUSE_MS 2000
#define STREAM_FIRST_DELAY_MS 1000
#define LIST_FIRST_DELAY_MS 2000
#define LONGEST_DELAY_MS 60000

struct stream {
    struct vk_provider *provider;
    bool is_open;
};

static void on_event(void *ctx, const struct vk_event *event) {
    struct stream *stream = ctx;

    /* ADDED is what a new stream says of every VM; a DELETED may be a listing that failed: the inspect decides. */
    if (event->type == VK_EVENT_ADDED || (event->type == VK_EVENT_MODIFIED && vk_vm_is_running(event->vm)))
        return;
    struct vk_entry *entry = vk_entry_of_vm(stream->provider, event->vm->id, event->vm->name);

    if (entry)
        vk_inbox_post(entry, VK_ON_VM_EXIT);
}

static bool is_listed_running(const struct vk_vm_list *list, const char *id) {
    for (size_t i = 0; i < list->count; i++) {
        if (cc_text_equal(list->items[i]->id, id))
            return vk_vm_is_running(list->items[i]);
    }
    return false;
}

/* What happened while no stream was open is never announced, so the VMs are listed once. */
static void catch_up(void *argument) {
    struct vk_provider *provider = argument;
    const struct vk_runtime *runtime = &provider->options.runtime;
    struct vk_vm_list list = {0};
    struct cc_err err = {0};
    int64_t delay_ms = 0;

    while (runtime->ops->list(runtime->ctx, &list, &err) != 0) {
        if (!cc_fiber_is_canceled())
            cc_log_warn("vms could not be listed, trying again", CC_KV("error", err.msg));
        delay_ms = vk_backoff_ms(delay_ms, LIST_FIRST_DELAY_MS, LONGEST_DELAY_MS);
        if (cc_sleep_ms(delay_ms, NULL) != 0)
            return;
    }
    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        if (entry->vm && !is_listed_running(&list, entry->vm->id))
            vk_inbox_post(entry, VK_ON_VM_EXIT);
    }
    vk_vm_list_done(&list);
}

static void on_started(void *ctx) {
    struct stream *stream = ctx;

    stream->is_open = true;
    if (!vk_task_is_running(stream->provider, catch_up))
        vk_task_start(stream->provider, "vm catch-up", catch_up, stream->provider, NULL);
}

void vk_vm_events_loop(void *argument) {
    struct vk_provider *provider = argument;
    const struct vk_runtime *runtime = &provider->options.runtime;
    int64_t delay_ms = 0;

    do {
        struct stream stream = {.provider = provider};
        struct cc_err err = {0};
        int rc = runtime->ops->watch(runtime->ctx, on_event, on_started, &stream, &err);

        if (rc == CC_CANCELED || cc_fiber_is_canceled())
            return;
        delay_ms = stream.is_open || rc == 0 ? 0 : vk_backoff_ms(delay_ms, STREAM_FIRST_DELAY_MS, LONGEST_DELAY_MS);
        if (delay_ms > 0)
            cc_log_warn("vm event stream could not be started", CC_KV("error", err.msg));
    } while (cc_sleep_ms(delay_ms > 0 ? delay_ms : STREAM_PAUSE_MS, NULL) == 0);
}

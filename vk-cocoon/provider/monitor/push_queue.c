#include "provider/monitor/push_queue.h"

#include <inttypes.h>
#include <utlist.h>

#include "base/alloc.h"
#include "provider/publish/lifecycle.h"
#include "provider/state/inbox.h"
#include "provider/state/tasks.h"
#include "base/text.h"

bool vk_push_slot_is_awaited(const struct vk_entry *entry) {
    return entry->slot == VK_SLOT_QUEUED || entry->slot == VK_SLOT_GRANTED;
}

void vk_push_slot_release(struct vk_entry *entry) {
    if (entry->slot == VK_SLOT_QUEUED)
        LL_DELETE2(entry->provider->push_queue, entry, next_queued);
    else if (entry->slot != VK_SLOT_NONE)
        vk_snapshots_slot_release(entry->provider->options.snapshots, entry->namespace);
    entry->slot = VK_SLOT_NONE;
}

/* A checkpoint uses no slot, but the same disk, processors and link. It begins again later. */
static void interrupt_checkpoints(struct vk_provider *provider) {
    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        if (entry->capture.tag && entry->capture.line == VK_LINE_CHECKPOINT)
            vk_inbox_interrupt(entry, VK_INTERRUPT_SETUP);
    }
}

/* The push slots already limit concurrent pushes. So a pod that has or awaits a slot releases its worker of the pod
 * controller, which the forks of other pods need. */
static void release_pod_worker(const struct vk_entry *entry) {
    const struct vk_provider *provider = entry->provider;

    if (provider->on_long_wait)
        provider->on_long_wait(provider->long_wait_ctx, entry->key);
}

int vk_push_slot_wait(struct vk_entry *entry, struct cc_err *err) {
    int rc = 0;

    release_pod_worker(entry);
    interrupt_checkpoints(entry->provider);
    if (entry->slot == VK_SLOT_NONE || entry->slot == VK_SLOT_QUEUED) {
        vk_push_slot_release(entry);
        rc = vk_snapshots_slot_acquire(entry->provider->options.snapshots, entry->namespace, err);
    }
    entry->slot = rc == 0 ? VK_SLOT_HELD : VK_SLOT_NONE;
    return rc;
}

/* Waits for slots on behalf of the queued pods of one namespace. */
struct vk_granter {
    struct vk_granter *next;
    struct vk_provider *provider;
    char *namespace;
};

/* The link to its first pod in the queue, or the queue's end. */
static struct vk_entry **first_queued(const struct vk_granter *granter) {
    struct vk_entry **link = &granter->provider->push_queue;

    while (*link && !cc_text_equal((*link)->namespace, granter->namespace))
        link = &(*link)->next_queued;
    return link;
}

/* A stopping daemon waits for a hibernate that runs, and leaves one that is queued to the next process. */
static void grant_slots(void *argument) {
    const struct vk_granter *granter = argument;
    struct vk_provider *provider = granter->provider;

    while (*first_queued(granter) &&
           vk_snapshots_slot_acquire(provider->options.snapshots, granter->namespace, NULL) == 0) {
        struct vk_entry **link = first_queued(granter), *first = *link;

        if (!first || provider->is_quiet) {
            vk_snapshots_slot_release(provider->options.snapshots, granter->namespace);
            return;
        }
        *link = first->next_queued;
        first->slot = VK_SLOT_GRANTED;
        vk_inbox_post(first, VK_ON_RETRY);
    }
}

static void granter_free(void *argument) {
    struct vk_granter *granter = argument;

    LL_DELETE(granter->provider->granters, granter);
    free(granter->namespace);
    free(granter);
}

static void ensure_granter(struct vk_provider *provider, const char *namespace) {
    for (const struct vk_granter *granter = provider->granters; granter; granter = granter->next) {
        if (cc_text_equal(granter->namespace, namespace))
            return;
    }
    struct vk_granter *granter = CC_NEW(struct vk_granter);

    *granter = (struct vk_granter){provider->granters, provider, cc_xstrdup(namespace)};
    provider->granters = granter;
    vk_task_start(provider, "push queue", grant_slots, granter, granter_free);
}

bool vk_push_slot_take_or_queue(struct vk_entry *entry) {
    struct vk_provider *provider = entry->provider;

    interrupt_checkpoints(provider);
    /* No caller waits for the hibernate of an evicted pod, so only the slots keep a drain from saving all at once. */
    if ((!vk_registry(provider) && !entry->is_evicted) || entry->slot == VK_SLOT_QUEUED)
        return entry->slot != VK_SLOT_QUEUED;
    if (entry->slot != VK_SLOT_NONE ||
        (!provider->push_queue && vk_snapshots_slot_try(provider->options.snapshots, entry->namespace))) {
        entry->slot = VK_SLOT_HELD;
        release_pod_worker(entry);
        return true;
    }
    entry->slot = VK_SLOT_QUEUED;
    LL_APPEND2(provider->push_queue, entry, next_queued);
    ensure_granter(provider, entry->namespace);
    return false;
}

static void report_progress(struct vk_entry *entry, struct vk_push_progress before, struct vk_push_progress now) {
    /* After a failure bytes are no progress: a push that always fails at its end would never time out. */
    bool has_moved = now.pushes != before.pushes || (now.bytes != before.bytes && entry->retry_delay_ms == 0);

    /* An eviction has no deadline, and these writes would grow with the square of the number of pods. */
    if (!has_moved || entry->slot == VK_SLOT_NONE || !entry->pod || !cc_pod_is_hibernating(entry->pod) ||
        entry->state.phase != VK_PHASE_HIBERNATING)
        return;
    /* The operator takes a changed message for progress. The counters are those of the whole host, so none is shown. */
    char *message cc_cleanup(cc_free_p) = cc_xasprintf(
        CC_MESSAGE_PROGRESS "%s, as of %s", entry->slot == VK_SLOT_QUEUED ? "waiting for a push slot" : "pushing",
        cc_rfc3339_seconds(cc_now_wall(), (char[CC_RFC3339_BYTES]){0}));

    vk_lifecycle_set_progress(entry, message);
}

void vk_push_progress_loop(void *argument) {
    struct vk_provider *provider = argument;
    struct vk_push_progress before = vk_snapshots_progress(provider->options.snapshots);

    while (cc_sleep_ms(VK_PROGRESS_PASS_MS, NULL) == 0) {
        struct vk_push_progress now = vk_snapshots_progress(provider->options.snapshots);

        for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
            report_progress(entry, before, now);
        before = now;
    }
}

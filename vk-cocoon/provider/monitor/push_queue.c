#include "provider/push_queue.h"

#include <inttypes.h>

#include "base/alloc.h"
#include "base/text.h"

void vk_push_slot_release(struct vk_provider *provider, struct vk_entry *entry) {
    if (entry->holds_push_slot)
        vk_snapshots_slot_release(provider->options.snapshots);
    entry->holds_push_slot = false;
}

int vk_push_slot_wait(struct vk_provider *provider, struct vk_entry *entry, struct cc_err *err) {
    int rc = entry->holds_push_slot ? 0 : vk_snapshots_slot_acquire(provider->options.snapshots, err);

    entry->holds_push_slot = rc == 0;
    return rc;
}

/* A place in the queue belongs to the pod's name: it is kept when a hibernate is cancelled and requested again. */
struct place {
    struct vk_job *job;
    bool has_slot;
};

static void place_free(void *argument) {
    struct place *place = argument;

    if (place->has_slot)
        vk_snapshots_slot_release(place->job->provider->options.snapshots);
    vk_job_free(place->job);
    free(place);
}

static void take_turn(void *argument) {
    struct place *place = argument;
    struct vk_provider *provider = place->job->provider;
    struct vk_entry *entry = place->job->entry;

    entry->is_queued = false;
    if (!vk_entry_wants_sleep(entry) || !entry->vm)
        return;
    /* Whoever has the lock may be waiting for this slot. */
    if (entry->deleting || entry->resumed || !cc_mutex_try_lock(&entry->work)) {
        vk_retry_soon(provider, entry);
        return;
    }
    place->has_slot = false;
    entry->holds_push_slot = true;
    vk_update_dispatch(provider, entry, true);
    vk_push_slot_release(provider, entry);
    cc_mutex_unlock(&entry->work);
}

/* Two tasks, because a graceful stop waits for a hibernate that runs and not for one that is queued. */
static void wait_for_turn(void *argument) {
    struct vk_job *job = argument;
    struct vk_provider *provider = job->provider;

    if (vk_snapshots_slot_acquire(provider->options.snapshots, NULL) != 0)
        return;
    struct place *place = CC_NEW(struct place);

    *place = (struct place){vk_job_new(provider, job->entry, "update", false), true};
    if (provider->quiet)
        place_free(place);
    else
        vk_task_start(provider, "queued hibernate", true, take_turn, place, place_free);
}

bool vk_push_slot_take_or_queue(struct vk_provider *provider, struct vk_entry *entry) {
    struct vk_snapshots *snapshots = provider->options.snapshots;

    if (!vk_snapshots_registry(snapshots) || entry->holds_push_slot)
        return true;
    if (entry->is_queued)
        return false;
    entry->holds_push_slot = vk_snapshots_slot_try(snapshots);
    entry->is_queued = !entry->holds_push_slot;
    if (entry->is_queued)
        vk_task_start(provider, "push queue", false, wait_for_turn, vk_job_new(provider, entry, "update", false),
                      vk_job_free);
    return entry->holds_push_slot;
}

int vk_push_check_registry(struct vk_provider *provider, const char *vm_name, const char *tag, struct cc_err *err) {
    const struct cc_registry *registry = vk_snapshots_registry(provider->options.snapshots);
    bool is_present;

    if (cc_registry_has_tag(registry, vm_name, tag, &is_present, err) != 0)
        return cc_err_wrap(err, "reach the registry before vm %s is stopped", vm_name);
    return 0;
}

/* The lifecycle loop writes what is staged here. */
static void stage_progress(struct vk_provider *provider, struct vk_push_progress before, struct vk_push_progress now) {
    struct vk_entry *entry, *next;

    HASH_ITER (hh, provider->entries, entry, next) {
        /* After a failure bytes are no progress: a push that always fails at its end would never time out. */
        bool has_moved = now.pushes != before.pushes || (now.bytes != before.bytes && entry->retry.delay_ms == 0);

        if (!has_moved || !(entry->is_queued || entry->holds_push_slot) || !vk_entry_wants_sleep(entry) ||
            !cc_text_equal(vk_entry_state(entry), CC_STATE_HIBERNATING))
            continue;
        char *uid cc_cleanup(cc_free_p) = cc_xstrdup(entry->pod->base.meta.uid);
        char *message cc_cleanup(cc_free_p) =
            cc_xasprintf(CC_MESSAGE_PROGRESS "%s; the node has pushed %" PRIu64 " snapshots and read %" PRIu64 " bytes",
                         entry->is_queued ? "waiting for a push slot" : "pushing", now.pushes, now.bytes);

        cc_ignore(vk_lifecycle_stage(entry, uid, 0, CC_STATE_HIBERNATING, message), "a newer state stays");
    }
}

void vk_push_progress_loop(void *argument) {
    struct vk_provider *provider = argument;
    struct vk_push_progress before = vk_snapshots_progress(provider->options.snapshots);

    while (cc_sleep_ms(VK_PROGRESS_PASS_MS, NULL) == 0) {
        struct vk_push_progress now = vk_snapshots_progress(provider->options.snapshots);

        stage_progress(provider, before, now);
        before = now;
    }
}

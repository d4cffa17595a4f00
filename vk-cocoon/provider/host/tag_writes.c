/* A node records each write or delete of `:hibernate`, `:latest` and `:previous` in
 * `<COCOON_ROOT_DIR>/vk-cocoon.writes` before it sends it. One that has timed out may take effect for another 60
 * seconds (`VK_LATE_WRITE_SECONDS`), counted again from a restart. During that time:
 * - A hibernate pushes at once, and keeps the stopped VM. Afterwards it reads the tag, pushes again if that has
 *   changed, and commits.
 * - The deletion of the pod waits, so that the request cannot replace this pod's save or a later pod's.
 * - A resume does not wait.
 *
 * A forced deletion does not wait, so the next writer of `:latest` does, whether that is a node or the operator. It
 * waits while the set's last loss for that guest is `PodReplaced`, `OlderSnapshot` or `ResumedFromCheckpoint`, and
 * `:latest` is not of that VM (`cocoonstack.snapshot.vm-id`). The wait ends after 120 seconds, twice the setting: the
 * earlier node starts no write once a later pod is terminating or has hibernated, nor while it cannot find that out. If
 * the set lists another guest and would not wait, the earlier node writes `:previous` instead.
 *
 * The set can change after that check. So a node also reads `:latest` again 105 seconds after writing it, or after a
 * restart in that time. If an earlier pod's write has arrived meanwhile, the node gives it a kept tag and writes its
 * own manifest again.
 *
 * Every patch of a pod names a `resourceVersion`. After five conflicts in a row the operation fails and is retried. */
#include "provider/host/tag_writes.h"

#include "base/json.h"
#include "base/text.h"
#include "obs/log.h"
#include "oci/late_write.h"
#include "provider/state/busy.h"
#include "provider/state/tasks.h"

#define EXPIRY_PASS_MS 5000
#define STORE_MS 30000
#define GUARDS ":latest" /* the one key of the journal that is no VM name */

/* Fields of a record. They hold only within one process. */
#define OPEN "open"           /* present while a request is under way */
#define REPAIRING "repairing" /* likewise, for the request of a repair */
#define DUE "due"             /* monotonic nanoseconds */

static json_t *record_of(struct vk_provider *provider, const char *vm_name) {
    if (!json_object_get(provider->tag_writes, vm_name))
        cc_json_set_new(provider->tag_writes, vm_name, json_object());
    return json_object_get(provider->tag_writes, vm_name);
}

static void postpone(struct vk_provider *provider, const char *vm_name) {
    cc_json_set_int(record_of(provider, vm_name), DUE,
                    cc_mono_add_ms(cc_loop_now_mono(provider->loop), provider->options.late_write_ms).ns);
}

static bool drop_expired(struct vk_provider *provider) {
    size_t before = json_object_size(provider->tag_writes);
    const char *vm_name;
    json_t *record;
    void *next;

    json_object_foreach_safe (provider->tag_writes, next, vm_name, record) {
        if (cc_text_equal(vm_name, GUARDS)
                ? json_object_size(record) == 0
                : !json_object_get(record, OPEN) && vk_tag_writes_pending_ms(provider, vm_name) == 0)
            json_object_del(provider->tag_writes, vm_name);
    }
    return json_object_size(provider->tag_writes) < before;
}

CC_YIELDS static void await_change(struct vk_provider *provider) {
    if (json_object_size(provider->tag_writes) == 0) {
        cc_ignore(cc_event_wait(&provider->tag_writes_changed, NULL), "the caller sees a cancellation");
        return;
    }
    CC_DEADLINE_MS(EXPIRY_PASS_MS);

    cc_ignore(cc_event_wait(&provider->tag_writes_changed, NULL), "a timeout means that records may have expired");
}

/* One write serves all who have waited for the one before it. A full disk must not keep a guest from being pushed. */
CC_YIELDS static void store_changes(struct vk_provider *provider) {
    const struct vk_journal *journal = &provider->options.tag_journal;
    struct cc_err err = {0};

    if (cc_mutex_lock(&provider->tag_journal_lock, NULL) != 0)
        return;
    CC_SHIELD_MS(STORE_MS);
    bool has_changed = drop_expired(provider) || provider->tag_writes_changed.set;

    cc_event_clear(&provider->tag_writes_changed);
    if (has_changed && journal->store && journal->store(journal->ctx, provider->tag_writes, &err) != 0)
        cc_log_warn("journal of tag writes not written", CC_KV("error", err.msg));
    cc_mutex_unlock(&provider->tag_journal_lock);
}

CC_YIELDS static void store_loop(void *provider) {
    while (!cc_fiber_is_canceled()) {
        store_changes(provider);
        await_change(provider);
    }
}

static void note_change(struct vk_provider *provider) {
    cc_event_set(&provider->tag_writes_changed);
    if (!vk_task_is_running(provider, store_loop))
        vk_task_start(provider, "tag journal", store_loop, provider, NULL);
}

void vk_tag_writes_load(struct vk_provider *provider) {
    const struct vk_journal *journal = &provider->options.tag_journal;
    json_t *stored cc_cleanup(cc_json_decref_p) = journal->load ? journal->load(journal->ctx) : NULL;
    const char *vm_name;
    json_t *record;

    provider->tag_writes = json_object();
    json_object_foreach (stored, vm_name, record) {
        if (!cc_text_equal(vm_name, GUARDS))
            postpone(provider, vm_name);
        else if (json_is_object(record))
            cc_json_set_new(provider->tag_writes, GUARDS, json_incref(record));
    }
    if (json_object_size(stored) > 0)
        note_change(provider);
}

int vk_tag_write_begin(struct vk_provider *provider, const char *vm_name, const struct cc_push_fence *fence,
                       struct cc_err *err) {
    cc_json_set_new(record_of(provider, vm_name), OPEN, json_true());
    note_change(provider);
    store_changes(provider);
    int rc = fence ? fence->check(fence->ctx, err) : 0;

    if (rc != 0)
        vk_tag_write_end(provider, vm_name, false);
    return rc;
}

void vk_tag_write_end(struct vk_provider *provider, const char *vm_name, bool may_arrive_late) {
    if (json_object_del(json_object_get(provider->tag_writes, vm_name), OPEN) != 0)
        return;
    if (may_arrive_late)
        postpone(provider, vm_name);
    note_change(provider);
}

void vk_tag_write_end_push(struct vk_provider *provider, const char *vm_name, int rc, const struct cc_err *err) {
    vk_tag_write_end(provider, vm_name, rc == CC_CANCELED || (rc != 0 && cc_write_may_arrive_late(err)));
}

void vk_tag_repair_begin(struct vk_provider *provider, const char *vm_name) {
    cc_json_set_new(record_of(provider, vm_name), REPAIRING, json_true());
    note_change(provider);
    store_changes(provider);
}

void vk_tag_repair_end(struct vk_provider *provider, const char *vm_name, bool may_arrive_late) {
    if (json_object_del(json_object_get(provider->tag_writes, vm_name), REPAIRING) == 0 && may_arrive_late)
        postpone(provider, vm_name);
    note_change(provider);
}

json_t *vk_tag_writes_guards(const struct vk_provider *provider) {
    return json_object_get(provider->tag_writes, GUARDS);
}

void vk_tag_writes_set_guard(struct vk_provider *provider, const char *digest, json_t *take_record) {
    if (take_record)
        cc_json_set_new(record_of(provider, GUARDS), digest, take_record);
    else
        json_object_del(vk_tag_writes_guards(provider), digest);
    note_change(provider);
    store_changes(provider);
}

int64_t vk_tag_writes_pending_ms(const struct vk_provider *provider, const char *vm_name) {
    struct cc_mono due = {cc_json_int(json_object_get(provider->tag_writes, cc_text_or(vm_name, "")), DUE, 0)};
    int64_t left_ms = cc_mono_diff_ms(due, cc_now_mono());

    if (cc_json_path(provider->tag_writes, cc_text_or(vm_name, ""), REPAIRING, NULL))
        return CC_REGISTRY_CALL_MS + provider->options.late_write_ms;
    return left_ms > 0 ? left_ms : 0;
}

int vk_tag_writes_check(const struct vk_provider *provider, const char *vm_name, struct cc_err *err) {
    if (vk_tag_writes_pending_ms(provider, vm_name) == 0)
        return 0;
    return vk_busy(err, cc_err_set(err, CC_UNAVAILABLE,
                                   "delete vm %s: a registry request that timed out may still arrive; it is retried",
                                   vm_name));
}

/* Hibernate: contract/07 13.2, decisions 42, 47, 70 and 82.
 *
 * The order is what keeps the guest: get a push slot, reach the API server and the registry, stop the VM at its
 * snapshot, push and read the tag back, clear the id, remove the VM, release its leases, report. The guest runs until
 * the stop, and is restored in place after any failure between the stop and the remove. */
#include "provider/hibernate_steps.h"

#include "base/alloc.h"
#include "base/quantity.h"
#include "base/text.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "provider/push_queue.h"
#include "provider/save.h"
#include "runtime/resources.h"

void vk_hibernation_init(struct vk_hibernation *work, struct vk_provider *provider, struct vk_entry *entry,
                         const char **ret_reason) {
    *work = (struct vk_hibernation){.provider = provider, .entry = entry, .ret_reason = ret_reason};
    work->pod = cc_pod_ref(entry->pod);
    cc_vm_spec_parse(&work->pod->base.meta.annotations, &work->spec);
    work->vm_id = cc_xstrdup(entry->vm ? entry->vm->id : "");
}

void vk_hibernation_done(struct vk_hibernation *work) {
    cc_pod_unref(work->pod);
    free(work->vm_id);
}

static bool has_registry(const struct vk_hibernation *work) {
    return vk_snapshots_registry(work->provider->options.snapshots) != NULL;
}

static void count(const struct vk_hibernation *work, const char *phase, bool is_ok) {
    vk_count3(work->provider->metrics.hibernate, work->pod->base.meta.namespace, phase, is_ok ? "ok" : "failed");
}

int vk_hibernation_failed(struct vk_hibernation *work, const char *reason, int rc) {
    *work->ret_reason = reason;
    return rc;
}

/* --- steps
 * ------------------------------------------------------------------------------------------------------------------ */

/* Decision 70: the biggest entry that is spooled is the guest's memory. */
static int check_space(struct vk_hibernation *work, struct cc_err *err) {
    struct cc_arena arena = {0};
    struct cc_quantity memory = {0};
    int64_t bytes = 0;
    int rc;

    if (!has_registry(work))
        return 0;
    if (cc_quantity_parse(vk_memory_flag_of(work->pod, &arena), &memory, NULL) == 0)
        bytes = cc_quantity_units(&memory);
    cc_arena_done(&arena);
    rc = vk_snapshots_check_space(work->provider->options.snapshots, bytes, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "no space left to push vm %s", work->spec.vm_name);
}

static int save(struct vk_hibernation *work, struct cc_err *err) {
    struct vk_provider_metrics *metrics = &work->provider->metrics;
    struct cc_mono start = cc_now_mono();
    int rc = vk_save_take(work->provider, work->entry, work->pod, work->vm_id, err);

    vk_count1(metrics->snapshot_save, rc == 0 ? "ok" : "failed");
    count(work, "snapshot", rc == 0);
    if (rc != 0)
        return cc_err_wrap(err, "snapshot vm %s", work->spec.vm_name);
    vk_observe_since(metrics->save_seconds, start, work->pod->base.meta.namespace);
    return 0;
}

int vk_hibernation_push(struct vk_hibernation *work, struct cc_err *err) {
    struct vk_provider_metrics *metrics = &work->provider->metrics;
    struct cc_mono start = cc_now_mono();
    int rc;

    if (!has_registry(work))
        return 0;
    rc = vk_tag_push(work->provider, work->entry, work->pod, err);
    vk_count1(metrics->snapshot_push, rc == 0 ? "ok" : "failed");
    count(work, "push", rc == 0);
    if (rc != 0)
        return cc_err_wrap(err, "push snapshot of vm %s", work->spec.vm_name);
    vk_observe_since(metrics->push_seconds, start, work->pod->base.meta.namespace);
    return 0;
}

/* The VM goes on: its NIC comes back, even for a cancelled request. */
static void roll_back_nic(struct vk_hibernation *work) {
    if (!work->nic_dropped)
        return;
    work->nic_dropped = false;
    vk_nic_restore(work->provider, work->entry, work->pod->base.meta.uid, work->vm_id);
}

/* The guest runs again. A restore needs the NICs that the snapshot has, so it comes before the NIC is given back. */
static int roll_back(struct vk_hibernation *work, struct cc_err *err) {
    int rc = 0;

    if (work->entry->unjudged)
        rc = vk_save_roll_back(work->provider, work->entry, work->spec.vm_name, work->vm_id, err);
    if (rc == 0)
        roll_back_nic(work);
    return rc;
}

/* For a caller that has an error of its own to report. Its retry restores a guest that is still stopped. */
static void try_roll_back(struct vk_hibernation *work) {
    struct cc_err err = {0};

    if (roll_back(work, &err) != 0)
        cc_log_error("vm not resumed after a failed hibernate, its snapshot is kept", CC_KV("vm", work->spec.vm_name),
                     CC_KV("error", err.msg));
}

void vk_hibernation_report(struct vk_hibernation *work, bool was_cleared) {
    struct vk_provider *provider = work->provider;
    struct vk_entry *entry = work->entry;
    const struct vk_vm *vm = entry->vm ? vk_vm_ref(entry->vm) : NULL;

    if (!was_cleared && !vk_endpoint_clear(provider, entry))
        cc_log_warn("vm id still annotated after hibernate, the drift pass repeats its removal",
                    CC_KV("pod", entry->key));
    if (vm)
        vk_leases_release(provider, vm);
    if (vk_entry_is(entry, work->pod->base.meta.uid)) {
        vk_entry_forget_vm(provider, entry);
        /* An earlier try of this generation said `failed`: only a new try may follow that (contract/07 10.3), and this
         * is the end of one. */
        cc_ignore(vk_lifecycle_stage(entry, work->pod->base.meta.uid,
                                     cc_generation_of(&work->pod->base.meta.annotations, CC_KEY_GENERATION),
                                     CC_STATE_HIBERNATING, ""),
                  "what is newer stays");
        vk_lifecycle_publish(provider, entry, work->pod, CC_STATE_HIBERNATED, "");
        vk_event_normal(provider, work->pod, "Hibernated", "%s",
                        has_registry(work) ? "snapshot pushed to registry"
                                           : "snapshot saved locally (no registry pusher configured)");
    }
    vk_vm_unref(vm);
}

/* The guest runs on: the tag must not describe it any more, and its id is published again. */
static void compensate(struct vk_hibernation *work) {
    struct cc_err err = {0};
    CC_SHIELD_MS(VK_NIC_ROLLBACK_MS + VK_SETTLE_WRITES_MS + VK_CONFIRM_MS + CC_REGISTRY_CALL_MS);

    if (vk_tag_drop(work->provider, work->entry, work->pod, &err) != 0)
        cc_log_error("hibernate tag of a running vm not deleted", CC_KV("vm", work->spec.vm_name),
                     CC_KV("error", err.msg));
    roll_back_nic(work);
    if (vk_entry_has_vm(work->entry, work->pod->base.meta.uid, work->vm_id))
        vk_endpoint_publish(work->provider, work->entry);
}

/* Decision 47: what is true after a `vm rm` that failed decides. 0 = the VM is gone after all. */
static int judge_failed_remove(struct vk_hibernation *work, struct cc_err *err) {
    const struct vk_runtime *runtime = &work->provider->options.runtime;
    const struct vk_vm *now = NULL;
    int rc;
    CC_SHIELD_MS(VK_NIC_ROLLBACK_MS);

    rc = runtime->ops->inspect(runtime->ctx, work->vm_id, &now, NULL);
    if (rc == CC_NOT_FOUND)
        return 0;
    count(work, "remove", false);
    cc_ignore(cc_err_wrap(err, "remove vm %s", work->vm_id), "the code is kept");
    if (rc == 0 && vk_vm_is_running(now)) {
        vk_vm_unref(now);
        work->entry->remove_owed = work->entry->unjudged = false;
        compensate(work);
        return err->code;
    }
    vk_vm_unref(now);
    /* Half removed, or nobody knows: the snapshot is the guest now. Only the remove is owed. */
    if (vk_entry_has_vm(work->entry, work->pod->base.meta.uid, work->vm_id))
        work->entry->remove_owed = true;
    return err->code;
}

/* Steps 6 to 9. */
static int remove_and_report(struct vk_hibernation *work, bool was_cleared, struct cc_err *err) {
    int rc = vk_remove_seen(work->provider, work->vm_id, err);

    if (rc != 0 && rc != CC_NOT_FOUND) {
        /* What was owed stays owed until it is known better: its exit event must not start the VM meanwhile. */
        rc = judge_failed_remove(work, err);
        if (rc != 0)
            return vk_hibernation_failed(work, "HibernateRemoveFailed", rc);
    }
    count(work, "remove", true);
    vk_hibernation_report(work, was_cleared);
    return 0;
}

/* --- a hibernate that was cancelled meanwhile --------------------------------------------------------------------- */

static bool is_seen_cancelled(const struct vk_hibernation *work) {
    const struct vk_entry *entry = work->entry;

    return vk_entry_is(entry, work->pod->base.meta.uid) && entry->observed &&
           !cc_object_is_deleting(&entry->observed->base.meta) &&
           !cc_flag_is_set(&entry->observed->base.meta.annotations, CC_KEY_HIBERNATE);
}

/* The pod is read live before its VM goes (decision 41): what this daemon has heard may be as old as the push. */
static bool is_withdrawn(struct vk_hibernation *work) {
    struct cc_err why = {0};

    cc_ignore(vk_pod_confirm(work->provider, work->entry, work->pod, &why),
              "without a response the last known request stands");
    return is_seen_cancelled(work);
}

/* What has vanished while it was pushed lives in its snapshot only. */
static int check_running(struct vk_hibernation *work, struct cc_err *err) {
    const struct vk_runtime *runtime = &work->provider->options.runtime;
    const struct vk_vm *now = NULL;
    int rc = runtime->ops->inspect(runtime->ctx, work->vm_id, &now, NULL);
    bool is_running = rc == 0 && vk_vm_is_running(now);

    vk_vm_unref(now);
    return is_running ? 0 : cc_err_set(err, CC_UNAVAILABLE, "vm %s is not known to run", work->vm_id);
}

/* The guest keeps running. Hibernating and resuming it instead would leave a tag that the operator has not recorded,
 * and one day restores. A tag whose deletion failed may be gone all the same, so the hibernate cannot go ahead either:
 * the error is retried. */
static int cancel(struct vk_hibernation *work, struct cc_err *err) {
    int rc = roll_back(work, err);

    if (rc == 0)
        rc = check_running(work, err);
    if (rc == 0)
        rc = vk_tag_drop(work->provider, work->entry, work->pod, err);
    if (rc != 0)
        return cc_err_wrap(err, "delete snapshot after cancelled hibernation");
    cc_log_info("hibernate cancelled, the vm keeps running", CC_KV("vm", work->spec.vm_name));
    if (vk_entry_is(work->entry, work->pod->base.meta.uid))
        vk_entry_annotate(work->entry, CC_KEY_HIBERNATE, NULL);
    return 0;
}

/* --- the whole ---------------------------------------------------------------------------------------------------- */

/* A push that is bound to fail is no reason to stop the guest. */
static int check_push_can_start(struct vk_hibernation *work, struct cc_err *err) {
    int rc = check_space(work, err);

    if (rc != 0 || !has_registry(work))
        return rc;
    rc = vk_push_check_registry(work->provider, work->spec.vm_name, CC_TAG_HIBERNATE, err);
    return rc != 0 ? rc : vk_pod_confirm_persistently(work->provider, work->entry, work->pod, err);
}

static int drop_nic_and_save(struct vk_hibernation *work, struct cc_err *err) {
    int rc;

    if (vk_needs_nic_drop(&work->spec)) {
        rc = vk_nic_drop(work->provider, work->pod, work->vm_id, err);
        if (rc != 0)
            return vk_hibernation_failed(work, "HibernateNetResizeFailed", rc);
        work->nic_dropped = true;
    }
    rc = save(work, err);
    if (rc == 0)
        return 0;
    try_roll_back(work);
    return vk_hibernation_failed(work, "HibernateSnapshotFailed", rc);
}

static int push_and_remove(struct vk_hibernation *work, struct cc_err *err) {
    struct vk_provider *provider = work->provider;
    int rc = vk_hibernation_push(work, err);

    if (rc != 0) {
        try_roll_back(work);
        /* The tag may be there all the same, and whoever cancelled the hibernate has looked for it already. */
        struct cc_err why = {0};
        if (is_withdrawn(work) && cancel(work, &why) == 0)
            return 0;
        return vk_hibernation_failed(work, "HibernatePushFailed", rc);
    }
    /* Nobody may have taken the VM away meanwhile: only this one is removed. */
    if (!vk_entry_has_vm(work->entry, work->pod->base.meta.uid, work->vm_id))
        return vk_hibernation_failed(
            work, "HibernateRemoveFailed",
            cc_err_set(err, CC_CONFLICT, "vm %s is no longer the one of pod %s", work->vm_id, work->entry->key));
    if (is_withdrawn(work)) {
        rc = cancel(work, err);
        return rc == 0 ? 0 : vk_hibernation_failed(work, "HibernateRemoveFailed", rc);
    }
    bool was_cleared = vk_endpoint_clear(provider, work->entry);

    if (!was_cleared && cc_fiber_is_canceled()) {
        if (roll_back(work, err) == 0)
            compensate(work);
        return vk_hibernation_failed(
            work, "HibernateRemoveFailed",
            cc_err_set(err, CC_CANCELED, "hibernate of vm %s was cancelled", work->spec.vm_name));
    }
    return remove_and_report(work, was_cleared, err);
}

/* is_saved: an earlier attempt left the VM stopped, and the local snapshot is what is left of the guest. */
static int run(struct vk_hibernation *work, bool is_saved, struct cc_err *err) {
    int rc;

    work->nic_dropped = is_saved && vk_needs_nic_drop(&work->spec);
    vk_lifecycle_publish(work->provider, work->entry, work->pod, CC_STATE_HIBERNATING, "");
    if (!vk_push_slot_take_or_queue(work->provider, work->entry)) {
        try_roll_back(work);
        return 0;
    }
    rc = check_push_can_start(work, err);
    if (rc != 0) {
        try_roll_back(work);
        return vk_hibernation_failed(work, "HibernatePushFailed", rc);
    }
    if (!is_saved && is_seen_cancelled(work)) {
        rc = cancel(work, err);
        return rc == 0 ? 0 : vk_hibernation_failed(work, "HibernateRemoveFailed", rc);
    }
    rc = is_saved ? 0 : drop_nic_and_save(work, err);
    return rc != 0 ? rc : push_and_remove(work, err);
}

int vk_hibernate(struct vk_provider *provider, struct vk_entry *entry, bool is_saved, const char **ret_reason,
                 struct cc_err *err) {
    struct vk_hibernation work;
    int rc;

    vk_hibernation_init(&work, provider, entry, ret_reason);
    rc = run(&work, is_saved, err);
    vk_push_slot_release(provider, entry);
    vk_hibernation_done(&work);
    return rc;
}

/* The owed remove. It was owed because nobody knew what the first one had done, so it is asked again first: a guest
 * that still runs has gone on since its snapshot, which must not be all that is left of it. *ret_is_awake: it was
 * spared. */
static int finish(struct vk_hibernation *work, bool *ret_is_awake, struct cc_err *err) {
    const struct vk_runtime *runtime = &work->provider->options.runtime;
    const struct vk_vm *now = NULL;
    int rc = runtime->ops->inspect(runtime->ctx, work->vm_id, &now, err);

    *ret_is_awake = rc == 0 && vk_vm_is_running(now);
    vk_vm_unref(now);
    if (rc != 0 && rc != CC_NOT_FOUND) {
        cc_ignore(cc_err_wrap(err, "remove vm %s", work->vm_id), "the code is kept");
        return vk_hibernation_failed(work, "HibernateRemoveFailed", rc);
    }
    if (!*ret_is_awake)
        return remove_and_report(work, work->entry->published_id == NULL, err);
    work->entry->remove_owed = work->entry->unjudged = false;
    compensate(work);
    return 0;
}

int vk_hibernate_finish(struct vk_provider *provider, struct vk_entry *entry, const char **ret_reason,
                        struct cc_err *err) {
    struct vk_hibernation work;
    bool is_awake = false;
    int rc;

    vk_hibernation_init(&work, provider, entry, ret_reason);
    work.nic_dropped = vk_needs_nic_drop(&work.spec);
    rc = finish(&work, &is_awake, err);
    /* Whatever the pod asks for now begins anew. */
    if (is_awake && vk_entry_has_vm(entry, work.pod->base.meta.uid, work.vm_id))
        entry->hibernate_failed = cc_text_equal(vk_entry_state(entry), CC_STATE_FAILED);
    vk_hibernation_done(&work);
    return rc;
}

/* Work that a restart left unfinished: contract/07 14.3, decision 48. */
#include "provider/provider_internal.h"

#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"

#define HOLD_POLL_MS 200

/* --- the choice: pure
 * ---------------------------------------------------------------------------------------------------- */

enum vk_resume vk_resume_choose(const struct cc_pod *pod, const struct vk_vm *vm) {
    const struct cc_strmap *annotations = &pod->base.meta.annotations;
    const char *state = cc_strmap_text(annotations, CC_KEY_LIFECYCLE_STATE);
    enum vk_setup setup = vk_setup_of_found(pod, vm);
    struct cc_vm_spec spec;

    cc_vm_spec_parse(annotations, &spec);
    if (cc_object_is_deleting(&pod->base.meta) || !spec.managed || vk_is_macos_guest(&spec) || cc_pod_is_failed(pod) ||
        cc_text_equal(pod->phase, "Succeeded"))
        return VK_RESUME_NONE;
    if (cc_flag_is_set(annotations, CC_KEY_HIBERNATE))
        return VK_RESUME_HIBERNATE;
    /* Also under `ready`, which is then that of an earlier VM. */
    if (setup == VK_SETUP_PENDING || setup == VK_SETUP_FAILED)
        return VK_RESUME_POST_CLONE;
    /* Every other state is unfinished: `hibernating` or `failed` after a hibernate that was cancelled meanwhile, or
     * none at all when the agent stopped before it wrote `creating`. */
    if (cc_text_equal(state, CC_STATE_READY))
        return VK_RESUME_NONE;
    return setup == VK_SETUP_UNKNOWN && vk_needs_nic_drop(&spec) ? VK_RESUME_CLASSIFY : VK_RESUME_READY_WAIT;
}

const char *vk_resume_name(enum vk_resume resume) {
    switch (resume) {
    case VK_RESUME_NONE:
        return "";
    case VK_RESUME_HIBERNATE:
        return "hibernate";
    case VK_RESUME_POST_CLONE:
        return "post_clone";
    case VK_RESUME_READY_WAIT:
        return "ready_wait";
    case VK_RESUME_CLASSIFY:
        return "classify_drop_nic";
    }
    return "";
}

/* --- doing it
 * -------------------------------------------------------------------------------------------------------------- */

struct resumption {
    struct vk_job *job;
    enum vk_resume resume;
    bool had_id;
};

static void resumption_free(void *argument) {
    struct resumption *resumption = argument;

    resumption->job->entry->resumed = NULL;
    vk_job_free(resumption->job);
    free(resumption);
}

static void resume_hibernate(struct resumption *resumption) {
    struct vk_job *job = resumption->job;
    struct vk_provider *provider = job->provider;
    struct vk_entry *entry = job->entry;
    const char *reason = "ResumeStartFailed";
    enum vk_hibernate_from from;
    struct cc_err err = {0};
    int rc = vk_hibernate_prepare(provider, entry, resumption->had_id, true, &from, &err);

    if (rc != 0 && rc != CC_CANCELED && vk_job_is_current(job)) {
        const struct cc_pod *pod = cc_pod_ref(entry->pod);

        vk_event_warn(provider, pod, reason, "reconcile: %s", err.msg);
        vk_lifecycle_publish(provider, entry, pod, CC_STATE_FAILED, err.msg);
        /* Once the wish to sleep is taken back the VM is as good as before, as after any hibernate that failed: unless
         * it is one whose remove had begun. */
        entry->unjudged = vk_job_is_current(job);
        vk_retry_owe(provider, entry);
        cc_pod_unref(pod);
    }
    if (rc != 0 || !vk_entry_is(entry, job->uid))
        return;
    if (!entry->vm) {
        vk_update_dispatch(provider, entry, false); /* it vanished: decision 48 */
        return;
    }
    if (from != VK_HIBERNATE_FROM_REMOVE) {
        entry->endpoint_hidden = false;
        vk_endpoint_sync(provider, entry);
    }
    rc = vk_hibernate_from(provider, entry, from, &reason, &err);
    if (rc != 0)
        vk_update_failed(provider, entry, job->uid, reason, false, &err);
    else if (vk_entry_is(entry, job->uid) && entry->vm && !(entry->is_queued && vk_entry_wants_sleep(entry)))
        vk_update_dispatch(provider, entry, false); /* cancelled, or it came up again */
    vk_refresh(provider, entry);
}

/* The way to ready may take for ever, so it has a fiber of its own, and the pod is held only at its beginning. */
static void resume_ready(struct vk_job *job) {
    struct vk_entry *entry = job->entry;

    /* The `vm hibernate` of the last process may still be running, and stop the VM. */
    if (vk_job_is_current(job) && cc_text_equal(vk_entry_state(entry), CC_STATE_HIBERNATING)) {
        vk_hibernate_clean_up(job->provider, entry);
        vk_vm_gone(job->provider, entry);
    }
    if (!vk_job_is_current(job) || entry->unjudged)
        return;
    struct cc_mono end = cc_mono_add_ms(cc_now_mono(), VK_IP_WAIT_MS);
    const struct cc_pod *pod = cc_pod_ref(entry->pod);

    if (vk_ready_has_failed(pod))
        vk_lifecycle_echo(job->provider, entry);
    else if (!cc_text_equal(vk_entry_state(entry), CC_STATE_CREATING))
        vk_lifecycle_publish(job->provider, entry, pod, CC_STATE_CREATING, "");
    cc_pod_unref(pod);
    if (!vk_job_is_current(job))
        return;
    vk_task_start(job->provider, "ready wait", false, vk_ready_resume, vk_job_new(job->provider, entry, job->op, false),
                  vk_job_free);
    while (vk_job_is_current(job) && cc_text_equal(vk_entry_state(entry), CC_STATE_CREATING) &&
           cc_mono_is_before(cc_now_mono(), end)) {
        if (cc_sleep_ms(HOLD_POLL_MS, NULL) != 0)
            return;
    }
}

static void resume_run(void *argument) {
    struct resumption *resumption = argument;

    if (resumption->resume == VK_RESUME_HIBERNATE)
        resume_hibernate(resumption);
    else
        resume_ready(resumption->job);
}

static void start(struct vk_provider *provider, struct vk_entry *entry, enum vk_resume resume, bool had_id) {
    struct resumption *resumption = CC_NEW(struct resumption);

    *resumption = (struct resumption){vk_job_new(provider, entry, "reconcile", false), resume, had_id};
    entry->resumed = vk_resume_name(resume);
    vk_task_start(provider, "resumed operation", resume == VK_RESUME_HIBERNATE, resume_run, resumption,
                  resumption_free);
}

void vk_resume_dispatch(struct vk_provider *provider, struct vk_entry *entry, bool had_id) {
    enum vk_resume resume;

    if (!entry->pod || !entry->vm)
        return;
    resume = vk_resume_choose(entry->pod, entry->vm);
    if (resume == VK_RESUME_NONE)
        return;
    cc_log_info("resuming after restart", CC_KV("pod", entry->key), CC_KV("op", vk_resume_name(resume)));
    vk_count1(provider->metrics.startup_resume, vk_resume_name(resume));
    vk_event_normal(provider, entry->pod, "ResumedAfterRestart", "op=%s", vk_resume_name(resume));
    start(provider, entry, resume, had_id);
}

/* --- asleep, but never said so
 * ------------------------------------------------------------------------------------------------ */

static void settle_run(void *argument) {
    struct vk_job *job = argument;

    if (cc_mutex_lock(&job->entry->work, NULL) != 0)
        return;
    if (vk_entry_is(job->entry, job->uid) && !job->entry->deleting)
        vk_update_dispatch(job->provider, job->entry, false);
    cc_mutex_unlock(&job->entry->work);
}

void vk_settle_dispatch(struct vk_provider *provider, struct vk_entry *entry) {
    vk_task_start(provider, "settle hibernate", true, settle_run, vk_job_new(provider, entry, "reconcile", false),
                  vk_job_free);
}

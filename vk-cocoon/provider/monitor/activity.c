#include "provider/monitor/activity.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/patch.h"
#include "meta/idle.h"
#include "network/frames.h"
#include "provider/monitor/last_use.h"
#include "provider/publish/patch.h"
#include "provider/state/inbox.h"
#include "provider/state/tasks.h"
#include "runtime/resumable.h"

#define PASS_MS 2000
#define SAMPLE_LONGEST_MS 10000
#define SAMPLES_PER_PERIOD 5
#define PROBE_CLOSE_BYTES 1000 /* on the wire after a probe has its result */
#define UNKNOWN "?"

static bool policy_of(const struct vk_entry *entry, struct cc_idle_spec *ret) {
    return entry->pod && cc_pod_is_managed(entry->pod) && !(entry->vm && vk_vm_is_macos(entry->vm)) &&
           cc_idle_policy_parse(vk_entry_annotation(entry, CC_KEY_IDLE_POLICY), ret);
}

static bool is_conditional(const struct vk_entry *entry) {
    return entry->pod && !entry->is_evicted && cc_pod_hibernates_if_idle(vk_entry_newest(entry, entry->pod));
}

static bool runs(const struct vk_entry *entry) {
    return entry->state.vm == VK_VM_UP && !entry->activity.is_stopping;
}

/* --- samples ------------------------------------------------------------------------------------------------------ */

static void note_use(struct vk_activity *activity) {
    activity->is_idle = false;
    activity->used = cc_now_mono();
    activity->used_at = cc_now_wall();
}

/* A window that is shorter than a pass counts as a whole one, so that a moment's noise is no use. */
static bool exceeds(const struct vk_activity *activity, const struct vk_usage *usage,
                    const struct cc_idle_spec *policy) {
    int64_t window_ms = cc_mono_diff_ms(cc_now_mono(), activity->sampled);
    double seconds = (double)(window_ms > PASS_MS ? window_ms : PASS_MS) / 1000;
    int64_t cpu_us = usage->cpu_us - activity->usage.cpu_us,
            bytes = usage->network_bytes - activity->usage.network_bytes;

    return cpu_us < 0 || bytes < 0 ||
           (!activity->skips_cpu && (double)cpu_us / 1000 > (double)policy->cpu_millis * seconds) ||
           (double)(bytes - activity->probe_bytes) > (double)policy->network_bytes_per_s * seconds;
}

static bool watches_connections(const struct vk_entry *entry) {
    struct cc_idle_spec policy;

    return entry->provider->options.traffic && entry->vm && policy_of(entry, &policy) &&
           cc_flag_is_set(&entry->pod->base.meta.annotations, CC_KEY_IDLE_CONNECTIONS);
}

static bool has_carried_data(struct vk_entry *entry) {
    struct vk_probed_ports probed = {.readiness = entry->activity.readiness_port,
                                     .has_request = entry->activity.open_probes > 0};

    cc_ignore(cc_parse_int32(vk_entry_annotation(entry, CC_KEY_PROBE_PORT), 1, UINT16_MAX, &probed.liveness),
              "it stays 0");
    return watches_connections(entry) &&
           entry->provider->options.traffic->poll(&entry->activity.traffic, entry->vm, &probed);
}

static void sample(struct vk_entry *entry, const struct cc_idle_spec *policy) {
    const struct vk_usage_port *port = &entry->provider->options.usage;
    struct vk_activity *activity = &entry->activity;
    struct vk_usage usage = {0};
    bool is_known = port->measure && port->measure(port->ctx, entry->vm, &usage);

    /* What has happened since a probe began is judged after its end. */
    if (activity->open_probes > 0 && cc_text_equal(activity->vm_id, entry->vm->id))
        usage = activity->before_probe;
    else
        activity->before_probe = usage;
    /* Reported idle, it would have its set begin a suspend that cannot end. */
    if (!vk_vm_is_resumable(entry->vm))
        note_use(activity);
    if (is_known && has_carried_data(entry))
        note_use(activity);
    if (!is_known || !activity->vm_id || !cc_text_equal(activity->vm_id, entry->vm->id) || activity->sessions > 0 ||
        entry->state.phase == VK_PHASE_CREATING || exceeds(activity, &usage, policy))
        note_use(activity);
    activity->is_idle = cc_mono_diff_ms(cc_now_mono(), activity->used) >= policy->suspend_after_s * 1000;
    vk_text_replace(&activity->vm_id, is_known ? entry->vm->id : NULL);
    activity->usage = usage;
    activity->sampled = cc_now_mono();
    activity->probe_bytes = 0;
    activity->skips_cpu = entry->capture.pause == VK_PAUSE_SAVING;
}

/* Takes in the traffic so far. False for a guest that is not being sampled. */
static bool measure_at_probe(struct vk_entry *entry, struct vk_usage *ret) {
    const struct vk_usage_port *port = &entry->provider->options.usage;

    if (!runs(entry) || !entry->activity.vm_id || !cc_text_equal(entry->activity.vm_id, entry->vm->id))
        return false;
    if (has_carried_data(entry))
        note_use(&entry->activity);
    return port->measure(port->ctx, entry->vm, ret);
}

void vk_activity_begin_probe(struct vk_entry *entry, int port) {
    struct vk_activity *activity = &entry->activity;

    if (!measure_at_probe(entry, &activity->before_probe))
        activity->before_probe = activity->usage;
    activity->readiness_port = port;
    activity->open_probes++;
}

void vk_activity_end_probe(struct vk_entry *entry, bool was_in_time) {
    struct vk_activity *activity = &entry->activity;
    struct vk_usage now;

    if (measure_at_probe(entry, &now) && was_in_time) {
        activity->usage.cpu_us += now.cpu_us - activity->before_probe.cpu_us;
        activity->usage.network_bytes += now.network_bytes - activity->before_probe.network_bytes;
        activity->before_probe = now;
    }
    activity->probe_bytes += activity->readiness_port != 0 ? PROBE_CLOSE_BYTES : 0;
    activity->open_probes--;
}

/* --- the annotation ----------------------------------------------------------------------------------------------- */

static const char *published_of(const struct vk_entry *entry) {
    /* A write that timed out has arrived after a later one. */
    if (entry->published.may_be_overwritten && entry->activity.published && entry->observed &&
        !cc_text_equal(entry->activity.published, cc_pod_annotation(entry->observed, CC_KEY_ACTIVITY)))
        return UNKNOWN;
    return entry->activity.published ? entry->activity.published : vk_entry_annotation(entry, CC_KEY_ACTIVITY);
}

/* A report of another VM counts for nothing, so a resume needs no write. */
static bool may_be_reported_idle(const struct vk_entry *entry) {
    return cc_text_equal(published_of(entry), UNKNOWN) ||
           (entry->vm && cc_idle_report_parse(published_of(entry), entry->vm->id, NULL));
}

/* What has to be written; NULL = nothing. The caller frees it. */
static char *news_of(const struct vk_entry *entry) {
    const struct vk_activity *activity = &entry->activity;
    char *text = NULL;

    if (!entry->pod)
        return NULL;
    if (activity->is_idle && runs(entry))
        text = cc_idle_report_new(activity->used_at, entry->vm->id);
    else if (activity->is_wanted || (runs(entry) && may_be_reported_idle(entry)))
        text = cc_xstrdup(CC_ACTIVITY_IN_USE);
    if (text && cc_text_equal(text, published_of(entry)))
        free(cc_take(text));
    return text;
}

static int write_news(struct vk_entry *entry, const void *unused CC_UNUSED, struct cc_err *err) {
    char *text cc_cleanup(cc_free_p) = news_of(entry);

    if (!text)
        return 0;
    char *uid cc_cleanup(cc_free_p) = cc_xstrdup(entry->pod->base.meta.uid);
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(uid);

    cc_patch_annotation(patch, CC_KEY_ACTIVITY, text);
    vk_text_replace(&entry->activity.published, UNKNOWN);
    int rc = vk_patch_pod(entry, NULL, patch, NULL, err);

    if (rc == 0 && vk_entry_is(entry, uid))
        vk_text_replace(&entry->activity.published, text);
    return rc;
}

static void publish(void *entry) {
    cc_ignore(vk_publish(entry, NULL, 1, write_news, NULL), "the next pass tries again");
    ((struct vk_entry *)entry)->activity.is_publishing = false;
}

static void publish_news(struct vk_entry *entry) {
    char *text cc_cleanup(cc_free_p) = entry->activity.is_publishing ? NULL : news_of(entry);

    if (text)
        entry->activity.is_publishing =
            vk_task_start(entry->provider, "activity report", publish, vk_entry_pin(entry), vk_entry_unpin) != NULL;
}

/* --- the passes --------------------------------------------------------------------------------------------------- */

static void look_at(struct vk_entry *entry, const struct cc_idle_spec *policy) {
    struct vk_activity *activity = &entry->activity;
    int64_t period_ms = policy->suspend_after_s * 1000 / SAMPLES_PER_PERIOD;

    if (runs(entry) && cc_mono_diff_ms(cc_now_mono(), activity->sampled) >=
                           (period_ms < SAMPLE_LONGEST_MS ? period_ms : SAMPLE_LONGEST_MS))
        sample(entry, policy);
    if (activity->is_wanted && activity->is_idle && is_conditional(entry))
        vk_inbox_post(entry, VK_ON_UPDATE);
    if (activity->is_idle || (!is_conditional(entry) && activity->sessions == 0))
        activity->is_wanted = false;
    publish_news(entry);
}

static void run_passes(void *argument) {
    struct vk_provider *provider = argument;

    for (bool has_policy = true; has_policy && cc_sleep_ms(PASS_MS, NULL) == 0;) {
        struct cc_idle_spec policy;

        has_policy = false;
        for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
            if (policy_of(entry, &policy)) {
                look_at(entry, &policy);
                has_policy = true;
            }
        }
    }
}

void vk_activity_notice(struct vk_entry *entry) {
    struct vk_activity *activity = &entry->activity;
    struct cc_idle_spec policy;

    vk_last_use_forget_deleted(entry);
    activity->is_stopping = false;
    cc_event_set(&activity->changed);
    if (activity->traffic && !watches_connections(entry))
        entry->provider->options.traffic->unwatch(cc_take(activity->traffic));
    if (!policy_of(entry, &policy)) {
        vk_text_replace(&activity->vm_id, NULL);
        return;
    }
    if (!entry->vm || !cc_text_equal(activity->vm_id, entry->vm->id))
        activity->is_idle = false;
    if (!vk_task_is_running(entry->provider, run_passes))
        vk_task_start(entry->provider, "activity", run_passes, entry->provider, NULL);
}

/* A guest that was never reported on has come up in a pod that was replaced while its set was idle. */
bool vk_activity_forbids_hibernate(struct vk_entry *entry, bool is_last) {
    struct vk_activity *activity = &entry->activity;
    struct cc_idle_spec policy;

    if (is_last)
        vk_last_use_flush(entry);
    if (!is_conditional(entry) || !entry->vm)
        return false;
    if (policy_of(entry, &policy))
        sample(entry, &policy);
    bool is_reported = may_be_reported_idle(entry) || cc_text_equal(published_of(entry), CC_ACTIVITY_IN_USE);

    activity->is_wanted = activity->sessions > 0 || (is_reported && !activity->is_idle);
    activity->is_stopping = is_last && !activity->is_wanted;
    publish_news(entry);
    return activity->is_wanted;
}

/* --- sessions ----------------------------------------------------------------------------------------------------- */

/* What its user has suspended is not waited for. */
static bool is_on_its_way(const struct vk_entry *entry) {
    struct cc_idle_spec policy;

    if (!entry->pod || entry->has_left)
        return false;
    const struct cc_pod *pod = vk_entry_newest(entry, entry->pod);

    if (entry->activity.is_stopping)
        return true;
    if (cc_object_is_deleting(&pod->base.meta) || (cc_pod_is_hibernating(pod) && !is_conditional(entry)))
        return false;
    return policy_of(entry, &policy) && (!runs(entry) || entry->state.phase == VK_PHASE_CREATING);
}

int vk_activity_begin(struct vk_entry *entry, struct cc_err *err) {
    struct vk_activity *activity = &entry->activity;
    CC_DEADLINE_MS(VK_SESSION_WAKE_MS);

    activity->sessions++;
    note_use(activity);
    for (;;) {
        activity->is_wanted |= is_conditional(entry);
        publish_news(entry);
        if (!is_on_its_way(entry)) {
            vk_last_use_note(entry);
            return 0;
        }
        cc_event_clear(&activity->changed);
        if (cc_event_wait(&activity->changed, err) != 0)
            return cc_err_wrap(err, "wait for the guest of pod %s to resume; see the events of its CocoonSet",
                               entry->key);
    }
}

void vk_activity_end(struct vk_entry *entry) {
    entry->activity.sessions--;
    note_use(&entry->activity);
    vk_last_use_note(entry);
}

/* Takes a running VM to lifecycle `ready`: contract/07 chapter 8. A step that fails is checked again for as long as the
 * VM is the pod's (decision 93). */
#include "provider/ready.h"

#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"

#define RECHECK_MS 2000

struct step {
    CC_YIELDS bool (*try)(struct vk_readiness *run);
    bool is_setup; /* calls the guest or the registry: rechecked with backoff, and moot once the guest answers */
};

static const struct step steps[] = {
    {vk_setup_classify, true},
    {vk_post_clone, true},
    {vk_static_address_set, true},
    {vk_address_wait, false},
};

static bool is_latest(const struct vk_readiness *run) {
    return vk_job_is_current(run->job) && run->job->entry->ready_serial == run->serial && !cc_fiber_is_canceled();
}

/* Whoever replaced this run's failure with another state or another failure takes the pod from there. A message that
 * the API server refused was replaced by the empty one. */
static bool is_own_failure(const struct vk_readiness *run) {
    const struct vk_intent *intent = &run->job->entry->intent;

    return intent->present && cc_text_equal(intent->state, CC_STATE_FAILED) &&
           (cc_text_equal(intent->message, run->failure) || cc_text_is_empty(intent->message));
}

bool vk_ready_may_write(const struct vk_readiness *run) {
    struct vk_entry *entry = run->job->entry;

    if (!is_latest(run) || entry->deleting || (run->failure && !is_own_failure(run)))
        return false;
    /* If the request to hibernate is cancelled before it had any effect, vk_action_choose starts a new run. */
    if (vk_entry_wants_sleep(entry))
        entry->wait_abandoned = true;
    return !vk_entry_wants_sleep(entry);
}

static bool stage(const struct vk_readiness *run, const char *state, const char *message) {
    return vk_lifecycle_stage(run->job->entry, run->job->uid, 0, state, message);
}

static void flush(const struct vk_readiness *run) {
    cc_ignore(vk_lifecycle_flush(run->job->provider, run->job->entry), "the 15 s loop repeats what did not land");
    vk_refresh(run->job->provider, run->job->entry);
}

void vk_ready_fail(struct vk_readiness *run, const char *message) {
    if (!vk_ready_may_write(run) || !stage(run, CC_STATE_FAILED, message))
        return;
    vk_text_replace(&run->failure, run->job->entry->intent.message);
    run->has_failed = true;
    flush(run);
}

bool vk_ready_guest_answers(const struct vk_readiness *run) {
    const struct vk_entry *entry = run->job->entry;
    bool is_static = entry->vm->nic_count > 0 && entry->vm->nics[0].is_static;

    /* Where no ping is sent, the probe only says that there is an address. The guest asked for a leased one itself. */
    if (run->job->provider->options.network.skips_ping && is_static &&
        cc_text_is_empty(vk_entry_annotation(entry, CC_KEY_PROBE_PORT)))
        return false;
    return entry->probe.ready;
}

/* The guest is set up, by whoever did it. */
static void close_setup(const struct vk_readiness *run) {
    struct vk_entry *entry = run->job->entry;

    if (entry->setup == VK_SETUP_UNKNOWN)
        entry->setup = VK_SETUP_NONE;
    else if (entry->setup != VK_SETUP_NONE && entry->setup != VK_SETUP_DONE)
        vk_post_clone_mark(run->job->provider, entry, VK_SETUP_DONE, NULL, NULL);
}

/* False: the failure is no longer this run's. */
static bool recheck(struct vk_readiness *run, const struct step *step) {
    int64_t delay_ms = vk_retry_delay_ms(0);
    struct cc_mono due = cc_mono_add_ms(cc_now_mono(), delay_ms);

    while (cc_sleep_ms(RECHECK_MS, NULL) == 0 && is_latest(run) && is_own_failure(run)) {
        if (!vk_ready_may_write(run))
            continue;
        if (step->is_setup && vk_ready_guest_answers(run)) {
            close_setup(run);
        } else if (step->is_setup && cc_mono_is_before(cc_now_mono(), due)) {
            continue;
        } else if (!step->try(run)) {
            delay_ms = vk_retry_delay_ms(delay_ms);
            due = cc_mono_add_ms(cc_now_mono(), delay_ms);
            continue;
        }
        if (vk_ready_may_write(run))
            return true;
    }
    return false;
}

/* Within one generation only `creating` may follow `failed` (contract/07 10.3). */
static bool clear_failure(struct vk_readiness *run) {
    if (!vk_ready_may_write(run) || !stage(run, CC_STATE_CREATING, ""))
        return false;
    cc_log_info("guest recovered", CC_KV("pod", run->job->entry->key), CC_KV("failure", run->failure));
    vk_text_replace(&run->failure, NULL);
    return true;
}

static bool pass(struct vk_readiness *run, const struct step *step) {
    if (vk_ready_may_write(run) && step->try(run))
        return true;
    if (!run->failure || !recheck(run, step) || !clear_failure(run))
        return false;
    /* The steps that follow may take minutes. After the last one `ready` is written at once. */
    if (step->is_setup)
        flush(run);
    return true;
}

static void succeed(struct vk_readiness *run) {
    struct vk_job *job = run->job;

    if (vk_ready_may_write(run))
        close_setup(run);
    if (!vk_ready_may_write(run) || (run->failure && !clear_failure(run)))
        return;
    if (stage(run, CC_STATE_READY, ""))
        flush(run);
    if (job->is_wake && !run->has_failed)
        vk_count1(job->provider->metrics.wake, "ok");
}

static void run_steps(struct vk_readiness *run) {
    struct vk_job *job = run->job;
    size_t passed = 0;

    /* A clone that seemed to fail left a VM that was found again, and that nobody probes yet. */
    if (is_latest(run) && !job->entry->probe.active)
        vk_probe_start(job->provider, job->entry);
    while (passed < CC_ARRAY_LENGTH(steps) && pass(run, &steps[passed]))
        passed++;
    if (passed == CC_ARRAY_LENGTH(steps))
        succeed(run);
    free(run->failure);
}

void vk_ready_resume(void *argument) {
    struct vk_job *job = argument;
    struct vk_entry *entry = job->entry;
    struct vk_readiness run = {.job = job, .source_image = ""};

    if (!vk_job_is_current(job) || !*job->vm_id)
        return;
    run.serial = ++entry->ready_serial;
    run.has_failed = vk_ready_has_failed(entry->pod);
    if (run.has_failed)
        run.failure = cc_xstrdup(vk_entry_annotation(entry, CC_KEY_LIFECYCLE_MESSAGE));
    vk_nic_make_sure(job);
    run_steps(&run);
}

struct start {
    struct vk_job *job;
    char *source_image;
};

static void start_free(void *argument) {
    struct start *start = argument;

    vk_job_free(start->job);
    free(start->source_image);
    free(start);
}

static void start_run(void *argument) {
    struct start *start = argument;
    struct vk_job *job = start->job;

    if (vk_job_is_current(job) && *job->vm_id)
        run_steps(&(struct vk_readiness){
            .job = job, .source_image = start->source_image, .serial = ++job->entry->ready_serial});
}

void vk_ready_start(struct vk_provider *provider, struct vk_entry *entry, const char *op, bool is_wake,
                    const char *source_image) {
    struct start *start = CC_NEW(struct start);

    *start = (struct start){vk_job_new(provider, entry, op, is_wake), cc_xstrdup(source_image)};
    vk_task_start(provider, "ready wait", false, start_run, start, start_free);
}

bool vk_ready_adopted(struct vk_provider *provider, struct vk_entry *entry) {
    struct cc_vm_spec spec;

    if (!entry->pod || !entry->vm)
        return false;
    bool has_address = !cc_text_is_empty(vk_address_of(provider, entry));

    cc_vm_spec_parse(&entry->pod->base.meta.annotations, &spec);
    if (has_address && (entry->setup == VK_SETUP_NONE || entry->setup == VK_SETUP_DONE) &&
        !vk_static_address_applies(provider, &spec, entry->vm))
        return true;
    vk_task_start(provider, "ready wait", false, vk_ready_resume, vk_job_new(provider, entry, "create", false),
                  vk_job_free);
    return false;
}

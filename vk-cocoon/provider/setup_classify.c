/* Finds out whether a VM of unknown origin needs the post-clone setup: contract/07 14.3. */
#include "provider/ready.h"

#define FIRST_DELAY_MS 1000
#define LONGEST_DELAY_MS 30000
#define BUDGET_MS ((int64_t)30 * 60 * 1000)

/* Booted or woken. A booted guest answers by itself, and may have no agent to run the script. A silent one has nothing
 * to lose by the script. */
static bool by_the_guest(struct vk_readiness *run) {
    struct cc_mono end = cc_mono_add_ms(cc_now_mono(), VK_IP_WAIT_MS);

    while (!vk_ready_guest_answers(run) && cc_mono_is_before(cc_now_mono(), end)) {
        if (cc_sleep_ms(VK_READY_POLL_MS, NULL) != 0 || !vk_ready_may_write(run))
            return false;
    }
    run->job->entry->setup = vk_ready_guest_answers(run) ? VK_SETUP_NONE : VK_SETUP_PENDING;
    return true;
}

/* ret->image is not valid afterwards. */
static void look_up(struct vk_readiness *run, struct cc_mono end, struct vk_evidence *ret) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    CC_DEADLINE_MS(cc_mono_diff_ms(end, cc_now_mono()) + 1);

    vk_evidence_lookup(run->job->provider, vk_entry_annotation(run->job->entry, CC_KEY_VM_NAME), &arena, ret);
}

/* A Windows guest that was cloned needs the setup. One that was woken has a new NIC and does not. */
static bool by_the_snapshot(struct vk_readiness *run) {
    struct vk_job *job = run->job;
    struct cc_mono end = cc_mono_add_ms(cc_now_mono(), BUDGET_MS);
    struct vk_evidence evidence = {0};

    for (int64_t delay_ms = FIRST_DELAY_MS; cc_mono_is_before(cc_now_mono(), end); delay_ms *= 2) {
        look_up(run, end, &evidence);
        if (!vk_ready_may_write(run))
            return false;
        if (evidence.kind != VK_EVIDENCE_UNAVAILABLE) {
            job->is_wake = evidence.kind == VK_EVIDENCE_FOUND;
            job->entry->setup = job->is_wake ? VK_SETUP_NONE : VK_SETUP_PENDING;
            return true;
        }
        if (delay_ms > LONGEST_DELAY_MS)
            delay_ms = LONGEST_DELAY_MS;
        if (run->failure || cc_sleep_ms(delay_ms, NULL) != 0 || !vk_ready_may_write(run))
            return false;
    }
    vk_event_warn(job->provider, job->entry->pod, "ResumeClassifyFailed", "%s: %s", job->op, evidence.error.msg);
    vk_ready_fail(run, evidence.error.msg);
    return false;
}

bool vk_setup_classify(struct vk_readiness *run) {
    struct cc_vm_spec spec;

    if (run->job->entry->setup != VK_SETUP_UNKNOWN)
        return true;
    cc_vm_spec_parse(&run->job->entry->pod->base.meta.annotations, &spec);
    return vk_needs_nic_drop(&spec) ? by_the_snapshot(run) : by_the_guest(run);
}

#include "provider/ops/ready.h"

#include "obs/log.h"
#include "provider/monitor/probe.h"
#include "provider/ops/ready_steps.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/refresh.h"
#include "provider/state/backoff.h"
#include "provider/state/transition.h"

#define RECHECK_MS 2000

static void enter_step(struct vk_entry *entry, enum vk_step step) {
    struct vk_readiness *run = &entry->readiness;

    vk_entry_set_step(entry, step);
    run->began = cc_now_mono();
    run->delay_ms = run->recheck_delay_ms = 0;
    run->attempts = 0;
    vk_text_replace(&run->errors, NULL);
}

/* The guest is set up, by whoever did it. */
static void close_setup(struct vk_entry *entry) {
    if (entry->state.setup == VK_SETUP_UNKNOWN)
        vk_entry_set_setup(entry, VK_SETUP_NONE);
    else if (entry->state.setup != VK_SETUP_NONE && entry->state.setup != VK_SETUP_DONE)
        vk_setup_publish(entry, VK_SETUP_DONE, NULL, NULL);
}

static void clear_failure(struct vk_entry *entry) {
    cc_log_info("guest recovered", CC_KV("pod", entry->key), CC_KV("failure", entry->intent.message));
    vk_entry_set_phase(entry, VK_PHASE_CREATING, "");
}

/* Returns as vk_step_try, but never FAILED. A step that calls the guest or the registry is repeated with backoff after
 * a failure, and no longer matters once the guest answers. A probe says nothing about the root password, though. */
static int64_t advance(struct vk_op *op) {
    struct vk_entry *entry = op->entry;
    struct vk_readiness *run = &entry->readiness;
    bool has_failed = run->recheck_delay_ms != 0, is_costly = entry->state.step != VK_STEP_LEASE;
    int64_t result = VK_STEP_DONE;

    /* A paused guest cannot respond, and a step that ran out of time would have its pod rebuilt. */
    if (entry->space.stop != VK_STOP_NONE) {
        run->began = cc_now_mono();
        return RECHECK_MS;
    }
    if (has_failed && is_costly && entry->state.step != VK_STEP_AGENT && vk_guest_answers(entry))
        close_setup(entry);
    else if (has_failed && is_costly && cc_mono_is_before(cc_now_mono(), run->next_try))
        return RECHECK_MS;
    else
        result = vk_step_try(op);
    if (result == VK_STEP_FAILED) {
        run->recheck_delay_ms = vk_backoff_ms(run->recheck_delay_ms, VK_RETRY_FIRST_MS, VK_RETRY_LONGEST_MS);
        run->next_try = cc_mono_add_ms(cc_now_mono(), run->recheck_delay_ms);
        return RECHECK_MS;
    }
    if (result == VK_STEP_DONE && has_failed)
        clear_failure(entry);
    /* The steps that follow may take minutes. After the lease `ready` is written at once. */
    if (result == VK_STEP_DONE && has_failed && is_costly)
        vk_phase_publish(entry, VK_PHASE_CREATING, "");
    return result;
}

static void succeed(struct vk_entry *entry) {
    vk_probe_refresh(entry);
    close_setup(entry);
    if (entry->state.phase == VK_PHASE_FAILED_SETUP)
        clear_failure(entry);
    vk_phase_publish(entry, VK_PHASE_READY, "");
    if (entry->readiness.is_wake && !entry->readiness.has_failed)
        vk_count1(entry->provider->metrics.wake, "ok");
}

int vk_op_set_up(struct vk_op *op, struct cc_err *err) {
    struct vk_entry *entry = op->entry;
    int64_t wait_ms;

    cc_ignore(err, "a step publishes its own failure");
    /* A clone that seemed to fail left a VM that was found again, and that nobody probes yet. */
    if (!entry->probe.active)
        vk_probe_start(entry);
    while ((wait_ms = advance(op)) == VK_STEP_DONE && entry->state.step != VK_STEP_PROBE)
        enter_step(entry, entry->state.step + 1);
    if (wait_ms > 0)
        vk_timer_set(entry, VK_ON_STEP, wait_ms);
    else if (wait_ms == VK_STEP_DONE && !cc_fiber_is_canceled())
        succeed(entry);
    return 0;
}

void vk_ready_begin(struct vk_op *op, enum vk_step first, bool is_wake) {
    struct vk_entry *entry = op->entry;
    bool is_probed_only = op->type->control == VK_CONTROL_RUN_ONLY;

    enter_step(entry, is_probed_only ? VK_STEP_PROBE : first);
    entry->readiness = (struct vk_readiness){.origin = op->origin,
                                             .is_wake = is_wake,
                                             .is_boot = first == VK_STEP_AGENT,
                                             .has_failed = entry->state.phase == VK_PHASE_FAILED_SETUP,
                                             .began = cc_now_mono()};
    vk_timer_clear(entry, VK_ON_STEP);
    /* That step only reads the last probe, so it need not wait for a turn of its own. */
    if (is_probed_only && vk_entry_goal(entry) == VK_GOAL_RUN)
        cc_ignore(vk_op_set_up(op, NULL), "it has no error");
    else
        vk_inbox_post(entry, VK_ON_STEP);
    vk_refresh(entry);
}

void vk_ready_begin_if_needed(struct vk_op *op, enum vk_step first, bool needs_lease) {
    struct vk_entry *entry = op->entry;

    if (needs_lease || (entry->state.setup != VK_SETUP_NONE && entry->state.setup != VK_SETUP_DONE) ||
        op->type->control == VK_CONTROL_RUN_ONLY || (op->type->needs_addresses && op->type->needs_addresses(entry)))
        vk_ready_begin(op, first, false);
    else if (op->type->control == VK_CONTROL_FULL)
        vk_ready_begin(op, VK_STEP_AGENT, false);
    else
        vk_phase_publish(entry, VK_PHASE_READY, "");
}

void vk_ready_after_cold_boot(struct vk_op *op) {
    struct vk_entry *entry = op->entry;

    if (entry->state.phase == VK_PHASE_READY) {
        vk_phase_publish(entry, VK_PHASE_CREATING, "");
        vk_ready_begin(op, VK_STEP_AGENT, false);
        return;
    }
    entry->readiness.agent = (struct vk_agent_progress){0};
    if (entry->state.step >= VK_STEP_AGENT)
        enter_step(entry, VK_STEP_AGENT);
}

void vk_ready_again(struct vk_op *op) {
    vk_phase_publish(op->entry, VK_PHASE_CREATING, "");
    vk_endpoint_show(op->entry);
    /* An exit during a hibernate was left to that operation, and no event will say again that the VM is down. */
    vk_inbox_post(op->entry, VK_ON_VM_EXIT);
    vk_ready_begin(op, VK_STEP_NIC, false);
}

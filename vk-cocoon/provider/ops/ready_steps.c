#include "provider/ops/ready_steps.h"

#include "base/alloc.h"
#include "base/codec.h"
#include "base/text.h"
#include "obs/log.h"
#include "provider/guest/guest.h"
#include "provider/host/address.h"
#include "provider/host/evidence.h"
#include "provider/ops/environment.h"
#include "provider/ops/ready_agent.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/events.h"
#include "provider/publish/refresh.h"
#include "provider/state/backoff.h"
#include "provider/state/transition.h"

#define AT_ONCE_MS 1
#define POLL_MS 200
#define SCRIPT_BUDGET_MS 180000
#define SCRIPT_PAUSE_MS 3000
#define NUDGE_AFTER_MS 30000

static bool is_recheck(const struct vk_op *op) {
    return op->entry->state.phase == VK_PHASE_FAILED_SETUP;
}

static int64_t left_ms(const struct vk_op *op, int64_t budget_ms) {
    return is_recheck(op) ? budget_ms : budget_ms - cc_mono_diff_ms(cc_now_mono(), op->entry->readiness.began);
}

static int64_t next_delay_ms(struct vk_readiness *run) {
    return run->delay_ms = vk_backoff_ms(run->delay_ms, VK_POLL_FIRST_MS, VK_POLL_LONGEST_MS);
}

/* Closes vk_interrupts_allow. True: the call was cut short, and is repeated if the VM is still to be set up. */
static bool was_interrupted(struct vk_op *op) {
    bool is_canceled = cc_fiber_is_canceled();

    vk_interrupts_end(op->entry);
    return is_canceled;
}

static enum cc_pod_reason reason_of_failed(enum vk_step step) {
    if (step == VK_STEP_CLASSIFY)
        return CC_POD_REASON_SNAPSHOT_UNKNOWN;
    return step == VK_STEP_LEASE ? CC_POD_REASON_NO_LEASE : CC_POD_REASON_ERROR;
}

static int64_t fail(struct vk_op *op, const char *reason, const char *event, const char *message) {
    vk_event_warn(op->provider, op->pod, reason, "%s", event);
    op->entry->readiness.has_failed = true;
    vk_phase_publish_for(op->entry, VK_PHASE_FAILED_SETUP, reason_of_failed(op->entry->state.step), message);
    return VK_STEP_FAILED;
}

static void count_failed_wake(struct vk_op *op) {
    if (op->entry->readiness.is_wake && !op->entry->readiness.has_failed)
        vk_count1(op->provider->metrics.wake, "failed");
}

bool vk_guest_answers(const struct vk_entry *entry) {
    bool is_static = entry->vm->nic_count > 0 && entry->vm->nics[0].is_static;

    /* Where no ping is sent, the probe only says that there is an address. The guest asked for a leased one itself. */
    if (entry->provider->options.network.skips_ping && is_static &&
        cc_text_is_empty(vk_entry_annotation(entry, CC_KEY_PROBE_PORT)))
        return false;
    return entry->probe.result == VK_PROBE_READY;
}

static int64_t ensure_nic(struct vk_op *op) {
    return !op->type->ensure_nic || op->type->ensure_nic(op->entry) ? VK_STEP_DONE
                                                                    : next_delay_ms(&op->entry->readiness);
}

/* --- a VM of unknown origin --------------------------------------------------------------------------------------- */

/* Booted or woken. A booted guest answers by itself, and may have no agent to run the script. A silent one has nothing
 * to lose by the script. */
static int64_t classify_by_guest(struct vk_op *op) {
    bool answers = vk_guest_answers(op->entry);

    if (!answers && cc_mono_diff_ms(cc_now_mono(), op->entry->readiness.began) < VK_IP_WAIT_MS)
        return POLL_MS;
    vk_entry_set_setup(op->entry, answers ? VK_SETUP_NONE : VK_SETUP_PENDING);
    return VK_STEP_DONE;
}

/* A guest that is saved without its NIC needs the setup when it was cloned. One that was woken has a new NIC. */
static int64_t classify_by_snapshot(struct vk_op *op) {
    struct vk_readiness *run = &op->entry->readiness;
    struct vk_evidence evidence;

    vk_interrupts_allow(op->entry, VK_INTERRUPT_SETUP);
    vk_evidence_lookup(op->provider, op->spec.vm_name, &op->arena, &evidence);
    if (was_interrupted(op))
        return AT_ONCE_MS;
    if (evidence.kind != VK_EVIDENCE_UNAVAILABLE) {
        run->is_wake = evidence.kind == VK_EVIDENCE_FOUND;
        vk_entry_set_setup(op->entry, run->is_wake ? VK_SETUP_NONE : VK_SETUP_PENDING);
        return VK_STEP_DONE;
    }
    if (is_recheck(op))
        return VK_STEP_FAILED;
    if (left_ms(op, VK_POLL_BUDGET_MS) > 0)
        return next_delay_ms(run);
    /* Event ResumeClassifyFailed (Warning, Pod): After a restart, vk-cocoon could not determine how far an operation
     * had come, and retries. */
    return fail(op, "ResumeClassifyFailed", cc_arena_printf(&op->arena, "%s: %s", run->origin, evidence.error.msg),
                evidence.error.msg);
}

static int64_t classify(struct vk_op *op) {
    if (op->entry->state.setup != VK_SETUP_UNKNOWN)
        return VK_STEP_DONE;
    return op->type->drop_nic ? classify_by_snapshot(op) : classify_by_guest(op);
}

/* --- the script --------------------------------------------------------------------------------------------------- */

static int64_t script_left_ms(const struct vk_op *op) {
    int64_t agent_ms = vk_agent_timeout_s(op) * 1000;

    return left_ms(op, agent_ms > SCRIPT_BUDGET_MS ? agent_ms : SCRIPT_BUDGET_MS);
}

static int execute(struct vk_op *op, struct cc_err *err) {
    CC_DEADLINE_MS(script_left_ms(op));

    return vk_agent_set_up_network(op, err);
}

static void count_script(struct vk_op *op, const char *result) {
    vk_count2(op->provider->metrics.post_clone, vk_post_clone_kind(&op->spec), result);
    cc_metric_observe(op->provider->metrics.post_clone_attempts, op->entry->readiness.attempts,
                      (const char *[]){result});
}

static int64_t give_up_script(struct vk_op *op, const char *hint) {
    struct vk_readiness *run = &op->entry->readiness;
    char *encoded cc_cleanup(cc_free_p) = cc_base64_encode(hint, strlen(hint));
    const char *message = cc_arena_printf(&op->arena, "%s: %s", run->origin, cc_text_or(run->errors, ""));

    count_script(op, "failed");
    count_failed_wake(op);
    vk_setup_publish(op->entry, VK_SETUP_FAILED, encoded, run->errors);
    /* Event PostCloneExecExhausted (Warning, Pod): All attempts to set up a cloned guest failed. The annotation
     * `post-clone-hint` has the commands. */
    return fail(op, "PostCloneExecExhausted", message, message);
}

static int64_t note_failed_attempt(struct vk_op *op, const struct cc_err *err) {
    struct vk_readiness *run = &op->entry->readiness;
    const char *all = cc_arena_printf(&op->arena, "%s%sattempt %u: %s", cc_text_or(run->errors, ""),
                                      run->errors ? "\n" : "", run->attempts, err->msg);
    int64_t wait_ms = script_left_ms(op);

    free(run->errors);
    run->errors = cc_utf8_publishable(all, VK_LIFECYCLE_MESSAGE_BYTES);
    /* Event PostCloneExecAttemptFailed (Warning, Pod): One attempt to set up a cloned guest failed. */
    vk_event_warn(op->provider, op->pod, "PostCloneExecAttemptFailed", "attempt %u: %s", run->attempts, err->msg);
    return wait_ms > SCRIPT_PAUSE_MS ? SCRIPT_PAUSE_MS : wait_ms > 0 ? wait_ms : AT_ONCE_MS;
}

static int64_t run_script(struct vk_op *op) {
    struct vk_entry *entry = op->entry;
    struct cc_err err = {0};

    /* A guest that never needs the script is marked failed when its static address could not be set. */
    if (entry->state.setup == VK_SETUP_PENDING
            ? !vk_clone_needs_setup(entry->pod, entry->vm)
            : entry->state.setup != VK_SETUP_FAILED || !vk_post_clone_applies(entry->pod, entry->vm))
        return VK_STEP_DONE;
    if (script_left_ms(op) <= 0)
        return give_up_script(op, vk_agent_network_hint(op));
    if (!is_recheck(op))
        vk_setup_publish(entry, VK_SETUP_PENDING, NULL, NULL);
    vk_interrupts_allow(entry, VK_INTERRUPT_SETUP);
    int rc = execute(op, &err);

    if (was_interrupted(op) && rc != 0)
        return AT_ONCE_MS;
    entry->readiness.attempts = is_recheck(op) ? 1 : entry->readiness.attempts + 1;
    if (rc != 0)
        return is_recheck(op) ? VK_STEP_FAILED : note_failed_attempt(op, &err);
    count_script(op, "ok");
    vk_setup_publish(entry, VK_SETUP_DONE, NULL, NULL);
    /* Event PostCloneSucceeded (Normal, Pod): A cloned guest has its own identity and address. */
    vk_event_normal(op->provider, op->pod, "PostCloneSucceeded", "kind=%s attempts=%u", vk_post_clone_kind(&op->spec),
                    entry->readiness.attempts);
    return VK_STEP_DONE;
}

static int64_t await_agent(struct vk_op *op) {
    struct cc_err err = {0};
    int64_t pause_ms;

    if (vk_agent_await(op, &pause_ms, &err) == 0)
        return pause_ms;
    /* The phase cannot tell: it may be the failure of another step, which the last process published. */
    if (op->entry->readiness.recheck_delay_ms != 0)
        return VK_STEP_FAILED;
    count_failed_wake(op);
    return fail(op, op->reason, err.msg, err.msg);
}

/* --- addresses ---------------------------------------------------------------------------------------------------- */

static int64_t set_static_addresses(struct vk_op *op) {
    struct cc_err err = {0};

    if (!op->type->needs_addresses || !op->type->needs_addresses(op->entry))
        return VK_STEP_DONE;
    vk_interrupts_allow(op->entry, VK_INTERRUPT_SETUP);
    int rc = op->type->set_addresses(op->entry, is_recheck(op), &err);

    if (was_interrupted(op) && rc != 0)
        return AT_ONCE_MS;
    if (rc != 0 && is_recheck(op))
        return VK_STEP_FAILED;
    vk_count2(op->provider->metrics.post_clone, "sac", rc == 0 ? "ok" : "failed");
    if (rc == 0)
        return VK_STEP_DONE;
    const char *message = cc_arena_printf(&op->arena, "%s: %s", op->entry->readiness.origin, err.msg);

    vk_setup_publish(op->entry, VK_SETUP_FAILED, NULL, NULL);
    /* Event WindowsStaticIPFailed (Warning, Pod): A Windows guest did not get its static address, and the node
     * retries. */
    return fail(op, "WindowsStaticIPFailed", message, message);
}

/* A guest that lost its NIC may sit on its old lease: one renewal, never past the end of the wait. */
static void nudge(struct vk_op *op) {
    struct cc_err err = {0};
    CC_DEADLINE_MS(left_ms(op, VK_IP_WAIT_MS));

    op->entry->readiness.attempts++;
    vk_interrupts_allow(op->entry, VK_INTERRUPT_SETUP);
    int rc = op->type->renew_lease(op->entry, &err);

    if (was_interrupted(op))
        return;
    vk_count1(op->provider->metrics.wake_renew_nudge, rc == 0 ? "ok" : "failed");
    if (rc != 0)
        cc_log_warn("dhcp renewal in the guest failed", CC_KV("pod", op->entry->key), CC_KV("error", err.msg));
}

static int64_t await_lease(struct vk_op *op) {
    struct vk_entry *entry = op->entry;
    bool has_address = !cc_text_is_empty(vk_address_of(entry)), is_wake = entry->readiness.is_wake;
    int64_t wait_ms = left_ms(op, VK_IP_WAIT_MS);

    if (is_recheck(op))
        return has_address ? VK_STEP_DONE : VK_STEP_FAILED;
    if (!has_address && wait_ms > 0) {
        if (!op->type->renew_lease || entry->readiness.attempts > 0 || wait_ms > VK_IP_WAIT_MS - NUDGE_AFTER_MS)
            return POLL_MS;
        nudge(op);
        return AT_ONCE_MS;
    }
    vk_count2(op->provider->metrics.wake_ip_wait, entry->namespace, has_address ? "ok" : "timeout");
    if (has_address)
        return VK_STEP_DONE;
    const char *message = cc_arena_printf(&op->arena, "%s %s: dhcp lease not observed within %ds",
                                          is_wake ? "wake" : "clone", entry->vm->name, VK_IP_WAIT_MS / 1000);

    count_failed_wake(op);
    /* Event WakeIPWaitTimeout, PostCloneIPWaitTimeout (Warning, Pod): The guest has no address 45 s after a wake or a
     * clone. */
    return fail(op, is_wake ? "WakeIPWaitTimeout" : "PostCloneIPWaitTimeout", message, message);
}

/* Nothing else shows that a guest with its own CLI has booted. */
static int64_t await_probe(struct vk_op *op) {
    if (op->type->control != VK_CONTROL_RUN_ONLY)
        return VK_STEP_DONE;
    if (op->entry->probe.result == VK_PROBE_READY)
        vk_endpoint_sync(op->entry);
    return op->entry->probe.result == VK_PROBE_READY ? VK_STEP_DONE : VK_STEP_BLOCKED;
}

int64_t vk_step_try(struct vk_op *op) {
    switch (op->entry->state.step) {
    case VK_STEP_NIC:
        return ensure_nic(op);
    case VK_STEP_CLASSIFY:
        return classify(op);
    case VK_STEP_SCRIPT:
        return run_script(op);
    case VK_STEP_STATIC_ADDRESS:
        return set_static_addresses(op);
    case VK_STEP_AGENT:
        return await_agent(op);
    case VK_STEP_LEASE:
        return op->entry->readiness.is_boot ? VK_STEP_DONE : await_lease(op);
    case VK_STEP_ENVIRONMENT:
        return vk_environment_step(op);
    case VK_STEP_PROBE:
        return await_probe(op);
    case VK_STEP_NONE:
    case VK_STEP_COUNT:
        break;
    }
    return VK_STEP_DONE;
}

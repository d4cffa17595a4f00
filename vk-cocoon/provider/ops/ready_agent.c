#include "provider/ops/ready_agent.h"

#include <inttypes.h>
#include <unistd.h>

#include "base/text.h"
#include "meta/claim.h"
#include "meta/runtime.h"
#include "provider/monitor/probe.h"
#include "provider/publish/events.h"
#include "provider/state/backoff.h"
#include "provider/state/guest_facts.h"
#include "runtime/guest_calls.h"

#define AT_ONCE_MS 1
#define PAUSE_FIRST_MS 100
#define PAUSE_LONGEST_MS 1000
#define CHECK_MS 1000      /* for an agent that is not waited for */
#define FIRST_CALL_SHARE 4 /* of the wait; the limit doubles after a timeout, since the guest may just be slow */
#define CALL_LEAST_MS 5000
#define CLOCK_ERROR_MS 2000 /* the time that a slower call delivered may be too old */
/* An emulated boot on a busy machine takes minutes, and every guest of cocoon-qemu has an agent. */
#define QEMU_WAIT_DEFAULT_S 600
#define IDENTITY_PARTS (VK_PART_ENTROPY | VK_PART_IDENTITY)

static bool is_linux(const struct vk_op *op) {
    return cc_text_equal(cc_text_or(op->spec.os, "linux"), "linux");
}

/* Without the field, only a new guest is locked: any other may have a password that its user has set. */
static bool locks_root(const struct vk_op *op) {
    if (cc_text_is_empty(cc_pod_annotation(op->pod, CC_KEY_LOCK_ROOT)))
        return is_linux(op) && vk_guest_is_new(op->entry);
    return is_linux(op) && cc_flag_is_set(&op->pod->base.meta.annotations, CC_KEY_LOCK_ROOT);
}

/* Unless the field asks for the lock, a guest that turns out to have no agent becomes ready without it. */
static bool requires_lock(const struct vk_op *op) {
    return locks_root(op) &&
           (cc_flag_is_set(&op->pod->base.meta.annotations, CC_KEY_LOCK_ROOT) || op->entry->readiness.agent.has_run ||
            vk_guest_calls_of(op->entry->vm)->has_guest_program);
}

static bool confirms_identity(const struct vk_op *op) {
    return is_linux(op) && cc_is_pooled(&op->pod->base.meta) && !vk_guest_is_confirmed(op->entry);
}

/* The parts of the setup without which the pod does not become ready. */
static unsigned required_parts(const struct vk_op *op) {
    return (requires_lock(op) ? VK_PART_PASSWORD : 0U) | (confirms_identity(op) ? IDENTITY_PARTS : 0U);
}

/* --- one command -------------------------------------------------------------------------------------------------- */

static bool is_cloud_image(struct vk_op *op) {
    const char *overlay = cc_arena_printf(&op->arena, "%s/run/cloudhypervisor/%s/overlay.qcow2",
                                          op->provider->options.root_directory, op->vm_id);

    return op->entry->readiness.is_cloud_image || access(overlay, F_OK) == 0;
}

static struct vk_setup_command setup_command(struct vk_op *op, bool sets_network) {
    struct vk_setup_command command;
    struct vk_setup_request request = {.spec = &op->spec,
                                       .vm = op->entry->vm,
                                       .origin = vk_guest_needs_identity(op->entry) ? VK_ORIGIN_FORK
                                                 : op->entry->readiness.is_boot     ? VK_ORIGIN_BOOT
                                                                                    : VK_ORIGIN_RESUME,
                                       .sets_network = sets_network,
                                       .is_cloud_image = sets_network && is_cloud_image(op),
                                       .locks_root = locks_root(op),
                                       .confirms_identity = confirms_identity(op),
                                       .now = cc_now_wall()};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(request.random); i++)
        request.random[i] = cc_random();
    op->type->setup_command(&request, &op->arena, &command);
    return command;
}

/* 0: the command ran to its end, and *ret_failed has the parts of it that failed. */
static int execute(struct vk_op *op, const struct vk_setup_command *command, unsigned *ret_failed, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    struct vk_exec_options options = {.vm_id = op->vm_id,
                                      .argv = command->argv,
                                      .argc = command->argc,
                                      .input = command->input,
                                      .input_bytes = command->input ? strlen(command->input) : 0};
    int code = 0;
    int rc = runtime->ops->exec(runtime->ctx, &options, NULL, &code, err);
    bool has_parts = command->reports_parts && code > VK_PARTS_EXIT_CODE && code <= VK_PARTS_EXIT_CODE + VK_PARTS_ALL;

    *ret_failed = rc == 0 && has_parts ? (unsigned)(code - VK_PARTS_EXIT_CODE) : 0;
    return rc != 0 || code == 0 || has_parts ? rc : cc_err_set(err, CC_IO, "command exited with code %d", code);
}

static void warn_of_parts(struct vk_op *op, unsigned failed) {
    static const struct {
        enum vk_setup_part part;
        const char *text;
    } warnings[] = {
        {VK_PART_CLOCK, "the clock could not be set; check that `date -s` works in the guest"},
        {VK_PART_ENTROPY, "the fork may repeat its source's random numbers until its kernel reseeds itself; add perl "
                          "or python3 to the image"},
        {VK_PART_IDENTITY, "machine id, host name or an interface name could not be set; check that /etc and /run are "
                           "writable, and that the image has mount and ip"},
    };
    struct vk_agent_progress *progress = &op->entry->readiness.agent;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(warnings); i++) {
        /* Event GuestSetupIncomplete (Warning, Pod): The clock, random state or identity of a Linux guest could not be
         * set. */
        if (failed & ~progress->warned_parts & warnings[i].part)
            vk_event_warn(op->provider, op->pod, "GuestSetupIncomplete", "set up vm %s: %s", op->spec.vm_name,
                          warnings[i].text);
    }
    progress->warned_parts |= failed;
}

static int run(struct vk_op *op, struct vk_setup_command command, unsigned *ret_failed, struct cc_err *err) {
    struct vk_entry *entry = op->entry;
    struct vk_agent_progress *progress = &entry->readiness.agent;
    struct cc_mono began = cc_now_mono();
    int rc = execute(op, &command, ret_failed, err);

    if (rc != 0)
        return rc;
    /* A second run has little to do but the clock, so it is quicker. */
    bool repeats = command.reports_parts && !progress->has_run && !entry->readiness.is_boot &&
                   cc_mono_diff_ms(cc_now_mono(), began) > CLOCK_ERROR_MS;

    progress->has_run = progress->has_answered = true;
    progress->is_done = !repeats && !(*ret_failed & required_parts(op));
    vk_guest_set_lacks_agent(entry, false);
    if (!(*ret_failed & VK_PART_PASSWORD))
        vk_guest_end_new(entry, true);
    if (confirms_identity(op))
        vk_guest_set_confirmed(entry, !(*ret_failed & IDENTITY_PARTS));
    else if (command.reports_parts && vk_guest_needs_identity(entry))
        vk_guest_set_needs_identity(entry, false);
    warn_of_parts(op, *ret_failed);
    /* The probe has backed off while the guest booted, or had no network. */
    if (progress->is_done && entry->probe.result != VK_PROBE_READY &&
        (entry->readiness.delay_ms > 0 || !entry->readiness.is_boot))
        vk_probe_now(entry);
    return 0;
}

int vk_agent_set_up_network(struct vk_op *op, struct cc_err *err) {
    unsigned failed;
    int rc = run(op, setup_command(op, true), &failed, err);

    return rc != 0 || !(failed & VK_PART_NETWORK)
               ? rc
               : cc_err_set(err, CC_IO, "the guest could not configure its network%s",
                            vk_guest_calls_of(op->entry->vm)->setup.network_remedy);
}

const char *vk_agent_network_hint(struct vk_op *op) {
    return setup_command(op, true).hint;
}

/* --- the wait ----------------------------------------------------------------------------------------------------- */

int64_t vk_agent_timeout_of(const struct cc_pod *pod, const struct vk_vm *vm) {
    bool is_on_qemu = vm && cc_hypervisor_is_cocoon_qemu(vm->hypervisor);
    int64_t seconds = is_on_qemu ? QEMU_WAIT_DEFAULT_S : VK_AGENT_WAIT_DEFAULT_S;

    cc_ignore(cc_parse_int64(cc_pod_annotation(pod, CC_KEY_AGENT_TIMEOUT), 0, VK_AGENT_WAIT_MAX_S, &seconds),
              "the default stays");
    return seconds;
}

int64_t vk_agent_timeout_s(const struct vk_op *op) {
    return vk_agent_timeout_of(op->pod, op->entry->vm);
}

static int64_t wait_seconds(const struct vk_op *op) {
    int64_t seconds = vk_agent_timeout_s(op);

    if (required_parts(op) != 0 || op->entry->readiness.agent.has_answered ||
        vk_guest_calls_of(op->entry->vm)->has_guest_program)
        return seconds > 0 ? seconds : VK_AGENT_WAIT_DEFAULT_S;
    return vk_guest_lacks_agent(op->entry) ? 0 : seconds;
}

static int64_t left_ms(const struct vk_op *op) {
    return wait_seconds(op) * 1000 - cc_mono_diff_ms(cc_now_mono(), op->entry->readiness.began);
}

/* The agent may have been late, or been installed since. */
static int check_once(struct vk_op *op, struct cc_err *err) {
    unsigned failed;
    CC_DEADLINE_MS(CHECK_MS);
    int rc = execute(op, &op->type->agent_check, &failed, err);

    op->entry->readiness.agent.has_answered = rc == 0;
    return rc;
}

static int attempt(struct vk_op *op, unsigned *ret_failed, struct cc_err *err) {
    struct vk_agent_progress *progress = &op->entry->readiness.agent;
    /* After the wait only a required part is still attempted, and a slow guest must get through that too. */
    int64_t longest_ms = op->entry->state.phase == VK_PHASE_FAILED_SETUP ? wait_seconds(op) * 1000 : left_ms(op);
    int64_t limit_ms =
        progress->timed_out_ms > 0 ? 2 * progress->timed_out_ms : wait_seconds(op) * 1000 / FIRST_CALL_SHARE;

    if (limit_ms > longest_ms)
        limit_ms = longest_ms;
    if (limit_ms < CALL_LEAST_MS)
        limit_ms = CALL_LEAST_MS;
    CC_DEADLINE_MS(limit_ms);
    int rc = run(op, is_linux(op) ? setup_command(op, false) : op->type->agent_check, ret_failed, err);

    if (rc == CC_TIMEOUT)
        progress->timed_out_ms = limit_ms;
    return rc;
}

static int fail_identity(struct vk_op *op, unsigned failed, const struct cc_err *cause, struct cc_err *err) {
    vk_guest_set_confirmed(op->entry, false);
    if (cause->code != 0)
        cc_err_set(err, CC_UNAVAILABLE, "%s; the guest of a pool must have sh and run cocoon-agent", cause->msg);
    else if (failed & VK_PART_ENTROPY)
        cc_err_set(err, CC_UNAVAILABLE, "its kernel could not be reseeded; add perl or python3 to the image");
    else
        cc_err_set(err, CC_UNAVAILABLE, "its machine id or host name could not be set; /etc and /run must be writable");
    return cc_err_wrap(err, "give vm %s its own identity", op->spec.vm_name);
}

static int stop_waiting(struct vk_op *op, unsigned failed, const struct cc_err *cause, struct cc_err *err) {
    const char *name = op->spec.vm_name;

    /* Event IdentityNotConfirmed (Warning, Pod): The guest of a pool did not get its own random state, machine id or
     * host name; the pod is not Ready. */
    /* Event RootPasswordLockFailed (Warning, Pod): `lockRootPassword` did not succeed in time; the pod is not Ready. */
    op->reason = confirms_identity(op) ? "IdentityNotConfirmed" : "RootPasswordLockFailed";
    if (confirms_identity(op))
        return fail_identity(op, failed, cause, err);
    if (requires_lock(op) && cause->code == 0)
        return cc_err_set(err, CC_UNAVAILABLE,
                          "lock the root password of vm %s: the guest could not change it, or cloud-init has not "
                          "finished; the image needs chpasswd and a writable /etc, or set lockRootPassword: false",
                          name);
    if (requires_lock(op))
        return cc_err_set(err, CC_UNAVAILABLE,
                          "lock the root password of vm %s: %s; check that the guest has sh and runs cocoon-agent, or "
                          "set lockRootPassword: false",
                          name, cause->msg);
    /* A CLI without `vm exec` says nothing about the guest, and the Node reports it. */
    if (wait_seconds(op) == 0 || cause->code == CC_UNSUPPORTED) {
        vk_guest_end_new(op->entry, false);
        return 0;
    }
    /* Event GuestAgentUnavailable (Warning, Pod): The guest's agent did not respond in time; the pod becomes Ready
     * without it. */
    vk_event_warn(op->provider, op->pod, "GuestAgentUnavailable",
                  "the agent of vm %s did not respond within %" PRId64 "s (%s), so exec may fail, and the guest's "
                  "clock and identity are not set%s; run cocoon-agent in the image, or change guestAgentTimeoutSeconds",
                  name, wait_seconds(op), cause->msg, locks_root(op) ? ", nor is root's password locked" : "");
    vk_guest_set_lacks_agent(op->entry, !op->entry->readiness.agent.has_answered);
    vk_guest_end_new(op->entry, true);
    return 0;
}

int vk_agent_await(struct vk_op *op, int64_t *ret_pause_ms, struct cc_err *err) {
    struct vk_entry *entry = op->entry;
    struct vk_readiness *readiness = &entry->readiness;
    struct cc_err cause = {0};
    unsigned failed = 0;

    *ret_pause_ms = 0;
    if (op->type->agent_check.argc == 0 || readiness->agent.is_done)
        return 0;
    vk_interrupts_allow(entry, VK_INTERRUPT_SETUP);
    int rc = wait_seconds(op) == 0 ? check_once(op, &cause) : attempt(op, &failed, &cause);
    bool is_interrupted = cc_fiber_is_canceled();

    vk_interrupts_end(entry);
    if (readiness->agent.is_done)
        return 0;
    /* A request need not wait for this part of a resumed setup. */
    entry->held_until = (struct cc_mono){0};
    bool lacks_program = rc == CC_UNSUPPORTED || (failed & required_parts(op) & VK_PART_ENTROPY);

    if (is_interrupted || (rc == 0 && !(failed & required_parts(op))))
        *ret_pause_ms = AT_ONCE_MS;
    else if (!lacks_program && left_ms(op) > 0)
        *ret_pause_ms = readiness->delay_ms = vk_backoff_ms(readiness->delay_ms, PAUSE_FIRST_MS, PAUSE_LONGEST_MS);
    return *ret_pause_ms > 0 ? 0 : stop_waiting(op, failed, &cause, err);
}

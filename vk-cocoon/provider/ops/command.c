#include "provider/ops/command.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/claim.h"
#include "provider/publish/env_annotation.h"
#include "provider/publish/events.h"
#include "provider/publish/refresh.h"
#include "provider/state/backoff.h"
#include "provider/state/program.h"
#include "runtime/guest_calls.h"

#define AT_ONCE_MS 1
#define CALL_MS 10000
#define RECHECK_FIRST_MS 500
#define STOP_PAUSE_MS 200
#define OUTPUT_BYTES 4096
#define MESSAGE_BYTES 512
#define UNANSWERED_MAX 3 /* checks in a row, until the last result no longer counts */

/* No message has any of the guest's output, which may hold secrets. */
struct result {
    const char *problem, *message; /* as in struct vk_command_state */
    int exit_code;                 /* of the call */
    bool is_unanswered;
};

static struct result failed(const char *message) {
    return (struct result){.problem = CC_READY_COMMAND_FAILED, .message = message};
}

static struct result pending(const char *message) {
    return (struct result){.problem = CC_READY_COMMAND_PENDING, .message = message};
}

static struct result unanswered(const char *cause, struct cc_arena *arena) {
    struct result result = failed(cc_arena_printf(
        arena, "check the command: cocoon vm exec: %s; check that the guest has sh and runs cocoon-agent", cause));

    result.is_unanswered = true;
    return result;
}

static struct result interpret(int code, const char *output, const struct cc_command *command, struct cc_arena *arena) {
    switch (code) {
    case VK_COMMAND_RUNNING:
    case VK_COMMAND_STARTED:
        return (struct result){0};
    case VK_COMMAND_STARTING:
        return pending("the command is starting");
    case VK_COMMAND_NO_VARIABLES:
        return pending("the command waits for its variables");
    case VK_COMMAND_NO_DIRECTORY:
        return failed(cc_arena_printf(arena, "start the command: the guest has no directory %.200s; correct workingDir",
                                      command->has_working_dir ? command->working_dir : "for the image's WORKDIR"));
    case VK_COMMAND_NO_PROGRAM:
        return failed(cc_arena_printf(arena, "start the command: the guest has no executable %.200s; correct command",
                                      command->uses_entrypoint || command->words.count == 0
                                          ? "for the image's ENTRYPOINT or CMD"
                                          : command->words.items[0]));
    case VK_COMMAND_EXITED:
        return failed(
            cc_arena_printf(arena, "the command exited with code %d, and is restarted with backoff; see kubectl logs",
                            vk_command_exit_code(output)));
    case VK_COMMAND_UNSUITABLE:
        return failed("start the command: the guest needs free space in /run, /proc, setsid, and coreutils or busybox");
    default:
        return unanswered(cc_arena_printf(arena, "exit code %d", code), arena);
    }
}

CC_YIELDS static struct result ask_guest(struct vk_op *op, const struct vk_command_request *request) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    struct vk_exec_options call = {.vm_id = op->vm_id};
    struct cc_buf output cc_cleanup(cc_buf_done);
    struct cc_err err = {0};
    int code = 0;
    CC_DEADLINE_MS(CALL_MS);

    cc_buf_init(&output, OUTPUT_BYTES);
    vk_guest_calls_of(op->entry->vm)->ensure(request, &op->arena, &call);
    if (runtime->ops->exec(runtime->ctx, &call, &output, &code, &err) != 0)
        return unanswered(cc_code_name(err.code), &op->arena);
    struct result result = interpret(code, output.data, &request->command, &op->arena);

    result.exit_code = code;
    return result;
}

/* The guest has rebooted itself. The delay keeps one that always says so from flooding the API server. */
static void request_variables(struct vk_entry *entry, struct cc_env_report report) {
    report.reason = CC_ENV_PENDING;
    report.message = "the guest has lost its variables";
    vk_env_annotation_set(entry, &report);
    int64_t wait_ms = cc_mono_diff_ms(entry->command.next_delivery, cc_now_mono());

    wait_ms = wait_ms > 0 ? wait_ms : AT_ONCE_MS;
    entry->command.next_delivery = cc_mono_add_ms(cc_now_mono(), wait_ms + VK_RETRY_FIRST_MS);
    vk_timer_set(entry, VK_ON_ENVIRONMENT, wait_ms);
}

CC_YIELDS static struct result ensure(struct vk_op *op, struct vk_command_request request,
                                      struct cc_env_report report) {
    struct result result = ask_guest(op, &request);

    request.installs_script = result.exit_code == VK_COMMAND_NO_SCRIPT;
    if (request.installs_script)
        result = ask_guest(op, &request);
    if (result.exit_code == VK_COMMAND_NO_VARIABLES && request.needs_variables)
        request_variables(op->entry, report);
    return result;
}

CC_YIELDS static struct result stop(struct vk_op *op, struct vk_command_request request, struct cc_env_report report) {
    request.command = (struct cc_command){.working_dir = request.command.working_dir};
    return ensure(op, request, report);
}

bool vk_command_stop(struct vk_op *op) {
    const struct vk_command_request none = {.command.working_dir = "/", .claim = ""};
    CC_DEADLINE_MS(VK_COMMAND_STOP_MS);

    if (vk_command_subject(op->entry) == 0)
        return true;
    vk_program_forget(op->entry);
    vk_refresh(op->entry);
    while (ensure(op, none, (struct cc_env_report){}).problem)
        if (cc_sleep_ms(STOP_PAUSE_MS, NULL) != 0)
            return false;
    return true;
}

CC_YIELDS static struct result check(struct vk_op *op) {
    struct cc_env_report report = vk_program_variables(op->entry, &op->arena);
    struct vk_command_request request = {.claim = cc_starts_on_claim(&op->pod->base.meta) ? report.claim : "",
                                         .needs_variables = report.file == CC_ENV_FILE_OWN};
    struct cc_err err = {0};

    if (!cc_env_is_deliverable(op->pod))
        return failed("only Linux guests can run a command; remove it");
    const char *text = cc_pod_annotation(op->pod, CC_KEY_COMMAND);
    int rc = vk_guest_calls_of(op->entry->vm)->parse_command(text, &op->arena, &request.command, &err);

    if (rc != 0)
        return failed(cc_arena_printf(&op->arena, "invalid command: %s", err.msg));
    if (cc_text_equal(report.reason, CC_ENV_PENDING))
        return pending("the command waits for its variables");
    if (!cc_text_equal(report.reason, CC_ENV_DELIVERED))
        return pending(cc_arena_printf(&op->arena, "the command waits for its variables: %s", report.message));
    /* The program of the pool's template is stopped now, so that the claim need not wait for that. */
    if (vk_program_awaits_claim(op->entry))
        return stop(op, request, report);
    if (vk_program_awaits_restart(op->entry)) {
        struct result stopped = stop(op, request, report);

        if (stopped.problem)
            return stopped;
        op->entry->command.has_stopped_inherited = true;
    }
    return ensure(op, request, report);
}

static void conclude(struct vk_op *op, struct result result) {
    struct vk_command_state *state = &op->entry->command;
    uint64_t subject = vk_command_subject(op->entry);
    bool is_first = subject != state->subject;

    state->delay_ms = vk_backoff_ms(is_first ? 0 : state->delay_ms, RECHECK_FIRST_MS, VK_COMMAND_CHECK_MS);
    state->unanswered = result.is_unanswered ? 1 + (is_first ? 0 : state->unanswered) : 0;
    if (result.is_unanswered && state->unanswered < UNANSWERED_MAX) {
        if (!is_first)
            return;
        result = pending("the command is starting");
    }
    char *message cc_cleanup(cc_free_p) = cc_utf8_publishable(cc_text_or(result.message, ""), MESSAGE_BYTES);

    if (!is_first && result.exit_code != VK_COMMAND_STARTED && cc_text_equal(message, state->message))
        return;
    /* Event CommandFailed (Warning, Pod): `spec.agent.command` cannot start, has exited or cannot be checked; the pod
     * is not Ready. */
    if (cc_text_equal(result.problem, CC_READY_COMMAND_FAILED))
        vk_event_warn(op->provider, op->pod, "CommandFailed", "%s", message);
    state->starts = (is_first ? 0 : state->starts) + (result.exit_code != VK_COMMAND_RUNNING);
    state->subject = subject;
    state->problem = result.problem;
    vk_text_replace(&state->message, message);
    vk_refresh(op->entry);
}

static bool needs_checks(const struct vk_entry *entry) {
    uint64_t subject = vk_command_subject(entry);

    if (subject == 0 || !vk_program_may_run(entry))
        return false;
    if (!vk_program_awaits_claim(entry))
        return true;
    /* The last process may have started the command for this claim, and not have reported that. */
    return !*vk_entry_annotation(entry, CC_KEY_CLAIM_RECORD) &&
           (subject != entry->command.subject || entry->command.problem);
}

int vk_op_check_command(struct vk_op *op, struct cc_err *err) {
    cc_ignore(err, "a failure is published and checked again");
    if (!needs_checks(op->entry))
        return 0;
    vk_interrupts_allow(op->entry, VK_INTERRUPT_SETUP);
    struct result result = check(op);
    bool is_interrupted = result.is_unanswered && cc_fiber_is_canceled();

    vk_interrupts_end(op->entry);
    vk_timer_clear(op->entry, VK_ON_COMMAND);
    if (!is_interrupted)
        conclude(op, result);
    return 0;
}

void vk_command_check_if_changed(struct vk_op *op) {
    if (vk_command_subject(op->entry) != op->entry->command.subject)
        cc_ignore(vk_op_check_command(op, NULL), "it has no error");
}

/* A timer, because the startup waits until a worker has nothing else left. */
void vk_command_notice(struct vk_entry *entry) {
    if (entry->command.subject != 0 && vk_command_subject(entry) == 0) {
        entry->command.subject = 0;
        vk_refresh(entry);
    }
    if (!needs_checks(entry))
        return;
    if (vk_command_subject(entry) != entry->command.subject)
        vk_timer_set(entry, VK_ON_COMMAND, AT_ONCE_MS);
    else if (!vk_inbox_expects(entry, VK_ON_COMMAND))
        vk_timer_set(entry, VK_ON_COMMAND, entry->command.delay_ms + AT_ONCE_MS);
}

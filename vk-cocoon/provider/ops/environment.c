#include "provider/ops/environment.h"

#include "base/text.h"
#include "obs/log.h"
#include "provider/host/address.h"
#include "provider/host/vms.h"
#include "provider/ops/env_sources.h"
#include "provider/publish/env_annotation.h"
#include "provider/publish/events.h"
#include "provider/state/backoff.h"
#include "provider/state/guest_facts.h"
#include "runtime/env_file.h"

#define CALL_MS 10000 /* for all reads together, and for one guest command */
#define AT_ONCE_MS 1
#define PAUSE_FIRST_MS 200
#define PAUSE_LONGEST_MS 2000
#define SKIPPED_SHOWN 8

static bool is_declared(const struct cc_pod *pod) {
    const struct cc_container *container = cc_pod_agent_container(pod);

    return container && cc_env_is_declared(container->env_from, container->env);
}

static struct cc_env_report report_of(const struct vk_entry *entry, struct cc_arena *arena) {
    struct cc_env_report report;

    cc_env_report_parse(vk_entry_annotation(entry, CC_KEY_ENVIRONMENT), arena, &report);
    return report;
}

static bool is_of_this_run(const struct cc_env_report *report, const struct vk_vm *vm) {
    return vm && cc_text_equal(report->vm_id, vm->id) && cc_text_equal(report->started, vm->started);
}

bool vk_environment_applies(const struct vk_entry *entry) {
    return entry->pod && (is_declared(entry->pod) || *vk_entry_annotation(entry, CC_KEY_ENVIRONMENT)) &&
           cc_env_is_deliverable(entry->pod);
}

/* --- one attempt -------------------------------------------------------------------------------------------------- */

struct attempt {
    struct cc_env_report report;
    bool is_complete;                 /* the guest has what it should have */
    bool is_transient;                /* the failure may pass within seconds */
    const char *skipped, *unexpanded; /* Warnings of a delivery; NULL or "" = none */
};

static void note_failure(struct vk_op *op, struct attempt *attempt, const char *reason, const struct cc_err *err) {
    attempt->report.reason = reason;
    attempt->report.message = cc_arena_strdup(&op->arena, err->msg);
    attempt->is_transient = err->code == CC_UNAVAILABLE;
}

/* The command's output is dropped unread, since the guest may echo its input. UNAVAILABLE: the agent may be starting.
 */
static int run_in_guest(struct vk_op *op, struct vk_exec_options *command, const char *verb, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    struct cc_err cause = {0};
    int exit_code = 0;
    CC_DEADLINE_MS(CALL_MS);

    command->vm_id = op->vm_id;
    if (runtime->ops->exec(runtime->ctx, command, NULL, &exit_code, &cause) != 0)
        cc_err_set(err, CC_UNAVAILABLE, "cocoon vm exec: %s; check that cocoon-agent runs in the guest",
                   cc_code_name(cause.code));
    else if (exit_code == 0)
        return 0;
    else if (exit_code == VK_ENV_EXIT_NOT_TMPFS)
        cc_err_set(err, CC_UNSUPPORTED, "it is not on a tmpfs; mount one on /run in the image");
    else if (exit_code == VK_ENV_EXIT_NOT_WRITTEN)
        cc_err_set(err, CC_IO, "the guest could not change it; check that /run is writable and has free space");
    else
        cc_err_set(err, CC_UNAVAILABLE,
                   "cocoon vm exec: exit code %d; check that the guest has sh and runs cocoon-agent", exit_code);
    return cc_err_wrap(err, "%s " VK_ENV_PATH " in vm %s", verb, op->spec.vm_name);
}

static const char *describe_skipped(const struct cc_strmap *skipped, struct cc_arena *arena) {
    const char *text = "";

    for (size_t i = 0; i < skipped->count && i < SKIPPED_SHOWN; i++)
        text = cc_arena_printf(arena, "%s%s%.64s (%s)", text, i == 0 ? "skipped " : ", ", skipped->items[i].key,
                               skipped->items[i].value);
    return skipped->count > SKIPPED_SHOWN
               ? cc_arena_printf(arena, "%s and %zu more", text, skipped->count - SKIPPED_SHOWN)
               : text;
}

static const char *describe_unexpanded(const char *name, struct cc_arena *arena) {
    return name ? cc_arena_printf(arena,
                                  "%.64s refers to another variable, and is delivered literally; to expand $(NAME), "
                                  "set spec.agent.expandEnv",
                                  name)
                : "";
}

static int resolve(struct vk_op *op, struct vk_env_values *ret, struct cc_err *err) {
    CC_DEADLINE_MS(CALL_MS);
    struct vk_env_subject subject = {op->pod, cc_arena_strdup(&op->arena, vk_address_of(op->entry)),
                                     op->provider->options.node_ip};

    return vk_env_resolve(op->provider->options.kube, &subject, &op->arena, ret, err);
}

static const char *reason_of_sources(int code) {
    if (code == CC_DENIED)
        return CC_ENV_FORBIDDEN;
    if (code == CC_NOT_FOUND)
        return CC_ENV_SOURCE_NOT_FOUND;
    return code == CC_LIMIT ? CC_ENV_TOO_LARGE : CC_ENV_SOURCE_UNAVAILABLE;
}

static void write_file(struct vk_op *op, struct attempt *attempt) {
    struct cc_buf input cc_cleanup(cc_buf_done) = {0};
    struct vk_env_values values;
    struct cc_err err = {0};
    int rc = resolve(op, &values, &err);

    if (rc == 0)
        rc = vk_env_file_render(&values.variables, &input, &err);
    if (rc == CC_LIMIT)
        cc_err_wrap(&err, "the environment must be made smaller");
    if (rc != 0) {
        note_failure(op, attempt, reason_of_sources(rc), &err);
        return;
    }
    struct vk_exec_options command = {.input = input.data, .input_bytes = input.len};

    vk_env_write_command(VK_ENV_DIRECTORY, &op->arena, &command);
    rc = run_in_guest(op, &command, "write", &err);
    /* A command whose result was lost may have written the file. */
    if (rc == 0 || (rc == CC_UNAVAILABLE && attempt->report.file == CC_ENV_FILE_NONE))
        attempt->report.file = CC_ENV_FILE_OWN;
    if (rc != 0) {
        note_failure(op, attempt, CC_ENV_GUEST_FAILED, &err);
        return;
    }
    attempt->report.reason = CC_ENV_DELIVERED;
    attempt->report.is_expanded = values.is_expanded;
    attempt->skipped = describe_skipped(&values.skipped, &op->arena);
    attempt->unexpanded = describe_unexpanded(values.unexpanded, &op->arena);
    attempt->report.message = cc_arena_printf(&op->arena, "%s%s%s", attempt->unexpanded,
                                              *attempt->unexpanded && *attempt->skipped ? "; " : "", attempt->skipped);
    attempt->is_complete = true;
}

static void remove_file(struct vk_op *op, struct attempt *attempt) {
    struct vk_exec_options command = {0};
    struct cc_err err = {0};

    vk_env_remove_command(VK_ENV_DIRECTORY, &op->arena, &command);
    if (run_in_guest(op, &command, "remove the outdated", &err) == 0)
        attempt->report.file = CC_ENV_FILE_NONE;
    else
        note_failure(op, attempt, CC_ENV_GUEST_FAILED, &err);
}

/* False when it was interrupted. */
static bool try_once(struct vk_op *op, struct attempt *ret) {
    struct vk_entry *entry = op->entry;
    bool has_variables = is_declared(op->pod);

    *ret = (struct attempt){.report = report_of(entry, &op->arena)};
    ret->report.vm_id = op->vm_id;
    ret->report.started = cc_arena_strdup(&op->arena, entry->vm->started);
    vk_interrupts_allow(entry, VK_INTERRUPT_SETUP);
    if (has_variables)
        write_file(op, ret);
    /* An outage takes no values away that this pod was given. A source that was deleted or forbidden does. */
    if (!ret->is_complete && !cc_fiber_is_canceled() &&
        (ret->report.file == CC_ENV_FILE_INHERITED || (ret->report.file == CC_ENV_FILE_OWN && !ret->is_transient)))
        remove_file(op, ret);
    if (!has_variables)
        ret->is_complete = ret->report.file == CC_ENV_FILE_NONE;
    bool is_interrupted = !ret->is_complete && cc_fiber_is_canceled();

    vk_interrupts_end(entry);
    return !is_interrupted;
}

static void conclude(struct vk_op *op, const struct attempt *attempt) {
    struct vk_entry *entry = op->entry;
    const struct cc_env_report *report = &attempt->report;
    bool is_new = vk_env_annotation_set(entry, attempt->is_complete && !is_declared(op->pod) ? NULL : report);

    vk_timer_clear(entry, VK_ON_ENVIRONMENT);
    entry->environment_delay_ms =
        attempt->is_complete ? 0 : vk_backoff_ms(entry->environment_delay_ms, VK_RETRY_FIRST_MS, VK_RETRY_LONGEST_MS);
    if (!attempt->is_complete)
        vk_timer_set(entry, VK_ON_ENVIRONMENT, entry->environment_delay_ms);
    if (is_new && !attempt->is_complete) {
        cc_log_warn("environment not delivered, trying again later", CC_KV("pod", entry->key),
                    CC_KV("error", report->message));
        vk_event_warn(op->provider, op->pod, "EnvironmentDeliveryFailed", "%s", report->message);
    }
    if (is_new && !cc_text_is_empty(attempt->skipped))
        vk_event_warn(op->provider, op->pod, "EnvironmentVariablesSkipped", "%s", attempt->skipped);
    if (is_new && !cc_text_is_empty(attempt->unexpanded))
        vk_event_warn(op->provider, op->pod, "EnvironmentNotExpanded", "%s", attempt->unexpanded);
    vk_env_annotation_flush(entry);
}

/* --- before and after ready --------------------------------------------------------------------------------------- */

int64_t vk_environment_step(struct vk_op *op) {
    struct vk_readiness *run = &op->entry->readiness;
    struct attempt attempt;

    if (!vk_environment_applies(op->entry))
        return 0;
    /* The guest is set up, so a request need not wait for the rest of a resumed setup. */
    op->entry->held_until = (struct cc_mono){0};
    op->entry->environment_delay_ms = 0;
    if (!try_once(op, &attempt))
        return AT_ONCE_MS;
    if (attempt.is_transient && !vk_guest_lacks_agent(op->entry) &&
        cc_mono_diff_ms(cc_now_mono(), run->began) < (run->is_wake ? VK_ENV_WAKE_WAIT_MS : VK_ENV_WAIT_MS))
        return run->delay_ms = vk_backoff_ms(run->delay_ms, PAUSE_FIRST_MS, PAUSE_LONGEST_MS);
    conclude(op, &attempt);
    return 0;
}

static bool needs_attempt(const struct vk_entry *entry) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (!vk_environment_applies(entry))
        return false;
    struct cc_env_report report = report_of(entry, &arena);

    return !is_of_this_run(&report, entry->vm) || !cc_text_equal(report.reason, CC_ENV_DELIVERED) ||
           (!report.is_expanded && cc_flag_is_set(&entry->pod->base.meta.annotations, CC_KEY_EXPAND_ENV));
}

int vk_op_deliver_environment(struct vk_op *op, struct cc_err *err) {
    struct attempt attempt;

    cc_ignore(err, "a failure is published and retried");
    if (needs_attempt(op->entry) && try_once(op, &attempt))
        conclude(op, &attempt);
    return 0;
}

/* A timer, because the startup waits until a worker has nothing else left. */
void vk_environment_notice(struct vk_entry *entry) {
    if (entry->state.phase == VK_PHASE_READY && !vk_inbox_expects(entry, VK_ON_ENVIRONMENT) && needs_attempt(entry))
        vk_timer_set(entry, VK_ON_ENVIRONMENT, AT_ONCE_MS);
}

/* --- snapshots ---------------------------------------------------------------------------------------------------- */

const char *vk_environment_mark(const struct vk_entry *entry) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (!entry || !vk_environment_applies(entry))
        return "";
    struct cc_env_report report = report_of(entry, &arena);

    /* Without a report of this run, an attempt that was interrupted may have written the file. */
    return report.file != CC_ENV_FILE_NONE || !is_of_this_run(&report, entry->vm) ? VK_DESCRIPTION_HAS_ENV : "";
}

void vk_environment_inherit(struct vk_op *op, const char *description) {
    if (!cc_text_ends_with(cc_text_or(description, ""), VK_DESCRIPTION_HAS_ENV) || !cc_env_is_deliverable(op->pod) ||
        report_of(op->entry, &op->arena).file != CC_ENV_FILE_NONE)
        return;
    vk_env_annotation_set(op->entry, &(struct cc_env_report){.reason = CC_ENV_PENDING, .file = CC_ENV_FILE_INHERITED});
    /* Before the clone, so that the next process knows it too. */
    vk_env_annotation_flush(op->entry);
}

#include "provider/ops/environment.h"

#include "base/text.h"
#include "meta/claim.h"
#include "meta/credentials.h"
#include "obs/log.h"
#include "provider/host/address.h"
#include "provider/host/vms.h"
#include "provider/ops/command.h"
#include "provider/ops/env_sources.h"
#include "provider/ops/trust.h"
#include "provider/publish/credentials.h"
#include "provider/publish/env_annotation.h"
#include "provider/publish/events.h"
#include "provider/publish/refresh.h"
#include "provider/state/backoff.h"
#include "provider/state/guest_facts.h"
#include "provider/state/network_rules.h"
#include "provider/state/program.h"
#include "runtime/env_file.h"
#include "runtime/guest_calls.h"

#define CALL_MS 10000 /* for all reads together, and for one guest command */
#define AT_ONCE_MS 1
#define PAUSE_FIRST_MS 200
#define PAUSE_LONGEST_MS 2000
#define SKIPPED_SHOWN 8
#define NEEDS_PLAIN_IMAGE "a shell cannot export the name; rename it, or use a plain image"
#define NEEDS_NEW_GUEST "this guest's cocoon-guest is too old for the name; create a new guest from its image"

static bool is_claimed(const struct cc_pod *pod) {
    return *cc_pod_annotation(pod, CC_KEY_CLAIM_RECORD) != '\0';
}

/* Any other pod has a report only while its guest may hold another pod's file. */
static bool needs_report(const struct cc_pod *pod) {
    return is_claimed(pod) || cc_pod_has_variables(pod) || vk_pod_names_credential(pod);
}

static struct cc_env_report report_of(const struct vk_entry *entry, struct cc_arena *arena) {
    struct cc_env_report report;

    cc_env_report_parse(vk_entry_annotation(entry, CC_KEY_ENVIRONMENT), arena, &report);
    return report;
}

static bool is_of_this_run(const struct cc_env_report *report, const struct vk_vm *vm) {
    return vm && cc_text_equal(report->vm_id, vm->id) && cc_text_equal(report->started, vm->started);
}

static bool lacks_only_credentials(const struct cc_env_report *report) {
    return cc_text_equal(report->reason, CC_CLAIM_CREDENTIALS_NOT_READY);
}

/* The report, which may be of a failure, is from before the pod was claimed. */
static bool has_new_claim(const struct vk_entry *entry) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_claim_record claim;

    return cc_claim_record_of(&entry->pod->base.meta, &arena, &claim) &&
           !cc_text_equal(report_of(entry, &arena).claim, claim.uid);
}

/* The report is from before the pod got its first credential, or lost its last. */
static bool has_new_credentials(const struct vk_entry *entry) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_env_report report = report_of(entry, &arena);

    return vk_pod_names_credential(entry->pod) != (*report.ca || *report.ca_problem);
}

bool vk_environment_applies(const struct vk_entry *entry) {
    return entry->pod && (needs_report(entry->pod) || *vk_entry_annotation(entry, CC_KEY_ENVIRONMENT)) &&
           cc_env_is_deliverable(entry->pod);
}

/* --- one attempt -------------------------------------------------------------------------------------------------- */

struct attempt {
    struct cc_env_report report;
    bool is_complete;                 /* the guest has what it should have, apart from the CA */
    bool is_transient;                /* the failure may pass within seconds */
    bool must_pause;                  /* `ready` waits for that */
    const char *skipped, *unexpanded; /* Warnings of a delivery; NULL or "" = none */
};

static void note_failure(struct vk_op *op, struct attempt *attempt, const char *reason, const struct cc_err *err) {
    attempt->report.reason = reason;
    attempt->report.message = cc_arena_strdup(&op->arena, err->msg);
    attempt->is_transient = err->code == CC_UNAVAILABLE;
}

/* The command's output is dropped unread, since the guest may echo its input. UNAVAILABLE: the agent may be starting.
 * *ret_is_unknown (may be NULL) is set to true if cocoon-guest lacks the call. */
static int run_in_guest(struct vk_op *op, struct vk_exec_options *command, const char *verb, bool *ret_is_unknown,
                        struct cc_err *err) {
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
    if (ret_is_unknown && exit_code == VK_GUEST_EXIT_USAGE)
        *ret_is_unknown = true;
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

/* Moves the variables that this guest cannot take to values->skipped. LIMIT: nothing was sent. */
static int send_variables(struct vk_op *op, struct vk_env_values *values, struct cc_err *err) {
    const struct vk_guest_calls *calls = vk_guest_calls_of(op->entry->vm);

    for (const char *why = calls->write_any_variables ? nullptr : NEEDS_PLAIN_IMAGE;; why = NEEDS_NEW_GUEST) {
        struct cc_buf input cc_cleanup(cc_buf_done) = {0};
        bool has_unexportable = vk_env_skip_unexportable(values, why, &op->arena), is_unknown = false;
        int rc = vk_env_file_render(&values->variables, &input, err);

        if (rc != 0)
            return rc;
        struct vk_exec_options command = {.input = input.data, .input_bytes = input.len};

        if (has_unexportable && calls->write_any_variables)
            calls->write_any_variables(&op->arena, &command);
        else
            calls->write_variables(&op->arena, &command);
        rc = run_in_guest(op, &command, "write", &is_unknown, err);
        if (!has_unexportable || !is_unknown)
            return rc;
        *err = (struct cc_err){0};
    }
}

static void write_file(struct vk_op *op, struct attempt *attempt) {
    struct vk_env_values values;
    struct cc_err err = {0};
    int rc = resolve(op, &values, &err);
    bool is_resolved = rc == 0;

    if (is_resolved)
        rc = send_variables(op, &values, &err);
    if (rc == CC_LIMIT)
        cc_err_wrap(&err, "the environment must be made smaller");
    if (!is_resolved || rc == CC_LIMIT) {
        note_failure(op, attempt, reason_of_sources(rc), &err);
        return;
    }
    /* A command whose result was lost may have written the file. */
    if (rc == 0 || (rc == CC_UNAVAILABLE && attempt->report.file == CC_ENV_FILE_NONE))
        attempt->report.file = CC_ENV_FILE_OWN;
    if (rc != 0) {
        note_failure(op, attempt, CC_ENV_GUEST_FAILED, &err);
        return;
    }
    attempt->report.reason = CC_ENV_DELIVERED;
    attempt->report.is_expanded = values.is_expanded;
    attempt->report.sources = values.sources;
    attempt->skipped = describe_skipped(&values.skipped, &op->arena);
    attempt->unexpanded = describe_unexpanded(values.unexpanded, &op->arena);
    attempt->report.message = cc_arena_printf(&op->arena, "%s%s%s", attempt->unexpanded,
                                              *attempt->unexpanded && *attempt->skipped ? "; " : "", attempt->skipped);
    attempt->is_complete = true;
}

static void remove_file(struct vk_op *op, struct attempt *attempt) {
    struct vk_exec_options command = {0};
    struct cc_err err = {0};

    vk_guest_calls_of(op->entry->vm)->remove_variables(&op->arena, &command);
    if (run_in_guest(op, &command, "remove the outdated", nullptr, &err) == 0)
        attempt->report.file = CC_ENV_FILE_NONE;
    else
        note_failure(op, attempt, CC_ENV_GUEST_FAILED, &err);
}

/* Before the variables, so that a guest never has a claim's Secrets without its restrictions. */
static bool await_claim_rules(struct vk_op *op, struct attempt *attempt) {
    struct cc_claim_record claim;
    struct cc_err err = {0};
    bool is_valid = cc_claim_record_of(&op->pod->base.meta, &op->arena, &claim) || !is_claimed(op->pod);
    CC_DEADLINE_MS(CALL_MS);

    attempt->report.claim = claim.uid;
    if (!is_valid)
        cc_err_set(&err, CC_INVALID, "the annotation " CC_KEY_CLAIM_RECORD " is malformed; create a new claim");
    else if (claim.labels.count == 0 || vk_entry_await_rules(op->entry, &err) == 0)
        return true;
    note_failure(op, attempt, is_valid ? CC_CLAIM_RULES_FAILED : CC_CLAIM_INVALID_RECORD, &err);
    return false;
}

static void deliver_variables(struct vk_op *op, struct attempt *ret) {
    bool has_variables = cc_pod_has_variables(op->pod);
    bool has_rules = await_claim_rules(op, ret);

    if (has_rules && has_variables)
        write_file(op, ret);
    /* An outage takes no values away that this pod was given. A source that was deleted or forbidden does. */
    if (!ret->is_complete && !cc_fiber_is_canceled() &&
        (ret->report.file == CC_ENV_FILE_INHERITED || (ret->report.file == CC_ENV_FILE_OWN && !ret->is_transient)))
        remove_file(op, ret);
    if (has_rules && !has_variables && ret->report.file == CC_ENV_FILE_NONE) {
        ret->is_complete = true;
        ret->report.reason = CC_ENV_DELIVERED;
        ret->report.message = "";
        ret->report.is_expanded = cc_flag_is_set(&op->pod->base.meta.annotations, CC_KEY_EXPAND_ENV);
    }
}

/* Whether `ready` still waits for a transient failure to pass. */
static bool may_wait(const struct vk_entry *entry) {
    const struct vk_readiness *run = &entry->readiness;

    return entry->state.step == VK_STEP_ENVIRONMENT && !vk_guest_lacks_agent(entry) &&
           cc_mono_diff_ms(cc_now_mono(), run->began) < (run->is_wake ? VK_ENV_WAKE_WAIT_MS : VK_ENV_WAIT_MS);
}

/* Only a start and a claim wait for the proxy. */
static int prepare_credentials(struct vk_op *op, struct cc_env_report *report, struct cc_err *err) {
    int rc = vk_trust_install(op, report, err);
    bool awaits_proxy = op->entry->state.step == VK_STEP_ENVIRONMENT || is_claimed(op->pod);

    return rc == 0 && awaits_proxy ? vk_trust_await_proxy(op, err) : rc;
}

/* Returns false if the attempt has no result, and must be repeated. */
typedef CC_YIELDS bool (*deliver_fn)(struct vk_op *op, struct attempt *attempt);

static bool deliver_all(struct vk_op *op, struct attempt *attempt) {
    struct cc_err err = {0};
    int rc = vk_pod_names_credential(op->pod) ? prepare_credentials(op, &attempt->report, &err) : 0;

    if (rc != 0 && cc_fiber_is_canceled())
        return false;
    /* Before the variables, because a file that this attempt wrote would be missing from the report. */
    if (rc == CC_UNAVAILABLE && may_wait(op->entry)) {
        attempt->must_pause = true;
        return false;
    }
    deliver_variables(op, attempt);
    if (!attempt->is_complete && cc_fiber_is_canceled())
        return false;
    attempt->must_pause = attempt->is_transient && may_wait(op->entry);
    if (attempt->is_complete && rc != 0 && is_claimed(op->pod)) {
        attempt->is_complete = false;
        note_failure(op, attempt, CC_CLAIM_CREDENTIALS_NOT_READY, &err);
    }
    return !attempt->must_pause;
}

/* A guest that has its variables keeps them until its next start, whatever has happened to their sources. */
static bool deliver_ca(struct vk_op *op, struct attempt *attempt) {
    struct cc_err err = {0};

    attempt->is_complete = true;
    return !vk_pod_names_credential(op->pod) || vk_trust_install(op, &attempt->report, &err) == 0 ||
           !cc_fiber_is_canceled();
}

/* Like deliver_ca, it leaves the variables alone. */
static bool retry_credentials(struct vk_op *op, struct attempt *attempt) {
    struct cc_err err = {0};

    if (vk_pod_names_credential(op->pod) && prepare_credentials(op, &attempt->report, &err) != 0) {
        note_failure(op, attempt, CC_CLAIM_CREDENTIALS_NOT_READY, &err);
        return !cc_fiber_is_canceled();
    }
    attempt->is_complete = true;
    attempt->report.reason = CC_ENV_DELIVERED;
    attempt->report.message = "";
    return true;
}

static bool try_once(struct vk_op *op, deliver_fn deliver, struct attempt *ret) {
    struct vk_entry *entry = op->entry;

    *ret = (struct attempt){.report = report_of(entry, &op->arena)};
    if (!is_of_this_run(&ret->report, entry->vm) || !vk_pod_names_credential(op->pod))
        ret->report.ca = ret->report.ca_problem = "";
    ret->report.vm_id = op->vm_id;
    ret->report.started = cc_arena_strdup(&op->arena, entry->vm->started);
    /* Now, so that a change of the roots during this attempt leads to another. */
    vk_timer_clear(entry, VK_ON_ENVIRONMENT);
    vk_interrupts_allow(entry, VK_INTERRUPT_SETUP);
    bool has_result = deliver(op, ret);

    vk_interrupts_end(entry);
    return has_result;
}

static void conclude(struct vk_op *op, const struct attempt *attempt) {
    struct vk_entry *entry = op->entry;
    const struct cc_env_report *report = &attempt->report;
    /* The author of a claim is waiting, and may create its Secret only after it. */
    int64_t first_ms = is_claimed(op->pod) ? PAUSE_FIRST_MS : VK_RETRY_FIRST_MS;
    int64_t last_ms = has_new_claim(entry) || has_new_credentials(entry) ? 0 : entry->environment_delay_ms;
    bool changes_condition = vk_pod_names_credential(op->pod) || has_new_credentials(entry);
    bool was_blocked = vk_program_judge(entry).blocks_ready;
    bool needs_retry = !attempt->is_complete || *report->ca_problem;
    bool is_new = vk_env_annotation_set(entry, attempt->is_complete && !needs_report(op->pod) ? NULL : report);

    if (is_new && is_claimed(op->pod) && cc_text_equal(report->reason, CC_ENV_SOURCE_NOT_FOUND))
        last_ms = 0;
    entry->environment_delay_ms = needs_retry ? vk_backoff_ms(last_ms, first_ms, VK_RETRY_LONGEST_MS) : 0;
    if (needs_retry)
        vk_timer_set(entry, VK_ON_ENVIRONMENT, entry->environment_delay_ms);
    if (is_new && (changes_condition || was_blocked != vk_program_judge(entry).blocks_ready))
        vk_refresh(entry);
    if (is_new && !attempt->is_complete) {
        cc_log_warn("environment not delivered, trying again later", CC_KV("pod", entry->key),
                    CC_KV("error", report->message));
        /* Event EnvironmentDeliveryFailed (Warning, Pod): The guest did not get its variables, or an outdated file of
         * them was not removed. It keeps running, and the node tries again. */
        vk_event_warn(op->provider, op->pod, "EnvironmentDeliveryFailed", "%s", report->message);
    }
    /* Event EnvironmentVariablesSkipped (Warning, Pod): The guest got its variables, except for those that the message
     * names. */
    if (is_new && !cc_text_is_empty(attempt->skipped))
        vk_event_warn(op->provider, op->pod, "EnvironmentVariablesSkipped", "%s", attempt->skipped);
    /* Event EnvironmentNotExpanded (Warning, Pod): A value has `$(NAME)` of a defined variable, and the set lacks
     * `expandEnv`. */
    if (is_new && !cc_text_is_empty(attempt->unexpanded))
        vk_event_warn(op->provider, op->pod, "EnvironmentNotExpanded", "%s", attempt->unexpanded);
    vk_command_check_if_changed(op);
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
    if (!try_once(op, deliver_all, &attempt)) {
        if (!attempt.must_pause)
            return AT_ONCE_MS;
        return run->delay_ms = vk_backoff_ms(run->delay_ms, PAUSE_FIRST_MS, PAUSE_LONGEST_MS);
    }
    conclude(op, &attempt);
    return 0;
}

static bool needs_variables(const struct vk_entry *entry) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_env_report report = report_of(entry, &arena);

    return !is_of_this_run(&report, entry->vm) || has_new_claim(entry) ||
           !(cc_text_equal(report.reason, CC_ENV_DELIVERED) || lacks_only_credentials(&report)) ||
           (!report.is_expanded && cc_flag_is_set(&entry->pod->base.meta.annotations, CC_KEY_EXPAND_ENV));
}

int vk_op_deliver_environment(struct vk_op *op, struct cc_err *err) {
    struct vk_entry *entry = op->entry;
    struct attempt attempt;

    cc_ignore(err, "a failure is published and retried");
    if (!vk_environment_applies(entry) ||
        !(needs_variables(entry) || vk_pod_names_credential(op->pod) || has_new_credentials(entry)))
        return 0;
    struct cc_env_report report = report_of(entry, &op->arena);
    deliver_fn deliver_rest = lacks_only_credentials(&report) ? retry_credentials : deliver_ca;

    if (try_once(op, needs_variables(entry) ? deliver_all : deliver_rest, &attempt))
        conclude(op, &attempt);
    else
        vk_timer_set(entry, VK_ON_ENVIRONMENT, AT_ONCE_MS);
    return 0;
}

/* A timer, because the startup waits until a worker has nothing else left. */
void vk_environment_notice(struct vk_entry *entry) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (entry->state.phase != VK_PHASE_READY || !vk_environment_applies(entry))
        return;
    struct cc_env_report report = report_of(entry, &arena);
    bool is_incomplete = needs_variables(entry) || lacks_only_credentials(&report) || *report.ca_problem;

    if (has_new_claim(entry) || has_new_credentials(entry) ||
        (is_incomplete && !vk_inbox_expects(entry, VK_ON_ENVIRONMENT)))
        vk_timer_set(entry, VK_ON_ENVIRONMENT, AT_ONCE_MS);
}

/* --- snapshots ---------------------------------------------------------------------------------------------------- */

const char *vk_environment_mark(const struct vk_entry *entry) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (!entry || !vk_environment_applies(entry))
        return "";
    struct cc_env_report report = report_of(entry, &arena);

    /* An attempt that was interrupted may have written the file, and is not in the report. */
    bool is_unknown = !is_of_this_run(&report, entry->vm) || is_claimed(entry->pod);

    return report.file != CC_ENV_FILE_NONE || is_unknown ? VK_DESCRIPTION_HAS_ENV : "";
}

void vk_environment_inherit(struct vk_op *op, const char *description) {
    if (!cc_text_ends_with(cc_text_or(description, ""), VK_DESCRIPTION_HAS_ENV) || !cc_env_is_deliverable(op->pod) ||
        report_of(op->entry, &op->arena).file != CC_ENV_FILE_NONE)
        return;
    vk_env_annotation_set(op->entry, &(struct cc_env_report){.reason = CC_ENV_PENDING, .file = CC_ENV_FILE_INHERITED});
    /* Before the clone, so that the next process knows it too. */
    vk_env_annotation_flush(op->entry);
}

#include "provider/state/program.h"

#include "base/text.h"
#include "meta/claim.h"
#include "meta/credentials.h"
#include "meta/program.h"
#include "runtime/guest_calls.h"

bool vk_program_may_run(const struct vk_entry *entry) {
    return entry->state.vm == VK_VM_UP && entry->state.phase == VK_PHASE_READY &&
           entry->state.deletion == VK_DELETION_NONE && vk_entry_goal(entry) == VK_GOAL_RUN &&
           !entry->provider->is_shutting_down && entry->space.stop == VK_STOP_NONE;
}

struct cc_env_report vk_program_variables(const struct vk_entry *entry, struct cc_arena *arena) {
    const struct cc_container *container = cc_pod_agent_container(entry->pod);
    struct cc_env_report report;

    if (!cc_env_report_parse(vk_entry_annotation(entry, CC_KEY_ENVIRONMENT), arena, &report))
        report.reason =
            container && cc_env_is_declared(container->env_from, container->env) ? CC_ENV_PENDING : CC_ENV_DELIVERED;
    else if (!cc_text_equal(report.vm_id, entry->vm->id) || !cc_text_equal(report.started, entry->vm->started))
        report.reason = CC_ENV_PENDING;
    /* The guest has its variables then, and a revoked key must not stop its command. */
    else if (cc_text_equal(report.reason, CC_CLAIM_CREDENTIALS_NOT_READY))
        report.reason = CC_ENV_DELIVERED;
    return report;
}

bool vk_program_awaits_claim(const struct vk_entry *entry) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    return cc_starts_on_claim(&entry->pod->base.meta) && !*vk_program_variables(entry, &arena).claim;
}

bool vk_program_awaits_restart(const struct vk_entry *entry) {
    return cc_text_equal(vk_entry_annotation(entry, CC_KEY_POOLED), CC_POOLED_RESTART) &&
           !*vk_entry_annotation(entry, CC_KEY_CLAIM_RECORD) && !entry->command.has_stopped_inherited;
}

/* The address and the VM id of an unmanaged pod are whatever its author wrote. */
static bool has(const struct vk_entry *entry, const char *key) {
    return entry->vm && *vk_entry_annotation(entry, key) && cc_pod_is_managed(entry->pod);
}

static bool has_command(const struct vk_entry *entry) {
    return has(entry, CC_KEY_COMMAND) ||
           (vk_guest_calls_of(entry->vm)->runs_entrypoint && cc_pod_is_managed(entry->pod));
}

static uint64_t subject_of(const struct vk_entry *entry, const char *key, const char *detail, uint64_t hash) {
    const char *parts[] = {entry->pod->base.meta.uid, entry->vm->id, entry->vm->started,
                           vk_entry_annotation(entry, key), detail};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(parts); i++)
        hash = cc_text_hash(parts[i], hash);
    return hash | 1;
}

uint64_t vk_command_subject(const struct vk_entry *entry) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (!has_command(entry))
        return 0;
    return subject_of(entry, CC_KEY_COMMAND, vk_program_variables(entry, &arena).reason,
                      vk_program_awaits_claim(entry));
}

uint64_t vk_readiness_probe_subject(const struct vk_entry *entry) {
    if (!has(entry, CC_KEY_READINESS_PROBE) || vk_program_awaits_claim(entry))
        return 0;
    uint64_t command = vk_command_subject(entry);

    if (command != 0 && (command != entry->command.subject || entry->command.problem))
        return 0;
    return subject_of(entry, CC_KEY_READINESS_PROBE, vk_entry_annotation(entry, CC_KEY_PORTS),
                      command + entry->command.starts);
}

/* An outage of the API server leaves a guest the values that it has. */
static bool lacks_variables(const struct vk_entry *entry) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (!entry->vm || !cc_env_is_deliverable(entry->pod) || !cc_pod_has_variables(entry->pod))
        return false;
    struct cc_env_report report = vk_program_variables(entry, &arena);

    return !cc_text_equal(report.reason, CC_ENV_DELIVERED) &&
           !(cc_text_equal(report.reason, CC_ENV_SOURCE_UNAVAILABLE) && report.file == CC_ENV_FILE_OWN);
}

struct vk_program_verdict vk_program_judge(const struct vk_entry *entry) {
    const struct vk_probe_state *state = &entry->readiness_probe;

    if (!has_command(entry) && lacks_variables(entry))
        return (struct vk_program_verdict){
            true, CC_READY_VARIABLES_PENDING,
            "the guest lacks its variables; see its set's condition EnvironmentDelivered"};
    if (!has_command(entry) && !has(entry, CC_KEY_READINESS_PROBE))
        return (struct vk_program_verdict){0};
    uint64_t command = vk_command_subject(entry), probe = vk_readiness_probe_subject(entry);

    if (command != 0 && command != entry->command.subject)
        return (struct vk_program_verdict){true, CC_READY_COMMAND_PENDING, "the command is starting"};
    if (command != 0 && entry->command.problem)
        return (struct vk_program_verdict){true, entry->command.problem, entry->command.message};
    if (probe != 0 && (probe != state->subject || !state->passes))
        return (struct vk_program_verdict){
            true, CC_READY_PROBE_FAILED,
            cc_text_or(probe == state->subject ? state->message : NULL, "the readiness probe has not passed yet")};
    return (struct vk_program_verdict){false, CC_READY_PROGRAM, "program ok"};
}

void vk_program_inherit(struct vk_entry *entry) {
    if (!cc_pod_program_is_ready(entry->pod))
        return;
    entry->command.subject = vk_command_subject(entry);
    entry->command.has_stopped_inherited = true;
    entry->readiness_probe.subject = vk_readiness_probe_subject(entry);
    entry->readiness_probe.passes = true;
}

void vk_program_forget(struct vk_entry *entry) {
    entry->command.subject = 0;
    entry->readiness_probe.passes = false;
}

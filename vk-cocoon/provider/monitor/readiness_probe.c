#include "provider/monitor/readiness_probe.h"

#include "base/alloc.h"
#include "base/text.h"
#include "provider/host/address.h"
#include "provider/monitor/activity.h"
#include "provider/publish/events.h"
#include "provider/publish/refresh.h"
#include "provider/state/program.h"
#include "provider/state/tasks.h"
#include "runtime/guest_calls.h"

#define FIRST_PAUSE_MS 100
#define EXEC_OVERHEAD_MS 5000 /* for the CLI and the agent; the guest enforces the probe's own timeout */

struct prober {
    struct vk_entry *entry;
    struct cc_readiness_probe probe;
    int32_t streak;   /* of results that contradict the present verdict */
    int64_t pause_ms; /* grows to the period, so that a program that is starting is not waited for longer than needed */
};

static bool is_current(const struct vk_entry *entry) {
    return entry->readiness_probe.fiber == cc_fiber_current() && !cc_fiber_is_canceled() && vk_program_may_run(entry) &&
           vk_readiness_probe_subject(entry) == entry->readiness_probe.subject;
}

/* --- one probe ---------------------------------------------------------------------------------------------------- */

CC_YIELDS static int run_in_guest(const struct prober *prober, struct cc_err *err) {
    const struct vk_runtime *runtime = &prober->entry->provider->options.runtime;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_exec_options call = {.vm_id = cc_arena_strdup(&arena, prober->entry->vm->id)};
    int code = 0;
    CC_DEADLINE_MS((int64_t)prober->probe.timeout_s * 1000 + EXEC_OVERHEAD_MS);

    if (!cc_env_is_deliverable(prober->entry->pod))
        return cc_err_set(err, CC_UNSUPPORTED, "exec needs a Linux guest; use httpGet or tcpSocket");
    vk_guest_calls_of(prober->entry->vm)->probe(&prober->probe, &arena, &call);
    int rc = runtime->ops->exec(runtime->ctx, &call, NULL, &code, err);

    if (rc != 0 || code == 0)
        return rc;
    return cc_err_set(err, code == VK_PROBE_EXIT_KILLED ? CC_TIMEOUT : CC_IO, "the command exited with code %d", code);
}

CC_YIELDS static int connect_to_guest(const struct prober *prober, struct cc_err *err) {
    const struct vk_network *network = &prober->entry->provider->options.network;
    char *ip cc_cleanup(cc_free_p) = cc_xstrdup(vk_address_of(prober->entry));
    CC_DEADLINE_MS((int64_t)prober->probe.timeout_s * 1000);

    if (!*ip)
        return cc_err_set(err, CC_UNAVAILABLE, "the guest has no address");
    return prober->probe.kind == CC_PROBE_HTTP ? network->ops->http_get(ip, &prober->probe, err)
                                               : network->ops->tcp_connect(network->ctx, ip, prober->probe.port, err);
}

CC_YIELDS static int probe_once(const struct prober *prober, struct cc_err *err) {
    vk_activity_begin_probe(prober->entry, prober->probe.port);
    int rc = prober->probe.kind == CC_PROBE_EXEC ? run_in_guest(prober, err) : connect_to_guest(prober, err);

    vk_activity_end_probe(prober->entry, rc != CC_TIMEOUT);
    return rc == CC_TIMEOUT ? cc_err_set(err, rc, "no result within %ds", prober->probe.timeout_s) : rc;
}

/* --- the fiber ---------------------------------------------------------------------------------------------------- */

static void report_failure(struct vk_entry *entry, const char *cause) {
    char *message cc_cleanup(cc_free_p) = cc_xasprintf("Readiness probe failed: %s", cause);

    if (cc_text_equal(message, entry->readiness_probe.message))
        return;
    vk_text_replace(&entry->readiness_probe.message, message);
    /* Event Unhealthy (Warning, Pod): The `readinessProbe` begins to fail, or fails for another cause. */
    vk_event_warn(entry->provider, entry->pod, "Unhealthy", "%s", message);
    vk_refresh(entry);
}

/* failure: NULL after a success. */
static void judge(struct prober *prober, const char *failure) {
    struct vk_probe_state *state = &prober->entry->readiness_probe;
    int64_t period_ms = (int64_t)prober->probe.period_s * 1000;
    int64_t longer_ms = prober->pause_ms == 0 ? FIRST_PAUSE_MS : prober->pause_ms * 3 / 2;

    prober->pause_ms = failure && !state->passes && longer_ms < period_ms ? longer_ms : period_ms;
    prober->streak = state->passes == !failure ? 0 : prober->streak + 1;
    if (prober->streak >= (failure ? prober->probe.failure_threshold : prober->probe.success_threshold)) {
        state->passes = !failure;
        prober->streak = 0;
        vk_refresh(prober->entry);
    }
    /* The first quick attempts are expected to fail. */
    if (failure && prober->pause_ms >= 1000)
        report_failure(prober->entry, failure);
    else if (state->passes)
        vk_text_replace(&state->message, NULL);
}

/* False when the fiber is to end. */
CC_YIELDS static bool await_turn(const struct prober *prober, int64_t pause_ms) {
    struct vk_provider *provider = prober->entry->provider;

    if (cc_sleep_ms(pause_ms, NULL) != 0)
        return false;
    if (prober->probe.kind != CC_PROBE_EXEC)
        return is_current(prober->entry);
    if (cc_mutex_lock(&provider->exec_probe_queue, NULL) != 0)
        return false;
    int64_t wait_ms = cc_mono_diff_ms(provider->next_exec_probe, cc_now_mono());

    if (wait_ms <= 0 || cc_sleep_ms(wait_ms, NULL) == 0)
        provider->next_exec_probe = cc_mono_add_ms(cc_now_mono(), 1000 / VK_EXEC_PROBES_PER_S);
    cc_mutex_unlock(&provider->exec_probe_queue);
    return is_current(prober->entry);
}

CC_YIELDS static void keep_probing(struct vk_entry *entry) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct prober prober = {.entry = entry};
    struct cc_err err = {0};

    if (cc_readiness_probe_parse(vk_entry_annotation(entry, CC_KEY_READINESS_PROBE), &entry->pod->ports, &arena,
                                 &prober.probe, &err) != 0) {
        entry->readiness_probe.passes = false;
        report_failure(entry, err.msg);
        return;
    }
    bool has_run_before = entry->readiness_probe.passes ||
                          (entry->command.subject != 0 ? entry->command.starts == 0 : entry->readiness.is_wake);

    for (int64_t pause_ms = has_run_before ? 0 : (int64_t)prober.probe.initial_delay_s * 1000;
         await_turn(&prober, pause_ms);) {
        bool was_paused = entry->capture.pause == VK_PAUSE_SAVING;
        int rc = probe_once(&prober, &err);

        /* A guest does not respond while it is paused for a snapshot. */
        if (is_current(entry) && (rc == 0 || !(was_paused || entry->capture.pause == VK_PAUSE_SAVING)))
            judge(&prober, rc == 0 ? NULL : err.msg);
        pause_ms = prober.pause_ms > 0 ? prober.pause_ms : FIRST_PAUSE_MS;
    }
}

static void run(void *argument) {
    struct vk_entry *entry = argument;

    if (is_current(entry))
        keep_probing(entry);
    if (entry->readiness_probe.fiber == cc_fiber_current())
        entry->readiness_probe.fiber = NULL;
}

void vk_readiness_probe_notice(struct vk_entry *entry) {
    struct vk_probe_state *state = &entry->readiness_probe;
    uint64_t subject = vk_readiness_probe_subject(entry);

    if (subject != state->subject) {
        if (state->fiber)
            cc_fiber_cancel(state->fiber);
        free(state->message);
        *state = (struct vk_probe_state){.subject = subject};
        vk_refresh(entry);
    }
    if (subject != 0 && !state->fiber && vk_program_may_run(entry))
        state->fiber = vk_task_start(entry->provider, "readiness probe", run, vk_entry_pin(entry), vk_entry_unpin);
}

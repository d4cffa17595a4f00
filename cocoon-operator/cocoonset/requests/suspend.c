#include "cocoonset/requests/suspend.h"

#include "base/text.h"
#include "cocoonset/act/converge.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/pass/live_pods.h"
#include "cocoonset/pass/pod_writes.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/status_writes.h"
#include "cocoonset/requests/orphan_marker.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "plan/status.h"

static enum op_save_state gate_step(const struct op_pass *pass, const struct cc_pod *pod) {
    struct op_view view = op_pass_view(pass);
    return op_save_state_of(&view, pod);
}

enum op_suspend_clock op_suspend_clock(const char *phase, const char *since, struct cc_wall now) {
    struct cc_wall started;
    if (!cc_text_equal(phase, OP_PHASE_SUSPENDING) || !cc_rfc3339_parse(since, &started))
        return OP_CLOCK_RESTART;
    return now.ns - started.ns > OP_SUSPEND_TIMEOUT_MS * CC_NS_PER_MS ? OP_CLOCK_TIMED_OUT : OP_CLOCK_RUNNING;
}

/* The record is durable before any hibernate request, so an operator that restarts in between still knows every VM. One
 * that the cache shows complete may have been cut down by the leader before. The clock starts in the same write.
 * Without a registry a main that is created again has to go to the node of its snapshot. */
CC_YIELDS static int record_suspend(struct op_pass *pass, bool *ret_has_started, struct cc_err *err) {
    const struct op_owned_pod *local_main = op_pass_registry(pass) ? NULL : pass->pods.main;
    char now[CC_RFC3339_BYTES];
    bool is_changed = false, asks = false;

    for (size_t i = 0; i < pass->pods.count; i++) {
        const struct cc_pod *pod = pass->pods.items[i].pod;
        is_changed |=
            cc_pod_is_managed(pod) && op_pass_record(pass, cc_pod_annotation(pod, CC_KEY_VM_NAME), OP_VM_ON_SUSPEND);
        asks |= !cc_pod_is_hibernating(pod) && (!local_main || local_main->pod != pod || *pod->node_name);
    }
    *ret_has_started = is_changed && asks && !op_pass_phase_is(pass, OP_PHASE_SUSPENDING);
    int rc = is_changed ? op_memory_check_space(pass, err) : asks ? op_pass_confirm_set(pass, err) : 0;
    if (rc == 0 && is_changed)
        rc = op_pass_annotate_set(pass, *ret_has_started ? CC_KEY_SUSPENDING_SINCE : NULL,
                                  cc_rfc3339_seconds(cc_now_wall(), now), err);
    if (rc == 0 && local_main && *local_main->pod->node_name)
        rc = op_pass_annotate_set(pass, CC_KEY_HIBERNATED_ON_NODE, local_main->pod->node_name, err);
    return rc;
}

static bool has_pod_at(const struct op_pass *pass, enum op_save_state step) {
    for (size_t i = 0; i < pass->pods.count; i++)
        if (gate_step(pass, pass->pods.items[i].pod) == step)
            return true;
    return false;
}

/* *ret_open: every managed VM is asleep and its snapshot durable. A probe error leaves it shut. Without a registry the
 * report of the node is all there is. */
CC_YIELDS static int probe_gate(struct op_pass *pass, bool *ret_open, struct cc_err *err) {
    *ret_open = false;
    if (has_pod_at(pass, OP_SAVE_PENDING))
        return 0;
    for (size_t i = 0; i < pass->pods.count; i++) {
        const struct cc_pod *pod = pass->pods.items[i].pod;
        enum op_save_state step = gate_step(pass, pod);
        if (step == OP_SAVE_NOT_NEEDED || !op_pass_registry(pass))
            continue;
        bool present = false;
        const char *vm_name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
        int rc = op_memory_has_tag(pass, pod->base.meta.name, vm_name, &present, err);
        if (rc != 0)
            return cc_err_wrap(err, "probe the snapshot of %s", vm_name);
        if (present != (step == OP_SAVE_REPORTED))
            return 0;
    }
    *ret_open = true;
    return 0;
}

/* It was called Suspended, and no node has reported anything else since: a registry that cannot be asked is no news of
 * its snapshots. */
static bool is_still_asleep(const struct op_pass *pass) {
    return !has_pod_at(pass, OP_SAVE_PENDING) && op_pass_phase_is(pass, OP_PHASE_SUSPENDED);
}

/* The set is about to be called Suspended. Its pods are read past the cache first: that of a leader that is new, or
 * whose watch is silent, may lack one, or show the sleep of one that has been woken since. *ret_open false: it does. */
CC_YIELDS static int confirm_gate(struct op_pass *pass, bool *ret_open, struct cc_err *err) {
    struct op_pods live;
    *ret_open = op_pass_phase_is(pass, OP_PHASE_SUSPENDED);
    if (*ret_open)
        return 0;
    /* A pod without a VM gets one whenever the scheduler or its node succeeds, which no earlier request rules out. */
    if (has_pod_at(pass, OP_SAVE_NO_VM))
        op_notes_forget_witness(&pass->controller->notes, pass->set);
    int rc = op_list_live_pods(pass, &live, NULL, err);
    *ret_open = rc == 0;
    for (size_t i = 0; i < live.count && *ret_open; i++) {
        const struct cc_pod *pod = live.items[i].pod;
        const struct op_owned_pod *known = op_pods_find(&pass->pods, pod->base.meta.name);
        enum op_save_state step = gate_step(pass, pod);
        if (cc_object_is_deleting(&pod->base.meta) || step == OP_SAVE_NOT_NEEDED)
            continue;
        *ret_open = step != OP_SAVE_PENDING && known && cc_text_equal(known->pod->base.meta.uid, pod->base.meta.uid) &&
                    step == gate_step(pass, known->pod);
        if (!*ret_open)
            cc_log_info("not suspended yet: the cache is behind", CC_KV("pod", pod->base.meta.name));
    }
    op_pods_done(&live);
    return rc == 0 ? 0 : cc_err_wrap(err, "read the pods past the cache");
}

CC_YIELDS static int give_up(struct op_pass *pass, const struct cc_err *probe, struct cc_reconcile_result *ret,
                             struct cc_err *err) {
    bool failed = probe->code != CC_OK;
    op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_SUSPEND_TIMED_OUT,
                  "not every managed VM was hibernated with its snapshot in the registry within 3m0s%s%s",
                  failed ? ": " : "", failed ? probe->msg : "");
    /* The annotation stays: the phase is what makes the next pass start a fresh deadline. */
    int rc = op_pass_write_status(pass, OP_PHASE_FAILED, err);
    if (rc == 0)
        ret->requeue_after_ms = OP_REQUEUE_WAIT_MS;
    return rc;
}

/* Milliseconds by which the nodes' reports of progress put the timeout off. Each VM that is not hibernated yet needs
 * reports of its own: one that is stuck is not excused by the others. */
static int64_t progress_left_ms(const struct op_pass *pass) {
    int64_t least_of_pending = INT64_MAX;
    int64_t most = 0;
    for (size_t i = 0; i < pass->pods.count; i++) {
        const struct cc_pod *pod = pass->pods.items[i].pod;
        int64_t left_ms = op_progress_left_ms(&pass->controller->progress, pod->base.meta.uid, OP_SUSPEND_TIMEOUT_MS);
        if (op_pod_save_state(pod, 0) == OP_SAVE_PENDING && gate_step(pass, pod) != OP_SAVE_NO_VM &&
            left_ms < least_of_pending)
            least_of_pending = left_ms;
        if (left_ms > most)
            most = left_ms;
    }
    return least_of_pending < most ? least_of_pending : most;
}

/* A reconcile that fails is retried with backoff, which may be longer than the time that is left. */
static void watch_deadline(struct op_pass *pass) {
    struct cc_wall since;
    if (!cc_rfc3339_parse(op_pass_set_annotation(pass, CC_KEY_SUSPENDING_SINCE), &since))
        return;
    int64_t left_ms = OP_SUSPEND_TIMEOUT_MS - (cc_now_wall().ns / CC_NS_PER_MS - since.ns / CC_NS_PER_MS);
    int64_t extended_ms = progress_left_ms(pass);
    op_pass_recheck_after(pass, (left_ms > extended_ms ? left_ms : extended_ms) + OP_REQUEUE_WRITE_MS);
}

/* The gate is shut, or could not be read: the deadline table of 6.1. */
CC_YIELDS static int wait_for_gate(struct op_pass *pass, bool has_started, const struct cc_err *probe,
                                   struct cc_reconcile_result *ret, struct cc_err *err) {
    const char *since = op_pass_set_annotation(pass, CC_KEY_SUSPENDING_SINCE);
    struct cc_wall now = cc_now_wall();
    enum op_suspend_clock clock = op_suspend_clock(pass->set->status.phase, since, now);
    if (clock == OP_CLOCK_TIMED_OUT && progress_left_ms(pass) == 0)
        return give_up(pass, probe, ret, err);
    int rc = 0;
    if (clock == OP_CLOCK_RESTART && !has_started) {
        char text[CC_RFC3339_BYTES];
        rc = op_pass_annotate_set(pass, CC_KEY_SUSPENDING_SINCE, cc_rfc3339_seconds(now, text), err);
    }
    if (rc == 0)
        rc = op_pass_write_status(pass, OP_PHASE_SUSPENDING, err);
    if (rc != 0)
        return rc;
    if (probe->code != CC_OK)
        watch_deadline(pass);
    ret->requeue_after_ms = OP_REQUEUE_WAIT_MS;
    return 0;
}

int op_suspend_write_stalled(struct op_pass *pass, const struct cc_err *failure, struct cc_err *err) {
    struct cc_reconcile_result unused = {0};
    if (is_still_asleep(pass))
        return op_pass_write_status(pass, OP_PHASE_SUSPENDED, err);
    int rc = wait_for_gate(pass, false, failure, &unused, err);
    if (rc == 0 || rc == CC_CANCELED || pass->written.phase)
        return rc;
    /* The start cannot be recorded. By the start of an earlier attempt, Suspending would time out again at once. */
    bool has_older_start = !cc_text_is_empty(op_pass_set_annotation(pass, CC_KEY_SUSPENDING_SINCE));
    return op_pass_write_status(
        pass, has_older_start ? cc_text_or(pass->set->status.phase, OP_PHASE_PENDING) : OP_PHASE_SUSPENDING, err);
}

static bool take_capacity(const struct op_pods *pods) {
    for (size_t i = 0; i < pods->count; i++)
        if (!cc_pod_is_failed(pods->items[i].pod))
            return true;
    return false;
}

/* The cache may lack a pod that was just created, and the set is not called Suspended over it. */
CC_YIELDS static int confirm_released(struct op_pass *pass, struct cc_reconcile_result *ret, struct cc_err *err) {
    struct op_pods live cc_cleanup(op_pods_done) = {0};
    int rc = op_pass_phase_is(pass, OP_PHASE_SUSPENDED) ? 0 : op_list_live_pods(pass, &live, NULL, err);
    if (rc == 0 && take_capacity(&live)) {
        ret->requeue_after_ms = OP_REQUEUE_WAIT_MS;
        return 0;
    }
    if (rc == 0)
        rc = op_pass_annotate_set(pass, CC_KEY_SUSPENDING_SINCE, NULL, err);
    op_explain_edits(pass);
    return rc != 0 ? rc : op_pass_write_status(pass, OP_PHASE_SUSPENDED, err);
}

/* What released pods know about their VMs, and where the local snapshot is, goes with them. */
CC_YIELDS static int finish(struct op_pass *pass, bool releases, struct cc_reconcile_result *ret, struct cc_err *err) {
    const struct cc_pod *main = pass->pods.main ? pass->pods.main->pod : NULL;
    struct cc_strlist names = {0};

    for (size_t i = 0; i < pass->pods.count && releases; i++)
        cc_strlist_add(&names, &pass->arena, cc_pod_annotation(pass->pods.items[i].pod, CC_KEY_VM_NAME));
    int rc = op_pass_annotate_set(pass, CC_KEY_SUSPENDING_SINCE, NULL, err);
    if (rc == 0 && releases)
        rc = op_pass_stash(pass, &names, err);
    if (rc == 0 && releases && main && *main->node_name && gate_step(pass, main) != OP_SAVE_NO_VM)
        rc = op_pass_annotate_set(pass, CC_KEY_HIBERNATED_ON_NODE, main->node_name, err);
    if (rc == 0)
        rc = op_converge_suspended(pass, true, ret, err);
    if (rc == 0 && releases)
        ret->requeue_after_ms = OP_REQUEUE_WAIT_MS;
    return rc != 0 ? rc : op_pass_write_status(pass, OP_PHASE_SUSPENDED, err);
}

int op_step_suspend(struct op_pass *pass, struct cc_reconcile_result *ret, struct cc_err *err) {
    struct op_view view = op_pass_view(pass);
    bool releases = op_view_releases(&view), has_started = false, is_open = false;
    struct cc_err probe = {0};

    if (!releases && cc_text_equal(pass->set->hibernate_policy, "release"))
        pass->refusal = "spec.hibernatePolicy release needs a registry, and OCI_REGISTRY is \"none\": the pods stay";
    int rc = releases ? op_orphan_marker_ensure(pass, err) : 0;
    if (rc == 0 && releases && !take_capacity(&pass->pods))
        return confirm_released(pass, ret, err);
    if (rc == 0)
        rc = record_suspend(pass, &has_started, err);
    if (rc == 0)
        rc = op_converge_suspended(pass, false, ret, err);
    if (!releases && !pass->pods.main)
        return rc;
    if (rc != 0)
        return cc_err_wrap(err, "suspend");
    probe.code = probe_gate(pass, &is_open, &probe);
    if (is_open)
        probe.code = confirm_gate(pass, &is_open, &probe);
    if (is_open)
        return finish(pass, releases, ret, err);
    if (probe.code == CC_OK || (probe.code != CC_CANCELED && !is_still_asleep(pass))) {
        rc = wait_for_gate(pass, has_started, &probe, ret, err);
        if (rc != 0 || probe.code == CC_OK || !op_pass_phase_is(pass, OP_PHASE_SUSPENDING))
            return rc;
    }
    *ret = (struct cc_reconcile_result){0};
    *err = probe;
    return is_still_asleep(pass) ? probe.code : cc_err_wrap(err, "suspend");
}

#include "cocoonset/suspend.h"

#include "base/text.h"
#include "cocoonset/live_pods.h"
#include "cocoonset/main_agent.h"
#include "cocoonset/never_created.h"
#include "cocoonset/release.h"
#include "cocoonset/status.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "cocoonset/memory.h"

enum op_gate_step op_suspend_gate_step(const struct cc_pod *pod, int64_t generation) {
    /* A Failed pod has no live VM left to snapshot. One that is only lifecycle-failed may still have one: it is waited
     * for. */
    if (!cc_pod_is_managed(pod) || cc_pod_is_failed(pod))
        return OP_GATE_SKIP;
    struct cc_lifecycle lifecycle;
    cc_lifecycle_parse(&pod->base.meta.annotations, &lifecycle);
    if (cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_VM_NAME)) ||
        !cc_text_equal(lifecycle.state, CC_STATE_HIBERNATED) || lifecycle.observed_generation < generation)
        return OP_GATE_NOT_YET;
    return OP_GATE_PROBE;
}

static enum op_gate_step gate_step(const struct op_pass *pass, const struct cc_pod *pod) {
    enum op_gate_step step = op_suspend_gate_step(pod, pass->set->base.meta.generation);
    if (step == OP_GATE_PROBE && !pass->set->suspend && !cc_pod_is_hibernating(pod))
        return OP_GATE_NOT_YET;
    return step == OP_GATE_NOT_YET && op_vm_was_never_created(pass, pod) ? OP_GATE_NO_VM : step;
}

enum op_suspend_clock op_suspend_clock(const char *phase, const char *since, struct cc_wall now) {
    struct cc_wall started;
    if (!cc_text_equal(phase, OP_PHASE_SUSPENDING) || !cc_rfc3339_parse(since, &started))
        return OP_CLOCK_RESTART;
    return now.ns - started.ns > OP_SUSPEND_TIMEOUT_MS * CC_NS_PER_MS ? OP_CLOCK_TIMED_OUT : OP_CLOCK_RUNNING;
}

static void record_suspended(struct op_pass *pass) {
    for (size_t i = 0; i < pass->pods.count; i++) {
        const struct cc_pod *pod = pass->pods.items[i].pod;
        const char *vm_name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
        if (!cc_pod_is_managed(pod) || cc_text_is_empty(vm_name))
            continue;
        op_pass_record(pass, vm_name, OP_VM_ON_SUSPEND);
    }
}

/* Without a registry the snapshot of the main stays on its node: a main recreated while suspended has to go there
 * (decision 52). Durable before the VM can fall asleep. */
CC_YIELDS static int note_node_of_main(struct op_pass *pass, struct cc_err *err) {
    const struct op_owned_pod *main = pass->pods.main;
    if (op_pass_registry(pass) || !main || cc_text_is_empty(main->pod->node_name))
        return 0;
    return op_pass_annotate_set(pass, CC_KEY_HIBERNATED_ON_NODE, main->pod->node_name, err);
}

/* It may sleep only where it can be found again. */
static bool is_place_unknown(const struct op_pass *pass, const struct op_owned_pod *owned) {
    return !op_pass_registry(pass) && owned->kind == OP_POD_MAIN && cc_text_is_empty(owned->pod->node_name);
}

static bool has_pod_to_ask(const struct op_pass *pass) {
    for (size_t i = 0; i < pass->pods.count; i++)
        if (!cc_pod_is_hibernating(pass->pods.items[i].pod) && !is_place_unknown(pass, &pass->pods.items[i]))
            return true;
    return false;
}

/* The record is durable before any hibernate annotation: an operator that restarts in between still knows every VM. One
 * that the cache shows whole already may have been cut down by the leader before. The clock starts in the same write.
 */
CC_YIELDS static int make_record_durable(struct op_pass *pass, struct cc_err *err) {
    char now[CC_RFC3339_BYTES];
    record_suspended(pass);
    const struct cc_pair annotations[] = {{CC_KEY_HIBERNATE_RECLAIM, cc_reclaim_encode(&pass->record, &pass->arena)},
                                          {CC_KEY_SUSPENDING_SINCE, cc_rfc3339_seconds(cc_now_wall(), now)}};
    if (cc_text_equal(annotations[0].value, op_pass_set_annotation(pass, CC_KEY_HIBERNATE_RECLAIM)))
        return has_pod_to_ask(pass) ? op_pass_confirm_set(pass, err) : 0;
    bool starts = has_pod_to_ask(pass) && !op_pass_phase_is(pass, OP_PHASE_SUSPENDING);
    int rc = op_memory_check_space(pass, err);
    if (rc == 0)
        rc = op_pass_annotate_set_with(pass, annotations, starts ? 2 : 1, err);
    pass->has_started_suspend = starts && rc == 0;
    return rc;
}

/* Without a new generation, only the order of the writes tells a node's report from that of the hibernate before. So a
 * pod that still says `hibernated` is asked once its node has answered the wake, and only the version that was read. */
CC_YIELDS static int ask(struct op_pass *pass, struct op_owned_pod *owned, struct cc_err *err) {
    if (pass->set->suspend || cc_pod_is_hibernating(owned->pod))
        return op_pass_hibernate_pod(pass, owned, true, err);
    if (op_suspend_gate_step(owned->pod, 0) == OP_GATE_PROBE)
        return 0;
    return op_pass_hibernate_pod_unchanged(pass, owned, err);
}

static bool has_pod_at(const struct op_pass *pass, enum op_gate_step step) {
    for (size_t i = 0; i < pass->pods.count; i++)
        if (gate_step(pass, pass->pods.items[i].pod) == step)
            return true;
    return false;
}

/* *ret_open: every managed VM is asleep and its snapshot durable. A probe error leaves it shut. Without a registry the
 * report of the node is all there is (decision 52). */
CC_YIELDS static int probe_gate(struct op_pass *pass, bool *ret_open, struct cc_err *err) {
    *ret_open = false;
    if (has_pod_at(pass, OP_GATE_NOT_YET))
        return 0;
    for (size_t i = 0; i < pass->pods.count; i++) {
        const struct cc_pod *pod = pass->pods.items[i].pod;
        enum op_gate_step step = gate_step(pass, pod);
        if (step == OP_GATE_SKIP || !op_pass_registry(pass))
            continue;
        bool present = false;
        const char *vm_name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
        int rc = op_memory_has_tag(pass, pod->base.meta.name, vm_name, &present, err);
        if (rc != 0)
            return cc_err_wrap(err, "probe the snapshot of %s", vm_name);
        if (present != (step == OP_GATE_PROBE))
            return 0;
    }
    *ret_open = true;
    return 0;
}

/* It was called Suspended, and no node has reported anything else since: a registry that cannot be asked is no news of
 * its snapshots (decision 18 says so of a single pod). */
static bool is_still_asleep(const struct op_pass *pass) {
    return !has_pod_at(pass, OP_GATE_NOT_YET) && op_pass_phase_is(pass, OP_PHASE_SUSPENDED);
}

/* The set is about to be called Suspended. Its pods are read past the cache first: that of a leader that is new, or
 * whose watch is silent, may lack one, or show the sleep of one that has been woken since. *ret_open false: it does. */
CC_YIELDS static int confirm_gate(struct op_pass *pass, bool *ret_open, struct cc_err *err) {
    struct op_pods live;
    *ret_open = op_pass_phase_is(pass, OP_PHASE_SUSPENDED);
    if (*ret_open)
        return 0;
    /* A pod without a VM gets one whenever the scheduler or its node succeeds, which no earlier request rules out. */
    if (has_pod_at(pass, OP_GATE_NO_VM))
        op_notes_forget_witness(&pass->controller->notes, pass->set);
    int rc = op_list_live_pods(pass, &live, err);
    *ret_open = rc == 0;
    for (size_t i = 0; i < live.count && *ret_open; i++) {
        const struct cc_pod *pod = live.items[i].pod;
        const struct op_owned_pod *known = op_pods_find(&pass->pods, pod->base.meta.name);
        enum op_gate_step step = gate_step(pass, pod);
        if (cc_object_is_deleting(&pod->base.meta) || step == OP_GATE_SKIP)
            continue;
        *ret_open = step != OP_GATE_NOT_YET && known && cc_text_equal(known->pod->base.meta.uid, pod->base.meta.uid) &&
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
        if (op_suspend_gate_step(pod, 0) == OP_GATE_NOT_YET && !op_vm_was_never_created(pass, pod) &&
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
    cc_work_queue_add_after(pass->controller->queue, cc_object_key(&pass->set->base.meta, &pass->arena),
                            (left_ms > extended_ms ? left_ms : extended_ms) + OP_REQUEUE_WRITE_MS);
}

/* The gate is shut, or could not be read: the deadline table of 6.1. */
CC_YIELDS static int wait_for_gate(struct op_pass *pass, const struct cc_err *probe, struct cc_reconcile_result *ret,
                                   struct cc_err *err) {
    const char *since = op_pass_set_annotation(pass, CC_KEY_SUSPENDING_SINCE);
    struct cc_wall now = cc_now_wall();
    enum op_suspend_clock clock = op_suspend_clock(pass->set->status.phase, since, now);
    if (clock == OP_CLOCK_TIMED_OUT && progress_left_ms(pass) == 0)
        return give_up(pass, probe, ret, err);
    int rc = 0;
    if (clock == OP_CLOCK_RESTART && !pass->has_started_suspend) {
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
    int rc = wait_for_gate(pass, failure, &unused, err);
    if (rc == 0 || rc == CC_CANCELED || pass->written_phase)
        return rc;
    /* The start cannot be recorded. By the start of an earlier attempt, Suspending would time out again at once. */
    bool has_older_start = !cc_text_is_empty(op_pass_set_annotation(pass, CC_KEY_SUSPENDING_SINCE));
    return op_pass_write_status(
        pass, has_older_start ? cc_text_or(pass->set->status.phase, OP_PHASE_PENDING) : OP_PHASE_SUSPENDING, err);
}

int op_step_suspend(struct op_pass *pass, struct cc_reconcile_result *ret, struct cc_err *err) {
    bool releases = op_releases_seats(pass);
    if (releases && !op_has_seats(pass))
        return op_release_nothing(pass, ret, err);
    int rc = make_record_durable(pass, err);
    if (rc == 0)
        rc = note_node_of_main(pass, err);
    for (size_t i = 0; rc == 0 && i < pass->pods.count; i++)
        if (!is_place_unknown(pass, &pass->pods.items[i]))
            rc = ask(pass, &pass->pods.items[i], err);
    for (size_t i = 0; rc == 0 && i < pass->pods.count; i++)
        rc = op_allow_boot_of_guest(pass, &pass->pods.items[i], err);
    if (rc != 0)
        return cc_err_wrap(err, "suspend");
    /* After the others: they sleep also where nobody can make the main, for a quota say. */
    if (!releases && !pass->pods.main)
        return op_create_missing_main(pass, true, ret, err);
    struct cc_err probe = {0};
    bool open = false;
    probe.code = probe_gate(pass, &open, &probe);
    if (open)
        probe.code = confirm_gate(pass, &open, &probe);
    if (probe.code == CC_CANCELED || (probe.code != CC_OK && is_still_asleep(pass))) {
        if (err)
            *err = probe;
        return probe.code;
    }
    if (!open) {
        rc = wait_for_gate(pass, &probe, ret, err);
        if (rc == 0 && probe.code != CC_OK && op_pass_phase_is(pass, OP_PHASE_SUSPENDING)) {
            *ret = (struct cc_reconcile_result){0};
            rc = probe.code;
            if (err)
                *err = probe;
        }
        return rc == 0 ? 0 : cc_err_wrap(err, "suspend");
    }
    rc = op_memory_store(pass, err);
    if (rc == 0 && releases)
        return op_release_seats(pass, ret, err);
    for (size_t i = 0; rc == 0 && i < pass->pods.count; i++)
        if (gate_step(pass, pass->pods.items[i].pod) == OP_GATE_NO_VM)
            rc = op_defer_boot(pass, &pass->pods.items[i], err);
    if (rc == 0)
        rc = op_pass_annotate_set(pass, CC_KEY_SUSPENDING_SINCE, NULL, err);
    if (rc == 0)
        rc = op_pass_write_status(pass, OP_PHASE_SUSPENDED, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "suspend");
}

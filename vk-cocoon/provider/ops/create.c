#include "provider/ops/create.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/state_loss.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "provider/guest/guest.h"
#include "provider/host/address.h"
#include "provider/host/evidence.h"
#include "provider/host/stale_creates.h"
#include "provider/host/strays.h"
#include "provider/host/vm_owners.h"
#include "provider/host/vms.h"
#include "provider/monitor/probe.h"
#include "provider/ops/bring_up.h"
#include "provider/ops/commit.h"
#include "provider/ops/disk_boot.h"
#include "provider/ops/fork_capture.h"
#include "provider/ops/hibernate_recovery.h"
#include "provider/ops/mounts.h"
#include "provider/ops/ready.h"
#include "provider/ops/tag.h"
#include "provider/ops/wake.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/events.h"
#include "provider/publish/lifecycle.h"
#include "provider/publish/loss.h"
#include "provider/publish/refresh.h"
#include "provider/state/guest_facts.h"
#include "provider/state/names.h"
#include "provider/state/transition.h"

/* A boot or restore that reported an error may have worked, and the next attempt adopts its VM. The operator would
 * replace an unmarked pod meanwhile, even one that has the id of a VM that has vanished. */
CC_YIELDS static bool may_have_booted(const struct vk_op *op) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    const char *name = op->spec.vm_name;
    const struct vk_vm *vm = NULL;

    if (op->type->may_run)
        return !vk_pod_has_id(op->pod) && !cc_text_is_empty(op->spec.image) && op->type->may_run(op->provider, name);
    if (op->type->control != VK_CONTROL_FULL || !vk_named_find(op->provider, name, false) ||
        vk_entry_of_vm(op->provider, NULL, name))
        return false;
    int rc = runtime->ops->inspect(runtime->ctx, name, &vm, &(struct cc_err){0});
    bool may_run = rc == 0 ? vk_vm_is_running(vm) || cc_text_equal(vm->state, "creating") : rc != CC_NOT_FOUND;

    vk_vm_unref(vm);
    return may_run;
}

static int fail(struct vk_op *op, const char *reason, bool is_restore, const struct cc_err *err) {
    /* A stop of the daemon is no failure of the pod: nothing is written, and the next process begins again. */
    if (err->code == CC_CANCELED)
        return err->code;
    if (is_restore)
        vk_count1(op->provider->metrics.wake, "failed");
    if (op->pod_reason != CC_POD_REASON_SOURCE_CONFLICT && may_have_booted(op))
        op->pod_reason = CC_POD_REASON_VM_UNKNOWN;
    vk_count_lifecycle(op->provider, "create", "failed", "");
    vk_event_warn(op->provider, op->pod, reason, "create: %s", err->msg);
    cc_log_warn("create failed", CC_KV("pod", op->entry->key), CC_KV("reason", reason), CC_KV("error", err->msg));
    vk_phase_publish_for(op->entry, VK_PHASE_FAILED_OPERATION,
                         op->pod_reason == CC_POD_REASON_NONE ? CC_POD_REASON_ERROR : op->pod_reason, err->msg);
    return err->code;
}

static int succeed(struct vk_op *op, bool is_adopted) {
    vk_count_lifecycle(op->provider, "create", "ok", is_adopted ? "adopted" : "");
    return 0;
}

/* --- a new VM ----------------------------------------------------------------------------------------------------- */

static const char *verdict_name(enum vk_verdict verdict) {
    switch (verdict) {
    case VK_VERDICT_FRESH:
    case VK_VERDICT_RESTORE_MARKED:
        return NULL;
    case VK_VERDICT_RESTORE_FOUND:
        return "restored";
    case VK_VERDICT_UNAVAILABLE:
        return "unavailable";
    case VK_VERDICT_SOURCE_CONFLICT:
        return "source_conflict";
    case VK_VERDICT_IMAGE_CONFLICT:
        return "image_conflict";
    }
    return NULL;
}

/* Hibernation is requested, the pod has no VM, and its snapshot is there. Nothing has to boot for that, and a sub-agent
 * could not: its snapshot and its fork source would contradict each other. */
static bool is_hibernated(struct vk_op *op, const struct vk_evidence *evidence) {
    return evidence->kind == VK_EVIDENCE_FOUND && vk_entry_wants_hibernate(op->entry) && !vk_pod_has_id(op->pod) &&
           (cc_text_is_empty(evidence->image) || cc_image_matches(evidence->image, op->spec.image));
}

/* A wake that a restart interrupted has no VM and no id any more. An absent tag must not turn it into a fresh boot
 * while the local snapshot may be the only copy of the guest: it continues as a restore, which fails until the tag is
 * there (decision 49). */
static int is_wake_of_untagged(struct vk_op *op, bool *ret, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    struct vk_snapshot_record *local cc_cleanup(vk_snapshot_record_free_p) = NULL;
    int rc;

    *ret = false;
    if (!vk_pod_has_run(op->pod) || vk_pod_phase(op->pod) == VK_PHASE_READY || vk_pod_has_id(op->pod) ||
        !vk_registry(op->provider))
        return 0;
    rc = runtime->ops->snapshot_inspect(runtime->ctx, op->spec.vm_name, &local, err);
    *ret = rc == 0;
    return rc == 0 || rc == CC_NOT_FOUND
               ? 0
               : cc_err_wrap(err, "local snapshot of %s is unknown, refusing fresh boot", op->spec.vm_name);
}

static void report_missing_snapshot(struct vk_op *op) {
    const char *expected = cc_pod_annotation(op->pod, CC_KEY_EXPECTS_SNAPSHOT);
    const char *node = op->provider->options.node_name;

    if (!vk_pod_has_run(op->pod) && (cc_text_equal(expected, "true") || cc_text_equal(expected, node)))
        vk_loss_report(op->entry, CC_LOSS_SNAPSHOT_GONE, "",
                       "node %s found no snapshot of vm %s; the new pod boots fresh", node, op->spec.vm_name);
}

/* May this pod boot, and from what? When that is unknown, it may not. */
static int decide_restore(struct vk_op *op, struct vk_bring_up *work, bool *ret_is_hibernated, struct cc_err *err) {
    struct vk_provider *provider = op->provider;
    const struct cc_vm_spec *spec = &op->spec;
    struct vk_evidence evidence;
    enum vk_verdict verdict;
    bool is_marked = cc_flag_is_set(&op->pod->base.meta.annotations, CC_KEY_RESTORE);
    const char *name;

    *ret_is_hibernated = false;
    vk_commit_find_evidence(op, &evidence);
    if (evidence.error.code == CC_CANCELED) {
        *err = evidence.error;
        return err->code;
    }
    struct vk_tag tag = {0};

    if (evidence.kind == VK_EVIDENCE_FOUND && vk_tag_judge_owner(op, CC_TAG_HIBERNATE, &evidence.owner, &tag, err) != 0)
        return vk_op_fail_for(op, CC_POD_REASON_SNAPSHOT_UNKNOWN, err->code);
    if (tag.refusal)
        return cc_err_set(err, CC_DENIED, "%s", tag.refusal);
    if (evidence.lacks_agent)
        vk_guest_set_lacks_agent(op->entry, true);
    if (evidence.is_new)
        vk_guest_set_new(op->entry);
    *ret_is_hibernated = is_hibernated(op, &evidence);
    if (*ret_is_hibernated)
        return 0;
    /* A user can remove the mark, and the pod must still not boot. */
    work->is_from_capture = evidence.kind == VK_EVIDENCE_NONE && vk_pod_starts_from_capture(op->pod);
    is_marked |= work->is_from_capture;
    if (!is_marked && evidence.kind == VK_EVIDENCE_NONE && is_wake_of_untagged(op, &is_marked, err) != 0)
        return vk_op_fail_for(op, CC_POD_REASON_SNAPSHOT_UNKNOWN, err->code);
    verdict = vk_evidence_judge(is_marked, evidence.kind, vk_pod_has_source(op->pod) && !vk_pod_has_run(op->pod),
                                evidence.image, spec->image);
    name = verdict_name(verdict);
    if (name)
        vk_count1(provider->metrics.hibernate_evidence, name);
    switch (verdict) {
    case VK_VERDICT_FRESH:
        report_missing_snapshot(op);
        return 0;
    /* Event HibernateSnapshotExists (Warning, Pod): The pod did not ask for a restore, but its VM has a snapshot: it is
     * restored rather than booted fresh. */
    case VK_VERDICT_RESTORE_FOUND:
        vk_event_warn(provider, op->pod, "HibernateSnapshotExists",
                      "restoring vm %s from its hibernate snapshot instead of fresh-booting", spec->vm_name);
        /* In memory only: a restart finds the same evidence again. */
        vk_entry_annotate(op->entry, CC_KEY_RESTORE, "true");
        work->is_restore = true;
        return 0;
    case VK_VERDICT_RESTORE_MARKED:
        work->is_restore = true;
        return 0;
    /* Event HibernateEvidenceUnavailable (Warning, Pod): The registry did not say whether the VM has a snapshot.
     * Nothing is booted until it does. */
    case VK_VERDICT_UNAVAILABLE:
        vk_event_warn(provider, op->pod, "HibernateEvidenceUnavailable", "%s", evidence.error.msg);
        *err = evidence.error;
        return vk_op_fail_for(op, CC_POD_REASON_SNAPSHOT_UNKNOWN, err->code);
    case VK_VERDICT_SOURCE_CONFLICT:
        op->pod_reason = CC_POD_REASON_SOURCE_CONFLICT;
        return cc_err_set(err, CC_CONFLICT,
                          "vm %s has hibernated state but the pod names an " CC_MESSAGE_SOURCE_CONFLICT
                          "; deleting tag "
                          "%s:hibernate discards that state",
                          spec->vm_name, spec->vm_name);
    case VK_VERDICT_IMAGE_CONFLICT:
        op->pod_reason = CC_POD_REASON_IMAGE_CONFLICT;
        return cc_err_set(
            err, CC_CONFLICT,
            "hibernated state of vm %s came from image %s, the pod asks for %s; deleting tag %s:hibernate "
            "discards that state",
            spec->vm_name, evidence.image, spec->image, spec->vm_name);
    }
    return 0;
}

/* The pod carries the id of a VM that vanished while no vk-cocoon process watched. If a hibernate had stopped it, its
 * snapshot goes to the tag, from which this create restores. Whether it ran after that snapshot is unknown. */
static int account_for_vanished(struct vk_op *op, struct cc_err *err) {
    const char *id = cc_pod_annotation(op->pod, CC_KEY_VM_ID);
    enum vk_phase phase = vk_pod_phase(op->pod);
    enum vk_save save = VK_SAVE_NONE;

    if (cc_text_is_empty(id) || phase == VK_PHASE_HIBERNATED)
        return 0;
    if (phase != VK_PHASE_READY && !vk_awaits_failover(op) &&
        vk_save_inspect(op->provider, op->spec.vm_name, id, NULL, &save, err) != 0)
        return err->code;
    if (save != VK_SAVE_FINAL) {
        vk_loss_report_gone(op->entry, id);
        return cc_pod_fails_over(op->pod) ? vk_leave_to_failover(op, err) : 0;
    }
    vk_loss_report_older(op->entry, id);
    return vk_tag_push(op, err);
}

static int stay_hibernated(struct vk_op *op, struct cc_err *err) {
    if (vk_op_find_snapshot(op, err) != 0)
        return fail(op, op->reason, false, err);
    if (op->entry->vm)
        vk_inbox_post(op->entry, VK_ON_UPDATE); /* a VM was found, which has yet to be hibernated */
    return succeed(op, true);
}

static int defer_boot(struct cc_err *err) {
    return cc_err_set(err, CC_UNAVAILABLE, CC_MESSAGE_BOOT_DEFERRED);
}

/* The operator may call the set Suspended as long as the pod shows no attempt, so the pod that counts is the one in the
 * response to this attempt's `creating`. */
static int check_boot_is_wanted(struct vk_op *op, struct cc_err *err) {
    if (!cc_pod_is_hibernating(op->pod))
        return 0;
    if (vk_lifecycle_is_pending(op->entry))
        return cc_err_set(err, CC_UNAVAILABLE, "vm %s is not booted before its pod's lifecycle state is written",
                          op->spec.vm_name);
    if (op->entry->published.result != VK_WRITE_POD_DEFERS_BOOT)
        return 0;
    vk_phase_publish_for(op->entry, VK_PHASE_FAILED_OPERATION, CC_POD_REASON_BOOT_DEFERRED, CC_MESSAGE_BOOT_DEFERRED);
    return defer_boot(err);
}

/* After a crash, the VM of an unmarked restore would look like a fresh boot, and lose its root password. */
static int record_restore(struct vk_op *op, struct cc_err *err) {
    if (!vk_guest_would_seem_new(op->pod))
        return 0;
    vk_guest_set_restored(op->entry);
    if (vk_lifecycle_rewrite(op->entry) != VK_WRITE_FAILED)
        return 0;
    return cc_err_set(err, CC_UNAVAILABLE, "vm %s is not restored before its pod's lifecycle state is written",
                      op->spec.vm_name);
}

static int bring_up(struct vk_op *op, struct cc_err *err) {
    struct vk_bring_up work = {0};
    bool is_hibernated = false;

    /* Event HibernateEvidenceFailed (Warning, Pod): A create failed because the registry did not respond, the snapshot
     * is of another image, or the pod names another source. */
    /* A marked restore that is refused is a failed wake. */
    if (account_for_vanished(op, err) != 0 || decide_restore(op, &work, &is_hibernated, err) != 0)
        return fail(op, "HibernateEvidenceFailed", cc_flag_is_set(&op->pod->base.meta.annotations, CC_KEY_RESTORE),
                    err);
    if (is_hibernated)
        return stay_hibernated(op, err);
    if (!work.is_restore && check_boot_is_wanted(op, err) != 0)
        return err->code;
    if (work.is_restore && record_restore(op, err) != 0)
        return err->code;
    if (vk_bring_up(op, &work, err) == 0)
        return succeed(op, false);
    /* There is no snapshot, so a suspend need not wait for this pod. fail() replaces the reason if a VM may run. */
    if (!work.is_restore && op->pod_reason == CC_POD_REASON_NONE)
        op->pod_reason = CC_POD_REASON_SOURCE_UNAVAILABLE;
    /* Event CreateBringUpFailed (Warning, Pod): The VM could not be started, because of its image, snapshot or host. */
    return fail(op, "CreateBringUpFailed", work.is_restore, err);
}

/* --- a VM that is there ------------------------------------------------------------------------------------------- */

/* Reported by the error alone, which becomes the pod's status and an event: host/strays.h says why. */
static int check_stray(struct vk_op *op, struct cc_err *err) {
    bool may_have_stray = !cc_text_equal(op->entry->intent.uid, op->pod->base.meta.uid) &&
                          vk_named_find(op->provider, op->spec.vm_name, false);

    if (op->type->control != VK_CONTROL_FULL || !(may_have_stray || vk_set_aside_id(op->provider, op->spec.vm_name)))
        return 0;
    int rc = vk_stray_check(op->provider, op->pod, err);

    if (rc != 0 && rc != CC_CANCELED)
        vk_count_lifecycle(op->provider, "create", "failed", "");
    return rc;
}

/* The index may be old: what is adopted is what the host says now. *ret NULL = gone, go on with a fresh bring-up. */
static int current_record(struct vk_op *op, const struct vk_vm *known, const struct vk_vm **ret, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    const char *name = op->spec.vm_name;
    int rc = runtime->ops->await_save(runtime->ctx, known->id, err);

    if (rc == 0)
        rc = runtime->ops->inspect(runtime->ctx, known->id, ret, err);
    if (rc == CC_NOT_FOUND) {
        *ret = NULL;
        vk_named_drop(op->provider, name, known->id);
        return 0;
    }
    if (rc != 0)
        return cc_err_wrap(err, "inspect vm %s before adoption", name);
    if (vk_vm_is_running(*ret))
        return 0;
    if (cc_text_equal((*ret)->state, "creating")) {
        vk_stale_create_watch(op->provider, *ret);
        vk_vm_unref(cc_take(*ret));
        return cc_err_set(err, CC_UNAVAILABLE, "vm %s is still being created", name);
    }
    vk_vm_unref(cc_take(*ret));
    /* The host may have lost power before the copy of the disk was durable. The snapshot has all of it. */
    if (vk_disk_boot_is_pending(op->pod)) {
        rc = vk_disk_boot_remove(op, known, err);
        if (rc == 0)
            vk_named_drop(op->provider, name, known->id);
        return rc;
    }
    rc = vk_guest_start(op->entry, name, known->id, err);
    if (rc == 0)
        rc = runtime->ops->inspect(runtime->ctx, known->id, ret, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "start vm %s before adoption", name);
}

/* The index comes from a list, and a CLI that prints nothing looks like an empty host. So only an inspect may say that
 * the pod's VM is gone: the operator would then replace the pod, and that removes the VM. */
static int index_unlisted(struct vk_op *op, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    const char *id = cc_pod_annotation(op->pod, CC_KEY_VM_ID);
    const struct vk_vm *vm = NULL;

    if (!vk_pod_has_id(op->pod) || vk_named_find(op->provider, op->spec.vm_name, false))
        return 0;
    int rc = runtime->ops->inspect(runtime->ctx, id, &vm, err);

    if (rc == 0 && cc_text_equal(vm->name, op->spec.vm_name))
        vk_named_put(op->provider, vm);
    vk_vm_unref(vm);
    if (rc == 0 || rc == CC_NOT_FOUND)
        return 0;
    return vk_op_fail_for(op, CC_POD_REASON_VM_UNKNOWN, cc_err_wrap(err, "inspect vm %s before adoption", id));
}

/* *ret stays NULL when there is nothing to adopt. */
static int find_adoptable(struct vk_op *op, const struct vk_vm **ret, struct cc_err *err) {
    if (index_unlisted(op, err) != 0)
        return err->code;
    const struct vk_vm *known = vk_named_get(op->provider, op->spec.vm_name);

    if (!known || vk_vm_is_macos(known))
        return 0;
    const struct vk_entry *owner = vk_entry_of_vm(op->provider, known->id, NULL);

    if (owner)
        return cc_err_set(err, CC_CONFLICT, "vm %s belongs to pod %s", op->spec.vm_name, owner->key);
    vk_vm_ref(known);
    int rc = current_record(op, known, ret, err);

    vk_vm_unref(known);
    return rc;
}

static int get_vm(struct vk_op *op, struct cc_err *err) {
    struct vk_entry *entry = op->entry;
    const struct vk_vm *vm = NULL;
    bool is_adopted = true;

    if (op->type->control == VK_CONTROL_RUN_ONLY && check_boot_is_wanted(op, err) != 0)
        return err->code;
    if (op->type->control != VK_CONTROL_FULL && vk_mounts_check_boot(op, err) != 0)
        return fail(op, "CreateBringUpFailed", false, err);
    if ((op->type->start ? op->type->start(entry, &vm, &is_adopted, err) : find_adoptable(op, &vm, err)) != 0)
        return fail(op, "CreateBringUpFailed", false, err);
    if (!vm)
        return bring_up(op, err);
    if (vk_disk_boot_is_pending(op->pod) && vk_disk_boot_await(op, vm, err) != 0) {
        vk_vm_unref(vm);
        return fail(op, "CreateBringUpFailed", false, err);
    }
    vk_guest_note_found(entry, op->pod);
    vk_entry_bind(entry, vm, vk_setup_of_found(entry->pod, vm));
    vk_vm_unref(vm);
    vk_endpoint_show(entry);
    vk_probe_start(entry);
    vk_ready_begin_if_needed(op, VK_STEP_NIC, cc_text_is_empty(vk_address_of(entry)));
    return succeed(op, is_adopted);
}

static enum cc_pod_reason reason_of_last_attempt(const struct vk_entry *entry) {
    enum cc_pod_reason reason = cc_pod_reason(entry->pod);

    return reason == CC_POD_REASON_PROGRESSING ? CC_POD_REASON_NONE : reason;
}

int vk_op_create(struct vk_op *op, struct cc_err *err) {
    struct vk_entry *entry = op->entry;
    bool had_vm = entry->vm != NULL;

    /* The pod before goes first, under its own snapshot policy. */
    if (had_vm && !vk_entry_is(entry, op->pod->base.meta.uid))
        return cc_err_set(err, CC_CONFLICT, "pod %s: vm %s of its predecessor is still there", entry->key,
                          entry->vm->name);
    if (!had_vm && cc_pod_defers_boot(op->pod) && cc_pod_is_lifecycle_failed(op->pod) &&
        cc_pod_reason(op->pod) == CC_POD_REASON_BOOT_DEFERRED)
        return defer_boot(err);
    /* The operator replaces this pod with one that resumes the snapshot, and must find it between two attempts. */
    if (!had_vm && cc_pod_is_lifecycle_failed(op->pod) && cc_pod_reason(op->pod) == CC_POD_REASON_NOT_BOOTED)
        return cc_err_set(err, CC_UNAVAILABLE, "%s", cc_pod_annotation(op->pod, CC_KEY_LIFECYCLE_MESSAGE));
    if (!had_vm && check_stray(op, err) != 0)
        return err->code;
    vk_entry_track(entry, op->pod);
    vk_owners_note(entry);
    entry->published.may_be_overwritten |= *cc_pod_annotation(op->pod, CC_KEY_LIFECYCLE_STATE) != '\0';
    if (had_vm)
        return succeed(op, true);
    vk_refresh_defer_status(entry);
    enum vk_write written = vk_phase_publish_for(entry, VK_PHASE_CREATING, reason_of_last_attempt(entry), "");
    int rc = 0;

    /* The cache may be behind an eviction or a final DELETE: a VM made for such a pod would be removed at once. */
    if (written == VK_WRITE_POD_GONE || written == VK_WRITE_POD_TERMINATING)
        rc = cc_err_set(err, CC_CONFLICT, "pod %s is no longer there", entry->key);
    else if (written == VK_WRITE_FAILED && vk_pod_phase(op->pod) == VK_PHASE_HIBERNATED)
        rc = vk_wake_unreported(entry, err); /* it was asked for while no vk-cocoon ran */
    /* The operator may replace a pod that shows no attempt, and the next process would take its VM for a stray. */
    else if (written == VK_WRITE_FAILED &&
             (vk_pod_is_untouched(op->pod) || !cc_pod_may_hold_guest(op->pod) || vk_pod_starts_from_capture(op->pod)))
        rc = cc_err_set(err, CC_UNAVAILABLE, "vm %s is not started before its pod's lifecycle state is written",
                        op->spec.vm_name);
    else
        rc = get_vm(op, err);
    if (rc != 0)
        vk_entry_untrack(entry);
    return rc;
}

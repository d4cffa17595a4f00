#include "provider/ops/delete.h"

#include "base/text.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "provider/host/base_writes.h"
#include "provider/host/local_snapshots.h"
#include "provider/host/pending_checks.h"
#include "provider/host/set_aside.h"
#include "provider/host/space.h"
#include "provider/host/stale_creates.h"
#include "provider/host/strays.h"
#include "provider/host/tag_writes.h"
#include "provider/host/vms.h"
#include "provider/monitor/probe.h"
#include "provider/monitor/push_queue.h"
#include "provider/ops/discard.h"
#include "provider/ops/disk_boot.h"
#include "provider/ops/eviction.h"
#include "provider/ops/hibernate_recovery.h"
#include "provider/ops/inherit_base.h"
#include "provider/ops/left_behind.h"
#include "provider/ops/live_pod.h"
#include "provider/ops/pod_set.h"
#include "provider/ops/push_base.h"
#include "provider/ops/push_key.h"
#include "provider/ops/push_latest.h"
#include "provider/ops/save.h"
#include "provider/ops/tag.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/events.h"
#include "provider/publish/patch.h"
#include "provider/publish/refresh.h"
#include "provider/publish/status_write.h"
#include "provider/state/busy.h"
#include "provider/state/names.h"
#include "provider/state/transition.h"
#include "runtime/resumable.h"
#include "snapshots/incremental.h"

static bool keeps_snapshot(const struct vk_op *op) {
    /* The operator sets it just before its delete, so the newest version counts too. */
    return cc_flag_is_set(&op->pod->base.meta.annotations, CC_KEY_KEEP_SNAPSHOT) ||
           (op->entry->observed && cc_flag_is_set(&op->entry->observed->base.meta.annotations, CC_KEY_KEEP_SNAPSHOT));
}

/* The snapshot is still the guest of a pending boot, so a VM that has stopped there is neither booted nor saved. */
static int take_found_vm(struct vk_op *op, const struct vk_vm *vm, const struct vk_vm **ret, struct cc_err *err) {
    if (vk_vm_is_running(vm) || !vk_disk_boot_is_pending(op->pod)) {
        *ret = vk_vm_ref(vm);
        return 0;
    }
    if (vk_disk_boot_remove(op, vm, err) != 0)
        return err->code;
    vk_named_drop(op->provider, op->spec.vm_name, vm->id);
    return 0;
}

/* Without a bound VM the host is asked by name, so that nothing leaks. *ret: a reference, or NULL. */
static int find_vm(struct vk_op *op, const struct vk_vm **ret, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    const char *name = op->spec.vm_name;
    const struct vk_vm *vm = NULL;

    *ret = op->entry->vm ? vk_vm_ref(op->entry->vm) : NULL;
    if (*ret || cc_text_is_empty(name))
        return 0;
    int rc = runtime->ops->inspect(runtime->ctx, name, &vm, err);

    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "inspect vm %s before delete", name);
    const struct vk_entry *owner = vk_entry_of_vm(op->provider, vm->id, NULL);

    if (owner) {
        cc_log_warn("vm of a deleted pod belongs to another pod and is left alone", CC_KV("vm", name),
                    CC_KV("pod", op->entry->key), CC_KV("owner", owner->key));
    } else if (cc_text_equal(vm->state, "creating")) {
        /* Removing it would queue behind a live clone and then take the finished VM. */
        vk_stale_create_watch(op->provider, vm);
        rc = cc_err_set(err, CC_UNAVAILABLE, "vm %s is still being created, waiting for the stale-create sweep", name);
    } else if (vk_stray_check(op->provider, op->pod, err) == 0) {
        rc = take_found_vm(op, vm, ret, err);
    } else if (err->code == CC_CONFLICT) {
        /* Saving it would replace the snapshot of the guest that went on elsewhere. */
        cc_log_warn("vm of an earlier pod is left alone", CC_KV("vm", name), CC_KV("pod", op->entry->key));
    } else {
        rc = cc_err_wrap(err, "before delete");
    }
    vk_vm_unref(vm);
    return rc;
}

/* --- the save ----------------------------------------------------------------------------------------------------- */

/* The tag of a pod that was deleted by force is not ours any more; then it is left as it is. */
static int push_hibernate_tag(struct vk_op *op, struct cc_err *err) {
    int rc = vk_pod_confirm(op, VK_WRITE_ATTEMPTS, err);

    if (rc == CC_CONFLICT || (rc == 0 && vk_tag_push(op, err) == 0))
        return 0;
    return cc_err_wrap(err, "push snapshot of vm %s to its hibernate tag before delete", op->spec.vm_name);
}

/* A tag from the VM's last wake that the operator has not reclaimed yet is older than this save. The next pod would
 * resume from it, and the deletion of the set would put it in the place of `:latest`. */
static int update_leftover_tag(struct vk_op *op, struct cc_err *err) {
    struct vk_tag tag;

    if (vk_tag_look_up(op, CC_TAG_HIBERNATE, &tag, err) != 0)
        return cc_err_wrap(err, "check the hibernate tag of vm %s before delete", op->spec.vm_name);
    if (!tag.is_present || tag.refusal)
        return 0;
    int rc = push_hibernate_tag(op, err);

    /* If the agent restarts and finds the pod evicted, an id without a VM means that the guest was lost. */
    if (rc == 0 && op->entry->state.vm == VK_VM_SAVED)
        cc_ignore(vk_endpoint_clear(op->entry), "at worst a loss is reported that is none");
    return rc;
}

/* Where a deleted pod's guest is saved. */
struct targets {
    bool latest;    /* by the pod's policy */
    bool discarded; /* by the rule of ops/discard.h */
};

/* A `:latest` of another set or cluster stays, and does not block the delete. *ret_any: the guest is saved
 * nevertheless, if only for a leftover tag. */
static int find_targets(struct vk_op *op, struct targets *targets, bool *ret_any, struct cc_err *err) {
    struct vk_tag latest = {0}, leftover = {0};
    int rc = targets->latest ? vk_tag_look_up(op, CC_TAG_LATEST, &latest, err) : 0;

    if (rc == 0)
        rc = vk_tag_look_up(op, CC_TAG_HIBERNATE, &leftover, err);
    if (rc != 0)
        return cc_err_wrap(err, "reach the registry before vm %s is stopped", op->spec.vm_name);
    if (latest.refusal && !latest.is_of_namesake) {
        targets->latest = false;
        /* Event SnapshotSkipped (Warning, Pod): A deleted pod's guest is not saved, because `:latest` belongs to
         * another set or cluster, or because a user has discarded a guest whose save kept failing. */
        vk_event_warn(op->provider, op->pod, "SnapshotSkipped", "the guest is not saved as :latest: %s",
                      latest.refusal);
    }
    *ret_any = targets->latest || targets->discarded || (leftover.is_present && !leftover.refusal);
    return *ret_any ? vk_push_check_key(op, err) : 0;
}

/* As in a hibernate, the guest is stopped only when its push can begin, and runs again when the push fails. is_saved:
 * an earlier attempt has stopped it. */
static int save_and_push(struct vk_op *op, struct targets targets, bool is_saved, struct cc_err *err) {
    struct vk_entry *entry = op->entry;
    bool may_be_stopped = is_saved, pushes = false;
    struct cc_err why = {0};
    int rc = vk_push_slot_wait(entry, err);

    if (!is_saved || entry->state.vm != VK_VM_REMOVING)
        vk_entry_set_vm_state(entry, is_saved ? VK_VM_SAVED : VK_VM_UP);
    if (rc == 0)
        rc = find_targets(op, &targets, &pushes, err);
    if (rc == 0 && pushes && !is_saved) {
        rc = vk_save_take(op, true, err) == 0 ? 0 : cc_err_wrap(err, "snapshot vm %s before delete", op->spec.vm_name);
        may_be_stopped = entry->state.vm != VK_VM_UP;
    }
    if (rc == 0 && targets.latest)
        rc = vk_latest_push(op, err);
    if (rc == 0 && targets.discarded)
        rc = vk_discard_push(op, err);
    if (rc == 0 && pushes)
        rc = update_leftover_tag(op, err);
    vk_push_slot_release(entry);
    op->may_be_published |= is_saved;
    /* A pod without an id says that its guest is in its snapshot, so a later loss would not be reported. */
    bool is_committed = entry->state.vm == VK_VM_REMOVING || (is_saved && !vk_pod_has_id(op->pod));

    if (rc != 0 && may_be_stopped && !is_committed && !vk_tag_may_end_eviction(op) && vk_save_roll_back(op, &why) != 0)
        cc_log_error("vm not resumed after a failed save, its snapshot is kept", CC_KV("vm", op->spec.vm_name),
                     CC_KV("error", why.msg));
    return rc;
}

/* A terminating pod keeps its policy. A guest that has filled the disk could then never be deleted, so for a save that
 * does not fit, the set's present policy counts. A later set of that name has no say. */
static bool is_save_waived(struct vk_op *op) {
    struct cc_object *object = NULL;
    struct cc_err err = {0};

    if (vk_space_fits_save(op->provider, op->entry->vm, VK_SPACE_DELETE) ||
        cc_text_is_empty(cc_owner_set(&op->pod->base.meta)) || vk_set_read(op, &object, &err) != 0)
        return false;
    const struct cc_owner_reference *owner = cc_object_controller(&op->pod->base.meta);
    bool is_own = object && owner && cc_text_equal(object->meta.uid, owner->uid);
    bool is_waived = is_own && cc_text_equal(cc_cocoonset_of(object)->snapshot_policy, "never");

    cc_object_unref(object);
    return is_waived;
}

/* The VM of an earlier pod, perhaps of another image, must not become the snapshot of one that never started. */
static bool has_started(const struct vk_op *op) {
    return op->entry->pod || !vk_pod_is_untouched(op->pod);
}

/* After a live save, an interrupted remove may have stopped the VM, and :latest then has its memory. */
static bool may_boot_for_latest(const struct vk_op *op, const struct vk_guest *guest) {
    return has_started(op) && op->entry->state.deletion != VK_DELETION_VM && guest->save != VK_SAVE_LIVE &&
           vk_vm_is_resumable(guest->vm) && !vk_discard_is_exempt(op);
}

static int save_guest(struct vk_op *op, struct targets *targets, bool is_hibernating, struct cc_err *err) {
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    int rc = 0;

    if (vk_guest_inspect(op->provider, op->spec.vm_name, op->vm_id, &guest, err) != 0)
        return cc_err_wrap(err, "before delete");
    /* Its next pod would wait for ever on a snapshot that cannot resume. */
    is_hibernating = is_hibernating && vk_vm_is_resumable(guest.vm);
    /* A remove begins only after the pushes. */
    bool is_saved = vk_guest_is_saved(&guest) && op->entry->state.deletion != VK_DELETION_VM;

    /* A hibernated guest stays in its tag, from which the operator keeps it if no pod is to resume it. */
    targets->discarded = targets->discarded && vk_vm_is_resumable(guest.vm) && !(is_saved && is_hibernating);
    bool saves_disk = targets->discarded || (targets->latest && !is_hibernating && may_boot_for_latest(op, &guest));

    if (saves_disk && guest.vm && !guest.is_running && !is_saved && vk_discard_boot(op, &guest, err) != 0)
        return targets->discarded ? err->code : vk_discard_judge_failure(op, err);
    if (targets->latest && (is_saved ? !is_hibernating : guest.is_running) &&
        vk_latest_await_earlier_save(op, err) != 0)
        return err->code;
    /* Its next pod resumes from the tag, so an interrupted hibernate is completed first. */
    if (is_saved && is_hibernating)
        rc = push_hibernate_tag(op, err);
    if (rc == 0 && (targets->latest || targets->discarded) && (is_saved || guest.is_running))
        rc = save_and_push(op, *targets, is_saved, err);
    /* A pod that leaves with its id tells the operator that its guest was not hibernated. */
    if (rc == 0 && is_saved && is_hibernating)
        cc_ignore(vk_endpoint_clear(op->entry), "at worst the operator reports a loss that is none");
    return rc;
}

/* A failure blocks the delete: the VM stays and is tried again (decision 57). */
static int snapshot_by_policy(struct vk_op *op, struct cc_err *err) {
    const struct cc_vm_spec *spec = &op->spec;
    struct targets targets = {.latest =
                                  cc_should_snapshot(spec->snapshot_policy, cc_role_of_pod(op->pod, spec->vm_name)) &&
                                  !is_save_waived(op)};
    bool is_hibernating = cc_pod_is_hibernating(op->pod) && has_started(op);
    bool is_in_tag = is_hibernating && op->entry->state.vm == VK_VM_REMOVING;

    if (is_in_tag && vk_hibernate_needs_push(op, &is_hibernating, err) != 0)
        return cc_err_wrap(err, "before delete");
    if (!vk_registry(op->provider) || cc_text_is_empty(spec->vm_name))
        return 0;
    if (has_started(op) && !is_in_tag && op->entry->state.deletion != VK_DELETION_VM &&
        vk_discard_is_kept(op, &targets.discarded, err) != 0)
        return cc_err_wrap(err, "before delete");
    int rc = targets.latest || targets.discarded || is_hibernating ? save_guest(op, &targets, is_hibernating, err) : 0;

    return rc != 0 && targets.discarded ? vk_discard_judge_failure(op, err) : rc;
}

/* --- local snapshots ---------------------------------------------------------------------------------------------- */

/* Is the local snapshot the only place where the guest may live? Such a copy goes only with its set. */
static bool is_only_copy(struct vk_op *op, bool has_vm) {
    enum vk_phase phase = op->entry->pod ? op->entry->state.phase : vk_pod_phase(op->pod);
    bool is_hibernated = cc_pod_is_hibernating(op->pod) || phase == VK_PHASE_HIBERNATED;

    if (cc_flag_is_set(&op->pod->base.meta.annotations, CC_KEY_DISCARD_SNAPSHOT))
        return false;
    bool is_not_resumed =
        !has_vm && !vk_pod_has_id(op->pod) && (phase == VK_PHASE_CREATING || vk_phase_is_failed(phase));
    /* The id is cleared after the save, and the request may have been withdrawn since. */
    bool is_saved = !vk_pod_has_id(op->pod) && (phase == VK_PHASE_HIBERNATING || vk_phase_is_failed(phase));

    /* A sub-agent that has run since is forked again, and its old snapshot would stand in the way. */
    if (!vk_registry(op->provider))
        return (is_hibernated || is_not_resumed || cc_role_of_pod(op->pod, op->spec.vm_name) != CC_ROLE_IS_SUB_AGENT ||
                is_saved) &&
               !vk_set_is_going(op);
    /* A resume that never got a VM may have failed for want of the tag. */
    if (!is_hibernated)
        return is_not_resumed && !vk_set_is_going(op);
    /* A hibernate that never reported may have saved without a push, and a pod that was deleted by force could not be
     * told to keep its copy. The snapshot GC judges by the tag later. */
    return phase != VK_PHASE_HIBERNATED ||
           (op->entry->has_left && !cc_text_is_empty(cc_owner_set(&op->pod->base.meta)) && !vk_set_is_going(op));
}

/* A VM is there, and yet the guest may be in its local snapshot: a hibernate was interrupted, or ended in a remove with
 * an unknown result; or the pod went before it had heard of the VM that resumed. */
static bool may_be_hibernated(struct vk_op *op) {
    bool is_running = false;

    if (op->entry->state.vm == VK_VM_SAVED || op->entry->state.vm == VK_VM_REMOVING)
        return true;
    if (!vk_registry(op->provider) && !vk_pod_has_id(op->pod))
        return true;
    return cc_pod_is_hibernating(op->pod) &&
           (vk_vm_runs(op->provider, op->vm_id, &is_running, NULL) != 0 || !is_running);
}

/* Whether the guest may still need its local copy for a repair. */
static bool awaits_check(struct vk_op *op) {
    const struct cc_vm_spec *spec = &op->spec;

    if (!vk_check_is_pending(op->provider, spec->vm_name) ||
        (!cc_should_snapshot(spec->snapshot_policy, cc_role_of_pod(op->pod, spec->vm_name)) && vk_set_is_going(op)))
        vk_check_cancel(op->provider, spec->vm_name);
    return vk_check_retains(op->provider, spec->vm_name);
}

static int hold_for_check(const struct vk_op *op, struct cc_err *err) {
    return vk_busy(err, cc_err_set(err, CC_UNAVAILABLE, "delete vm %s: its snapshot is being read back; it is retried",
                                   op->spec.vm_name));
}

/* A snapshot that is left blocks the delete, since the next VM of that name could be taken for its owner: the pod is
 * what remembers it, also over a restart. The only copy of a guest stays, but not a baseline that has no copy. */
static int remove_local_snapshots(struct vk_op *op, bool keeps_copy, struct cc_err *err) {
    if (cc_text_is_empty(op->spec.vm_name))
        return 0;
    /* Pods of one name share the copy, and the successor of a pod that was deleted by force may be told to keep it.
     * A removal that has begun is completed, since half a copy is of no use. */
    if (!keeps_copy && op->entry->has_left && op->entry->state.deletion != VK_DELETION_SNAPSHOTS &&
        vk_pod_successor_keeps_snapshot(op, &keeps_copy, err) != 0)
        return err->code;
    if (keeps_copy)
        return vk_lone_baseline_remove(op->provider, op->spec.vm_name, err);
    /* A pod that has left cannot wait, so its copy is left to the snapshot GC. */
    if (awaits_check(op))
        return op->entry->has_left ? 0 : hold_for_check(op, err);
    int rc = vk_local_snapshots_remove(op->provider, op->spec.vm_name, err);

    if (rc == 0 && (*op->vm_id || !vk_named_get(op->provider, op->spec.vm_name)))
        vk_owners_forget(op->provider, op->spec.vm_name);
    vk_snapshots_forget_packs(op->provider->options.snapshots, op->spec.vm_name);
    vk_entry_set_deletion(op->entry, rc != 0 ? VK_DELETION_SNAPSHOTS : VK_DELETION_NONE);
    return rc;
}

/* --- the whole ---------------------------------------------------------------------------------------------------- */

static void forget(struct vk_op *op) {
    /* An intent that another pod's failed create has left is not this pod's. */
    if (op->entry->pod || !op->entry->intent.uid || cc_text_equal(op->entry->intent.uid, op->pod->base.meta.uid))
        vk_entry_forget(op->entry);
}

static int delete_beside_earlier_vm(struct vk_op *op) {
    vk_count_lifecycle(op->provider, "delete", "skipped", "no_vm");
    forget(op);
    return 0;
}

static int delete_without_vm(struct vk_op *op, struct cc_err *err) {
    bool keeps = keeps_snapshot(op), is_rest = op->entry->state.deletion == VK_DELETION_SNAPSHOTS;

    if (vk_has_vm_of_earlier_pod(op->provider, op->pod))
        return delete_beside_earlier_vm(op);
    if (!keeps && remove_local_snapshots(op, !is_rest && is_only_copy(op, false), err) != 0)
        return err->code;
    vk_count_lifecycle(op->provider, "delete", is_rest ? "ok" : "skipped",
                       is_rest ? ""
                       : keeps ? "seat_release"
                               : "no_vm");
    forget(op);
    return 0;
}

static int complete(struct vk_op *op, bool had_vm) {
    forget(op);
    vk_count_lifecycle(op->provider, "delete", had_vm ? "ok" : "skipped", had_vm ? "" : "no_vm");
    vk_status_write_final(op->entry, op->pod, "Succeeded", "Completed", "", 0);
    return 0;
}

static int delete_with_vm(struct vk_op *op, const struct vk_vm *vm, struct cc_err *err) {
    op->vm_id = vm->id;
    bool is_flagged = keeps_snapshot(op);
    bool keeps_copy = !is_flagged && may_be_hibernated(op) && is_only_copy(op, true);
    int rc = snapshot_by_policy(op, err);

    if (rc != 0)
        return rc;
    if (op->entry->pod)
        vk_entry_set_deletion(op->entry, VK_DELETION_VM);
    if (vk_remove_and_verify(op->provider, vm->id, err) != 0) {
        vk_count_lifecycle(op->provider, "delete", "failed", "");
        return cc_err_wrap(err, "remove vm %s", vm->id);
    }
    vk_leases_release(op->provider, vm);
    if (!is_flagged && !keeps_copy && !cc_pod_is_hibernating(op->pod))
        vk_push_base_drop(op);
    rc = is_flagged ? 0 : remove_local_snapshots(op, keeps_copy, err);
    vk_entry_unbind(op->entry);
    vk_named_drop(op->provider, op->spec.vm_name, vm->id);
    return rc != 0 ? rc : complete(op, true);
}

static int delete_by_own_cli(struct vk_op *op, struct cc_err *err) {
    bool had_vm = op->entry->vm || !cc_text_is_empty(op->spec.vm_name);

    vk_entry_set_deletion(op->entry, VK_DELETION_VM);
    vk_probe_stop(op->entry);
    if (op->type->remove(op->entry, op->pod, err) != 0) {
        vk_count_lifecycle(op->provider, "delete", "failed", "");
        return err->code;
    }
    op->entry->vnc_port = 0;
    return complete(op, had_vm);
}

/* The local snapshot stays: the next pod restores from it, here or as a peer. */
static int delete_evicted(struct vk_op *op, struct cc_err *err) {
    const struct vk_vm *vm = NULL;
    int rc = find_vm(op, &vm, err);

    if (rc == 0)
        rc = vk_eviction_advance(op, vm, err);
    vk_vm_unref(vm);
    if (rc == 0)
        rc = vk_tag_writes_check(op->provider, op->spec.vm_name, err);
    if (rc == 0 && vk_check_retains(op->provider, op->spec.vm_name))
        rc = hold_for_check(op, err);
    if (rc == 0 && !keeps_snapshot(op))
        rc = remove_local_snapshots(op, true, err);
    return rc != 0 ? rc : complete(op, op->entry->state.phase == VK_PHASE_HIBERNATED);
}

/* The operator deletes a set's bases when its pods have gone, and would miss one that arrives later. Only a set that
 * is being deleted waits for that, since a base must not delay a resume. */
static int wait_for_late_base(struct vk_op *op, struct cc_err *err) {
    struct cc_object *set = NULL;

    if (op->entry->has_left || !vk_base_writes_may_arrive(op->provider, op->pod))
        return 0;
    bool may_be_going = vk_set_read(op, &set, err) != 0 || (set && cc_object_is_deleting(&set->meta));

    cc_object_unref(set);
    if (!may_be_going)
        return 0;
    return vk_busy(err, cc_err_set(err, CC_UNAVAILABLE,
                                   "delete vm %s: a write of its set's base may still arrive; it is retried",
                                   op->spec.vm_name));
}

int vk_op_delete(struct vk_op *op, struct cc_err *err) {
    const struct vk_vm *vm = NULL;
    bool is_evicted = false, is_left = false;

    if (op->entry->pod && !vk_entry_is(op->entry, op->pod->base.meta.uid))
        return 0;
    if (op->type->control == VK_CONTROL_NONE) {
        forget(op);
        return 0;
    }
    if (vk_eviction_decide(op, &is_evicted, err) != 0)
        return err->code;
    if (is_evicted)
        return delete_evicted(op, err);
    if (vk_leave_vm_if_lost(op, &is_left, err) != 0)
        return err->code;
    if (is_left)
        return 0;
    /* It could replace this pod's save, or its successor's on any node. */
    if (vk_tag_writes_check(op->provider, op->spec.vm_name, err) != 0)
        return err->code;
    if (wait_for_late_base(op, err) != 0 || vk_await_heirs(op, err) != 0)
        return err->code;
    int rc = op->type->remove ? delete_by_own_cli(op, err) : find_vm(op, &vm, err);

    if (rc == 0 && !op->type->remove)
        rc = vm ? delete_with_vm(op, vm, err) : delete_without_vm(op, err);
    vk_vm_unref(vm);
    vk_refresh(op->entry);
    return rc;
}

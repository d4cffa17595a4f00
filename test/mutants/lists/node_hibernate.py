"""Mutants of the node's hibernate and delete."""
from edits import NO_EPOCH_BEFORE_THE_PUSH, VK

MUTANTS = [
    {
        "name": "vm-removed-before-the-push",
        "scenario": "sleep",
        "why": "between the two the guest is on one disk only",
        "edits": [(VK + "ops/hibernate.c",
                   "    int rc = push_until_cancelled(op, err);\n",
                   "    int rc = remove_and_report(op, true, err);\n"
                   "\n"
                   "    if (rc == 0)\n"
                   "        return push_until_cancelled(op, err);\n")],
    },
    {
        "name": "read-back-skipped",
        "scenario": "tag-not-moved",
        "why": "a registry that accepts a tag and forgets it",
        "edits": [("vk-cocoon/snapshots/push.c",
                   "    rc = read_back(snapshots, options, result.digest, err);\n"
                   "    if (rc == CC_NOT_FOUND || rc == CC_CONFLICT) {",
                   "    if (rc == CC_NOT_FOUND || rc == CC_CONFLICT) {")],
    },
    {
        "name": "compensation-without-inspect",
        "scenario": "remove-refused",
        "why": "a failed `vm rm` may have stopped the guest: its tag is all there is",
        "edits": [(VK + "ops/hibernate.c",
                   "    if (is_running)\n"
                   "        compensate(op);",
                   "    if (op)\n"
                   "        compensate(op);")],
    },
    {
        "name": "lease-released-before-the-remove",
        "scenario": "sleep",
        "why": "the address of a guest that still runs is given to another",
        "edits": [(VK + "ops/delete.c",
                   "    if (vk_remove_and_verify(",
                   "    vk_leases_release(op->provider, vm);\n"
                   "    if (vk_remove_and_verify(")],
    },
    {
        "name": "owed-remove-without-a-look",
        "scenario": "old-cli-remove",
        "why": "a guest that ran on after its snapshot is removed",
        "edits": [(VK + "ops/hibernate.c",
                   "    if (rc != 0 && rc != CC_NOT_FOUND)\n",
                   "    is_running = false;\n"
                   "    if (rc == CC_CANCELED)\n")],
    },
    {
        "name": "asleep-without-a-look",
        "scenario": "change",
        "fault": ("vm clone", "done, answer lost"),
        "why": "a VM that a failed wake left is forgotten, and its old tag called its state",
        "edits": [(VK + "ops/hibernate_recovery.c",
                   "} else if (!vk_entry_of_vm(op->provider, vm->id, NULL)) {",
                   "} else if (!vm->id) {")],
    },
    {
        "name": "save-skipped-when-a-snapshot-is-there",
        "scenario": "twice",
        "why": "the second sleep pushes what the first one left",
        "edits": [
            (VK + "ops/save.c",
             "    if (rc == 0)\n        rc = capture(",
             "    if (before)\n        return 0;\n    if (rc == 0)\n        rc = capture("),
        ],
    },
    {
        "name": "keep-flag-ignored",
        "why": "a released main finds no warm copy where it wakes",
        "scenario": "release",
        "edits": [(VK + "ops/delete.c", "    bool keeps = keeps_snapshot(op),", "    bool keeps = false,"),
                  (VK + "ops/delete.c",
                   "bool is_flagged = keeps_snapshot(op);",
                   "bool is_flagged = !op->pod && keeps_snapshot(op);")],
    },
    {
        "name": "shell-started-at-resume",
        "scenario": "remove-half-done-twice",
        "why": "a resumed hibernate boots what its remove left, and saves that over the guest",
        "edits": [
            (VK + "ops/hibernate_recovery.c",
             "    if (is_missing || guest.save == VK_SAVE_FINAL || guest.save == VK_SAVE_LIVE) {",
             "    if (vk_pod_has_id(op->pod) && (guest.save == VK_SAVE_FINAL || guest.save == VK_SAVE_LIVE)) {"),
        ],
    },
    {
        "name": "unknown-remove-is-done",
        "scenario": "remove-unknown",
        "why": "a guest that runs on is called asleep",
        "edits": [(VK + "ops/hibernate.c", "&is_running, NULL) == CC_NOT_FOUND)", "&is_running, NULL) != 0)")],
    },
    {
        "name": "owed-remove-forgotten",
        "scenario": "old-cli-half-done",
        "why": "what a remove left is booted when the wish to sleep is taken back",
        "edits": [(VK + "ops/hibernate.c",
                   "guest now */\n        vk_entry_set_vm_state(op->entry, VK_VM_REMOVING);",
                   "guest now */\n        vk_entry_set_vm_state(op->entry, VK_VM_UP);")],
    },
    {
        "name": "tag-of-a-spared-guest-kept",
        "scenario": "old-cli-remove",
        "why": "the tag of a hibernate that was undone describes a guest that runs on",
        "edits": [(VK + "ops/hibernate.c", "    if (vk_tag_drop(op, &err) != 0)", "    if (!op->pod)")],
    },
    {
        "name": "id-of-a-spared-guest-hidden",
        "scenario": "old-cli-remove",
        "why": "a guest that runs on is not found under its pod",
        "edits": [(VK + "ops/hibernate.c", "    vk_endpoint_show(op->entry);\n}", "}")],
    },
    {
        "name": "save-believed",
        "scenario": "pretended",
        "why": "a save that did nothing: the snapshot of the sleep before is pushed",
        "edits": [
            (VK + "ops/save.c",
             "    if (!after || (before && cc_text_equal(before->id, after->id)))",
             "    if (!after)"),
        ],
    },
    {
        "name": "remove-believed",
        "scenario": "pretended",
        "why": "a remove that did nothing: the guest runs on, and is called asleep",
        "edits": [(VK + "host/vms.c",
                   "    if (rc != 0)\n"
                   "        return rc == CC_NOT_FOUND ? 0 : rc;\n"
                   "    rc = runtime->ops->inspect(runtime->ctx, vm_id, &now",
                   "    if (rc != CC_TIMEOUT)\n"
                   "        return rc == CC_NOT_FOUND ? 0 : rc;\n"
                   "    rc = runtime->ops->inspect(runtime->ctx, vm_id, &now")],
    },
    {
        "name": "asleep-without-a-push",
        "scenario": "exit-amid-push",
        "why": "a guest that is in a local snapshot only is called asleep",
        "edits": [(VK + "ops/hibernate_recovery.c", "    rc = needs_push ? vk_hibernate_push(op, err) : 0;\n", "")],
    },
    {
        "name": "owed-retry-forgotten",
        "scenario": "remove-unknown",
        "why": "a hibernate or wake that fails once has failed for good",
        "edits": [(VK + "worker/worker.c", "    if (!op->is_final) {", "    if (op->is_final && is_stop) {")],
    },
    {
        "name": "deleted-without-a-look",
        "scenario": "deleted-unseen",
        "why": "the VM of a pod that nobody tracked outlives it",
        "edits": [(VK + "ops/delete.c", "    if (*ret || cc_text_is_empty(name))", "    if (op->pod)")],
    },
    {
        "name": "deleted-on-an-unknown-vm",
        "scenario": "deleted-unseen",
        "why": "an inspect that says nothing is taken for a VM that is gone",
        "edits": [(VK + "ops/delete.c",
                   "return rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, \"inspect vm %s before delete\", name);",
                   "return 0;")],
    },
    {
        "name": "deleted-over-a-failed-remove",
        "scenario": "sleep",
        "fault": ("vm rm", "refused"),
        "why": "the pod goes, and its VM stays without an owner",
        "edits": [(VK + "ops/delete.c", "vm->id, err) != 0) {", "vm->id, err) == CC_CANCELED) {")],
    },
    {
        "name": "only-copy-removed",
        "scenario": "local-deleted",
        "why": "without a registry the guest goes with its pod",
        "edits": [(VK + "ops/delete.c",
                   "return (is_hibernated || is_not_resumed || cc_role_of_pod(",
                   "return !op->pod && (is_hibernated || is_not_resumed || cc_role_of_pod(")],
    },
    {
        "name": "set-unknown-is-going",
        "scenario": "local-deleted",
        "fault": ("node-0 GET .*/cocoonsets/a", "refused"),
        "why": "without a registry the guest goes with its pod when its set cannot be asked for",
        "edits": [(VK + "ops/pod_set.c", "if (rc == CC_NOT_FOUND)", "if (rc != 0)")],
    },
    {
        "name": "nic-not-given-back",
        "scenario": "windows",
        "why": "a guest whose hibernate failed has no network any more",
        "edits": [(VK + "ops/hibernate.c", "    if (op->is_nic_dropped)\n", "    if (!op->entry)\n")],
    },
    {
        "name": "lease-released-before-the-sleep",
        "scenario": "sleep",
        "why": "the address of a guest that still runs is given to another",
        "edits": [(VK + "ops/hibernate.c",
                   "    if (vk_remove_and_verify(",
                   "    vk_leases_release(op->provider, op->entry->vm);\n"
                   "    if (vk_remove_and_verify(")],
    },
    {
        "name": "asleep-before-the-remove",
        "scenario": "old-cli-remove",
        "why": "a set is called Suspended over a guest that runs",
        "edits": [(VK + "ops/hibernate.c",
                   "    if (vk_remove_and_verify(",
                   "    vk_entry_set_phase(op->entry, VK_PHASE_HIBERNATING, \"\");\n"
                   "    vk_phase_publish(op->entry, VK_PHASE_HIBERNATED, \"\");\n"
                   "    if (vk_remove_and_verify("),
                  (VK + "state/machine.c",
                   "return before == VK_PHASE_HIBERNATING && after->vm == VK_VM_NONE;",
                   "return true;")],
    },
    {
        "name": "failed-sleep-is-final",
        "scenario": "exit-amid-push",
        "why": "a hibernate that ends well after one that failed is never heard of",
        "edits": [(VK + "ops/hibernate.c",
                   "    vk_entry_set_phase(entry, VK_PHASE_HIBERNATING, \"\"); /* an earlier attempt may have "
                   "left another phase */\n",
                   "    if (vk_phase_is_failed(entry->state.phase))\n"
                   "        return;\n"
                   "    vk_entry_set_phase(entry, VK_PHASE_HIBERNATING, \"\");\n")],
    },
    {
        "name": "nic-saved",
        "scenario": "windows",
        "why": "a windows guest wakes on the NIC of another VM",
        "edits": [(VK + "ops/hibernate.c",
                   "    if (op->type->drop_nic && op->type->drop_nic(",
                   "    if (!op->entry && op->type->drop_nic(")],
    },
    {
        "name": "lost-vm-sleeps-on-an-old-tag",
        "scenario": "old-tag",
        "why": "what an earlier sleep left is called the state of a VM that was lost since",
        # A pod that fails over is refused by a second check, so the mutant removes both.
        "edits": [
            (VK + "ops/hibernate_recovery.c", "cc_pod_fails_over(op->pod);", "cc_pod_is_checkpointed(op->pod);"),
            (VK + "ops/hibernate_recovery.c",
             "(durable != DURABLE_NO && !had_id)",
             "durable != DURABLE_NO"),
        ],
    },
    {
        "name": "half-made-vm-put-to-sleep",
        "scenario": "wake-half-done",
        "why": "what a wake has left half made is saved over the guest",
        "edits": [
            (VK + "ops/hibernate_recovery.c",
             "    if (cc_text_equal(vm->state, \"creating\")) {",
             "    if (!vm->name) {"),
        ],
    },
    {
        "name": "stopped-guest-taken-for-removed",
        "scenario": "old-copy",
        "why": "a guest that went down is thrown away for the snapshot of an earlier sleep",
        "edits": [(VK + "ops/hibernate_recovery.c",
                   "    if (vk_pod_has_id(op->pod) || guest->is_running ||",
                   "    if (guest->is_running ||")],
    },
    {
        "name": "spared-guest-still-owed-a-remove",
        "scenario": "old-cli-remove",
        "why": "a guest that was spared is never put to sleep again",
        "edits": [(VK + "ops/hibernate.c", "    vk_entry_set_vm_state(op->entry, VK_VM_UP);\n", "")],
    },
    {
        "name": "woken-over-an-owed-remove",
        "scenario": "remove-half-done",
        "why": "a VM whose remove had begun is called awake",
        "edits": [(VK + "state/machine.c",
                   "    if (state->vm == VK_VM_REMOVING)\n",
                   "    if (state->vm == VK_VM_REMOVING && desired.goal == VK_GOAL_HIBERNATE)\n")],
    },
    {
        "name": "down-vm-not-judged",
        "scenario": "taken-back-away",
        "why": "nobody finds out whether a VM that is down was to be removed",
        "edits": [(VK + "state/machine.c",
                   "    if (state->vm == VK_VM_SAVED)\n"
                   "        return VK_ACTION_UNDO_HIBERNATE;\n",
                   "")],
    },
    {
        "name": "withdrawn-sleep-stays-failed",
        "scenario": "windows",
        "why": "a guest that runs on is replaced since it once failed to sleep",
        "edits": [(VK + "state/machine.c",
                   "state->phase != VK_PHASE_FAILED_VM;",
                   "!vk_phase_is_failed(state->phase);")],
    },
    {
        "name": "generation-not-answered",
        "scenario": "held-and-pinned",
        "why": "whoever asked waits for ever",
        "edits": [(VK + "ops/recover.c",
                   "    vk_lifecycle_echo(entry);\n"
                   "    if (op->event != VK_ON_RESTART)",
                   "    if (op->event == VK_ON_RESTART)\n"
                   "        vk_lifecycle_echo(entry);\n"
                   "    else")],
    },
    {
        "name": "push-not-fenced",
        "scenario": "late-push",
        "why": "a node that was given up pushes an earlier life over the sleep of its successor",
        "edits": [(VK + "ops/hibernate.c",
                   "    return vk_pod_confirm(op, VK_WRITE_ATTEMPTS, err);",
                   "    return 0;"),
                  (VK + "ops/tag.c", "&fence,", "op ? NULL : &fence,"),
                  NO_EPOCH_BEFORE_THE_PUSH],
    },
    {
        "name": "rollback-not-fenced",
        "scenario": "old-cli-rollback",
        "why": "a node that was given up deletes the tag that its successor sleeps on",
        "edits": [(VK + "ops/tag.c", "int rc = begin_write(", "int rc = op ? 0 : begin_write(")],
    },
    {
        "name": "silence-is-consent",
        "scenario": "late-push",
        "why": "a node that reaches only the registry takes its pod for still there",
        "edits": [(VK + "ops/live_pod.c",
                   "attempt == attempts)\n"
                   "            return rc;",
                   "attempt == attempts)\n"
                   "            return rc == CC_CONFLICT ? rc : 0;"),
                  NO_EPOCH_BEFORE_THE_PUSH],
    },
    {
        "name": "half-made-vm-removed",
        "scenario": "wake-half-done",
        "why": "a remove queues behind a live clone and takes the finished VM",
        "edits": [(VK + "ops/delete.c", "cc_text_equal(vm->state, \"creating\")", "!vm->name")],
    },
    {
        "name": "deleted-unsaved",
        "scenario": "deleted-awake",
        "why": "the snapshot that the policy promises was never taken",
        "edits": [(VK + "ops/delete.c",
                   "int rc = snapshot_by_policy(op, err);",
                   "int rc = op->pod ? 0 : snapshot_by_policy(op, err);")],
    },
    {
        "name": "left-copy-forgotten",
        "scenario": "local-deleted",
        "why": "the next set of that name wakes a guest of the last one",
        "edits": [(VK + "ops/delete.c",
                   "    vk_entry_set_deletion(op->entry, rc != 0 ? VK_DELETION_SNAPSHOTS : VK_DELETION_NONE);\n"
                   "    return rc;",
                   "    return rc == CC_CANCELED ? rc : 0;")],
    },
    {
        "name": "copy-outlives-its-set",
        "scenario": "local-deleted",
        "why": "the next set of that name wakes a guest of the last one",
        "edits": [(VK + "ops/delete.c",
                   "int rc = vk_local_snapshots_remove(op->provider, op->spec.vm_name, err);",
                   "int rc = 0;")],
    },
    {
        "name": "half-removed-guest-loses-its-copy",
        "scenario": "local-deleted",
        "why": "a pod that is deleted amid the remove of its VM takes the guest along",
        "edits": [(VK + "ops/delete.c",
                   "    if (op->entry->state.vm == VK_VM_SAVED || op->entry->state.vm == VK_VM_REMOVING)\n"
                   "        return true;",
                   "    if (op->pod)\n"
                   "        return false;")],
    },
    {
        "name": "delete-waits-for-a-stalled-wake",
        "scenario": "wake-stalled",
        "why": "a pod cannot be deleted while the registry does not respond to its wake",
        "edits": [(VK + "ops/bring_up.c", "op->request ? VK_INTERRUPT_NEVER : VK_INTERRUPT_PULL", "VK_INTERRUPT_NEVER")],
    },
    {
        "name": "own-copy-not-pushed",
        "scenario": "own-copy",
        "why": "a guest sleeps on the older tag of its name",
        "edits": [
            (VK + "ops/hibernate_recovery.c",
             "(durable == DURABLE_DIFFERENT && save != VK_SAVE_NONE)",
             "(durable == DURABLE_DIFFERENT && !op)"),
        ],
    },
    {
        "name": "withdrawn-sleep-goes-on",
        "scenario": "taken-back",
        "why": "a nap that nobody heard of leaves a tag, and the guest is restored from it one day",
        "edits": [(VK + "ops/hibernate.c", "    if (is_cancelled(op))\n", "    if (!op)\n"),
                  (VK + "ops/hibernate.c", "    vk_interrupts_allow(op->entry, VK_INTERRUPT_PUSH);\n    int rc", "    int rc"),
                  (VK + "ops/hibernate.c",
                   "if (!is_saved && vk_entry_is_hibernate_cancelled(op->entry))",
                   "if (!op)")],
    },
    {
        "name": "vm-start-on-a-hibernated-vm",
        "scenario": "reboot-amid-push",
        "why": "the exit handler cold-boots a VM that a hibernate has stopped",
        "edits": [(VK + "ops/check_vm.c", "    if (!vk_guest_is_saved(&guest)) {", "    if (op) {")],
    },
    {
        "name": "no-restore-after-a-failed-push",
        "scenario": "push-refused",
        "why": "the guest stands still for as long as the registry refuses it",
        "edits": [(VK + "ops/hibernate.c", "        try_roll_back(op);\n        /* The tag", "        /* The tag")],
    },
    {
        "name": "cold-boot-over-a-complete-save",
        "scenario": "reboot-amid-push",
        "why": "after a reboot a fresh boot is saved over the guest",
        "edits": [
            (VK + "ops/hibernate_recovery.c",
             "    if (is_missing || guest.save == VK_SAVE_FINAL || guest.save == VK_SAVE_LIVE) {",
             "    if (is_missing) {"),
        ],
    },
    {
        "name": "guest-runs-on-after-its-save",
        "scenario": "remove-refused",
        "why": "what it does during the push is lost",
        "edits": [(VK + "ops/save.c",
                   "rc = op->space.allows_base ? runtime->ops->hibernate_for_resume(runtime->ctx, op->spec.vm_name, vm->id, final, err)\n"
                   "                               : runtime->ops->hibernate(runtime->ctx, op->spec.vm_name, vm->id, final, err);",
                   "rc = CC_UNSUPPORTED;")],
    },
    {
        "name": "stopped-while-the-registry-is-down",
        "scenario": "push-refused",
        "why": "a guest is stopped for a push that cannot begin",
        "edits": [(VK + "ops/hibernate.c", "vk_tag_check_owner(op, err)", "0")],
    },
    {
        "name": "stopped-in-the-push-queue",
        "scenario": "push-queue",
        "why": "every guest of a host stands still for the pushes of the others",
        "edits": [(VK + "ops/hibernate.c", "!vk_push_slot_take_or_queue(op->entry)", "!op")],
    },
    {
        "name": "queue-reports-no-progress",
        "scenario": "push-queue",
        "why": "a suspend that waits for its turn times out",
        "edits": [(VK + "monitor/push_queue.c", "if (!has_moved ||", "if (has_moved ||")],
    },
    {
        "name": "running-hibernate-not-awaited",
        "scenario": "save-outlives",
        "why": "`vm start` queues behind the last daemon's hibernate, and cold-boots its VM",
        "edits": [(VK + "host/vms.c", "runtime->ops->await_save(runtime->ctx, vm_id, err)", "0"),
                  (VK + "ops/check_vm.c", "runtime->ops->await_save(runtime->ctx, op->vm_id, &err)", "0")],
    },
    {
        "name": "save-of-a-delete-not-pushed-after-a-reboot",
        "scenario": "delete-saves",
        "why": "the VM is taken for one that went down unsaved",
        "edits": [(VK + "ops/delete.c", "op->entry->state.deletion != VK_DELETION_VM;", "!op;")],
    },
]

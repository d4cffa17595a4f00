"""Mutants of the node's hibernate and delete."""
from edits import VK

MUTANTS = [
    {
        "name": "vm-removed-before-the-push",
        "scenario": "sleep",
        "why": "between the two the guest is on one disk only",
        "edits": [
            (VK + "ops/hibernate.c",
             "    int rc = vk_hibernation_push(work, err);\n",
             "    int rc = remove_and_report(work, true, err);\n\n    if (rc == 0)\n        return vk_hibernation_push(work, err);\n"),
        ],
    },
    {
        "name": "read-back-skipped",
        "scenario": "pretended",
        "why": "a registry that accepts a tag and forgets it",
        "edits": [("vk-cocoon/snapshots/snapshots.c",
                   "    rc = read_back(snapshots, options, result.digest, err);\n"
                   "    if (rc == CC_NOT_FOUND || rc == CC_CONFLICT) {",
                   "    if (rc == CC_NOT_FOUND || rc == CC_CONFLICT) {")],
    },
    {
        "name": "compensation-without-inspect",
        "scenario": "sleep",
        "why": "a failed `vm rm` may have stopped the guest: its tag is all there is",
        "edits": [(VK + "ops/hibernate.c", "    if (rc == 0 && vk_vm_is_running(now)) {", "    if (rc == 0 || !now) {")],
    },
    {
        "name": "lease-released-before-the-remove",
        "scenario": "sleep",
        "why": "the address of a guest that still runs is given to another",
        "edits": [(VK + "ops/delete.c", "    if (rc == 0)\n        rc = remove_vm(deletion, err);",
                   "    vk_leases_release(deletion->provider, deletion->vm);\n    if (rc == 0)\n        rc = remove_vm(deletion, err);")],
    },
    {
        "name": "owed-remove-without-a-look",
        "scenario": "remove-unknown",
        "why": "a guest that ran on after its snapshot is removed",
        "edits": [(VK + "ops/hibernate.c", "    *ret_is_awake = rc == 0 && vk_vm_is_running(now);\n    vk_vm_unref(now);\n"
                   "    if (rc != 0 && rc != CC_NOT_FOUND) {\n        cc_ignore(cc_err_wrap(err, \"remove vm %s\"",
                   "    *ret_is_awake = false;\n    vk_vm_unref(now);\n"
                   "    if (rc == CC_CANCELED) {\n        cc_ignore(cc_err_wrap(err, \"remove vm %s\"")],
    },
    {
        "name": "asleep-without-a-look",
        "scenario": "change",
        "why": "a VM that a failed wake left is forgotten, and its old tag called its state",
        "edits": [
            (VK + "ops/hibernate_recovery.c",
             "    if (is_found)\n        return 0;\n",
             ""),
            (VK + "ops/hibernate_recovery.c",
             "        vk_entry_bind(work->provider, work->entry, vm);\n        *ret_found = true;",
             "        *ret_found = false;"),
        ],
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
        "edits": [(VK + "ops/delete.c", "    if (cc_flag_is_set(&deletion->pod->base.meta.annotations, CC_KEY_KEEP_SNAPSHOT))\n"
                   "        return true;\n    return ", "    return !deletion->pod &&\n           ")],
    },
    {
        "name": "shell-started-at-resume",
        "scenario": "sleep",
        "why": "a resumed hibernate boots what its remove left, and saves that over the guest",
        "edits": [
            (VK + "ops/hibernate_recovery.c",
             "    if (is_missing || guest.save == VK_SAVE_FINAL || guest.save == VK_SAVE_LIVE) {",
             "    if (had_id && (guest.save == VK_SAVE_FINAL || guest.save == VK_SAVE_LIVE)) {"),
        ],
    },
    {
        "name": "unknown-remove-is-done",
        "scenario": "remove-unknown",
        "why": "a guest that runs on is called asleep",
        "edits": [(VK + "ops/hibernate.c",
                   "    if (rc == CC_NOT_FOUND)\n        return 0;\n    count(work, \"remove\", false);",
                   "    if (rc != 0)\n        return 0;\n    count(work, \"remove\", false);")],
    },
    {
        "name": "owed-remove-forgotten",
        "scenario": "old-cli-half-done",
        "why": "what a remove left is booted when the wish to sleep is taken back",
        "edits": [(VK + "ops/hibernate.c",
                   "        work->entry->remove_owed = true;",
                   "        work->entry->remove_owed = work->entry->unjudged = false;")],
    },
    {
        "name": "tag-of-a-spared-guest-kept",
        "scenario": "remove-refused",
        "why": "the tag of a hibernate that was undone describes a guest that runs on",
        "edits": [(VK + "ops/hibernate.c",
                   "    if (vk_tag_drop(work->provider, work->entry, work->pod, &err) != 0)", "    if (!work->pod)")],
    },
    {
        "name": "id-of-a-spared-guest-hidden",
        "scenario": "remove-refused",
        "why": "a guest that runs on is not found under its pod",
        "edits": [(VK + "ops/hibernate.c",
                   "    if (vk_entry_has_vm(work->entry, work->pod->base.meta.uid, work->vm_id))\n"
                   "        vk_endpoint_publish(work->provider, work->entry);\n",
                   "")],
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
        "edits": [(VK + "remove.c",
                   "    if (rc != 0)\n        return rc;\n    rc = runtime->ops->inspect",
                   "    if (rc != CC_TIMEOUT)\n        return rc;\n    rc = runtime->ops->inspect")],
    },
    {
        "name": "asleep-without-a-push",
        "scenario": "exit-amid-push",
        "why": "a guest that is in a local snapshot only is called asleep",
        "edits": [
            (VK + "ops/hibernate_recovery.c",
             "    rc = needs_push ? vk_hibernation_push(work, err) : 0;\n",
             ""),
        ],
    },
    {
        "name": "owed-retry-forgotten",
        "scenario": "sleep",
        "why": "a hibernate or wake that fails once has failed for good",
        "edits": [(VK + "worker/worker.c",
                   "    if (!is_final)\n        vk_retry_owe(",
                   "    if (is_final && is_stop)\n        vk_retry_owe(")],
    },
    {
        "name": "deleted-without-a-look",
        "scenario": "deleted-unseen",
        "why": "the VM of a pod that nobody tracked outlives it",
        "edits": [(VK + "ops/delete.c",
                   "    if (cc_text_is_empty(name))\n        return 0;\n"
                   "    rc = runtime->ops->inspect(runtime->ctx, name, &vm, err);",
                   "    if (deletion->pod)\n        return 0;\n"
                   "    rc = runtime->ops->inspect(runtime->ctx, name, &vm, err);")],
    },
    {
        "name": "deleted-on-an-unknown-vm",
        "scenario": "deleted-unseen",
        "why": "an inspect that says nothing is taken for a VM that is gone",
        "edits": [(VK + "ops/delete.c",
                   "    if (rc == CC_NOT_FOUND)\n        return 0;\n    if (rc != 0)\n"
                   "        return cc_err_wrap(err, \"inspect vm %s before delete\", name);",
                   "    if (rc != 0)\n        return 0;")],
    },
    {
        "name": "deleted-over-a-failed-remove",
        "scenario": "sleep",
        "why": "the pod goes, and its VM stays without an owner",
        "edits": [(VK + "ops/delete.c",
                   "    if (rc == 0 || rc == CC_NOT_FOUND)\n        return 0;\n"
                   "    vk_count_lifecycle(provider, \"delete\", \"failed\", \"\");",
                   "    if (rc != CC_CANCELED)\n        return 0;\n"
                   "    vk_count_lifecycle(provider, \"delete\", \"failed\", \"\");")],
    },
    {
        "name": "only-copy-removed",
        "scenario": "local-deleted",
        "why": "without a registry the guest goes with its pod",
        "edits": [(VK + "ops/delete.c",
                   "        return (asleep || cc_role_of_pod(",
                   "        return !deletion->pod && (asleep || cc_role_of_pod(")],
    },
    {
        "name": "set-unknown-is-going",
        "scenario": "local-deleted",
        "why": "without a registry the guest goes with its pod when its set cannot be asked for",
        "edits": [(VK + "ops/delete.c",
                   "    if (rc == CC_NOT_FOUND)\n        return true;\n    if (rc != 0)\n"
                   "        cc_log_warn(\"owner",
                   "    if (rc != 0)\n        return true;\n    if (rc != 0)\n        cc_log_warn(\"owner")],
    },
    {
        "name": "nic-not-given-back",
        "scenario": "windows",
        "why": "a guest whose hibernate failed has no network any more",
        "edits": [(VK + "ops/hibernate.c",
                   "    if (!work->nic_dropped)\n        return;\n    work->nic_dropped = false;",
                   "    if (!work->nic_dropped || work->entry)\n        return;\n    work->nic_dropped = false;")],
    },
    {
        "name": "lease-released-before-the-sleep",
        "scenario": "sleep",
        "why": "the address of a guest that still runs is given to another",
        "edits": [(VK + "ops/hibernate.c",
                   "    int rc = vk_remove_seen(work->provider, work->vm_id, err);\n",
                   "    vk_leases_release(work->provider, work->entry->vm);\n"
                   "    int rc = vk_remove_seen(work->provider, work->vm_id, err);\n")],
    },
    {
        "name": "asleep-before-the-remove",
        "scenario": "remove-unknown",
        "why": "a set is called Suspended over a guest that runs",
        "edits": [(VK + "ops/hibernate.c",
                   "    int rc = vk_remove_seen(work->provider, work->vm_id, err);\n",
                   "    vk_lifecycle_publish(work->provider, work->entry, work->pod, CC_STATE_HIBERNATED, "
                   "\"\");\n    int rc = vk_remove_seen(work->provider, work->vm_id, err);\n")],
    },
    {
        "name": "failed-sleep-is-final",
        "scenario": "exit-amid-push",
        "why": "a hibernate that ends well after one that failed is never heard of",
        "edits": [(VK + "ops/hibernate.c",
                   "        cc_ignore(vk_lifecycle_stage(entry, work->pod->base.meta.uid,\n"
                   "                                     cc_generation_of(&work->pod->base.meta.annotations, "
                   "CC_KEY_GENERATION),\n                                     CC_STATE_HIBERNATING, \"\"),\n"
                   "                  \"what is newer stays\");\n",
                   "")],
    },
    {
        "name": "nic-saved",
        "scenario": "windows",
        "why": "a windows guest wakes on the NIC of another VM",
        "edits": [(VK + "ops/hibernate.c",
                   "    if (vk_needs_nic_drop(&work->spec)) {",
                   "    if (!work->entry && vk_needs_nic_drop(&work->spec)) {")],
    },
    {
        "name": "lost-vm-sleeps-on-an-old-tag",
        "scenario": "old-tag",
        "why": "what an earlier sleep left is called the state of a VM that was lost since",
        "edits": [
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
        "edits": [
            (VK + "ops/hibernate_recovery.c",
             "    if (had_id || guest->is_running ||",
             "    if ((had_id && !work) || guest->is_running ||"),
        ],
    },
    {
        "name": "spared-guest-still-owed-a-remove",
        "scenario": "old-cli-remove",
        "why": "a guest that was spared is never put to sleep again",
        "edits": [
            (VK + "ops/hibernate.c",
             "    work->entry->remove_owed = work->entry->unjudged = false;\n    compensate(work);\n    return 0;",
             "    compensate(work);\n    return 0;"),
        ],
    },
    {
        "name": "woken-over-an-owed-remove",
        "scenario": "remove-half-done",
        "why": "a VM whose remove had begun is called awake",
        "edits": [(VK + "worker/worker.c",
                   "    if (input->has_vm && input->remove_owed)",
                   "    if (input->has_vm && input->remove_owed && input->wants_sleep)")],
    },
    {
        "name": "down-vm-not-judged",
        "scenario": "taken-back",
        "why": "nobody finds out whether a VM that is down was to be removed",
        "edits": [(VK + "worker/worker.c",
                   "    if (input->has_vm && input->unjudged)",
                   "    if (!input->state && input->unjudged)")],
    },
    {
        "name": "withdrawn-sleep-stays-failed",
        "scenario": "windows",
        "why": "a guest that runs on is replaced since it once failed to sleep",
        "edits": [(VK + "worker/worker.c",
                   "(cc_text_equal(input->state, CC_STATE_FAILED) && input->hibernate_failed)",
                   "(!input->has_vm && input->hibernate_failed)")],
    },
    {
        "name": "generation-not-answered",
        "scenario": "held-and-pinned",
        "why": "whoever asked waits for ever",
        "edits": [(VK + "worker/worker.c",
                   "        vk_retry_clear(entry);\n        vk_lifecycle_echo(provider, entry);\n"
                   "        vk_count_lifecycle(provider, \"update\", \"skipped\", \"noop\");\n        return;",
                   "        vk_retry_clear(entry);\n        return;")],
    },
    {
        "name": "push-not-fenced",
        "scenario": "late-push",
        "why": "a node that was given up pushes an earlier life over the sleep of its successor",
        "edits": [
            # The pod is confirmed before the save as well.
            (VK + "ops/hibernate.c", "return rc != 0 ? rc : vk_pod_confirm_persistently(",
             "return rc != 0 || work ? rc : vk_pod_confirm_persistently("),
            (VK + "ops/tag_fence.c",
             "&fence,",
             "pod ? NULL : &fence,"),
        ],
    },
    {
        "name": "rollback-not-fenced",
        "scenario": "old-cli-rollback",
        "why": "a node that was given up deletes the tag that its successor sleeps on",
        "edits": [(VK + "ops/tag_fence.c", "int rc = confirm_owner(", "int rc = pod ? 0 : confirm_owner(")],
    },
    {
        "name": "silence-is-consent",
        "scenario": "late-push",
        "why": "a node that reaches only the registry takes its pod for still there",
        "edits": [(VK + "ops/tag_fence.c", "attempt == VK_WRITE_ATTEMPTS)\n            return rc;",
                   "attempt == VK_WRITE_ATTEMPTS)\n            return rc == CC_CONFLICT ? rc : 0;")],
    },
    {
        "name": "half-made-vm-removed",
        "scenario": "wake-half-done",
        "why": "a remove queues behind a live clone and takes the finished VM",
        "edits": [(VK + "ops/delete.c", "    if (cc_text_equal(vm->state, \"creating\")) {", "    if (!vm->name) {")],
    },
    {
        "name": "deleted-unsaved",
        "scenario": "deleted-awake",
        "why": "the snapshot that the policy promises was never taken",
        "edits": [(VK + "ops/delete.c",
                   "    int rc = snapshot_by_policy(deletion, err);",
                   "    int rc = deletion->pod ? 0 : snapshot_by_policy(deletion, err);")],
    },
    {
        "name": "left-copy-forgotten",
        "scenario": "local-deleted",
        "why": "the next set of that name wakes a guest of the last one",
        "edits": [(VK + "ops/delete.c",
                   "    deletion->entry->local_removal_owed = rc != 0;\n    return rc;",
                   "    return rc == CC_CANCELED ? rc : 0;")],
    },
    {
        "name": "copy-outlives-its-set",
        "scenario": "local-deleted",
        "why": "the next set of that name wakes a guest of the last one",
        "edits": [(VK + "ops/delete.c",
                   "    rc = vk_local_snapshots_remove(deletion->provider, deletion->spec.vm_name, err);\n",
                   "    rc = 0;\n    (void)err;\n")],
    },
    {
        "name": "half-removed-guest-loses-its-copy",
        "scenario": "local-deleted",
        "why": "a pod that is deleted amid the remove of its VM takes the guest along",
        "edits": [(VK + "ops/delete.c",
                   "    if (vk_entry_is(entry, deletion->pod->base.meta.uid) && (entry->remove_owed || "
                   "entry->unjudged))\n        return true;\n",
                   "    if (entry || deletion->pod)\n        return false;\n")],
    },
    {
        "name": "update-amid-a-resumed-hibernate",
        "scenario": "taken-back-away",
        "why": "a guest is called awake while the last wish removes it",
        "edits": [(VK + "worker/worker.c", "    if (entry->resumed)\n", "    if (entry->resumed && !entry->pod)\n")],
    },
    {
        "name": "own-copy-not-pushed",
        "scenario": "own-copy",
        "why": "a guest sleeps on the older tag of its name",
        "edits": [
            (VK + "ops/hibernate_recovery.c",
             "(durable == DURABLE_DIFFERENT && save != VK_SAVE_NONE)",
             "(durable == DURABLE_DIFFERENT && !work)"),
        ],
    },
    {
        "name": "withdrawn-sleep-goes-on",
        "scenario": "taken-back",
        "why": "a nap that nobody heard of leaves a tag, and the guest is restored from it one day",
        "edits": [(VK + "ops/hibernate.c", "    if (is_withdrawn(work)) {", "    if (!work && is_withdrawn(work)) {")],
    },
    {
        "name": "vm-start-on-a-hibernated-vm",
        "scenario": "reboot-amid-push",
        "why": "the exit handler cold-boots a VM that a hibernate has stopped",
        "edits": [
            (VK + "monitor/vm_events.c",
             "    } else if (vk_guest_is_saved(&guest)) {",
             "    } else if (!exit) {"),
        ],
    },
    {
        "name": "no-restore-after-a-failed-push",
        "scenario": "push-refused",
        "why": "the guest stands still for as long as the registry refuses it",
        "edits": [
            (VK + "ops/hibernate.c",
             "    if (rc != 0) {\n        try_roll_back(work);\n        /* The tag",
             "    if (rc != 0) {\n        /* The tag"),
        ],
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
        "scenario": "reboot-amid-push",
        "why": "what it does during the push is lost",
        "edits": [
            (VK + "ops/save.c",
             "    rc = runtime->ops->hibernate(runtime->ctx, name, vm->id, final, err);",
             "    rc = CC_UNSUPPORTED;"),
        ],
    },
    {
        "name": "stopped-while-the-registry-is-down",
        "scenario": "push-refused",
        "why": "a guest is stopped for a push that cannot begin",
        "edits": [
            (VK + "ops/hibernate.c",
             "    rc = vk_push_check_registry(work->provider, work->spec.vm_name, CC_TAG_HIBERNATE, err);\n",
             ""),
        ],
    },
    {
        "name": "stopped-in-the-push-queue",
        "scenario": "push-queue",
        "why": "every guest of a host stands still for the pushes of the others",
        "edits": [
            (VK + "ops/hibernate.c",
             "    if (!vk_push_slot_take_or_queue(work->provider, work->entry)) {",
             "    if (!work) {"),
        ],
    },
    {
        "name": "queue-reports-no-progress",
        "scenario": "push-queue",
        "why": "a suspend that waits for its turn times out",
        "edits": [
            (VK + "monitor/push_queue.c",
             "        if (!has_moved ||",
             "        if (has_moved ||"),
        ],
    },
    {
        "name": "running-hibernate-not-awaited",
        "scenario": "save-outlives",
        "why": "`vm start` queues behind the last daemon's hibernate, and cold-boots its VM",
        "edits": [
            (VK + "ops/save.c",
             "    int rc = runtime->ops->await_save(runtime->ctx, vm_id, err);",
             "    int rc = 0;"),
        ],
    },
    {
        "name": "save-of-a-delete-not-pushed-after-a-reboot",
        "scenario": "delete-saves",
        "why": "the VM is taken for one that went down unsaved",
        "edits": [
            (VK + "ops/delete.c",
             "vk_guest_is_saved(&guest) && !deletion->entry->remove_begun;",
             "vk_guest_is_saved(&guest) && !deletion;"),
        ],
    },
]

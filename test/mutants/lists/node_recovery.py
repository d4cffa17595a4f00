"""Mutants of the node's create, wake, startup and handling of VM exits."""
from edits import GUEST, VK

MUTANTS = [
    {
        "name": "fork-baseline-kept",
        "why": "new sub-agents get the memory of a dead main",
        "scenario": "image",
        "edits": [(VK + "ops/bring_up.c",
                   "    if (work->path != VK_PATH_RESTORE)\n"
                   "        rc = vk_baseline",
                   "    if (!work)\n"
                   "        rc = vk_baseline"),
                  (VK + "host/local_snapshots.c",
                   ".name = cc_xasprintf(\"%s%s\", CC_FORK_PREFIX,",
                   ".name = cc_xasprintf(\"%s%s\", \"no-\" CC_FORK_PREFIX,")],
    },
    {
        "name": "evidence-error-is-absence",
        "scenario": "tag-forgotten",
        "why": "a registry that cannot be asked boots a sleeping guest anew",
        "edits": [(VK + "host/evidence.c",
                   "        ret->kind = VK_EVIDENCE_UNAVAILABLE;\n"
                   "        cc_ignore(cc_err_wrap(&ret->error, \"hibernate tag of %s \" VK_MESSAGE_NO_EVIDENCE, "
                   "vm_name), \"the code is kept\");\n",
                   "        ret->kind = VK_EVIDENCE_NONE;\n"),
                  (VK + "ops/create.c",
                   "    if (!vk_pod_has_run(op->pod) || vk_pod_phase(",
                   "    if (op || vk_pod_phase(")],
    },
    {
        "name": "local-copy-trusted",
        "why": "a wake from what an earlier round left on this host",
        "scenario": "migrate",
        "edits": [(VK + "host/wake_source.c", "    if (!registry) {\n", "    if (!registry || local->id[0]) {\n")],
    },
    {
        "name": "creating-record-adopted",
        "scenario": "sleep",
        "fault": ("vm run", "stopped half-way"),
        "why": "a half-made VM is taken for the guest",
        "edits": [(VK + "recovery/startup.c", "!cc_text_equal(record->state, \"creating\")", "record")],
    },
    {
        "name": "unready-cache-is-empty",
        "scenario": "reboot",
        "why": "all that the cache does not show yet is torn down",
        "edits": [("vk-cocoon/pods/pod_controller.c", "    int rc = cc_cache_wait_synced(controller->cache, err);", "    int rc = 0;"),
                  ("vk-cocoon/pods/pod_controller.c",
                   "    int rc = cc_kube_get(controller->options.kube, &ref, &live, err);",
                   "    int rc = controller && ref.name ? CC_NOT_FOUND : 0;")],
    },
    {
        "name": "shell-started-at-startup",
        "scenario": "old-cli-taken-back",
        "fault": ("vm rm", "stopped half-way"),
        "why": "a VM whose remove stopped half-way is booted anew",
        "edits": [(VK + "ops/recover.c", "        vk_entry_set_vm_state(entry, VK_VM_SAVED);\n", "")],
    },
    {
        "name": "generation-not-answered-at-startup",
        "scenario": "away",
        "why": "a suspend waits for ever",
        "edits": [(VK + "ops/recover.c",
                   "    vk_lifecycle_echo(entry);\n"
                   "    if (op->event != VK_ON_RESTART)",
                   "    if (op->event != VK_ON_RESTART)\n"
                   "        vk_lifecycle_echo(entry);\n"
                   "    if (op->event != VK_ON_RESTART)")],
    },
    {
        "name": "eviction-on-an-unknown-vm",
        "scenario": "exit-unknown",
        "why": "an inspect that says nothing ends the pod",
        "edits": [(VK + "ops/check_vm.c",
                   "    if (rc == CC_NOT_FOUND) {\n"
                   "        evict",
                   "    if (rc != 0) {\n"
                   "        evict")],
    },
    {
        "name": "owed-remove-restarted",
        "scenario": "old-cli-half-done",
        "why": "who looks for stopped VMs boots one that is owed a remove",
        "edits": [(VK + "state/machine.c",
                   "    if (state->vm != VK_VM_UP || state->deletion",
                   "    if (state->vm == VK_VM_NONE || state->deletion")],
    },
    {
        "name": "bring-up-without-a-look",
        "scenario": "wake-down",
        "why": "a clone or run that failed has made the VM, and a second one is made",
        "edits": [(VK + "ops/bring_up.c",
                   "    if (!named || (!named->suspect && !named->watched))",
                   "    if (named || !named)")],
    },
    {
        "name": "cut-off-hibernate-not-resumed",
        "scenario": "remove-half-done-twice",
        "why": "a suspend waits for ever for a daemon that was restarted",
        "edits": [(VK + "state/machine.c", "return VK_ACTION_RESUME_HIBERNATE;", "return VK_ACTION_ECHO;")],
    },
    {
        "name": "cut-off-create-not-resumed",
        "scenario": "sleep",
        "fault": ("node-. PATCH .*/pods/a-0$", "killed after"),
        "why": "a VM that came up while its daemon died is never called ready",
        "edits": [(VK + "state/machine.c",
                   "return VK_ACTION_RESUME_SETUP;",
                   "return state->phase == VK_PHASE_CREATING ? VK_ACTION_ECHO : VK_ACTION_RESUME_SETUP;")],
    },
    {
        "name": "untagged-copy-is-stale",
        "scenario": "tag-forgotten",
        "why": "a registry that forgets a tag costs the copy that is left",
        "edits": [(VK + "host/wake_source.c",
                   "        /* It may be the only copy of the guest: neither used nor removed (decision 49). */\n"
                   "        return cc_err_set(",
                   "        *ret = LOCAL_STALE;\n        return 0;\n        cc_err_set(")],
    },
    {
        "name": "untagged-sleeper-boots-anew",
        "scenario": "tag-forgotten",
        "why": "a restart amid a wake whose tag the registry has forgotten costs the guest",
        "edits": [(VK + "ops/create.c",
                   "    if (!vk_pod_has_run(op->pod) || vk_pod_phase(",
                   "    if (op || vk_pod_phase(")],
    },
    {
        "name": "nic-not-made-sure",
        "scenario": "windows",
        "fault": ("vm hibernate", "stopped half-way"),
        "why": "a guest whose daemon died while it had no NIC is called ready without one",
        "edits": [(VK + "ops/ready_steps.c", "return !op->type->ensure_nic ||", "return op->type ||")],
    },
    {
        "name": "wake-not-announced",
        "scenario": "wake-down",
        "why": "a wake that ends well after one that failed is never heard of",
        "edits": [(VK + "ops/wake.c", "vk_phase_publish(entry, VK_PHASE_CREATING, \"\")", "VK_WRITE_DONE")],
    },
    {
        "name": "wake-before-its-report",
        "scenario": "wake-unreported",
        "why": "a guest runs while its pod says `hibernated`, and a snapshot of it gets the older tag",
        "edits": [(VK + "ops/wake.c", "if (written == VK_WRITE_FAILED)", "if (!entry)")],
    },
    {
        "name": "unverified-copy-removed",
        "scenario": "late-write-retained",
        "why": "a registry that cannot be asked costs the copy on the host",
        "edits": [(VK + "host/wake_source.c",
                   "    vk_count1(provider->metrics.snapshot_verify, \"error\");\n"
                   "    return cc_err_wrap(err, \"verify local snapshot %s\", vm_name);",
                   "    *ret = LOCAL_STALE;\n    return 0;"),
                  # As for a pod without a record: with one, the tag has been read before.
                  (VK + "ops/commit.c", "(!*committed.digest && !is_new))", "committed.epoch.pod >= 0 || is_new)")],
    },
    {
        "name": "unverified-copy-used",
        "scenario": "copy-unverified",
        "why": "a registry that cannot be asked wakes what an earlier round left",
        "edits": [(VK + "host/wake_source.c",
                   "    vk_count1(provider->metrics.snapshot_verify, \"error\");\n"
                   "    return cc_err_wrap(err, \"verify local snapshot %s\", vm_name);",
                   "    *ret = LOCAL_USE;\n    return 0;")],
    },
    {
        "name": "made-beside-a-half-made-vm",
        "scenario": "wake-half-done",
        "why": "the name of a VM that is still being made is taken for free",
        "edits": [(VK + "ops/bring_up.c", "    if (cc_text_equal(vm->state, \"creating\")) {", "    if (!vm->name) {")],
    },
    {
        "name": "lone-baseline-trusted",
        "scenario": "stray",
        "why": "sub-agents are forked from what a forced deletion has left of an earlier main",
        "edits": [(VK + "host/wake_source.c", "return vk_baseline_remove(provider, vm_name, err);", "return 0;")],
    },
    {
        "name": "stray-adopted-over-a-tag",
        "scenario": "stray",
        "why": "the VM of an earlier life is called ready, and the tag of the guest is dropped for it",
        "edits": [(VK + "host/strays.c", "    if (!vk_pod_is_untouched(pod))", "    if (pod)")],
    },
    {
        "name": "stray-adopted-by-an-ended-pod",
        "scenario": "stray-evicted",
        "fault": ("node-. DELETE .*/pods/a-0", "killed before"),
        "why": "after a restart the VM of an earlier life is hibernated over the guest's tag",
        "edits": [(VK + "state/pods.c", "(!vk_pod_has_run(pod) || vk_pod_is_over(pod))", "!vk_pod_has_run(pod)")],
    },
    {
        "name": "baseline-left",
        "scenario": "local-baseline-stuck",
        "why": "new sub-agents get the memory of a dead main when its baseline cannot be removed",
        # It is removed with its pod, and again before the next VM boots.
        "edits": [(VK + "host/local_snapshots.c",
                   "return rc == 0 ? 0 : cc_err_wrap(err, \"drop fork",
                   "return rc != CC_CANCELED ? 0 : cc_err_wrap(err, \"drop fork"),
                  (VK + "host/local_snapshots.c", "if (!removals[i].is_gone)", "if (!removals[i].is_gone && i == 0)")],
    },
    {
        "name": "failed-create-stays-tracked",
        "scenario": "discarded",
        "why": "the next try is a wake from a snapshot that never was",
        "edits": [(VK + "ops/create.c", "    if (rc != 0)\n        vk_entry_untrack(entry);\n", "")],
    },
    {
        "name": "unknown-copy-boots-anew",
        "scenario": "tag-forgotten",
        "why": "a host that cannot be asked costs a guest that is only there",
        "edits": [(VK + "ops/create.c", "    return rc == 0 || rc == CC_NOT_FOUND\n", "    return rc != CC_CANCELED\n")],
    },
    {
        "name": "old-image-restored",
        "scenario": "image",
        "why": "a pod runs the guest of another image",
        # The operator drops such a tag before it makes the pod; the node refuses it all the same.
        "edits": [(VK + "host/evidence.c",
                   "        return VK_VERDICT_IMAGE_CONFLICT;",
                   "        return is_marked ? VK_VERDICT_RESTORE_MARKED : VK_VERDICT_RESTORE_FOUND;"),
                  (GUEST + "source.c", "return !cc_text_is_empty(recorded_image) &&", "return !pod_image &&")],
    },
    {
        "name": "sleeper-taken-for-an-exit",
        "scenario": "late-rollback",
        "fault": ("node-1 PATCH .*/pods/a-0$", "killed before"),
        "why": "a pod is given up because its VM was removed for its sleep",
        "edits": [(VK + "state/machine.c",
                   "return desired.goal == VK_GOAL_HIBERNATE ? VK_ACTION_NONE : VK_ACTION_CHECK_VM;",
                   "return VK_ACTION_CHECK_VM;"),
                  (VK + "state/machine.c",
                   "    if (state->vm != VK_VM_UP || state->deletion",
                   "    if (state->vm == VK_VM_NONE || state->deletion")],
    },
    {
        "name": "exit-event-believed",
        "scenario": "exit-unknown",
        "why": "a listing that failed says that all VMs are gone",
        "edits": [(VK + "ops/check_vm.c",
                   "rc = runtime->ops->inspect(runtime->ctx, op->vm_id, &ret->vm, &err);",
                   "rc = op->event == VK_ON_VM_EXIT ? CC_NOT_FOUND : runtime->ops->inspect(runtime->ctx, "
                   "op->vm_id, &ret->vm, &err);")],
    },
    {
        "name": "eviction-without-a-uid",
        "scenario": "local-exits",
        "why": "what is late hits the next pod of that name",
        "edits": [(VK + "ops/check_vm.c", "{meta->uid, -1, live->base.meta.resource_version}", "{.grace_s = -1}")],
    },
    {
        "name": "sleeper-given-up-by-a-recheck",
        "scenario": "exit-unknown-asleep",
        "why": "a look that was owed since before the sleep finds no VM, and the pod goes",
        "edits": [(VK + "state/machine.c",
                   "    case VK_ON_RECHECK:\n"
                   "        return check(state, desired, observed);",
                   "        return check(state, desired, observed);\n"
                   "    case VK_ON_RECHECK:\n"
                   "        return VK_ACTION_CHECK_VM;"),
                  (VK + "ops/check_vm.c", "rc = cc_pod_is_hibernating(live)", "rc = !live"),
                  (VK + "state/transition.c",
                   "entry->held_until = entry->inbox.due[VK_ON_RECHECK] = ",
                   "entry->held_until = ")],
    },
    {
        "name": "failure-outlives-its-wish",
        "scenario": "taken-back-away",
        "fault": ("node-0 PATCH .*/pods/a-0$", "killed after"),
        "why": "a guest that runs stays failed since its daemon was away when the wish went",
        "edits": [(VK + "state/machine.c",
                   "    /* A `ready` beside",
                   "    if (observed == VK_ON_RESTART && vk_phase_is_failed(state->phase))\n"
                   "        return VK_ACTION_ECHO;\n"
                   "    /* A `ready` beside")],
    },
    {
        "name": "failed-resume-is-final",
        "scenario": "taken-back-away",
        "why": "a guest that could not be started for its sleep stays failed when it is wanted awake",
        "edits": [(VK + "ops/hibernate_recovery.c",
                   "        vk_entry_set_vm_state(op->entry, VK_VM_SAVED);\n"
                   "        op->origin",
                   "        op->origin"),
                  (VK + "state/machine.c",
                   "state->phase != VK_PHASE_FAILED_VM;",
                   "!vk_phase_is_failed(state->phase);")],
    },
    {
        "name": "vm-without-a-state-left",
        "scenario": "orphans",
        "why": "a VM that was adopted by name is never called ready",
        "edits": [(VK + "state/machine.c",
                   "    /* A `ready` beside",
                   "    if (state->phase == VK_PHASE_NONE)\n"
                   "        return VK_ACTION_ECHO;\n"
                   "    /* A `ready` beside")],
    },
    {
        "name": "reclaimed-on-an-unknown-tag",
        "scenario": "tag-unreadable",
        "why": "a registry that cannot be asked costs the copy that is left",
        "edits": [
            # The list of pods and sets would keep it as well.
            (VK + "recovery/snapshot_gc.c", ": is_awaited(", ": !base && is_awaited("),
            (VK + "recovery/snapshot_gc.c",
                   "    else\n        cc_log_debug(\"local snapshot kept, its tag is unknown\"",
                   "    else\n        result = true;\n    if (!registry)\n"
                   "        cc_log_debug(\"local snapshot kept, its tag is unknown\"")],
    },
    {
        "name": "reclaimed-without-a-tag",
        "scenario": "tag-forgotten",
        "why": "a registry that has forgotten a tag costs the copy that is left",
        "edits": [
            # The list of pods and sets would keep it as well.
            (VK + "recovery/snapshot_gc.c", ": is_awaited(", ": !base && is_awaited("),
            (VK + "recovery/snapshot_gc.c", "is_untagged_for_long(provider, id); /*",
                   "is_untagged_for_long(provider, id) || true; /*")],
    },
    {
        "name": "used-copy-reclaimed",
        "scenario": "away",
        "why": "a sleeper loses its copy after a day without a tag",
        "edits": [
            (VK + "recovery/snapshot_gc.c",
             "is_untagged_for_long(provider, id); /*",
             "is_untagged_for_long(provider, id) || true; /*"),
            (VK + "recovery/snapshot_gc.c",
             "    return rc != 0 || sleeper.is_found;",
             "    return rc != 0;"),
            (VK + "recovery/snapshot_gc.c",
             "    return found;",
             "    return found && provider->is_stopping;"),
        ],
    },
    {
        "name": "only-copy-reclaimed",
        "scenario": "old-copy",
        "why": "without a registry the guests go when their snapshots are looked through",
        # What a pod of this node uses stays in any case.
        "edits": [(VK + "recovery/snapshot_gc.c",
                   "    if (!registry)\n        return false;",
                   "    if (!registry)\n        return true;"),
                  (VK + "recovery/snapshot_gc.c", "    return found;", "    return found && provider->is_stopping;")],
    },
    {
        "name": "half-made-vm-not-watched",
        "scenario": "wake-half-done",
        "why": "its name is never free again",
        "edits": [(VK + "host/stale_creates.c",
                   "    if (named->watched)\n        return;",
                   "    if (named)\n        return;")],
    },
    {
        "name": "pod-gone-before-its-vm",
        "scenario": "deleted-unseen",
        "why": "a VM outlives its pod",
        "edits": [("vk-cocoon/pods/pod_controller.c",
                   "        if (rc)\n            return cc_err_wrap(err, \"delete pod in provider\");\n",
                   "")],
    },
    {
        "name": "predecessor-left",
        "scenario": "replaced",
        "why": "the VM of the pod before holds the name for ever",
        "edits": [("vk-cocoon/pods/pod_controller.c",
                   "    int rc = tear_down_predecessors(controller, state, err);\n    if (rc)\n        return rc;\n",
                   "    int rc = 0;\n    if (!state)\n"
                   "        rc = tear_down_predecessors(controller, state, err);\n    if (rc)\n"
                   "        return rc;\n")],
    },
    {
        "name": "final-delete-without-a-uid",
        "scenario": "sleep",
        "why": "what is late hits the next pod of that name",
        "edits": [("vk-cocoon/pods/pod_controller.c", "{.uid = pod->base.meta.uid, .grace_s = 0}", "{.grace_s = 0}")],
    },
    {
        "name": "failed-try-keeps-the-name",
        "scenario": "wake-down",
        "why": "what a try left behind is in the way of every wake after it",
        "edits": [(VK + "ops/bring_up.c", "    if (!vm)\n        return 0;\n    cc_log_warn(\"vm of an earlier try",
                   "    if (!vm || vm)\n        return 0;\n    cc_log_warn(\"vm of an earlier try")],
    },
    {
        "name": "vm-that-does-not-start-is-evicted",
        "scenario": "exit-for-good",
        "why": "its pod's delete removes it with its disk",
        "edits": [(VK + "ops/check_vm.c",
                   "            note_failed_start(op, &err);",
                   "            op ? evict(op) : note_failed_start(op, &err);")],
    },
]

"""Mutants of the operator's suspend, wake and migration."""
from edits import GUEST, NO_LIVE_READ_BEFORE_A_COLLECTION, OP, PLAN

MUTANTS = [
    {
        "name": "annotations-before-the-record",
        "scenario": "sleep",
        "why": "an operator that dies in between no longer knows who sleeps",
        "edits": [(OP + "requests/suspend.c", "    if (rc == 0)\n        rc = record_suspend(",
                   "    if (rc == 0)\n"
                   "        rc = op_converge_suspended(pass, false, ret, err);\n"
                   "    if (rc == 0)\n"
                   "        rc = record_suspend(")],
    },
    {
        "name": "names-not-stashed",
        "scenario": "evicted-unlisted",
        "why": "the tags of slots that left are never found again",
        "edits": [(OP + "pass/set_writes.c", "text ? CC_KEY_DELETE_VM_NAMES : NULL", "NULL"),
                  (OP + "requests/deletion.c", "    for (size_t i = 0; i < record->vms.count; i++)\n        add_name(&names, arena, record->vms.items[i]);\n",
             "    (void)record;\n"),
                  (OP + "requests/deletion.c", "        if (!op_pods_find(pods, set->status.guests[i].pod_name))\n", "        if (!pods)\n")],
    },
    {
        "name": "stale-tag-gate-off",
        "scenario": "registry-less",
        "why": "an old tag is taken for this suspend's",
        "edits": [(GUEST + "state.c", "return is_reported &&", "return (is_reported || generation >= 0) &&")],
    },
    {
        "name": "pod-uid-unchecked",
        "scenario": "deleted-set",
        "why": "a late deletion hits the next incarnation",
        "edits": [(OP + "pass/pod_writes.c", "{meta->uid, grace_s, meta->resource_version};",
                   "{NULL, grace_s, NULL};\n    only_unchanged = true;")],
    },
    {
        "name": "operator-writes-the-lifecycle",
        "scenario": "sleep",
        "why": "two writers of one key",
        "edits": [(OP + "pass/pod_writes.c",
                   "    if (only_unchanged)\n",
                   "    cc_patch_annotation(patch, CC_KEY_LIFECYCLE_STATE, \"\");\n    if (only_unchanged)\n")],
    },
    {
        "name": "status-written-every-pass",
        "scenario": "hibernation",
        "why": "a settled set is never quiet",
        "edits": [(OP + "pass/status_writes.c", "    if (cc_cocoonset_status_equal(present, &wanted))\n        return 0;\n", ""),
                  (OP + "pass/status_writes.c", "    if (!patch)\n        return 0;\n    /* A status that",
                   "    if (!patch)\n        return op_pass_annotate_set(pass, \"sim/again\", cc_arena_printf(&pass->arena, \"%lld\", "
                   "(long long)cc_now_wall().ns), err);\n    /* A status that")],
    },
    {
        "name": "old-tag-dropped-while-waking",
        "why": "the snapshot of a move or of a released seat goes before its VM lives",
        "scenario": "migrate",
        "edits": [(PLAN + "transit.c", "if (op_guest_state_of(pod) == OP_GUEST_RUNNING) {",
                   "if (!cc_pod_is_hibernating(pod)) {"),
                  NO_LIVE_READ_BEFORE_A_COLLECTION],
    },
    {
        "name": "hint-cleared-early",
        "why": "an operator that dies before the pod is made no longer knows where it slept",
        "scenario": "release",
        "edits": [(OP + "act/create.c", "was_in_transit && !phase ?", "was_in_transit ?")],
    },
    {
        "name": "cr-short-circuit-missing",
        "why": "a main that a CocoonHibernation holds is moved from under it",
        "scenario": "held-and-pinned",
        "edits": [(PLAN + "transit.c",
                   "if (main->hold.is_unfinished || op_is_off_target(view->set, pod))\n"
                   "        return !main->hold.is_unfinished;",
                   "if (op_is_off_target(view->set, pod))\n        return true;")],
    },
    {
        "name": "migration-over-a-leftover-tag",
        "why": "an old tag passes for the snapshot of the move, and the live main is deleted over it",
        "scenario": "leftover",
        "edits": [(PLAN + "transit.c", "ret->action = OP_DO_COLLECT;\n    } else if",
                   "ret->action = OP_DO_RELEASE;\n    } else if")],
    },
    {
        "name": "moved-by-the-cache",
        "why": "a pin that goes to and fro has woken the main that the cache shows asleep",
        "scenario": "wake-amid-move",
        "edits": [(PLAN + "transit.c", "        ret->guards = OP_IF_POD_AGREES | OP_IF_POD_UNCHANGED;\n", ""),
                  (OP + "act/actions.c", "if (rc == 0 && op_decide(", "if (rc == 0 && view->is_saved && op_decide(")],
    },
    {
        "name": "released-by-the-cache",
        "scenario": "release-unseen",
        "why": "a set is called Suspended over a main that the cache does not show",
        "edits": [(OP + "requests/suspend.c", "op_pass_phase_is(pass, OP_PHASE_SUSPENDED) ? 0 : op_list_live_pods(",
                   "ret ? 0 : op_list_live_pods(")],
    },
    {
        "name": "cache-taken-for-complete",
        "scenario": "release-unseen",
        "why": "the cache stands in for a LIST although the watch has not shown that it is current",
        "edits": [(OP + "pass/live_pods.c", "op_notes_take_witness(&controller->notes, pass->set))",
                   "op_notes_take_witness(&controller->notes, pass->set) || ret)")],
    },
    {
        "name": "guest-forgotten-with-its-pod",
        "scenario": "deleted-awake",
        "why": "the status drops the guest of a missing pod, and its replacement boots fresh unreported",
        "edits": [("cocoon-operator/guest/guests.c", "!op_is_managed_slot(set, guests->items[i].pod_name) && ", "")],
    },
]

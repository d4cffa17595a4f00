"""Mutants of the operator's suspend, wake and migration."""
from edits import OP

MUTANTS = [
    {
        "name": "annotations-before-the-record",
        "scenario": "sleep",
        "why": "an operator that dies in between no longer knows who sleeps",
        "edits": [(OP + "requests/suspend.c",
                   "    int rc = make_record_durable(pass, err);\n",
                   "    int rc = 0;\n    for (size_t i = 0; rc == 0 && i < pass->pods.count; i++)\n"
                   "        rc = op_pass_hibernate_pod(pass, &pass->pods.items[i], true, err);\n"
                   "    if (rc == 0)\n        rc = make_record_durable(pass, err);\n")],
    },
    {
        "name": "names-not-stashed",
        "scenario": "deleted-asleep",
        "why": "the tags of slots that left are never found again",
        "edits": [
            (OP + "pass/pass.c", "    if (!text)\n        return 0;\n    return op_pass_annotate_set(pass, CC_KEY_DELETE_VM_NAMES, text, err);",
             "    (void)err;\n    return text ? 0 : 0;"),
            (OP + "requests/deletion.c", "    for (size_t i = 0; i < record->vms.count; i++)\n        add_name(&names, arena, record->vms.items[i]);\n",
             "    (void)record;\n"),
            # The list of guests in the status is a third source of names.
            (OP + "requests/deletion.c", "        if (!op_pods_find(pods, set->status.guests[i].pod_name))\n", "        if (!pods)\n"),
        ],
    },
    {
        "name": "stale-tag-gate-off",
        "scenario": "registry-less",
        "why": "an old tag is taken for this suspend's",
        "edits": [(OP + "requests/suspend.c",
                   "!cc_text_equal(lifecycle.state, CC_STATE_HIBERNATED) || lifecycle.observed_generation < generation)",
                   "generation < 0)")],
    },
    {
        "name": "pod-uid-unchecked",
        "scenario": "deleted-set",
        "why": "a late deletion hits the next incarnation",
        "edits": [(OP + "pass/pass.c", "        .uid = meta->uid, .grace_s = -1, .resource_version = only_unchanged ? meta->resource_version : NULL};",
                   "        .uid = NULL, .grace_s = -1, .resource_version = NULL};\n    (void)only_unchanged;")],
    },
    {
        "name": "operator-writes-the-lifecycle",
        "scenario": "sleep",
        "why": "two writers of one key",
        "edits": [(OP + "pass/pass.c",
                   "    if (only_unchanged)\n",
                   "    cc_patch_annotation(patch, CC_KEY_LIFECYCLE_STATE, \"\");\n    if (only_unchanged)\n")],
    },
    {
        "name": "status-written-every-pass",
        "scenario": "hibernation",
        "why": "a settled set is never quiet",
        "edits": [(OP + "pass/pass.c", "    if (op_status_equal_but(present, &wanted, pass->controller->dropped_status_members))\n        return 0;\n", ""),
                  (OP + "pass/pass.c", "    if (!patch)\n        return 0;\n    /* A status that",
                   "    if (!patch)\n        return op_pass_annotate_set(pass, \"sim/again\", cc_arena_printf(&pass->arena, \"%lld\", "
                   "(long long)cc_now_wall().ns), err);\n    /* A status that")],
    },
    {
        "name": "old-tag-dropped-while-waking",
        "why": "the snapshot of a move or of a released seat goes before its VM lives",
        "scenario": "migrate",
        "edits": [
            (OP + "migrate.c", "return live ? OP_MOVE_FINISH : OP_MOVE_WATCH;", "return OP_MOVE_FINISH;"),
            (OP + "pass/pass.c", "if (rc == 0 && present && awake)", "if (rc == 0 && present)"),
            (OP + "pass/pass.c", "*ret_gone = !present || awake;", "*ret_gone = true;"),
        ],
    },
    {
        "name": "hint-cleared-early",
        "why": "an operator that dies before the pod is made no longer knows where it slept",
        "scenario": "release",
        "edits": [(OP + "wake.c", "    rc = op_pass_write_status(pass, OP_PHASE_WAKING, err);\n    if (rc == 0)\n",
                   "    rc = op_pass_annotate_set(pass, CC_KEY_HIBERNATED_ON_NODE, NULL, err);\n    if (rc == 0)\n"
                   "        rc = op_pass_write_status(pass, OP_PHASE_WAKING, err);\n    if (rc == 0)\n")],
    },
    {
        "name": "cr-short-circuit-missing",
        "why": "a main that a CocoonHibernation holds is moved from under it",
        "scenario": "held-and-pinned",
        "edits": [(OP + "migrate.c", "        if (!settled)\n            return true;", "        if (!settled && !pass)\n            return true;")],
    },
    {
        "name": "migration-over-a-leftover-tag",
        "why": "an old tag passes for the snapshot of the move, and the live main is deleted over it",
        "scenario": "leftover",
        "edits": [(OP + "migrate.c", "return live ? OP_MOVE_DROP_LEFTOVER : OP_MOVE_PASS_ON;",
                   "return live ? OP_MOVE_DELETE : OP_MOVE_PASS_ON;")],
    },
    {
        "name": "moved-by-the-cache",
        "why": "a pin that goes to and fro has woken the main that the cache shows asleep",
        "scenario": "wake-amid-move",
        "edits": [(OP + "migrate.c", "    bool present = false;\n    int rc = op_pass_read_pod(pass, main, &present, err);",
                   "    bool present = true;\n    int rc = 0;"),
                  (OP + "migrate.c", "    rc = op_pass_delete_pod_unchanged(pass, main->pod, &failure);\n    if (rc != 0 && cc_kube",
                   "    rc = op_pass_delete_pod(pass, main->pod, &failure);\n    if (rc != 0 && cc_kube")],
    },
    {
        "name": "released-by-the-cache",
        "scenario": "release-unseen",
        "why": "a set is called Suspended over a main that the cache does not show",
        "edits": [(OP + "release.c", "op_pass_phase_is(pass, OP_PHASE_SUSPENDED) ? 0 : find_seats(", "ret ? 0 : find_seats(")],
    },
    {
        "name": "cache-taken-for-complete",
        "scenario": "release-unseen",
        "why": "the cache stands in for a LIST although the watch has not shown that it is current",
        "edits": [(OP + "live_pods.c", "    if (op_notes_take_witness(&controller->notes, pass->set)) {",
                   "    if (op_notes_take_witness(&controller->notes, pass->set) || into) {")],
    },
    {
        "name": "guest-forgotten-with-its-pod",
        "scenario": "deleted-awake",
        "why": "the status drops the guest of a missing pod, and its replacement boots fresh unreported",
        "edits": [("cocoon-operator/guest/guests.c", "        if (!set->has_spec || op_is_managed_slot(set, guests->items[i].pod_name) ||",
                   "        if (!set->has_spec ||")],
    },
]

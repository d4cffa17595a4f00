"""Mutants of CocoonSnapshots: rollback, checkpoints, failover and the undo for discards."""
from edits import GUEST, OP, PLAN, VK

SNAPSHOT = "cocoon-operator/snapshot/"

MUTANTS = [
    {
        "name": "rollback-keeps-nothing",
        "scenario": "restore",
        "why": "a rollback overwrites the guest before a snapshot has it",
        "edits": [(OP + "requests/restore.c", "    if (rc != 0 || !may_go_on || work.is_being_captured)",
                   "    if (rc != 0 || !work.old || work.is_being_captured)"),
                  (OP + "requests/restore.c", "    struct work work;\n", "    struct work work = {0};\n")],
    },
    {
        "name": "rollback-of-a-running-guest",
        "scenario": "restore",
        "why": "the tag is overwritten while the guest runs, and its hibernate then undoes the rollback",
        "edits": [(OP + "requests/restore.c", "    int rc = are_hibernated(pass, seeds, &may_go_on, err);\n",
                   "    int rc = are_hibernated(pass, seeds, &may_go_on, err);\n    may_go_on = true;\n")],
    },
    {
        "name": "copy-names-its-node",
        "scenario": "restore",
        "why": "the node takes its later local copy for the guest, and nothing is rolled back",
        "edits": [("cocoon-operator/store/copies.c", "{CC_ANNOTATION_FROM_NODE, CC_ANNOTATION_EVICTED_POD,", "{CC_ANNOTATION_EVICTED_POD,")],
    },
    {
        "name": "rollback-at-every-edit",
        "scenario": "restore",
        "why": "applying the manifest again rolls the set back again",
        "edits": [
            (OP + "requests/restore.c", "    } else if (!is_over(&progress)) {",
             "    } else if (!is_over(&progress) || pass->set->status.observed_generation < pass->generation) {"),
            # The check after the trial of the quota also stops a request that is complete.
            (OP + "requests/restore.c", "if (rc != 0 || is_over(progress))", "if (rc != 0 || is_in(progress, CC_RESTORE_FAILED))"),
        ],
    },
    {
        "name": "fork-does-not-wait",
        "scenario": "from-snapshot",
        "fault": ("operator-0 registry GET .*:snapshot-", "refused"),
        "why": "a set whose copy has failed once boots fresh",
        "edits": [(OP + "requests/restore.c", "        rc = seed_if_new(pass, &seeds, &seeds.items[i], err);\n",
                   "        rc = seed_if_new(pass, &seeds, &seeds.items[i], err);\n"
                   "        rc = rc == CC_UNAVAILABLE ? 0 : rc;\n")],
    },
    {
        "name": "deletion-does-not-wait-for-the-node",
        "scenario": "withdrawn",
        "why": "a manifest that is on its way stays in the registry without an owner",
        "edits": [(SNAPSHOT + "reconcile.c", "member, OP_LATE_WRITE_MS, err)", "member, 0, err)")],
    },
    {
        "name": "snapshot-from-a-backup-captures-again",
        "scenario": "snapshot-backup",
        "why": "the snapshot has its old name and the guest's present memory",
        "edits": [(SNAPSHOT + "members.c", "    else if (snapshot->captured.is_present)",
                   "    else if (snapshot->captured.member_count > 1000)")],
    },
    {
        "name": "ready-before-its-members-are-recorded",
        "scenario": "snapshot-backup",
        "fault": ("PATCH .*/cocoonsnapshots/s$", "hangs"),
        "why": "a backup of a ready snapshot does not lead to its tags",
        "edits": [(SNAPSHOT + "capture.c", "    if (rc == 0 && is_complete)\n", "    if (is_complete)\n        rc = 0;\n    if (is_complete)\n")],
    },
    {
        "name": "deletion-keeps-the-tags",
        "scenario": "from-snapshot",
        "why": "deleting a snapshot frees nothing",
        "edits": [("cocoon-operator/store/collect.c", "rc == 0 && *ret_was_present", "rc == -1 && *ret_was_present")],
    },
    {
        "name": "discard-does-not-wait-for-its-copy",
        "scenario": "undo",
        "why": "the tag is dropped before the CocoonSnapshot has it",
        "edits": [(OP + "memory/undo.c", "        *ret_note = NULL;\n", "")],
    },
    {
        "name": "pending-checkpoint-is-passed-over",
        "scenario": "v3-failover",
        "fault": ("registry PUT .*:checkpoint-", "killed after"),
        "why": "a checkpoint is durable, but nobody has noticed yet, and the guest resumes from the one before",
        "edits": [(OP + "memory/failover.c", "!cc_text_equal(cc_cocoonsnapshot_of(object)->status.phase, CC_SNAPSHOT_FAILED))",
                   "cc_cocoonsnapshot_is_ready(cc_cocoonsnapshot_of(object)))")],
    },
    {
        "name": "pod-is-created-before-the-failover",
        "scenario": "silent-node",
        "why": "the replacement boots fresh while the checkpoint is being chosen",
        "edits": [(OP + "act/create.c", "(&pass->postponed_pods, item->pod_name)", "(&pass->postponed_pods, \"\")")],
    },
    {
        "name": "failover-on-silence",
        "scenario": "silent-node",
        "why": "a guest that still runs is replaced with its checkpoint",
        "edits": [(OP + "memory/failover.c", "    if (rc != 0 || !(node.is_out_of_service || host.is_out_of_service))", "    if (rc != 0)")],
    },
    {
        "name": "checkpoint-replaces-a-hibernate",
        "scenario": "hibernate-wins",
        "why": "a guest resumes from a checkpoint although it has hibernated since",
        "edits": [(GUEST + "source.c", "return is_late_write ||", "return tag->is_present || is_late_write ||")],
    },
    {
        "name": "tag-goes-before-the-first-checkpoint",
        "scenario": "hibernate-wins",
        "fault": ("operator-0 GET .*/nodes/", "refused"),
        "why": "a guest that is lost right after its resume has no checkpoint",
        "edits": [(OP + "act/converge.c", "op_lacks_first_checkpoint(pass, pod) || ", "")],
    },
    {
        "name": "newest-checkpoint-is-pruned",
        "scenario": "out-of-service",
        "why": "no checkpoint is left when the host is lost",
        "edits": [(OP + "memory/checkpoints.c", "count_newer_ready(pass, pod_name, number) >=", "count_newer_ready(pass, pod_name, number - 1) >=")],
    },
    {
        "name": "unsaved-checkpoint-goes-with-its-set",
        "scenario": "lost-unsaved",
        "why": "nothing is left of a guest that snapshotPolicy keeps",
        "edits": [(OP + "memory/keep_latest.c", "    if (rc != 0 || is_saved)", "    if (rc != 0 || member)")],
    },
    {
        "name": "unsaved-checkpoint-goes-with-its-slot",
        "scenario": "lost-unsaved",
        "why": "the same for a sub-agent that is scaled away while its pod still looks Ready",
        "edits": [(OP + "memory/checkpoints.c", "pod_name) && is_last_resort(pass, snapshot))", "pod_name) && !snapshot)")],
    },
    {
        "name": "deleted-pod-fails-over",
        "scenario": "checkpoint-kept",
        "why": "`kubectl delete pod` no longer gives a new guest",
        "edits": [(OP + "memory/failover.c", "    if (is_lost && fits)", "    if (fits)")],
    },
    {
        "name": "checkpoints-of-earlier-pods-are-ignored",
        "scenario": "lost-twice",
        "why": "a guest that is lost soon after it has changed its pod boots fresh",
        "edits": [(OP + "memory/losses.c", "    if (pass->set->checkpoints.interval_s > 0)", "    if (pass->set->checkpoints.interval_s < 0)")],
    },
    {
        "name": "returned-node-was-never-lost",
        "scenario": "clock-back",
        "why": "a guest boots fresh because its Node is Ready again",
        "edits": [(OP + "pass/node_state.c", '"%s/%lld", object->meta.uid, since_s', '"%.0s/%lld", object->meta.uid, 0 * since_s')],
    },
    {
        "name": "replaced-host-boots-fresh",
        "scenario": "host-replaced",
        "why": "a node that comes back empty boots a new guest in the pod of one that has checkpoints",
        "edits": [(VK + "ops/create.c", "return !cc_pod_is_checkpointed(op->pod)", "return !cc_pod_is_failed(op->pod)")],
    },
    {
        "name": "old-copy-beats-checkpoint",
        "scenario": "lost-beside-copy",
        "why": "the local snapshot that a lost VM was resumed from is pushed, and wins over its checkpoints",
        "edits": [(VK + "ops/hibernate_recovery.c", "    if (!is_usable || is_behind) {", "    if (!is_usable && (is_behind || !is_behind)) {")],
    },
    {
        "name": "lost-guest-is-evicted-unrecorded",
        "scenario": "lost-evicted",
        "why": "the eviction of a lost guest passes for the deletion of its pod, and it boots fresh",
        "edits": [(VK + "ops/eviction.c", "    if (may_resume_from_checkpoint(op))", "    if (may_resume_from_checkpoint(op) && vm)")],
    },
    {
        "name": "tag-of-a-dead-host-is-dropped",
        "scenario": "lost-and-deleted",
        "why": "a deleted set gets no :latest, because its pod still looked Ready",
        "edits": [(OP + "requests/deletion.c", "    if (rc == 0 && node.updates_leftover_tag)", "    if (rc == 0 && !node.exists)")],
    },
    {
        "name": "failed-pod-is-copied-from-its-tag",
        "scenario": "failed-wake-kept",
        "why": "a snapshot is older than the guest that it was requested of",
        "edits": [(SNAPSHOT + "capture.c", "    return *step->member->vm_id || cc_text_is_empty(",
                   "    return cc_text_equal(state, CC_STATE_FAILED) || *step->member->vm_id || cc_text_is_empty(")],
    },
    {
        "name": "stray-replaces-latest",
        "scenario": "late-latest",
        "why": "the guest of a pod that was deleted by force replaces its successor's :latest",
        "edits": [(VK + "ops/push_latest.c", "*ret = rc == CC_CONFLICT;", "rc = rc == CC_CONFLICT ? 0 : rc;")],
    },
    {
        "name": "saved-guest-is-discarded",
        "scenario": "discard-late",
        "why": "the next pod of a guest that is saved on its node boots fresh elsewhere",
        "edits": [(PLAN + "decide.c", " && !(is_saved && is_to_record))", ")")],
    },
    {
        "name": "capture-is-left-on-the-host",
        "scenario": "restore",
        "why": "the local snapshot of a capture is left on the host",
        "edits": [(VK + "ops/capture.c", "    remove_local(op, name);\n", "    remove_local(op, tag);\n"),
                  (VK + "recovery/snapshot_gc.c", "if (!entry || entry->inbox.action != VK_ACTION_CAPTURE)", "if (!entry && !*name)")],
    },
]

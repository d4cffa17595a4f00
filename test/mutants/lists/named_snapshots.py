"""Mutants of CocoonSnapshots: rollback, checkpoints, failover and the undo for discards."""
from edits import OP, VK

SNAPSHOT = "cocoon-operator/snapshot/"

MUTANTS = [
    {
        "name": "rollback-keeps-nothing",
        "scenario": "restore",
        "why": "a rollback overwrites the guest before a snapshot has it",
        "edits": [(OP + "restore.c", "    if (rc != 0 || !may_go_on || work.is_being_captured)",
                   "    if (rc != 0 || !work.old || work.is_being_captured)"),
                  (OP + "restore.c", "    struct work work;\n", "    struct work work = {0};\n")],
    },
    {
        "name": "rollback-of-a-running-guest",
        "scenario": "restore",
        "why": "the tag is overwritten while the guest runs, and its hibernate then undoes the rollback",
        "edits": [(OP + "restore.c", "    int rc = are_hibernated(pass, seeds, &may_go_on, err);\n",
                   "    int rc = are_hibernated(pass, seeds, &may_go_on, err);\n    may_go_on = true;\n")],
    },
    {
        "name": "copy-names-its-node",
        "scenario": "restore",
        "why": "the node takes its later local copy for the guest, and nothing is rolled back",
        "edits": [("cocoon-operator/pods/copies.c", "{CC_ANNOTATION_FROM_NODE, CC_ANNOTATION_EVICTED_POD,", "{CC_ANNOTATION_EVICTED_POD,")],
    },
    {
        "name": "rollback-at-every-edit",
        "scenario": "restore",
        "why": "applying the manifest again rolls the set back again",
        "edits": [(OP + "restore.c", "    } else if (!is_over(&progress)) {",
                   "    } else if (!is_over(&progress) || pass->set->status.observed_generation < pass->generation) {")],
    },
    {
        "name": "fork-does-not-wait",
        "scenario": "from-snapshot",
        "why": "a set whose copy has failed once boots fresh",
        "edits": [(OP + "restore.c", "        rc = seed_if_new(pass, &seeds, &seeds.items[i], err);\n",
                   "        rc = seed_if_new(pass, &seeds, &seeds.items[i], err);\n"
                   "        rc = rc == CC_UNAVAILABLE ? 0 : rc;\n")],
    },
    {
        "name": "deletion-does-not-wait-for-the-node",
        "scenario": "withdrawn",
        "why": "a manifest that is on its way stays in the registry without an owner",
        "edits": [(SNAPSHOT + "deletion.c", "    if (!is_present && wait_ms > 0)", "    if (!is_present && wait_ms > 1000000)")],
    },
    {
        "name": "deletion-keeps-the-tags",
        "scenario": "from-snapshot",
        "why": "deleting a snapshot frees nothing",
        "edits": [(SNAPSHOT + "deletion.c", "    if (rc == 0 && is_present)", "    if (rc == -1 && is_present)")],
    },
    {
        "name": "discard-does-not-wait-for-its-copy",
        "scenario": "undo",
        "why": "the tag is dropped before the CocoonSnapshot has it",
        "edits": [(OP + "create.c", "    exists = !is_kept;\n", "")],
    },
    {
        "name": "pending-checkpoint-is-passed-over",
        "scenario": "v3-failover",
        "why": "a checkpoint is durable, but nobody has noticed yet, and the guest resumes from the one before",
        "edits": [(OP + "failover.c", "!cc_text_equal(cc_cocoonsnapshot_of(object)->status.phase, CC_SNAPSHOT_FAILED))",
                   "cc_cocoonsnapshot_is_ready(cc_cocoonsnapshot_of(object)))")],
    },
    {
        "name": "pod-is-created-before-the-failover",
        "scenario": "v3-failover",
        "why": "the replacement boots fresh while the checkpoint is being chosen",
        "edits": [(OP + "create.c", "if (cc_strlist_has(&pass->postponed_pods, blueprint->pod_name)) {",
                   "if (cc_strlist_has(&pass->postponed_pods, \"\")) {")],
    },
    {
        "name": "failover-on-silence",
        "scenario": "silent-node",
        "why": "a guest that still runs is replaced with its checkpoint",
        "edits": [(OP + "failover.c", "    if (rc != 0 || !(node.is_out_of_service || host.is_out_of_service))", "    if (rc != 0)")],
    },
    {
        "name": "checkpoint-replaces-a-hibernate",
        "scenario": "hibernate-wins",
        "why": "a guest resumes from a checkpoint although it has hibernated since",
        "edits": [(OP + "failover.c", "        if (tag->manifest &&\n", "        if (tag->manifest && !*vm_name &&\n")],
    },
    {
        "name": "tag-goes-before-the-first-checkpoint",
        "scenario": "hibernate-wins",
        "why": "a guest that is lost right after its resume has no checkpoint",
        "edits": [(OP + "pass.c", "if (cc_strlist_has(&pass->unsaved_tags, vm_name)) {", "if (cc_strlist_has(&pass->unsaved_tags, \"\")) {")],
    },
    {
        "name": "newest-checkpoint-is-pruned",
        "scenario": "out-of-service",
        "why": "no checkpoint is left when the host is lost",
        "edits": [(OP + "checkpoints.c", "count_newer_ready(pass, pod_name, number) >=", "count_newer_ready(pass, pod_name, number - 1) >=")],
    },
    {
        "name": "deleted-pod-fails-over",
        "scenario": "checkpoint-kept",
        "why": "`kubectl delete pod` no longer gives a new guest",
        "edits": [(OP + "failover.c", "    if (is_lost && fits)", "    if (fits)")],
    },
    {
        "name": "checkpoints-of-earlier-pods-are-ignored",
        "scenario": "lost-twice",
        "why": "a guest that is lost soon after it has changed its pod boots fresh",
        "edits": [(OP + "losses.c", "    if (pass->set->checkpoints.interval_s > 0)", "    if (pass->set->checkpoints.interval_s < 0)")],
    },
    {
        "name": "returned-node-was-never-lost",
        "scenario": "clock-back",
        "why": "a guest boots fresh because its Node is Ready again",
        "edits": [(OP + "node_state.c", '"%s/%lld", object->meta.uid, since_s', '"%.0s/%lld", object->meta.uid, 0 * since_s')],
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
        "edits": [(OP + "deletion.c", "    if (rc == 0 && node.updates_leftover_tag)", "    if (rc == 0 && !node.exists)")],
    },
    {
        "name": "failed-pod-is-copied-from-its-tag",
        "scenario": "failed-wake-kept",
        "why": "a snapshot is older than the guest that it was requested of",
        "edits": [(SNAPSHOT + "capture.c", "    return is_requested(step->member) || cc_text_is_empty(",
                   "    return cc_text_equal(state, CC_STATE_FAILED) || is_requested(step->member) || cc_text_is_empty(")],
    },
    {
        "name": "stray-replaces-latest",
        "scenario": "late-latest",
        "why": "the guest of a pod that was deleted by force replaces its successor's :latest",
        "edits": [(VK + "ops/delete.c", "is_old ? CC_TAG_PREVIOUS : CC_TAG_LATEST", "CC_TAG_LATEST")],
    },
    {
        "name": "saved-guest-is-discarded",
        "scenario": "discard-late",
        "why": "the next pod of a guest that is saved on its node boots fresh elsewhere",
        "edits": [(OP + "evictions.c", "    if (is_saved && is_movable &&", "    if (is_saved && !is_movable &&")],
    },
    {
        "name": "capture-is-left-on-the-host",
        "scenario": "restore",
        "why": "the local snapshot of a capture is left on the host",
        "edits": [(VK + "ops/capture.c", "    remove_local(op, name);\n", "    remove_local(op, tag);\n"),
                  (VK + "recovery/snapshot_gc.c", "if (!entry || entry->inbox.action != VK_ACTION_CAPTURE)", "if (!entry && !*name)")],
    },
]

"""Mutants of when the operator drops a snapshot or deletes a pod."""
from edits import OP

MUTANTS = [
    {
        "name": "tag-dropped-before-the-wake",
        "scenario": "sleep",
        "why": "the snapshot goes while its VM still sleeps",
        "edits": [
            (OP + "unsuspend.c", "if (!owned || !cc_pod_is_woken_at(owned->pod, record->generation))", "if (!owned)"),
            (OP + "pass/pass.c", "if (rc == 0 && present && awake)", "if (rc == 0 && present)"),
            (OP + "pass/pass.c", "*ret_gone = !present || awake;", "*ret_gone = true;"),
        ],
    },
    {
        "name": "reclaim-without-a-live-vm",
        "scenario": "sleep",
        "why": "'ready' alone is taken for a VM that lives",
        "edits": [
            ("libcocoon-common/meta/predicates.c",
             "return !cc_pod_is_hibernating(pod) && cc_pod_vm_is_live(pod) && cc_text_equal(lifecycle.state, CC_STATE_READY) &&",
             "return !cc_pod_is_hibernating(pod) &&"),
            (OP + "pass/pass.c", "if (rc == 0 && present && awake)", "if (rc == 0 && present)"),
        ],
    },
    {
        "name": "suspended-list-cleared-first",
        "scenario": "tag-denied",
        "why": "a VM whose pod goes before it wakes is owed nothing",
        "edits": [(OP + "act/create.c",
                   "blueprint->was_evicted || forks(blueprint) ||", "blueprint->was_evicted ||"),
                  (OP + "act/create.c", " op_reclaim_has(&pass->record, blueprint->vm_name) ||", ""),
                  (OP + "unsuspend.c",
                   "    record_unsuspend(pass, asleep, count);\n",
                   "    record_unsuspend(pass, asleep, count);\n"
                   "    pass->record.suspended = pass->record.restore = (struct cc_strlist){0};\n"
                   "    pass->record.index = NULL;\n")],
    },
    {
        "name": "later-generation-asked",
        "scenario": "sleep",
        "why": "`>` for `>=`: what the node has answered is never enough",
        "edits": [("libcocoon-common/meta/predicates.c", "lifecycle.observed_generation >= generation;",
                   "lifecycle.observed_generation > generation;")],
    },
    {
        "name": "set-not-confirmed",
        "scenario": "no-undo-edit-unseen",
        "why": "a snapshot is dropped for an image that the set no longer asks for",
        "edits": [(OP + "act/create.c", "    int rc = op_pass_confirm_set(pass, err);\n    if (rc == 0)\n        rc = find_live_pod(",
                   "    int rc = 0;\n    if (rc == 0)\n        rc = find_live_pod(")],
    },
    {
        "name": "image-rule-skipped-for-toolboxes",
        "why": "the node refuses the pod over a tag of another image for ever",
        "edits": [(OP + "act/create.c", ".managed = !cc_toolbox_is_static(toolbox),", ".managed = false,")],
        "scenario": "image",
    },
    {
        "name": "finalizer-removed-on-a-probe-error",
        "scenario": "deleted-set",
        "why": "the set goes, its tags stay",
        "edits": [(OP + "requests/deletion.c", "    rc = drop_tags(pass, &names, err);\n    if (rc == 0)\n",
                   "    rc = drop_tags(pass, &names, err);\n    if (rc != CC_CANCELED)\n")],
    },
    {
        "name": "stale-failure-believed",
        "scenario": "recovered-unseen",
        "why": "a VM that came up again is rebuilt",
        "edits": [(OP + "rebuild.c", "    if (rc == 0 && !is_bad)\n", "    if (rc == 0 && !is_bad && !matches)\n"),
                  (OP + "rebuild.c", "int rc = op_pass_delete_pod_unchanged(pass, owned->pod, err);",
                   "int rc = op_pass_delete_pod(pass, owned->pod, err);")],
    },
    {
        "name": "record-forgotten-on-a-failed-tag-delete",
        "why": "the tag stays, and nothing remembers that it is owed a reclaim",
        "scenario": "tag-delete-refused",
        "edits": [(OP + "unsuspend.c", "        if (rc == 0 && gone)\n", "        if (rc != 0 || gone)\n")],
    },
    {
        "name": "unlisted-snapshot-discarded",
        "scenario": "vanished-restart",
        "why": "a sub-agent whose pod vanished unseen loses its tag, although no user asked for that",
        "edits": [(OP + "discard.c", "return slot > 0 && slot > pass->set->agent.replicas &&", "return slot > 0 &&")],
    },
    {
        "name": "failed-wake-rebuilt",
        "scenario": "wake-fails",
        "why": "a pod whose wake fails uses up its rebuilds and is parked over its guest",
        "edits": [(OP + "rebuild.c", "return cc_pod_may_hold_guest(pod) && !is_guest_reported_gone(pod);",
                   "return cc_pod_vm_is_live(pod) || cc_pod_is_hibernating(pod);"),
                  (OP + "rebuild.c", "    if (rc == 0 && is_present)\n", "    if (rc != 0 && is_present)\n")],
    },
    {
        "name": "failed-wake-discarded",
        "scenario": "wake-fails",
        "why": "a failed wake is taken for a request to discard the snapshot",
        "edits": [(OP + "discard.c", "return cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_DISCARD_SNAPSHOT);",
                   "return cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_DISCARD_SNAPSHOT) ||\n"
                   "           (cc_pod_is_lifecycle_failed(pod) && !cc_pod_is_hibernating(pod) &&\n"
                   "            !*cc_pod_annotation(pod, CC_KEY_VM_ID));")],
    },
    {
        "name": "discard-not-stored",
        "scenario": "discarded",
        "why": "the request disappears with its pod, and the snapshot comes back",
        "edits": [(OP + "discard.c", "    rc = op_pass_write_record(pass, err);\n    if (rc == 0)\n", "    if (rc == 0)\n")],
    },
    {
        "name": "hibernate-dropped-without-latest",
        "scenario": "kept-latest",
        "why": "a hibernated VM leaves no :latest behind, whatever its snapshotPolicy says",
        "edits": [(OP + "requests/deletion.c", "        rc = op_keep_as_latest(pass, vm_name, err);", "        rc = 0;")],
    },
    {
        "name": "latest-failure-ignored",
        "scenario": "kept-latest",
        "why": ":hibernate goes although :latest could not be written",
        "edits": [(OP + "requests/deletion.c", "    if (rc == 0 && present)\n        rc = op_pass_delete_tag(",
                   "    if (rc != CC_CANCELED && present)\n        rc = op_pass_delete_tag(")],
    },
    {
        "name": "no-turns-at-a-vm",
        "scenario": "slow-delete",
        "why": "a slow deletion of a tag hits the snapshot of the next sleep",
        "edits": [("cocoon-operator/pods/vm_locks.c", "(hash ^ (hash >> 32)) % OP_VM_LOCKS", "(hash ^ cc_random()) % OP_VM_LOCKS")],
    },
]

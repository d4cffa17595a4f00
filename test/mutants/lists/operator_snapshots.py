"""Mutants of when the operator drops a snapshot or deletes a pod."""
from edits import NO_LIVE_READ_BEFORE_A_COLLECTION, OP, PLAN

MUTANTS = [
    {
        "name": "tag-dropped-before-the-wake",
        "scenario": "sleep",
        "why": "the snapshot goes while its VM still sleeps",
        "edits": [(PLAN + "decide.c", " && cc_pod_is_woken_at(pod, view->record->generation)", ""),
                  NO_LIVE_READ_BEFORE_A_COLLECTION],
    },
    {
        "name": "reclaim-without-a-live-vm",
        "scenario": "sleep",
        "fault": ("snapshot inspect", "refused"),
        "why": "'ready' alone is taken for a VM that lives",
        "edits": [("libcocoon-common/meta/predicates.c",
             "return !cc_pod_is_hibernating(pod) && cc_pod_vm_is_live(pod) && cc_text_equal(lifecycle.state, CC_STATE_READY) &&",
             "return !cc_pod_is_hibernating(pod) &&"),
                  NO_LIVE_READ_BEFORE_A_COLLECTION],
    },
    {
        "name": "suspended-list-cleared-first",
        "scenario": "tag-denied",
        "why": "a VM whose pod goes before it wakes is owed nothing",
        "edits": [(OP + "act/create.c", "forks || is_recorded || job->item->phase",
                   "job->item->phase || op_reclaim_needs_restore(&pass->record, job->vm_name)"),
                  (OP + "act/converge.c", "    op_pass_record_resume(pass, run->view.has_registry);\n",
                   "    op_pass_record_resume(pass, run->view.has_registry);\n"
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
        "edits": [(OP + "memory/garbage.c", "int rc = op_pass_confirm_set(pass, err);", "int rc = 0;")],
    },
    {
        "name": "image-rule-skipped-for-toolboxes",
        "why": "the node refuses the pod over a tag of another image for ever",
        "edits": [(OP + "act/create.c", "!item->toolbox || !cc_toolbox_is_static(item->toolbox);", "!item->toolbox;")],
        "scenario": "image",
    },
    {
        "name": "finalizer-removed-on-a-probe-error",
        "scenario": "deleted-set",
        "fault": ("operator-0 registry GET .*-0-.*:hibernate$", "hangs"),
        "why": "the set goes, its tags stay",
        "edits": [(OP + "requests/deletion.c", "    rc = drop_tags(pass, names, err);\n    if (rc == 0)\n",
                   "    rc = drop_tags(pass, names, err);\n    if (rc != CC_CANCELED)\n")],
    },
    {
        "name": "stale-failure-believed",
        "scenario": "recovered-unseen",
        "why": "a VM that came up again is rebuilt",
        "edits": [(PLAN + "decide.c", "rebuild(view, guest, false, OP_IF_POD_AGREES | OP_IF_POD_UNCHANGED)",
                   "rebuild(view, guest, false, 0)")],
    },
    {
        "name": "record-forgotten-on-a-failed-tag-delete",
        "why": "the tag stays, and nothing remembers that it is owed a reclaim",
        "scenario": "tag-delete-refused",
        "edits": [(OP + "memory/garbage.c", "*ret_is_gone = rc == 0 && !of.is_needed;",
                   "*ret_is_gone = rc != 0 || !of.is_needed;")],
    },
    {
        "name": "unlisted-snapshot-discarded",
        "scenario": "vanished-restart",
        "why": "a sub-agent whose pod vanished unseen loses its tag, although no user asked for that",
        "edits": [(OP + "memory/leaving.c", "if (slot > 0 && slot <= pass->set->agent.replicas)",
                   "if (slot > CC_REPLICAS_MAX)")],
    },
    {
        "name": "failed-wake-rebuilt",
        "scenario": "wake-fails",
        "why": "a pod whose wake fails uses up its rebuilds and is parked over its guest",
        "edits": [(PLAN + "budget.c", "return cc_pod_may_hold_guest(pod) && !op_pod_has_lost_guest(pod);",
                   "return cc_pod_vm_is_live(pod) || cc_pod_is_hibernating(pod);"),
                  (PLAN + "decide.c", "return guest->tag == OP_PRESENT ? NOTHING : next;", "return next;")],
    },
    {
        "name": "failed-wake-discarded",
        "scenario": "wake-fails",
        "why": "a failed wake is taken for a request to discard the snapshot",
        "edits": [(PLAN + "decide.c", "return (struct op_decision){.notice = OP_NOTICE_RESTORE_FAILED};",
                   "return discard(pod);")],
    },
    {
        "name": "discard-not-stored",
        "scenario": "discarded",
        "why": "the request disappears with its pod, and the snapshot comes back",
        "edits": [(PLAN + "decide.c", ", .record = OP_VM_ON_DISCARD}", "}")],
    },
    {
        "name": "hibernate-dropped-without-latest",
        "scenario": "kept-latest",
        "why": "a hibernated VM leaves no :latest behind, whatever its snapshotPolicy says",
        "edits": [(OP + "requests/deletion.c", "rc = op_keep_as_latest(pass, of->vm_name, &of->only_digest, err);", "(void)pass;")],
    },
    {
        "name": "latest-failure-ignored",
        "scenario": "kept-latest",
        "fault": ("operator-0 registry GET .*-0-.*:hibernate$", "hangs"),
        "why": ":hibernate goes although :latest could not be written",
        "edits": [(OP + "requests/deletion.c", "    if (rc == 0)\n        rc = drops_tag ?",
                   "    if (rc != CC_CANCELED)\n        rc = drops_tag ?")],
    },
    {
        "name": "no-turns-at-a-vm",
        "scenario": "untag-suspended",
        "why": "a slow deletion of a tag hits the snapshot of the next sleep",
        "edits": [
            ("cocoon-operator/pods/vm_locks.c", "(hash ^ (hash >> 32)) % OP_VM_LOCKS", "(hash ^ cc_random()) % OP_VM_LOCKS"),
            # The mark on the CocoonHibernation also holds the suspend back.
            ("cocoon-operator/hibernation/collect.c", "options.late_write_ms > 0", "options.late_write_ms < 0"),
        ],
    },
]

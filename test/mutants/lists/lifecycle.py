"""Pods and sets that are created or deleted at an unexpected time."""
from edits import OP, VK

MUTANTS = [
    {
        "name": "latest-of-another-pod-wins",
        "scenario": "latest-of-earlier-set",
        "why": "the :latest of an earlier set outlasts the guest's last snapshot",
        "edits": [(OP + "memory/keep_latest.c", "!op_memory_is_restored(pass) && cc_tag_is_outdated(&hibernate->id, &recorded);",
                   "cc_tag_is_outdated(&hibernate->id, &recorded) || vm_name;")],
    },
    {
        "name": "restored-tag-without-epoch",
        "scenario": "late-recovery",
        "why": "a restored set's write that timed out replaces a later hibernate",
        "edits": [(OP + "memory/recovery.c", "found->stored->position.epoch.pod > 0", "found->stored->position.epoch.pod < 0")],
    },
    {
        "name": "late-pod-reuses-an-epoch",
        "scenario": "late-first-create",
        "why": "the save of a pod that was created late passes for outdated",
        "edits": [(VK + "ops/commit.c", "cc_pod_epoch(tracked_pod(op))) <= 0)", "cc_pod_epoch(tracked_pod(op))) <= 1)")],
    },
    {
        "name": "delete-of-any-version",
        "scenario": "late-release",
        "why": "a deletion that timed out ends the guest after its resume",
        "edits": [("cocoon-operator/pods/versioned.c", "grace_s, attempts.version}", "grace_s, NULL}")],
    },
    {
        "name": "unseen-eviction-outlives-its-set",
        "scenario": "deleted-evicted-unseen",
        "why": "the snapshot never becomes :latest, and the next set of that name resumes it",
        "edits": [(OP + "requests/deletion.c", "*tag.evicted_pod && !tag.refusal", "*tag.evicted_pod && tag.refusal")],
    },
    {
        "name": "set-ignores-a-marked-hibernation",
        "scenario": "late-wake-untag",
        "why": "a removal that timed out takes the snapshot of the next suspend",
        "edits": [(OP + "memory/late_writes.c", "is_late = newest && *", "is_late = newest && !*")],
    },
    {
        "name": "hibernation-removes-unmarked",
        "scenario": "late-wake-untag",
        "why": "the next leader does not know of a removal that timed out",
        "edits": [("cocoon-operator/hibernation/collect.c", "options.late_write_ms > 0", "options.late_write_ms < 0")],
    },
    {
        "name": "former-slot-unrecorded",
        "scenario": "late-write-scaled-away",
        "why": "a late write becomes :latest in place of the guest's last snapshot",
        "edits": [(OP + "pass/set_writes.c", "    op_record_add_former_slots(&pass->memories, &pass->arena, &slots);\n", "")],
    },
]

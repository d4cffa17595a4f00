"""Pods and sets that are created or deleted at an unexpected time."""
from edits import OP

MUTANTS = [
    {
        "name": "latest-of-another-pod-wins",
        "scenario": "latest-of-earlier-set",
        "why": "the :latest of an earlier set outlasts the guest's last snapshot",
        "edits": [(OP + "memory/keep_latest.c", "return cc_tag_is_outdated(&id, &recorded);",
                   "return cc_tag_is_outdated(&id, &recorded) || vm_name;")],
    },
    {
        "name": "restored-tag-without-epoch",
        "scenario": "late-recovery",
        "why": "a restored set's write that timed out replaces a later hibernate",
        "edits": [(OP + "memory/recovery.c", "found->stored->position.epoch.pod > 0", "found->stored->position.epoch.pod < 0")],
    },
]

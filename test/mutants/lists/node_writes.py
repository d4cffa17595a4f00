"""A node's own requests that fail and take effect all the same."""

VK = "vk-cocoon/provider/"

MUTANTS = [
    {
        "name": "commit-before-a-late-write",
        "scenario": "late-write-unpinned",
        "why": "a late write and a garbage collection take the snapshot of a VM that is removed",
        "edits": [(VK + "ops/tag.c", "rc == 0 && may_be_displaced", "rc == 0 && may_be_displaced && !op->pod")],
    },
    {
        "name": "late-writes-forgotten-at-restart",
        "scenario": "late-latest-restart",
        "why": "the write of the last process replaces a newer :latest",
        "edits": [(VK + "host/tag_writes.c", "journal->load ? journal", "journal->load && !provider->loop ? journal")],
    },
    {
        "name": "failed-boot-hides-its-vm",
        "scenario": "edit-of-failed-boot",
        "why": "an edit deletes a running guest instead of carrying it over",
        "edits": [(VK + "ops/create.c", "op->pod_reason = CC_POD_REASON_VM_UNKNOWN;", "op->pod_reason = CC_POD_REASON_ERROR;")],
    },
]

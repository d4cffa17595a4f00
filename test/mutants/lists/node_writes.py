"""A node's own late writes to the registry."""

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
]

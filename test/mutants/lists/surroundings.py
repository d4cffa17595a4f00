"""Late requests, clones of tags, backups, quotas, skewed clocks and lost blobs."""
from edits import OP, VK

MUTANTS = [
    {
        "name": "clone-source-takes-the-vm-name",
        "scenario": "clone-beside-copy",
        "why": "a guest's local copy passes for the tag that a clone asks for",
        "edits": [(VK + "ops/clone_source.c", "    vk_text_replace(&op->entry->pulled_source, source->local);\n",
                   "    source->local = source->repository;\n")],
    },
    {
        "name": "restored-set-ignores-its-pin",
        "scenario": "backup-displaced",
        "why": "a set from a backup resumes from a late write",
        "edits": [("cocoon-operator/guest/source.c", "if (facts->is_restored && !is_outdated)", "if (facts->is_restored)")],
    },
    {
        "name": "quota-stops-a-discard",
        "scenario": "quota-discard",
        "why": "a full quota of snapshots keeps a set down",
        "edits": [("cocoon-operator/retention/record.c", "err->status == 403", "err->status == 402")],
    },
    {
        "name": "latest-ordered-by-clocks",
        "scenario": "latest-ahead",
        "why": "an older :latest from a host that is ahead outlasts the guest's last snapshot",
        "edits": [(OP + "memory/keep_latest.c", "if (ret->parsed) {", "if (ret->parsed && !ret->is_present) {")],
    },
    {
        "name": "late-copy-never-outdated",
        "scenario": "late-seed",
        "why": "a rollback's write that timed out replaces a later hibernate",
        "edits": [("libcocoon-common/meta/epoch.c", "is_copy = tag->outdated_at.save > 0;", "is_copy = false;")],
    },
]

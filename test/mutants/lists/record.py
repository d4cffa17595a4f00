"""The record of a guest's snapshot, and the epoch rule."""
from edits import OP, VK

MUTANTS = [
    {
        "name": "record-tag-always-wins",
        "scenario": "late-write-released",
        "why": "a late write of the tag displaces newer memory",
        "edits": [("libcocoon-common/meta/epoch.c", "|| tag->epoch.pod > 0) &&", "|| tag->epoch.pod < 0) &&")],
    },
    {
        "name": "record-ignored-by-node",
        "scenario": "late-write-retained",
        "why": "a guest resumes in place from whatever the tag names",
        "edits": [(VK + "ops/commit.c", "cc_arena_strdup(&op->arena, committed.digest)", "CC_TAG_HIBERNATE")],
    },
    {
        "name": "record-tag-not-repaired",
        "scenario": "late-write-deleted",
        "why": "a deleted set leaves older memory as :latest",
        "edits": [(OP + "memory/memory.c", "found.source == OP_SOURCE_RECORDED ? repair(", "found.source == OP_SOURCE_GONE ? repair(")],
    },
    {
        "name": "record-stranded-deleted-unchecked",
        "scenario": "stranded",
        "why": "a pod is deleted by force although its node may have just begun to resume it",
        "edits": [(OP + "act/stranded.c", ".resource_version = meta->resource_version", ".resource_version = NULL")],
    },
]

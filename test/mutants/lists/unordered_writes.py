"""The operator's own late writes to the registry."""

MEMORY = "cocoon-operator/cocoonset/memory/"

MUTANTS = [
    {
        "name": "unordered-write-not-marked",
        "scenario": "late-untag",
        "why": "a late DELETE of the tag passes for a user's, and the guest boots fresh",
        "edits": [(MEMORY + "late_writes.c", '? 0 : write_mark(pass, "true", err)', "? 0 : write_mark(pass, NULL, err)")],
    },
    {
        "name": "removed-tag-not-put-back",
        "scenario": "late-tombstone",
        "why": "a hibernated guest is discarded by the clean-up of its last resume",
        "edits": [(MEMORY + "late_writes.c", ".may_be_removed_late = true", ".may_be_removed_late = false")],
    },
    {
        "name": "rollback-without-epoch",
        "scenario": "two-rollbacks",
        "why": "the late write of a rollback undoes the next one",
        "edits": [(MEMORY + "seed.c", "offer->kind != OP_OFFER_ROLLBACK", "offer->kind != OP_OFFER_NONE")],
    },
]

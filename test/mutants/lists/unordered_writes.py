"""The operator's own late writes."""
from edits import NO_EARLY_LISTING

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
    {
        "name": "name-freed-before-late-create",
        "scenario": "late-create-local",
        "why": "the late pod boots fresh on another node than the one that has the guest",
        "edits": [("cocoon-operator/cocoonset/pass/late_creates.c", "if (left_ms <= 0 ||", "if (left_ms != 0 ||")],
    },
    {
        "name": "late-pod-replaces-latest",
        "scenario": "late-create-latest",
        "why": "the fresh guest of a late pod takes the place of what the policy has kept",
        "edits": [("vk-cocoon/provider/ops/push_latest.c", "if (may_be_late_pod(", "if (!may_be_late_pod(")],
    },
    {
        "name": "superseded-guest-without-own-tag",
        "scenario": "late-latest",
        "why": "a write of :previous that overlaps displaces the guest of a force-deleted pod",
        "edits": [("vk-cocoon/provider/ops/push_latest.c", "keep(op, op->pushed,", "keep(op, CC_TAG_LATEST,")],
    },
    {
        "name": "saved-guest-given-up",
        "scenario": "discard-saved",
        "fault": ("node-1 GET /api/v1/nodes/", "done, answer lost"),
        "why": "a guest that is hibernated already is discarded to end its eviction",
        "edits": [("cocoon-operator/plan/decide.c", "OP_IF_POD_UNCHANGED;\n        return is_disc", "0;\n        return is_disc"),
                  NO_EARLY_LISTING],
    },
    {
        "name": "capture-ignores-pins",
        "scenario": "backup-captured",
        "why": "a CocoonSnapshot of a restored set has the older memory of a late write",
        "edits": [("cocoon-operator/snapshot/capture.c", "recorded.epoch.pod == 0", "recorded.epoch.pod < 0")],
    },
]

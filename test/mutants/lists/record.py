"""The record of a guest's snapshot, and the epoch rule."""
from edits import OP, STORE, VK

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
        "edits": [(VK + "ops/commit.c", "cc_arena_strdup(&op->arena, found.id.digest)", "CC_TAG_HIBERNATE")],
    },
    {
        "name": "record-tag-not-repaired",
        "scenario": "late-tombstone",
        "why": "the tag of a hibernated guest stays without its recorded snapshot",
        "edits": [(OP + "memory/memory.c", "ret->found == OP_SOURCE_RECORDED)) {",
                   "ret->found == OP_SOURCE_READ_TAG)) {")],
    },
    {
        "name": "record-stranded-deleted-unchecked",
        "scenario": "stranded",
        "why": "a pod is deleted by force although its node may have just begun to resume it",
        "edits": [
            (OP + "pass/pod_writes.c", "grace_s, meta->resource_version}", "grace_s, grace_s == 0 ? NULL : meta->resource_version}"),
        ],
    },
    {
        "name": "pin-not-written",
        "scenario": "late-write-collected",
        "why": "a late write and a garbage collection remove the only copy of the newest memory",
        "edits": [(OP + "memory/memory.c", "#define PINNED_GUESTS_MAX 500", "#define PINNED_GUESTS_MAX 0")],
    },
    {
        "name": "former-slot-not-pinned",
        "scenario": "late-write-former-slot",
        "why": "older memory becomes the :latest of a guest that left the spec during its hibernate",
        "edits": [(OP + "memory/memory.c", "return !has_tag || pin(pass, pod_name, vm_name);", "return true;")],
    },
    {
        "name": "pins-not-collected",
        "scenario": "sleep",
        "why": "every hibernate leaves a guest's memory in the registry for good",
        "edits": [(STORE + "collect.c", "if (cc_text_is_empty(of->user.cluster))", "if (of->registry)")],
    },
    {
        "name": "expired-login-hides-pins",
        "scenario": "list-unauthorized",
        "why": "one 401 passes for a registry that lists no tags, and an earlier pin stays",
        "edits": [(STORE + "collect.c", " || (rc == CC_DENIED && err->status == 401)", " || !err")],
    },
    {
        "name": "discarded-snapshot-is-pinned",
        "scenario": "discarded-unpinned",
        "why": "a pin that is written after the discard stays while the next guest runs",
        "edits": [(OP + "memory/memory.c", "bool has_tag = owned ||", "bool has_tag = pass ||")],
    },
    {
        "name": "rollback-before-a-late-create",
        "scenario": "late-create-rollback",
        "why": "a guest runs in a late pod while a rollback replaces its tag",
        "edits": [(OP + "requests/restore.c", "!op_late_create_is_pending(pass, seeds->items[i].pod_name, seeds->items[i].vm_name)", "true")],
    },
    {
        "name": "rollback-in-a-takeover",
        "scenario": "earlier-create-rollback",
        "why": "a guest runs in an earlier leader's late pod while a rollback replaces its tag",
        "edits": [(OP + "requests/restore.c", "is_in_takeover = op_is_in_takeover(pass);", "is_in_takeover = false;")],
    },
    {
        "name": "image-conflict-stays",
        "scenario": "late-write-new-image",
        "why": "a pod never boots because a snapshot of the earlier image has arrived after its create",
        "edits": [(VK + "ops/create.c", "op->pod_reason = CC_POD_REASON_IMAGE_CONFLICT;", "")],
    },
    {
        "name": "image-of-an-outdated-tag",
        "scenario": "late-write-old-image",
        "why": "a guest never resumes because a late write has the image of its predecessor",
        "edits": [(VK + "ops/commit.c", "if (found.kind != VK_EVIDENCE_NONE)", "if (!op)")],
    },
    {
        "name": "live-pod-not-asked",
        "scenario": "recovered-unseen",
        "fault": ("operator-0 PATCH .*/cocoonsets/a$", "killed before"),
        "why": "an action that needs the API server's version of the pod is decided on the cache's",
        "edits": [(OP + "act/converge.c", "&& !it->is_read_live) {", "&& it->is_read_live) {")],
    },
]

"""Mutants of drafts, and of the choice of a drain's target."""
from edits import OP, VK

REVIEW = VK + "recovery/draft_review.c"

MUTANTS = [
    {
        "name": "draft-keeps-changed-pages",
        "scenario": "v3-draft-move",
        "why": "the guest resumes with the memory of its pre-copy",
        "edits": [("libcocoon-common/oci/pages/page_patch.c", "present->hashes[present->at], CC_SHA256_BYTES)",
                   "present->hashes[present->at], 0 * CC_SHA256_BYTES * (size_t)is_in_draft)")],
    },
    {
        "name": "pre-copy-is-not-shared",
        "scenario": "v3-draft-move",
        "why": "the hibernate of a move writes and compares the whole guest again",
        "edits": [(VK + "ops/capture.c", " || op->entry->capture.is_pre_copying;", ";")],
    },
    {
        "name": "paused-guest-is-pre-copied",
        "scenario": "v3-draft-paused",
        "why": "a host that is short waits for an upload that serves no user",
        "edits": [(VK + "ops/pre_copy.c", "vk_space_inspect(entry, &disk) && disk.is_paused", "vk_space_inspect(entry, &disk) && !entry")],
    },
    {
        "name": "any-node-gets-a-draft",
        "scenario": "v3-draft-unschedulable",
        "why": "a set's user puts a guest's decrypted memory on a host that the guest may not use",
        "edits": [("vk-cocoon/snapshots/prefetch.c", "return obstacles ? ", "return obstacles && !move ? ")],
    },
    {
        "name": "draft-takes-the-reserve",
        "scenario": "v3-draft-no-space",
        "why": "a shutdown of the target cannot save its own guests",
        "edits": [(VK + "host/space.c", "    if (balance.missing > 0)\n        return refuse(&request, balance",
                   "    if (!claim)\n        return refuse(&request, balance")],
    },
    {
        "name": "draft-stays-on-a-short-host",
        "scenario": "v3-draft-no-space",
        "why": "guests are paused for the space of a copy",
        "edits": [(REVIEW, " || provider->cache.is_short_of_space", "")],
    },
    {
        "name": "partial-draft-stays",
        "scenario": "v3-draft-cut-short",
        "why": "a host that crashed during an import keeps part of a guest's memory, and loses that space",
        "edits": [(VK + "recovery/image_gc.c", "has_garbage = vk_drafts_are_supported(snapshots);", "has_garbage = false;")],
    },
    {
        "name": "draft-outlives-its-move",
        "scenario": "v3-draft-wrong-guess",
        "why": "a guest's memory stays on a host that it never ran on",
        "edits": [(REVIEW, "return is_elsewhere || vk_pod_has_id(pod) ?", "return is_elsewhere && !pod ?")],
    },
    {
        "name": "draft-outlives-its-set",
        "scenario": "v3-draft-set-deleted",
        "why": "a deleted guest's memory stays on a host",
        "edits": [(REVIEW, "is_set_gone_or_suspended(provider, source) ||", "(is_set_gone_or_suspended(provider, source) && !source) ||")],
    },
    {
        "name": "draft-outlives-its-key",
        "scenario": "v3-encrypted-draft-key",
        "why": "deleting a key does not make its guest unreadable",
        "edits": [(REVIEW, "return key_name && vk_keys_get_durable", "return !provider && vk_keys_get_durable")],
    },
    {
        "name": "next-pod-ignores-the-draft",
        "scenario": "v3-draft-drain",
        "why": "a drained guest pulls everything on another host",
        "edits": [(OP + "act/create.c", "cc_pod_place(job->pod, NULL, job->snapshot->drafted_on);", "cc_pod_place(job->pod, NULL, NULL);")],
    },
]

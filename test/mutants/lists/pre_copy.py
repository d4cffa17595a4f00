"""Mutants of pre-copies and prefetches."""
from edits import VK

PRE_COPY, PREFETCH = VK + "ops/pre_copy.c", "vk-cocoon/snapshots/prefetch.c"

MUTANTS = [
    {
        "name": "pre-copy-has-no-time-limit",
        "scenario": "v3-pre-copy-stalled",
        "why": "a stalled upload holds up a drain",
        "edits": [(PRE_COPY, "    CC_DEADLINE_MS(left_ms(op));\n", "")],
    },
    {
        "name": "pre-copy-is-not-interrupted",
        "scenario": "v3-pre-copy-suspended",
        "why": "a suspend or a deletion waits for an upload that it does not need",
        "edits": [(PRE_COPY, "    vk_interrupts_allow(op->entry, VK_INTERRUPT_PRE_COPY);\n    rc = step(", "    rc = step(")],
    },
    {
        "name": "slot-is-held-during-the-import",
        "scenario": "v3-draft-slow-target",
        "why": "a slow target delays every push of the source",
        "edits": [(PRE_COPY, "    vk_push_slot_release(op->entry);\n", "")],
    },
    {
        "name": "pre-copy-keeps-its-snapshot",
        "scenario": "v3-pre-copy-cancelled",
        "why": "a drain fills the disk with a second copy of each guest",
        "edits": [(PRE_COPY, "    vk_capture_remove(op);\n", "")],
    },
    {
        "name": "killed-pre-copy-stays-paused",
        "scenario": "v3-pre-copy-killed",
        "why": "the guest of a cancelled move never runs again",
        "edits": [(VK + "ops/recover.c", "    vk_pre_copy_recover(op);\n", "")],
    },
    {
        "name": "any-node-prefetches",
        "scenario": "v3-prefetch-refused",
        "why": "a node can put a guest's memory on any host",
        "edits": [(PREFETCH, "target && cc_text_equal(target, snapshots->node_name)", "target")],
    },
    {
        "name": "prefetch-ignores-the-owner",
        "scenario": "v3-prefetch-refused",
        "why": "a pod's annotation brings another namespace's memory to a host",
        "edits": [(PREFETCH, "manifest && vk_manifest_belongs_to(", "manifest || vk_manifest_belongs_to(")],
    },
    {
        "name": "drain-repacks",
        "scenario": "v3-drain-defers-repack",
        "why": "a drained guest stays stopped while unchanged pages are uploaded again",
        "edits": [(VK + "ops/tag.c", "defers_repack = op->entry->is_evicted || ", "defers_repack = ")],
    },
    {
        "name": "move-repacks",
        "scenario": "v3-move-defers-repack",
        "why": "the same for a guest that moves",
        "edits": [(VK + "ops/tag.c", "is_evicted || cc_pod_move_target(vk_entry_newest(op->entry, op->pod));", "is_evicted;")],
    },
    {
        "name": "push-forgets-to-defer-its-repack",
        "scenario": "v3-drain-defers-repack",
        "why": "the same for both",
        "edits": [("vk-cocoon/snapshots/incremental.c", ".defers_repack = target->defers_repack,", "")],
    },
]

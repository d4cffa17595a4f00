"""Mutants of the watcher of free space, and of its account."""
from edits import VK

WATCHER = VK + "monitor/free_space.c"
ACCOUNT = VK + "host/space.c"

MUTANTS = [
    {
        "name": "full-disk-pauses-every-guest",
        "scenario": "writer-paused",
        "why": "one writer stops the guests that write nothing",
        "edits": [(WATCHER, "space->baseline_bytes > allowance)",
                   "space->baseline_bytes > -allowance)")],
    },
    {
        "name": "full-disk-waives-every-save",
        "scenario": "full-disk-save-waived",
        "why": "a deleted guest whose save does not fit is removed although its set wants it kept",
        "edits": [(VK + "ops/delete.c", 'is_own && cc_text_equal(cc_cocoonset_of(object)->snapshot_policy, "never");', "is_own;")],
    },
    {
        "name": "namesake-waives-a-save",
        "scenario": "full-disk-save-of-namesake",
        "why": "the policy of a later set removes a guest that its own set wanted kept",
        "edits": [(VK + "ops/delete.c", "owner && cc_text_equal(object->meta.uid, owner->uid);", "owner;")],
    },
    {
        "name": "full-disk-never-unpauses",
        "scenario": "writer-paused",
        "why": "a guest stays frozen after space has returned",
        "edits": [(VK + "monitor/pauses.c", "disk.is_paused ? !is_held :", "disk.is_paused ? false :")],
    },
    {
        "name": "suspend-forgets-its-resume",
        "scenario": "space-admits",
        "why": "a guest is suspended that the space left cannot resume",
        "edits": [(ACCOUNT, "kind == VK_SPACE_SUSPEND ? disk.resume_bytes : 0;", "0;")],
    },
    {
        "name": "fork-spends-the-reserve",
        "scenario": "space-admits",
        "why": "a shutdown then lacks the space to save the guests",
        "edits": [(ACCOUNT, ".is_optional = is_fork}", ".is_optional = false}")],
    },
    {
        "name": "download-is-not-admitted",
        "scenario": "space-admits",
        "why": "a snapshot that cannot be cloned is downloaded again and again",
        "edits": [(VK + "provider.c", "own->snapshots && own->disk_space.ops", "own->snapshots && !own->disk_space.ops")],
    },
    {
        "name": "resumed-guest-keeps-its-snapshot",
        "scenario": "space-admits",
        "why": "the saved memory stays on a host that is short, and its next shutdown fails",
        "edits": [(VK + "host/space_relief.c", "vk_snapshot_remove(provider, copy->id, err);", "0;")],
    },
]

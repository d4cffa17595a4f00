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
                   "space->baseline_bytes > -allowance && watcher->has_pressure)")],
    },
    {
        "name": "full-disk-never-unpauses",
        "scenario": "writer-paused",
        "why": "a guest stays frozen after space has returned",
        "edits": [(WATCHER, "disk.is_paused ? !watcher->has_pressure :", "disk.is_paused ? false :")],
    },
    {
        "name": "suspend-forgets-its-resume",
        "scenario": "space-admits",
        "why": "a guest is suspended that the space left cannot resume",
        "edits": [(ACCOUNT, "demand.floor_bytes += disk.resume_bytes;", "demand.floor_bytes += 0;")],
    },
    {
        "name": "fork-spends-the-reserve",
        "scenario": "space-admits",
        "why": "a shutdown then lacks the space to save the guests",
        "edits": [(ACCOUNT, "is_fork ? RESERVE_WHOLE : RESERVE_NONE", "RESERVE_NONE")],
    },
    {
        "name": "download-is-not-admitted",
        "scenario": "space-admits",
        "why": "a snapshot that cannot be cloned is downloaded again and again",
        "edits": [(ACCOUNT, "if (!port->ops || !vk_registry(provider))", "if (!port->ops || vk_registry(provider))")],
    },
]

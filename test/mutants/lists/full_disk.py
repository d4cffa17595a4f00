"""Mutants of the watcher of free space."""
from edits import VK

WATCHER = VK + "monitor/free_space.c"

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
]

"""Mutants of the checks of a VM's hypervisor."""
from edits import VK

GUARD = VK + "monitor/guard.c"

MUTANTS = [
    {
        "name": "excess-is-not-checked",
        "scenario": "host-stops-guests",
        "why": "a QEMU that keeps responding can fill its host's disk",
        "edits": [(GUARD, "bool is_suspect = guard->has_excess || ", "bool is_suspect = ")],
    },
    {
        "name": "silent-guest-is-not-checked",
        "scenario": "host-stops-guests",
        "why": "a guest stops at an error of its host's disk, and its pod does not say why",
        "edits": [(GUARD, "guard->responded) >= CHECK_MS", "guard->responded) < 0")],
    },
]

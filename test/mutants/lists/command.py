"""Mutants of how the node starts spec.agent.command."""
from edits import VK

MUTANTS = [
    {
        "name": "command-belongs-to-a-vm",
        "scenario": "command",
        "why": "a guest that moves loses its running program",
        "edits": [(VK + "ops/command.c", 'report.claim : ""', "report.claim : op->vm_id")],
    },
]

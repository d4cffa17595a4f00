"""Mutants of the reboot from a disk."""
from edits import OP, PLAN, VK

MUTANTS = [
    {
        "name": "reboot-boots-every-snapshot",
        "scenario": "disk-boot",
        "why": "each later resume in the rebooted pod discards the guest's memory",
        "edits": [(VK + "ops/reboot.c", "cc_text_equal(cc_pod_annotation(op->pod, CC_KEY_BOOT_FROM), reference)",
                   "*cc_pod_annotation(op->pod, CC_KEY_BOOT_FROM)")],
    },
    {
        "name": "reboot-keeps-no-snapshot",
        "scenario": "disk-boot",
        "why": "the memory from before a reboot cannot be restored",
        "edits": [(OP + "requests/reboot.c", "rc = op_undo_keep(pass, step->pod_name, step->vm_name, choice.stored, &kept, err);",
                   'kept = "";')],
    },
    {
        "name": "reboot-refused-edit-rebuilds",
        "scenario": "disk-boot-refused",
        "why": "an edit that no host can hold deletes the guest and its files",
        "edits": [(PLAN + "edit.c", "edit->size = OP_SIZE_DECIDED;\n        if (!cc_text_is_empty",
                   "edit->pod = OP_EDIT_REBUILD;\n        if (!cc_text_is_empty")],
    },
    {
        "name": "reboot-fails-with-its-order-in-place",
        "scenario": "disk-boot-interrupted",
        "why": "a resume long after a reboot has failed discards the guest's memory",
        "edits": [(OP + "requests/reboot.c", "return withdraw_pod(step, err);",
                   'return is_giving_up(step) ? withdraw_pod(step, err) : fail(step, "Interrupted", "", err);')],
    },
]

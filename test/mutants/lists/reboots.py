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
        "scenario": "disk-boot-rescue",
        "why": "the writes that only the memory of a hung guest had cannot be restored",
        "edits": [(OP + "requests/reboot.c", "if (!step->next.is_synced || !op_reboot_has_undo(step))",
                   "if (!op_reboot_has_undo(step))")],
    },
    {
        "name": "reboot-stops-before-its-undo",
        "scenario": "disk-boot-stops",
        "why": "the undo lacks the memory of the guest's command",
        "edits": [(OP + "requests/reboot.c", "if (rc != 0 || is_undo_pending)", "if (rc != 0 || step->ends)")],
    },
    {
        "name": "reboot-kills-the-command",
        "scenario": "disk-boot",
        "why": "what a program writes at its stop signal is lost",
        "edits": [(VK + "ops/reboot.c", "bool has_stopped = vk_command_stop(op);", "bool has_stopped = true;")],
    },
    {
        "name": "reboot-downloads-while-stopped",
        "scenario": "disk-boot-slow-mount",
        "why": "an edit of the mounts stops the guest for the whole download",
        "edits": [(OP + "requests/reboot_images.c", "ret->are_pending = true;", "return 0;")],
    },
    {
        "name": "reboot-ignores-a-late-revert",
        "scenario": "disk-boot-reverted-boot",
        "why": "a guest loses its memory to an edit that its user has reverted",
        "edits": [(OP + "requests/reboot.c", " || op_pod_boot_is_pending(pod) ||", " ||")],
    },
    {
        "name": "edit-waits-for-the-first-download",
        "scenario": "disk-boot-unneeded",
        "why": "an edit of the size waits for as long as an image's registry likes",
        "edits": [(VK + "ops/image_wait.c", " || is_outdated(wait->op) ||", " ||")],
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

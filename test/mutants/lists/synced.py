"""Mutants of the node's evidence that a reboot has synced its guest, and has booted it."""
from edits import VK

MUTANTS = [
    {
        "name": "synced-without-evidence",
        "scenario": "overlap-synced-thawed-killed",
        "why": "a reboot loses confirmed writes, and reports that it is synced",
        "edits": [(VK + "ops/reboot.c", "record->is_disk_frozen)", "true)")],
    },
    {
        "name": "synced-freeze-is-not-kept",
        "scenario": "overlap-synced-slow-save",
        "why": "a save of more than 30 seconds always loses writes",
        "edits": [(VK + "ops/reboot.c", "vk_freeze_keep(op, freeze);", "freeze->op = op;")],
    },
    {
        "name": "synced-save-is-not-repeated",
        "scenario": "overlap-synced-thawed",
        "why": "a guest that has thawed once loses writes that a second save would keep",
        "edits": [(VK + "ops/save.c", "attempt == VK_SYNCED_SAVE_ATTEMPTS ||", "attempt == 1 ||")],
    },
    {
        "name": "synced-not-in-a-shutdown",
        "scenario": "overlap-synced-shutdown",
        "why": "a host's shutdown during a reboot loses the guest's latest writes",
        "edits": [(VK + "ops/save.c", "if (vk_reboot_sync_again(", "if (op->event != VK_ON_SHUTDOWN && vk_reboot_sync_again(")],
    },
    {
        "name": "boot-is-not-awaited",
        "scenario": "overlap-booted-vm-stops",
        "why": "a guest that cannot boot replaces the one that ran",
        "edits": [(VK + "ops/bring_up.c", "if (vk_disk_boot_await(op, work->vm, err) == 0)", "if (work->vm)")],
    },
    {
        "name": "boot-is-adopted-at-startup",
        "scenario": "overlap-booted-guest-hangs",
        "why": "after a restart of the node agent, a guest that cannot boot replaces the one that ran",
        "edits": [(VK + "recovery/startup.c", "if (vm && vk_disk_boot_is_pending(pod))", "if (false)")],
    },
    {
        "name": "stopped-boot-is-started",
        "scenario": "overlap-booted-host-restarts",
        "why": "after a power cut, a reboot goes on with a copy of the disk that was never durable",
        "edits": [(VK + "ops/create.c", "    if (vk_disk_boot_is_pending(op->pod)) {\n", "    if (false) {\n")],
    },
    {
        "name": "booting-vm-is-removed-in-doubt",
        "scenario": "overlap-booted-vm-unknown",
        "why": "a failing CLI passes for a guest that does not boot",
        "edits": [(VK + "ops/disk_boot.c", "if (rc != 0 && rc != CC_NOT_FOUND)", "if (rc == CC_CANCELED)")],
    },
]

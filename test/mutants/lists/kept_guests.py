"""Mutants of the edits that keep a guest, and of reboots that meet an eviction or a failover."""
from edits import GUEST, OP, PLAN

MUTANTS = [
    {
        "name": "edit-resumes-with-refused-size",
        "scenario": "edit-plain-refused",
        "why": "a paused guest never resumes, because its new pod has a size that no host has",
        "edits": [(PLAN + "edit.c", "options = keeps_size ?", "options = keeps_size && false ?")],
    },
    {
        "name": "edit-reboots-a-paused-guest",
        "scenario": "edit-plain-paused",
        "why": "a guest loses its memory as soon as it is resumed",
        "edits": [(PLAN + "edit.c", "if (!obstacle && is_paused(it))", "if (!obstacle && is_paused(it) && false)")],
    },
    {
        "name": "edit-is-decided-again",
        "scenario": "edit-plain-sub-agent",
        "why": "scaling a set reboots its guest for an old edit",
        "edits": [(PLAN + "edit.c", "if (is_decided(view, it->arena)) {", "if (obstacle && is_decided(view, it->arena)) {")],
    },
    {
        "name": "reboot-overlooks-an-eviction",
        "scenario": "edit-reboot-evicted",
        "why": "a reboot is refused as if the guest were lost",
        "edits": [(OP + "requests/reboot_checks.c", "pod = pod ? pod : leaving;", "")],
    },
    {
        "name": "failover-hides-the-old-size",
        "scenario": "edit-reboot-undone",
        "why": "a guest from before a reboot keeps its old size, and nothing says so",
        "edits": [(GUEST + "guests.c", "guest->size = reboots.resized_from;", "(void)0;")],
    },
    {
        "name": "reboot-replaces-the-loss-of-a-failover",
        "scenario": "edit-reboot-undone",
        "why": "the status says that a guest has kept files that a failover lost",
        "edits": [(OP + "requests/reboot.c", "!is_reported && keeps_loss(step)", "!is_reported && keeps_loss(step) && false")],
    },
    {
        "name": "reboot-boots-a-failover",
        "scenario": "overlap-lost-host",
        "why": "a reboot discards the memory of the only state that is left, and calls its old disk synced",
        "edits": [(OP + "requests/reboot.c", "if (step->next.is_synced && !is_last_save)", "if (!is_last_save && false)"),
                  (OP + "requests/reboot.c", "step->next.is_synced &= cc_text_equal(choice.stored->synced_for, step->next.id);", ""),
                  (OP + "requests/reboot.c", "step->next.is_synced &= is_reported || !has_new_loss(step);", "")],
    },
]

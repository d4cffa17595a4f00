"""Mutants of what a deleted set keeps, and of the snapshots that go before their time."""
from edits import OP, VK

DELETION, DELETED, EXPIRY = OP + "requests/deletion.c", OP + "memory/deleted_set.c", OP + "memory/early_expiry.c"

MUTANTS = [
    {
        "name": "node-overwrites-earlier-latest",
        "scenario": "pod-deleted-over-latest",
        "why": "a deleted pod replaces the :latest of an earlier set, which has no copy",
        "edits": [(VK + "ops/push_latest.c", "if (is_of_earlier_set(op, latest))", "if (is_of_earlier_set(op, latest) && !latest->is_present)")],
    },
    {
        "name": "operator-overwrites-earlier-latest",
        "scenario": "deleted-twice",
        "why": "a released guest becomes :latest before that of an earlier set has a copy",
        "edits": [(DELETION, "int rc = op_keep_earlier_latest(pass, ret_is_done, err);", "int rc = (*ret_is_done = true) ? 0 : 1;")],
    },
    {
        "name": "quota-costs-earlier-latest",
        "scenario": "deleted-full-quota",
        "why": "no tag takes the place of the refused CocoonSnapshot",
        "edits": [(OP + "memory/keep.c", "OP_KEEP_EARLIER && i < plan.count", "OP_KEEP_EARLIER && i + 1 < plan.count")],
    },
    {
        "name": "sandbox-deletes-earlier-latest",
        "scenario": "latest-as-source",
        "why": "a set that keeps nothing deletes what an earlier set of its name has kept",
        "edits": [(DELETED, " && latest.saver != SAVER_EARLIER_SET)", ")")],
    },
    {
        "name": "undo-goes-by-name",
        "scenario": "deleted-sandbox",
        "why": "a deletion takes the discarded guests of an earlier set of that name",
        "edits": [("libcocoon-common/meta/kept.c", " && cc_text_equal(kept->owner, event.set_uid)", "")],
    },
    {
        "name": "reboots-displace-a-discarded-guest",
        "scenario": "many-reboots",
        "why": "every discarded snapshot counts as that of an earlier reboot",
        "edits": [(EXPIRY, "number > 0 && i < snapshots->count", "i < snapshots->count")],
    },
    {
        "name": "copy-goes-with-any-set",
        "scenario": "saved-after-eviction",
        "why": "a host removes the untagged copy of a deleted set at once, although the policy keeps that guest",
        "edits": [(VK + "host/tenants.c", "!vm.is_disposable || !*vm.set_uid", "!*vm.set_uid")],
    },
]

"""Mutants of the snapshot cache and the deferred read-back."""
from edits import OP, VK

HOST, RECOVERY = VK + "host/", VK + "recovery/"

MUTANTS = [
    {
        "name": "cache-ignores-the-content",
        "scenario": "v3-cached-forks",
        "why": "a fork starts from another snapshot than the one that it names",
        "edits": [(HOST + "snapshot_cache.c", "if (cc_text_equal(entry->content, content))",
                   "if (*entry->content && *content)")],
    },
    {
        "name": "cache-outlives-the-snapshot",
        "scenario": "v3-cached-forks",
        "why": "a deleted snapshot stays on the host's disk",
        "edits": [(RECOVERY + "cache_expiry.c", "if (is_source_gone(provider, entry))",
                   "if (is_source_gone(provider, entry) && !entry->tag)")],
    },
    {
        "name": "fork-prefers-no-node",
        "scenario": "v3-cached-forks",
        "why": "a fork downloads what another node has",
        "edits": [(OP + "memory/seed.c", "if (is_fork && *node)", "if (is_fork && !node)")],
    },
    {
        "name": "unfinished-import-is-cloned",
        "scenario": "cached-import",
        "why": "a fork does not wait for the import that it shares, and downloads the snapshot again",
        "edits": [(HOST + "cached_source.c", "entry->is_complete ? 0 :", "is_hit ? 0 :")],
    },
    {
        "name": "check-not-recorded",
        "scenario": "v3-deferred-released",
        "why": "a restart forgets that the local copy is the only intact one",
        "edits": [(HOST + "pending_checks.c", "check->is_pushing = provider->checks.is_unstored = true;",
                   "check->is_pushing = true;")],
    },
    {
        "name": "check-not-announced",
        "scenario": "v3-deferred-released",
        "why": "the host is drained and removed with the only intact copy",
        "edits": [(HOST + "pending_checks.c", "bool is_wanted = checks->first != NULL;", "bool is_wanted = false;")],
    },
    {
        "name": "damage-ends-the-check",
        "scenario": "v3-deferred-repair",
        "why": "a damaged snapshot is never repaired",
        "edits": [(RECOVERY + "deferred_check.c", "if (rc == 0 && !has_copy) {", "if (rc == 0) {")],
    },
    {
        "name": "repair-keeps-its-epoch",
        "scenario": "v3-deferred-repair",
        "why": "the operator takes the repair for a late write, and puts the damaged manifest back",
        "edits": [(RECOVERY + "snapshot_repair.c", "    id.epoch.save++;\n", "")],
    },
    {
        "name": "eviction-ignores-the-check",
        "scenario": "v3-deferred-drain",
        "why": "a drain returns while the host has the only intact copy",
        "edits": [(VK + "ops/delete.c", "if (rc == 0 && vk_check_retains(op->provider, op->spec.vm_name))",
                   "if (rc == 0 && !op->provider)")],
    },
    {
        "name": "delete-ignores-the-check",
        "scenario": "v3-deferred-deleted",
        "why": "the copy is removed before the repair, so the guest leaves no :latest",
        "edits": [(VK + "ops/delete.c", "    if (awaits_check(op))", "    if (awaits_check(op) && !op->provider)"),
                  (VK + "host/local_snapshots.c", "if (vk_check_retains(provider, name))", "if (!provider)")],
    },
    {
        "name": "latest-copies-unread-packs",
        "scenario": "v3-encrypted-deferred-deleted",
        "why": "a deleted set leaves a damaged :latest, and the tag that its node would repair is deleted",
        "edits": [(OP + "memory/keep_latest.c", "if (read_back(pass, vm_name,", "if (!pass && read_back(pass, vm_name,")],
    },
    {
        "name": "latest-forgets-the-repair",
        "scenario": "v3-deferred-deleted",
        "fault": ("base-for-forks", "killed after"),
        "why": "an interrupted deletion brings the damaged manifest back, and never ends",
        "edits": [(OP + "memory/keep_latest.c", "    return *mark && ", "    return !mark && ")],
    },
    {
        "name": "snapshot-copies-unread-packs",
        "scenario": "v3-deferred-snapshot",
        "why": "a ready CocoonSnapshot refers to a damaged pack that no node repairs",
        "edits": [("cocoon-operator/snapshot/read_back.c", "|| op_snapshot_is_for_fork(reconcile)",
                   "|| !op_snapshot_is_for_fork(reconcile)")],
    },
    {
        "name": "rollback-keeps-unread-packs",
        "scenario": "v3-deferred-rollback",
        "why": "the state from before a rollback is damaged, and the node drops its only intact copy",
        "edits": [("cocoon-operator/snapshot/read_back.c", "&& !keeps_a_dropped_guest(reconcile)",
                   "&& keeps_a_dropped_guest(reconcile)")],
    },
    {
        "name": "quota-keeps-unread-packs",
        "scenario": "v3-deferred-quota",
        "why": "the tag of a discarded guest is damaged, and the node drops its only intact copy",
        "edits": [(OP + "memory/keep.c", "->reason == OP_KEEP_DISCARDED &&", "->reason != OP_KEEP_DISCARDED &&")],
    },
    {
        "name": "gc-removes-an-unchecked-capture",
        "scenario": "v3-deferred-fork",
        "why": "after a restart, a fork's damaged snapshot cannot be repaired",
        "edits": [(VK + "host/local_snapshots.c", "if (vk_check_retains(provider, name))", "if (!provider)")],
    },
    {
        "name": "repair-is-not-requested",
        "scenario": "v3-deferred-rollback",
        "why": "a rollback keeps its guest stopped until the check is due",
        "edits": [("cocoon-operator/store/repairs.c", "if (!cc_text_contains(urgent, mark))", "if (!*mark)")],
    },
    {
        "name": "urgent-check-is-not-due",
        "scenario": "v3-deferred-reboot",
        "why": "so does a reboot",
        "edits": [(HOST + "pending_checks.c", "check->due = (struct cc_mono){0};", "continue;")],
    },
    {
        "name": "failed-resume-requests-no-repair",
        "scenario": "v3-deferred-elsewhere",
        "why": "so does a resume on another host",
        "edits": [(OP + "memory/deferred_read.c", "if (*id.digest &&", "if (!*id.digest &&")],
    },
    {
        "name": "damaged-latest-replaces-a-sound-one",
        "scenario": "v3-deferred-unrepaired",
        "why": "a deletion that ends its wait for a repair loses the earlier :latest",
        "edits": [(OP + "memory/deferred_read.c", "EVENT_DAMAGED, subject, &stored, ret_is_damaged", "EVENT_DAMAGED, subject, &stored, &(bool){*ret_is_damaged}")],
    },
]

"""Writes of manifests that arrive after their timeout."""
from edits import VK

MUTANTS = [
    {
        "name": "late-rollback-wins",
        "scenario": "late-seed",
        "why": "a rollback's late write displaces a later hibernate",
        "edits": [("libcocoon-common/meta/epoch.c", "tag->outdated_at.save > 0", "tag->outdated_at.save < 0")],
    },
    {
        "name": "capture-is-retried-at-once",
        "scenario": "late-capture",
        "why": "a late write replaces the manifest of a ready CocoonSnapshot",
        "edits": [(VK + "ops/capture.c", "op->may_be_published |= rc == 0;", "")],
    },
    {
        "name": "new-leader-ignores-a-late-capture",
        "scenario": "late-capture-copied",
        "why": "a node's late write replaces the copy in a ready CocoonSnapshot",
        "edits": [("cocoon-operator/snapshot/controller.c", "cc_now_mono(), op_open_write_ms(&reconcile))", "cc_now_mono(), 0)")],
    },
    {
        "name": "deletion-ignores-a-late-copy",
        "scenario": "late-copy",
        "why": "a late write brings the tag of a deleted CocoonSnapshot back",
        "edits": [("cocoon-operator/snapshot/deletion.c", "requeue_after_ms = OP_SNAPSHOT_POLL_MS", "requeue_after_ms = 0")],
    },
    {
        "name": "checkpoint-takes-a-lower-number",
        "scenario": "late-number",
        "why": "the newest checkpoint is pruned first, and a failover resumes from an older one",
        "edits": [("cocoon-operator/snapshot/controller.c", "|| is_out_of_order(controller, reconcile)",
                   "|| (is_out_of_order(controller, reconcile) && false)")],
    },
    {
        "name": "node-ignores-a-pending-save",
        "scenario": "forced-latest",
        "why": "a force-deleted pod's write and a garbage collection destroy its successor's :latest",
        "edits": [(VK + "ops/push_latest.c", "cc_now_mono(), wait_ms)", "cc_now_mono(), 0)")],
    },
    {
        "name": "operator-ignores-a-pending-save",
        "scenario": "forced-latest-hibernated",
        "why": "a force-deleted pod's write replaces the :latest of its hibernated successor",
        "edits": [("cocoon-operator/cocoonset/memory/keep_latest.c", "cc_now_mono(), wait_ms)", "cc_now_mono(), 0)")],
    },
    {
        "name": "rollback-leaves-a-damaged-copy",
        "scenario": "rollback-loses-blobs",
        "why": "a rollback waits for ever for a pod that has failed on its incomplete copy",
        "edits": [("cocoon-operator/cocoonset/requests/restore.c", "== OP_LAST_VM_PRESENT", "!= OP_LAST_VM_PRESENT")],
    },
    {
        "name": "repeated-copy-gets-a-new-epoch",
        "scenario": "rollback-repeats-its-copy",
        "why": "its late arrival would displace the guest's next snapshot",
        "edits": [("cocoon-operator/cocoonset/memory/seed.c",
                   "op_as_recorded(first.stored->id).epoch", "replaced_epoch(pass, seed->pod_name, offer)")],
    },
    {
        "name": "restored-set-ignores-its-pins",
        "scenario": "backup-displaced-deleted",
        "why": "its deletion keeps an outdated tag as :latest",
        "edits": [("cocoon-operator/cocoonset/memory/keep_latest.c",
                   "op_memory_is_restored(pass) || (", "false || (")],
    },
    {
        "name": "discards-unremoved-guest",
        "scenario": "discard-unremoved",
        "why": "a saved guest is given up because its pod does not say hibernated yet",
        "edits": [("cocoon-operator/plan/decide.c",
                   "!(is_saved && is_to_record)", "!(is_saved && op_pod_reports_hibernated(pod) && is_to_record)")],
    },
    {
        "name": "backup-drops-newer-pin",
        "scenario": "backup-overwrites",
        "why": "a restored set deletes a pin that is newer than its backup",
        "edits": [("cocoon-operator/cocoonset/memory/recovery.c",
                   "cc_epoch_compare(newest.epoch, recorded->epoch) <= 0", "cc_epoch_compare(newest.epoch, recorded->epoch) >= 0")],
    },
    {
        "name": "witness-amid-takeover",
        "scenario": "late-create-unseen",
        "why": "the cache is trusted while a create may arrive late",
        "edits": [("cocoon-operator/cocoonset/pass/pod_writes.c",
                   "op_is_in_takeover(pass) || op_late", "op_late")],
    },
    {
        "name": "leftover-without-id",
        "scenario": "leftover-unpushed",
        "why": "a guest that has run is saved while its pod shows no VM",
        "edits": [("vk-cocoon/provider/ops/hibernate.c",
                   "if (!vk_pod_has_id(op->entry->pod) && vk_vm", "if (vk_pod_has_id(op->entry->pod) && vk_vm")],
    },
    {
        "name": "forks-share-a-digest",
        "scenario": "fork-again",
        "why": "a late DELETE hits the copy of the next set",
        "edits": [("cocoon-operator/cocoonset/memory/seed.c",
                   "COPIED_FOR, pass->set->base.meta.uid", "COPIED_FOR, pass->set->base.meta.name")],
    },
]

"""Mutants of the rule that a guest is saved before its pod's deletion removes it."""
from edits import OP, VK

MUTANTS = [
    {
        "name": "late-snapshot-takes-an-image",
        "scenario": "brief-undo-late-snapshot",
        "why": "a CocoonSnapshot's expiry deletes the tag that a set starts from",
        "edits": [("cocoon-operator/retention/uses.c", "add_repository(uses, set->base.meta.namespace, set->agent.image);", "")],
    },
    {
        "name": "tag-of-an-unlisted-guest-stays",
        "scenario": "brief-undo-unlisted",
        "why": "a pod that is deleted right after its start leaves its guest in the registry",
        "edits": [("cocoon-operator/retention/base_sweeper.c", "CC_ANNOTATION_KEPT_FOR), tag))", "CC_ANNOTATION_KEPT_FOR), repository))")],
    },
    {
        "name": "kept-tag-expires-early",
        "scenario": "brief-undo-tags",
        "why": "a guest that has only a tag is deleted by the next collection",
        "edits": [("cocoon-operator/retention/record.c", "(ttl_s * CC_NS_PER_S)", "(ttl_s * CC_NS_PER_MS)")],
    },
    {
        "name": "kept-tag-never-expires",
        "scenario": "brief-undo-tags",
        "why": "a full quota turns an undo into permanent storage",
        "edits": [("cocoon-operator/retention/collector.c", "{.expiry = record->expires, ", "{")],
    },
    {
        "name": "latest-skips-a-stopped-vm",
        "scenario": "keep-stopped-latest",
        "why": "a set that keeps its guests loses them if it is deleted while their host is down",
        "edits": [(VK + "ops/delete.c", "!is_hibernating && may_boot_for_latest(op, &guest)", "false && may_boot_for_latest(op, &guest)")],
    },
    {
        "name": "last-copy-of-a-deleted-pod-is-not-kept",
        "scenario": "base-of-deleted-pod",
        "why": "deleting the pod of a dead host's guest destroys its only state",
        "edits": [(OP + "memory/discards.c", "!stored.manifest && needs_last_copy(pass, guest)", "stored.manifest && needs_last_copy(pass, guest)")],
    },
    {
        "name": "last-copy-of-a-forced-pod-is-not-kept",
        "scenario": "base-of-deleted-pod",
        "why": "the new pod is created in the reconcile that finds the old one deleted by force",
        "edits": [(OP + "memory/failover.c", "rc = op_discards_keep_deleted(pass, guest->pod_name, err);", "rc = 0;")],
    },
    {
        "name": "last-copy-goes-with-its-set",
        "scenario": "base-of-deleted-set",
        "why": "a guest that its policy keeps is gone if its host was dead at the deletion",
        "edits": [(OP + "memory/discards.c", "rc = keep_last_copy(pass, guest, err);", "rc = guest ? 0 : keep_last_copy(pass, guest, err);")],
    },
    {
        "name": "rollback-replaces-the-proof-of-a-save",
        "scenario": "rollback-behind-cache",
        "why": "a guest that was saved is reported as lost",
        "edits": [(OP + "requests/restore.c", "return guest && !guest->hibernated;", "return guest && false;")],
    },
    {
        "name": "discard-is-not-saved",
        "scenario": "keep-edited",
        "why": "a typing error in the image destroys a running guest",
        "edits": [(VK + "ops/delete.c", "if (rc == 0 && targets.discarded)", "if (false)")],
    },
    {
        "name": "discard-ignores-a-failed-save",
        "scenario": "keep-save-fails",
        "why": "a guest is removed unsaved while the registry is down",
        "edits": [(VK + "ops/discard.c", "if (cc_flag_is_set(&pod->base.meta.annotations, CC_KEY_DISCARD_SNAPSHOT))", "if (pod)")],
    },
    {
        "name": "discard-skips-a-stopped-vm",
        "scenario": "keep-stopped",
        "why": "the disk of a stopped VM is removed with its pod",
        "edits": [(VK + "ops/discard.c", "if (rc != 0 || is_rest)", "if (rc != 0 || !is_rest)")],
    },
    {
        "name": "discard-saves-for-a-deleted-set",
        "scenario": "keep-edited",
        "why": "deleting a sandbox uploads its guest",
        "edits": [(VK + "ops/pod_set.c", '*ret = !cc_json_path(set, "metadata", "deletionTimestamp", NULL) &&', "*ret =")],
    },
    {
        "name": "discard-forgets-a-former-slot",
        "scenario": "keep-scaled-down",
        "why": "a sub-agent that was scaled away gets no CocoonSnapshot, so users cannot find it and it never expires",
        "edits": [(OP + "pass/status_writes.c", "i < pass->postponed_pods.count;", "i < pass->postponed_pods.count && false;")],
    },
    {
        "name": "last-copy-never-expires",
        "scenario": "brief-undo-slot-waits",
        "why": "a deleted guest is kept again after each expiry while its slot has no pod",
        "edits": [("cocoon-operator/cocoonset/reconcile.c", "rc = op_losses_observe_kept(pass, err);", "(void)pass;")],
    },
]

"""Mutants of what happens to the old VMs of a host that returns."""
from edits import VK

MUTANTS = [
    {
        "name": "lost-vm-removed-unsaved",
        "scenario": "returns-unsaved",
        "why": "the only copy of a guest's files is removed after a failed upload",
        "edits": [(VK + "recovery/lost_removal.c", "vk_lost_upload(provider, id, &lost, err) != 0",
                   "vk_lost_upload(provider, id, &lost, err) == CC_CANCELED")],
    },
    {
        "name": "lost-vm-removed-by-policy",
        "scenario": "returns-running",
        "why": "after a partition the old VM goes with its pod",
        "edits": [(VK + "ops/left_behind.c", "!node || was_unreachable(",
                   "false && was_unreachable(")],
    },
    {
        "name": "lost-vm-booted-with-a-network",
        "scenario": "returns-unsaved",
        "why": "two VMs act as the same guest",
        "edits": [(VK + "recovery/lost_upload.c", "if (rc != 0 && rc != CC_UNSUPPORTED)",
                   "if (rc == CC_CANCELED)")],
    },
    {
        "name": "lost-vm-forgotten-at-a-restart",
        "scenario": "returns-crash",
        "why": "an uploaded VM never gets its CocoonSnapshot",
        "edits": [(VK + "host/vm_owners.c", "object_of(stored, \"lost\")",
                   "json_object()")],
    },
    {
        "name": "lost-vm-adopted-by-a-namesake",
        "scenario": "returns-namesake",
        "why": "another user's set gets the files",
        "edits": [(VK + "host/set_aside.c", "if (is_of_other_set(&owner, pod))",
                   "if (false && is_of_other_set(&owner, pod))")],
    },
    {
        "name": "lost-vm-set-aside-by-a-namesake",
        "scenario": "returns-namesake",
        "why": "another user's set has the files uploaded",
        "edits": [(VK + "host/set_aside.c", "!cc_text_equal(uid_of(set), vm->set_uid)",
                   "false")],
    },
    {
        "name": "lost-vm-expires-after-a-fresh-boot",
        "scenario": "returns",
        "why": "the only copy of a guest's files expires",
        "edits": [("cocoon-operator/snapshot/lost_vms.c", "cc_text_equal(loss->cause, CC_LOSS_CHECKPOINT)",
                   "true")],
    },
    {
        "name": "lost-vm-untagged-before-the-copy",
        "scenario": "returns",
        "why": "the registry may collect the upload",
        "edits": [("cocoon-operator/snapshot/lost_vms.c", "snapshot ? 0 : create(work, err)",
                   "snapshot || create(work, err) != 0 ? 0 : op_collect_own_tag(&of, work->tag, err)")],
    },
]

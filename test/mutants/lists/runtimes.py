"""Mutants of the checks for snapshots that not every node can resume."""
from edits import VK

MUTANTS = [
    {
        "name": "runtimes-many-layers-hibernate",
        "scenario": "many-layers",
        "why": "a guest of 24 layers never resumes",
        "edits": [(VK + "ops/hibernate.c", "if (!vk_vm_is_resumable(op->entry->vm))", "if (false)")],
    },
    {
        "name": "runtimes-many-layers-pushed-after-shutdown",
        "scenario": "many-layers",
        "why": "the only VM that its snapshot can be restored into is removed",
        "edits": [(VK + "ops/hibernate.c", "return vk_vm_is_resumable(op->entry->vm) ?", "return true ?")],
    },
    {
        "name": "runtimes-many-layers-captured",
        "scenario": "many-layers",
        "why": "a CocoonSnapshot is Ready and cannot be restored",
        "edits": [(VK + "ops/capture.c", "rc = vk_vm_check_resumable(op->entry->vm, err);", "rc = 0;")],
    },
    {
        "name": "runtimes-any-snapshot-is-cloned",
        "scenario": "other-runtime",
        "why": "a hypervisor gets the memory and device state of another",
        "edits": [(VK + "ops/bring_up.c", "vk_platform_admit_resume(op, &source, reference, err)", "0")],
    },
    {
        "name": "runtimes-plain-is-not-marked",
        "scenario": "prepared-image",
        "why": "the operator cannot keep the guest off older nodes",
        "edits": [(VK + "ops/push_image.c", "CC_ANNOTATION_PREPARED_IMAGE,", '"other",')],
    },
]

"""Mutants of the preparation of images."""

MUTANTS = [
    {
        "name": "image-not-stored",
        "scenario": "prepared-image",
        "why": "a guest boots from a prepared image that only its host has",
        "edits": [("vk-cocoon/images/build.c", "if (options->sources.own)", "if (options->sources.own && !image.is_plain)")],
    },
    {
        "name": "image-loss-ignored",
        "scenario": "prepared-image-lost",
        "why": "a VM is removed although the registry has lost the image of its snapshot",
        "edits": [("vk-cocoon/provider/ops/push_image.c", "return !preparer ?", "return !preparer || *name ?")],
    },
    {
        "name": "disk-not-stored",
        "scenario": "prepared-image",
        "why": "a VM is removed although only its host has the disk of its snapshot",
        "edits": [("vk-cocoon/snapshots/disks.c", "return preparer->store_disk(",
                   "return *name ? 0 : preparer->store_disk(")],
    },
    {
        "name": "disk-not-fetched",
        "scenario": "prepared-image",
        "why": "a host that builds other bytes never resumes the guest",
        "edits": [("vk-cocoon/snapshots/disks.c", "disks->count == 0 || are_present(disks))",
                   "disks->count == 0 || disks->is_portable)")],
    },
    {
        "name": "disk-loss-ignored",
        "scenario": "prepared-image-disk",
        "why": "a host does not store a lost disk that it did not build",
        "edits": [("vk-cocoon/images/images.c", "disk.built_from = job->image;",
                   "if (cached(job, VK_IMAGE_COPIES, job->prepared)) return 0;")],
    },
    {
        "name": "image-wait-not-interrupted",
        "scenario": "prepared-image-slow",
        "why": "a deleted pod waits for its image",
        "edits": [("vk-cocoon/provider/ops/image_wait.c", "vk_interrupts_allow(entry, VK_INTERRUPT_PULL);",
                   "")],
    },
]

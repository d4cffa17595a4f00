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
]

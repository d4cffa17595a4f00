"""Mutants of the encryption of snapshots."""

MUTANTS = [
    {
        "name": "encryption-key-not-confirmed",
        "scenario": "v3-encrypted-key-lost",
        "why": "a VM is removed although the key of its snapshot was deleted during the push",
        "edits": [("vk-cocoon/snapshots/incremental.c", "rc != 0 ? rc : vk_keys_get_durable(", "rc != 1 ? rc : vk_keys_get_durable(")],
    },
    {
        "name": "encryption-skips-latest",
        "scenario": "v3-encrypted",
        "why": "the save for a pod's deletion is pushed in plain text",
        "edits": [("vk-cocoon/snapshots/incremental.c", "CC_ENCRYPTION_ENCRYPT && push->content.snapshot;",
                   "CC_ENCRYPTION_ENCRYPT && push->content.snapshot && !cc_text_equal(options->tag, CC_TAG_LATEST);")],
    },
]

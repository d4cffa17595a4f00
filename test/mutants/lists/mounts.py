"""Mutants of read-only image mounts."""

OPS = "vk-cocoon/provider/ops/"

MUTANTS = [
    {
        "name": "mounts-not-attached",
        "scenario": "mounts-move",
        "why": "a guest boots without its data",
        "edits": [(OPS + "mounts.c", "*ret = cc_mounts_encode(&mounts, &wait->op->arena);", '*ret = "";')],
    },
    {
        "name": "mounts-not-recorded",
        "scenario": "mounts-move",
        "why": "a manifest does not name its data, so a backup leaves it out",
        "edits": [(OPS + "push_image.c", " || !cc_text_is_empty(of->mounts)", "")],
    },
    {
        "name": "mounts-not-fetched",
        "scenario": "mounts-move",
        "why": "a guest never resumes on another host",
        "edits": [("vk-cocoon/snapshots/mounts.c", "int rc = preparer->fetch(", "int rc = *namespace ? 0 : preparer->fetch(")],
    },
    {
        "name": "mounts-loss-ignored",
        "scenario": "mounts-lost",
        "why": "a VM is removed although the registry has lost its data",
        "edits": [("vk-cocoon/snapshots/mounts.c", "if (preparer->confirm_data(", "if (!*mounts && preparer->confirm_data(")],
    },
    {
        "name": "mounts-follow-tag",
        "scenario": "mounts-reboot",
        "why": "an edit of one mount changes the data of another, whose tag has moved",
        "edits": [(OPS + "mounts.c", "data_of(kept->items, kept->count, mount->image)", "data_of(kept->items, 0, mount->image)")],
    },
    {
        "name": "mounts-edit-ignored",
        "scenario": "mounts-reboot",
        "why": "a reboot for an edit keeps the old mounts",
        "edits": [(OPS + "bring_up.c", ".mounts = work->mounts", ".mounts = NULL")],
    },
    {
        "name": "mounts-on-old-runtime",
        "scenario": "mounts-old-runtime",
        "why": "a runtime that ignores mounts starts a guest that has some",
        "edits": [("vk-cocoon/runtime/mounts.c", "if (cc_strlist_has(&traits, CC_TRAIT_MOUNTS))", "if (traits.count > 0)")],
    },
    {
        "name": "lost-data-is-not-prepared-again",
        "scenario": "mounts-prepared-again",
        "why": "a guest stays stopped although its data could be prepared",
        "edits": [("vk-cocoon/snapshots/mounts.c", "if (rc == CC_NOT_FOUND)", "if (rc == CC_LIMIT)")],
    },
]

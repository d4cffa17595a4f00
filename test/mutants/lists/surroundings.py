"""Late requests, clones of tags, backups, quotas, skewed clocks and lost blobs."""
from edits import VK

MUTANTS = [
    {
        "name": "whole-push-unchecked",
        "scenario": "blobs-lost",
        "why": "a VM is removed although the registry has lost the blobs of its snapshot",
        "edits": [("vk-cocoon/snapshots/push.c", "rc = check_blobs(snapshots, &options, err);",
                   "(void)check_blobs(snapshots, &options, err);")],
    },
    {
        "name": "clone-source-takes-the-vm-name",
        "scenario": "clone-of-latest",
        "why": "a pull of a guest's :latest passes for its newer local copy",
        "edits": [(VK + "ops/clone_source.c", "    vk_text_replace(&op->entry->pulled_source, source->local);\n",
                   "    source->local = source->repository;\n")],
    },
]

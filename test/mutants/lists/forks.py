"""Mutants of forks from a local capture."""
from edits import OP, VK

MUTANTS = [
    {
        "name": "fork-outlives-its-source",
        "scenario": "fork-inherits",
        "why": "a fork and its source's secrets stay for ever",
        "edits": [("libcocoon-common/meta/fork.c", "    if (cc_wall_is_set(end.time))\n", "    if (cc_wall_is_set(end.time) && deadline)\n")],
    },
    {
        "name": "fork-escapes-a-policy",
        "scenario": "fork-outside-a-policy",
        "why": "a fork has its source's secrets without its NetworkPolicy",
        "edits": [(OP + "requests/fork_policies.c", "rc == 0 && survey.left.count > 0", "rc == 0 && survey.left.count > 1")],
    },
    {
        "name": "fork-hides-a-full-disk",
        "scenario": "fork-full-disk",
        "why": "fork() waits for an upload that the host refuses, and does not say why",
        "edits": [(VK + "recovery/fork_capture_review.c", "has_failed && vk_space_is_refusal(&err);", "false;")],
    },
    {
        "name": "fork-boots-without-its-capture",
        "scenario": "fork-host-lost",
        "why": "a fork whose capture is lost boots a new guest",
        "edits": [(VK + "ops/create.c", "    if (is_hibernated)\n",
                   "    if (work.is_from_capture && !op->provider->fork_captures.first)\n"
                   "        work.is_restore = false;\n    if (is_hibernated)\n")],
    },
    {
        "name": "restart-forgets-local-captures",
        "scenario": "fork-spills",
        "why": "the snapshot GC of a restarted agent removes the only copy of the state that forks wait for",
        "edits": [(VK + "provider.c", "    vk_fork_captures_load(provider);\n", "")],
    },
    {
        "name": "upload-captures-again",
        "scenario": "v3-encrypted-fork-refused",
        "why": "forks on other hosts start from a later state than their siblings",
        "edits": [("cocoon-operator/snapshot/capture.c", "cc_snapshot_has_local_capture(status) ? follow_local_capture",
                   "cc_snapshot_has_local_capture(status) && !status->local.is_upload_requested ? follow_local_capture")],
    },
    {
        "name": "fork-completes-before-its-guest",
        "scenario": "fork-spills",
        "why": "the next pod of a fork that did not fit boots a new guest",
        "edits": [(OP + "requests/local_fork.c", "if (cc_pod_is_woken_at(pod, 0) || is_to_save ||",
                   "if (!cc_pod_is_woken_at(pod, 0) || is_to_save ||")],
    },
]

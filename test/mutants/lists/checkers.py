"""Mutants that only the checks of reports and tenants can catch."""
from edits import VK

MUTANTS = [
    {
        "name": "fork-reuses-earlier-tenants-base",
        "scenario": "tenant-left-base",
        "why": "the packs of a deleted tenant survive its erasure in another tenant's snapshot",
        "edits": [(VK + "ops/push_base.c", "!cc_snapshot_is_of_namesake(&owner, &user)", "true")],
    },
    {
        "name": "paused-pod-leaves-unrecorded",
        "scenario": "overlap-rollback",
        "why": "a guest that was paused and evicted while no operator ran is reported as lost",
        "edits": [(VK + "ops/pod_set.c", '!cc_pod_is_hibernating(op->pod) || (cc_json_bool(guest, "hibernated") && !is_resuming)',
                   "is_resuming || true")],
    },
]

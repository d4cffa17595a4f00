"""Mutants of pools and claims."""
from edits import VK

POOL = "cocoon-operator/pool/"

MUTANTS = [
    {
        "name": "pool-does-not-give-way",
        "scenario": "pool-gives-way",
        "why": "a paused claim never resumes",
        "edits": [(POOL + "give_way.c", "? SHORT_OF_QUOTA : SHORT_OF_NOTHING", "? SHORT_OF_NOTHING : SHORT_OF_NOTHING")],
    },
    {
        "name": "pool-evicted-guest-is-discarded",
        "scenario": "pool-drain",
        "why": "a guest that is claimed during a drain is lost",
        "edits": [("vk-cocoon/provider/ops/eviction.c", "is_set_going = vk_set_is_going(op);",
                   "is_set_going = vk_set_is_going(op) || vk_set_is_unclaimed(op);")],
    },
    {
        "name": "pool-hand-over-of-any-version",
        "scenario": "pool-late-hand-over",
        "why": "a guest serves two claims",
        "edits": [(POOL + "objects.c", '"resourceVersion", set->meta.resource_version', '"uid", set->meta.uid')],
    },
    {
        "name": "pool-surplus-set-stays",
        "scenario": "pool-late-create",
        "why": "a claim keeps two guests",
        "edits": [(POOL + "claim_end.c", "op_is_surplus(claim, set) || ", "")],
    },
    {
        "name": "pool-bound-set-is-surplus",
        "scenario": "pool-late-create",
        "why": "the guest of a claim is deleted",
        "edits": [(POOL + "objects.c", "set->meta.uid, claim->status.set_uid", "set->meta.name, claim->status.set_uid")],
    },
    {
        "name": "pool-deletes-any-version",
        "scenario": "pool-late-delete",
        "why": "a pool that shrinks deletes a claimed guest",
        "edits": [(POOL + "context.c", "-1, object->meta.resource_version}", "-1, NULL}")],
    },
    {
        "name": "pool-ignores-the-collector",
        "scenario": "pool-deleted",
        "why": "a claimed guest is deleted with its pool",
        "edits": [(POOL + "claim.c", "if (!is_safe)", "if (!notes)")],
    },
    {
        "name": "pool-collected-set-from-the-cache",
        "scenario": "pool-deleted",
        "why": "a claim is bound for ever to a set that is gone",
        "edits": [(POOL + "claim.c", "(&live->meta)", "(&reconcile->set->meta)")],
    },
    {
        "name": "pool-ready-before-the-variables",
        "scenario": "pool-claim",
        "why": "the first command lacks the claim's Secret",
        "edits": [(POOL + "health.c", "cc_claim_judge(&set->base.meta, pod, arena)", "cc_claim_judge_identity(pod, arena)")],
    },
    {
        "name": "pool-pod-patch-sent-once",
        "scenario": "pool-claim",
        "fault": ("operator-0 PATCH .*/pods/", "refused"),
        "why": "a claim never gets its variables after one failed request",
        "edits": [(POOL + "claim.c", "pod_rc = pass_to_pod(", "pod_rc = reconcile->notes->taken_uid ? 0 : pass_to_pod(")],
    },
    {
        "name": "pool-command-before-the-claim",
        "scenario": "pool-claim",
        "why": "an OnClaim command runs without the claim's variables",
        "edits": [(VK + "ops/command.c", "request.command = (struct cc_command){.working_dir = request.command.working_dir};",
                   "request.installs_script = false;")],
    },
    {
        "name": "pool-hands-out-an-old-template",
        "scenario": "pool-edit",
        "why": "a claim gets an image that was replaced",
        "edits": [(POOL + "stock.c", "cc_text_starts_with(revision, template->revision)", "revision")],
    },
    {
        "name": "pool-variables-before-the-list",
        "scenario": "pool-narrowed",
        "why": "a guest has its claim's Secrets while it still reaches every name",
        "edits": [(VK + "ops/environment.c", "claim.labels.count == 0 ||", "claim.labels.count < 9 ||")],
    },
    {
        "name": "restored-limit-does-not-start-again",
        "scenario": "backup-limit",
        "why": "a restored sandbox is deleted at once",
        "edits": [("libcocoon-common/api/time_limit.c", "limits[i].duration_s > 0", "limits[i].duration_s < 0")],
    },
    {
        "name": "pool-claim-without-a-deadline",
        "scenario": "pool-empty",
        "why": "a claim outlives maxClaimDuration",
        "edits": [(POOL + "claim.c", "terms->max_claim_s > 0", "terms->max_claim_s < 0")],
    },
]

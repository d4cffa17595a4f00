"""Mutants of the confirmation of a domain list."""
from edits import OP, PLAN, VK

MUTANTS = [
    {
        "name": "domains-confirmed-before-the-rules",
        "scenario": "domains",
        "why": "a guest sends to a removed name after set_domains has returned",
        "edits": [(VK + "publish/confirmation.c", "if (state == VK_ENFORCEMENT_UNKNOWN)\n            return NULL;",
                   "if (state == VK_ENFORCEMENT_UNKNOWN)\n            state = VK_ENFORCEMENT_ON;")],
    },
    {
        "name": "domains-earlier-confirmation-counts",
        "scenario": "domains-repeated",
        "why": "the confirmation of an equal list hides the one that came between",
        "edits": [("libcocoon-common/meta/pod_network.c", "(long long)set->base.meta.generation,", "1LL,")],
    },
    {
        "name": "domains-of-an-older-operator-count",
        "scenario": "domains-rolled-back",
        "why": "the confirmation from before a rollback of the operator covers another list",
        "edits": [("libcocoon-common/meta/pod_network.c", "cc_text_equal(digest + 1, digest_of(egress, wanted))",
                   "digest_of(egress, wanted)")],
    },
    {
        "name": "domains-confirmed-during-a-drain",
        "scenario": "domains",
        "why": "a guest that is still to be saved runs under the old list",
        # A terminating pod also counts as missing, so the mutant removes both checks.
        "edits": [(PLAN + "network.c", '{OP_CONFIRMATION_PENDING, "it is terminating"}', '{OP_CONFIRMED, ""}'),
                  (OP + "pass/egress_confirmation.c", "= lacks_pods(pass, status);", "= lacks_pods(pass, status) && false;")],
    },
    {
        "name": "domains-confirmed-before-a-late-create",
        "scenario": "domains-late-create",
        "why": "a pod whose create has timed out boots with the list from before the confirmation",
        "edits": [(OP + "pass/egress_confirmation.c", "is_new_list && op_late_create_is_on_its_way(pass)", "!pass")],
    },
    {
        "name": "domains-confirmed-before-an-old-leaders-create",
        "scenario": "domains-late-leader",
        "why": "the same for a create that the present leader knows nothing of",
        "edits": [(OP + "pass/egress_confirmation.c", "op_late_create_may_come_from_old_leader(pass) || ", "")],
    },
    {
        "name": "domains-skip-a-pod-outside-the-spec",
        "scenario": "domains-suspended",
        "why": "set_domains never returns for a set that was scaled down while it was suspended",
        "edits": [(OP + "act/pod_sync.c", "pass->set->confirms_egress && cc_pod_is_managed(pod)", "!pod")],
    },
    {
        "name": "domains-wait-for-a-deferred-boot",
        "scenario": "domains-suspended",
        "why": "set_domains never returns for a set that was suspended before its first boot",
        "edits": [(PLAN + "network.c", "if (cc_pod_defers_boot(pod) && ", "if (!pod && ")],
    },
    {
        "name": "domains-replaced-by-a-late-hand-over",
        "scenario": "pool-domains-late",
        "why": "a write that had timed out gives a guest its claim's list back",
        "edits": [("cocoon-operator/pool/claim.c", 'cc_json_set_text(metadata, "resourceVersion", pod->meta.resource_version);',
                   "has_list = false;")],
    },
]

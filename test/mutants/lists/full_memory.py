"""Mutants of the guard of a host's memory."""
from edits import OP, VK

HOSTS = "cocoon-operator/hosts/"

MUTANTS = [
    {
        "name": "largest-guest-is-evicted",
        "scenario": "memory-short",
        "why": "a guest within its request pays for another that is above its own",
        "edits": [(VK + "monitor/free_memory.c", "entry->vm->memory_bytes) - cc_pod_memory_request(entry->pod);",
                   "entry->vm->memory_bytes);")],
    },
    {
        "name": "every-guest-is-evicted",
        "scenario": "memory-short-alone",
        "why": "more guests leave a host than its shortage needs",
        "edits": [(VK + "monitor/memory_victims.c", "(is_above(entry) || !is_any_above) &&", "(is_any_above || entry) &&"),
                  (VK + "monitor/memory_victims.c", "if (missing > 0 && excess > 0)", "if (missing > 0 || excess < INT64_MAX)")],
    },
    {
        "name": "refused-pod-stays",
        "scenario": "memory-refused",
        "why": "a guest waits for its host although another has memory",
        "edits": [(OP + "act/placement.c", ">= OP_FULL_NODES_MAX)", "< OP_FULL_NODES_MAX)")],
    },
    {
        "name": "evicted-guest-bounces",
        "scenario": "memory-short-alone",
        "why": "a guest resumes on the host that it has overfilled, and is evicted again",
        "edits": [(VK + "host/memory_rule.c", "size > 0 && missing > 0", "size > 0 && missing > INT32_MAX")],
    },
    {
        "name": "restart-unpauses-a-grower",
        "scenario": "memory-unsaved",
        "why": "each restart of the agent lets a guest take more of a host that is short",
        "edits": [(VK + "monitor/free_memory.c", "is_new ? is_paused(entry) : use->is_held", "is_new ? false : use->is_held")],
    },
    {
        "name": "budget-keeps-a-guest-above-its-request",
        "scenario": "memory-budget",
        "why": "a tenant's budget keeps a host short of memory",
        "edits": [(HOSTS + "memory_evictions.c", "return is_above_request(pod) || ", "return ")],
    },
    {
        "name": "budget-keeps-a-paused-guest",
        "scenario": "memory-budget-within",
        "why": "the node's own pause makes a budget refuse the eviction that would end it",
        "edits": [(HOSTS + "memory_evictions.c", " || cc_pod_is_paused_for_memory(pod)", "")],
    },
    {
        "name": "every-budget-is-overridden",
        "scenario": "memory-budget-within",
        "why": "a guest that runs within its request loses the protection of its budget",
        "edits": [(HOSTS + "memory_evictions.c", "return overrides_budgets(pod) ?", "return overrides_budgets(pod) || pod ?")],
    },
    {
        "name": "pod-is-deleted-without-the-mark",
        "scenario": "memory-budget",
        "why": "the eviction becomes a plain delete, after which the guest boots fresh",
        "edits": [(HOSTS + "evict.c", "int rc = op_pod_is_half_evicted(pod) ? 0 :", "int rc = pod ? 0 :")],
    },
]

"""Mutants of placement by platform."""
from edits import OP, VK

MUTANTS = [
    {
        "name": "platform-not-in-the-manifest",
        "scenario": "unlike-host",
        "why": "each move may cost a pull on a wrong host",
        "edits": [(VK + "ops/push_image.c", "vk_platform_annotate(&provider->options.runtime, of->snapshot, annotations, arena);", "")],
    },
    {
        "name": "platform-not-required",
        "scenario": "unlike-host",
        "why": "the scheduler chooses a host that cannot resume the guest",
        "edits": [(OP + "act/placement.c", "snapshot ? snapshot->platform : NULL", "NULL")],
    },
    {
        "name": "platform-excludes-older-nodes",
        "scenario": "unlike-host",
        "why": "during an upgrade, a drain finds no host",
        "edits": [("libcocoon-common/meta/platform.c", 'LABEL, "operator", "DoesNotExist"', 'LABEL, "operator", "Exists"')],
    },
    {
        "name": "platform-not-checked",
        "scenario": "unlike-host-refuses",
        "why": "a guest runs on a CPU that lacks its instructions",
        "edits": [("vk-cocoon/runtime/resumable.c", "if (rc != 0 || !*missing)", "if (true)")],
    },
    {
        "name": "platform-refusal-not-recorded",
        "scenario": "unlike-host-refuses",
        "why": "each new pod returns to the host that refuses it",
        "edits": [(OP + "act/placement.c", "rc = store(pass, refusals, err);", "")],
    },
    {
        "name": "platform-refusal-kept",
        "scenario": "unlike-host-refuses",
        "why": "the set's record fills up",
        "edits": [(OP + "act/placement.c", "op_pod_has_vm(owned->pod) ||", "")],
    },
    {
        "name": "platform-wake-has-no-reason",
        "scenario": "cpu-replaced",
        "why": "a retained pod stays on a host that cannot resume it",
        "edits": [(VK + "worker/worker.c", "op->pod_reason == CC_POD_REASON_OTHER_PLATFORM", "false")],
    },
    {
        "name": "failed-load-not-reported",
        "scenario": "snapshot-not-loaded",
        "why": "a guest stays on a host that cannot load it, although another can",
        "edits": [(VK + "ops/bring_up.c", "rc != 0 && !source.is_cache_hit", "false")],
    },
    {
        "name": "failed-load-leaves-the-only-host",
        "scenario": "snapshot-not-loaded",
        "why": "after one passing failure, no host is eligible",
        "edits": [(OP + "act/placement.c", "!op_has_candidate_node(pass, pod, *platform)",
                   "!op_has_candidate_node(pass, pod, *platform) && false")],
    },
    {
        "name": "platform-label-stays",
        "scenario": "cpu-replaced",
        "why": "a host attracts the guests of its former CPU",
        "edits": [("vk-cocoon/node/node_object.c", "cc_text_starts_with(key, CC_TRAIT_LABEL_PREFIX)", "false")],
    },
]

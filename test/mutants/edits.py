"""What the lists of mutants share."""

OP = "cocoon-operator/cocoonset/"
GUEST = "cocoon-operator/guest/"
PLAN = "cocoon-operator/plan/"
STORE = "cocoon-operator/store/"
VK = "vk-cocoon/provider/"
# A guest that falls silent has its VM looked at: what else notices a VM that is down can only be missed without that.
NO_LOOK_AT_THE_SILENT = (VK + "monitor/probe.c", "if (is_due && !vk_inbox_expects(prober->entry, VK_ON_RECHECK))", "if (!prober)")
# The write of the epoch fences a push too, so the read of the pod can only be missed without it.
NO_EPOCH_BEFORE_THE_PUSH = (VK + "ops/tag.c", "rc = vk_commit_reserve(op, err);", "op->memory.epoch.pod = 0;")
# The collector reads the pod itself, which hides a wrong decision to collect.
NO_LIVE_READ_BEFORE_A_COLLECTION = (STORE + "collect.c", "of->is_needed = !is_awake || ", "of->is_needed = ")

# Part of the mutants that lose track of an evicted guest, since the Node's list of saved pods would make them harmless.
NO_EARLY_LISTING = (VK + "ops/hibernate.c", "return vk_saved_pod_publish(entry) && ", "return ")

"""What the lists of mutants share."""

OP = "cocoon-operator/cocoonset/"
VK = "vk-cocoon/provider/"
# A guest that falls silent has its VM looked at: what else notices a VM that is down can only be missed without that.
NO_LOOK_AT_THE_SILENT = (VK + "monitor/probe.c", "if (is_due && !vk_inbox_expects(prober->entry, VK_ON_RECHECK))", "if (!prober)")

/* How a host says that it cannot run guests. */
#ifndef CC_META_HOST_FITNESS_H
#define CC_META_HOST_FITNESS_H

/* A condition of a virtual Node, written by its agent. */
#define CC_NODE_CONDITION_HOST_READY "VMHostReady"
/* Reasons of that condition while it is True. */
#define CC_HOST_REASON_EMULATED "Emulated"
#define CC_HOST_REASON_OLD_QEMU "OldQEMU"
/* Reasons of the condition CLIFeaturesAvailable with cocoon-qemu, which never has all features of the CLI. */
#define CC_FEATURES_REASON_QEMU "RuntimeIsQEMU"
#define CC_FEATURES_REASON_NO_CPU_CONTROLLER "NoCPUController"
/* A label of a host's Node. "true" lets an agent that requires KVM emulate guests. Agents cannot write it. */
#define CC_KEY_ALLOW_EMULATION "cocoonstack.io/allow-emulation"
/* A NoSchedule taint that the operator keeps on the Node while that is False. Static toolboxes tolerate it. */
#define CC_KEY_HOST_NOT_READY "cocoonstack.io/vm-host-not-ready"
/* In the CNI directory of a host that the chart prepares: why its network is not set up. Absent when it is. */
#define CC_NETWORK_PROBLEM_FILE "cocoon-host.problem"
/* In that directory while the last upgrade of the host's programs has failed. It is empty, to fit on a full disk. */
#define CC_OLD_PROGRAMS_FILE "cocoon-host.old-programs"
/* A condition of a virtual Node, written by its agent: whether a reboot or poweroff of the host saves its guests. */
#define CC_NODE_CONDITION_SHUTDOWN_PROTECTED "VMShutdownProtected"
#define CC_SHUTDOWN_REASON_DISABLED "DisabledBySetting"
/* On the host while the systemd unit for that exists. `/bin/sh FILE remove` removes both. */
#define CC_SHUTDOWN_SCRIPT "/run/cocoon-shutdown.sh"

#endif

/* Every label, annotation, finalizer and fixed name that the daemons share (docs/internals/objects.md). */
#ifndef CC_META_KEYS_H
#define CC_META_KEYS_H

#define CC_KEY_SET_NAME "cocoonset.cocoonstack.io/name"
#define CC_KEY_ROLE "cocoonset.cocoonstack.io/role"
#define CC_KEY_SLOT "cocoonset.cocoonstack.io/slot"
#define CC_KEY_APP_NAME "app.kubernetes.io/name"

#define CC_KEY_VM_NAME "vm.cocoonstack.io/name"
#define CC_KEY_IMAGE "cocoonset.cocoonstack.io/image"
#define CC_KEY_MODE "cocoonset.cocoonstack.io/mode"
#define CC_KEY_OS "cocoonset.cocoonstack.io/os"
#define CC_KEY_STORAGE "cocoonset.cocoonstack.io/storage"
#define CC_KEY_NETWORK "cocoonset.cocoonstack.io/network"
#define CC_KEY_SNAPSHOT_POLICY "cocoonset.cocoonstack.io/snapshot-policy"
#define CC_KEY_MANAGED "cocoonset.cocoonstack.io/managed"
#define CC_KEY_FORCE_PULL "cocoonset.cocoonstack.io/force-pull"
#define CC_KEY_FORK_FROM "vm.cocoonstack.io/fork-from"
#define CC_KEY_CONN_TYPE "vm.cocoonstack.io/conn-type"
#define CC_KEY_BACKEND "vm.cocoonstack.io/backend"
#define CC_KEY_NO_DIRECT_IO "vm.cocoonstack.io/no-direct-io"
#define CC_KEY_PROBE_PORT "vm.cocoonstack.io/probe-port"

#define CC_KEY_EPOCH "vm.cocoonstack.io/epoch" /* these three: meta/epoch.h */
#define CC_KEY_RESUME_FROM "vm.cocoonstack.io/resume-from"
#define CC_KEY_SNAPSHOT "vm.cocoonstack.io/snapshot"
#define CC_KEY_VM_ID "vm.cocoonstack.io/id"
#define CC_KEY_IP "vm.cocoonstack.io/ip"
#define CC_KEY_VNC_PORT "vm.cocoonstack.io/vnc-port"

#define CC_KEY_GENERATION "cocoonset.cocoonstack.io/generation"
#define CC_KEY_HIBERNATE "vm.cocoonstack.io/hibernate"
#define CC_KEY_RESTORE "vm.cocoonstack.io/restore-from-hibernate"
#define CC_KEY_KEEP_SNAPSHOT "vm.cocoonstack.io/keep-snapshot-on-delete"
/* Written by a user on a pod of a set that has no VM: drop its snapshot and recreate the pod. */
#define CC_KEY_DISCARD_SNAPSHOT "vm.cocoonstack.io/discard-snapshot"
/* "true", or the name of the only node where it holds: a fresh boot of this pod is a loss that the node reports. */
#define CC_KEY_EXPECTS_SNAPSHOT "vm.cocoonstack.io/expects-snapshot"
/* Written by the operator on a pod of a suspended set that has never had a VM: the node boots none while the pod is
 * asked to hibernate, and reports CC_MESSAGE_BOOT_DEFERRED. */
#define CC_KEY_DEFER_BOOT "vm.cocoonstack.io/defer-boot"
#define CC_MESSAGE_BOOT_DEFERRED "the first boot waits until the CocoonSet is resumed"
/* Written by the operator: with CC_DISRUPTION_HIBERNATE the node hibernates the pod when it is evicted. */
#define CC_KEY_DISRUPTION_POLICY "cocoonset.cocoonstack.io/disruption-policy"
#define CC_DISRUPTION_HIBERNATE "hibernate"
#define CC_DISRUPTION_DISCARD "discard"
/* A label, "true": the guest cannot be hibernated, and the chart's admission policy refuses the pod's eviction. */
#define CC_KEY_REFUSES_EVICTION "cocoonset.cocoonstack.io/refuses-eviction"
/* Written by the operator on an evicted pod: its set has recorded the guest, and no deletion of its tag is under way.
 */
#define CC_KEY_EVICTION_RECORDED "cocoonset.cocoonstack.io/eviction-recorded"
/* What the set's spec said when the pod was created (meta/built_from.h). */
#define CC_KEY_BUILT_FROM "cocoonset.cocoonstack.io/built-from"
/* The keys that the pod has from spec.podMetadata, so that they can be removed again. */
#define CC_KEY_POD_METADATA "cocoonset.cocoonstack.io/pod-metadata"
/* meta/snapshot_owner.h. The operator writes all three on pods; users write the last two on a set. */
#define CC_KEY_CLUSTER "cocoonset.cocoonstack.io/cluster"
#define CC_KEY_SHARE_SNAPSHOTS "cocoonset.cocoonstack.io/share-snapshots" /* namespaces joined by ',', or "*" */
#define CC_KEY_ADOPT_SNAPSHOTS "cocoonset.cocoonstack.io/adopt-snapshots" /* cluster ids joined by ',', or "*" */
#define CC_KEY_CLONE_FROM_DIR "vm.cocoonstack.io/clone-from-dir"
/* The literal key is not known: nobody reads it yet. */
#define CC_KEY_SNAPSHOT_ANNOTATIONS "vm.cocoonstack.io/snapshot-annotations"

#define CC_KEY_LIFECYCLE_STATE "vm.cocoonstack.io/lifecycle-state"
#define CC_KEY_LIFECYCLE_GENERATION "vm.cocoonstack.io/lifecycle-observed-generation"
#define CC_KEY_LIFECYCLE_MESSAGE "vm.cocoonstack.io/lifecycle-state-message"
#define CC_KEY_LIFECYCLE_REASON "vm.cocoonstack.io/lifecycle-reason" /* meta/pod_reason.h */
/* The message of state `failed`, when nobody could tell whether the VM runs (decision 50). */
#define CC_MESSAGE_VM_UNKNOWN "vm inspect did not resolve within budget"
/* Part of a `failed` message: the node has created no VM, because the pod asks for a fork and its VM has a snapshot. */
#define CC_MESSAGE_SOURCE_CONFLICT "explicit clone source"

/* Prefix of the message of state `hibernating` while the node's push queue moves. The node changes the rest of the
 * message at least once a minute for as long as that is so; a message that stays the same is no progress. */
#define CC_MESSAGE_PROGRESS "in progress: "
/* Written by the node: the latest loss of this pod's guest memory (meta/state_loss.h). */
#define CC_KEY_STATE_LOSS "vm.cocoonstack.io/state-loss"
/* Written by the node: whether the guest has the variables of its pod (meta/env_report.h). */
#define CC_KEY_ENVIRONMENT "vm.cocoonstack.io/environment"
/* Written with the pod: $(NAME) in the values of its env is expanded. */
#define CC_KEY_EXPAND_ENV "vm.cocoonstack.io/expand-env"

/* Written by the operator, one annotation for each request: the rest of the key is the tag that the node is to push a
 * snapshot of the running guest to, and the value is the id of that VM. */
#define CC_KEY_CAPTURE_PREFIX "capture.cocoonstack.io/"
/* Written by the node: "<tag>" of the latest capture, or "<tag> <error>" while it is retried. */
#define CC_KEY_CAPTURE_RESULT "vm.cocoonstack.io/capture-result"
/* A label of the CocoonSnapshots that the operator makes itself. */
#define CC_KEY_SNAPSHOT_KIND "cocoonset.cocoonstack.io/snapshot-kind"
#define CC_KIND_CHECKPOINT "checkpoint"
#define CC_KIND_DISCARDED "discarded"
#define CC_KIND_REPLACED "replaced"
#define CC_KIND_DELETED "deleted" /* a copy of the :latest that a deleted set has left */
/* On such a CocoonSnapshot: the UID of the set whose guests it has. */
#define CC_KEY_SET_UID "cocoonset.cocoonstack.io/set-uid"
/* On a discarded snapshot whose guest has completed a reboot from it: a number that grows with each such reboot. */
#define CC_KEY_REBOOT_NUMBER "cocoonset.cocoonstack.io/reboot-number"
/* Of a checkpoint: the digest of a :hibernate manifest that is older than it. */
#define CC_KEY_SUPERSEDES "cocoonset.cocoonstack.io/supersedes"
#define CC_KEY_FAILS_OVER "cocoonset.cocoonstack.io/fails-over"     /* on a pod: cc_pod_fails_over */
#define CC_KEY_CHECKPOINTED "cocoonset.cocoonstack.io/checkpointed" /* on a pod: its set takes checkpoints of it */
#define CC_KEY_CHECKPOINT_GUEST "cocoonset.cocoonstack.io/guest"    /* on a checkpoint: the guest's first pod, by UID */
#define CC_KEY_NODE_EPOCH "cocoonset.cocoonstack.io/node-epoch"     /* on a checkpoint: the state of the guest's Node */

/* Written by users on a set: an RFC 3339 time until which it is not suspended for idleness. */
#define CC_KEY_KEEP_AWAKE "cocoonset.cocoonstack.io/keep-awake-until"
/* Written by users and the activator on a set. Each new value counts as activity, and so resumes an idle set. */
#define CC_KEY_WAKE_REQUEST "cocoonset.cocoonstack.io/wake-request"
#define CC_WAKE_BY_CONNECTION "connection-" /* begins the activator's values */
/* meta/idle.h. The operator writes the first two on pods, the node the last. */
#define CC_KEY_IDLE_POLICY "cocoonset.cocoonstack.io/idle-policy"
#define CC_KEY_HIBERNATE_IF_IDLE "vm.cocoonstack.io/hibernate-if-idle"
#define CC_KEY_ACTIVITY "vm.cocoonstack.io/activity"
/* Written by the operator: any data on a connection is use. Older nodes would refuse a longer idle policy. */
#define CC_KEY_IDLE_CONNECTIONS "cocoonset.cocoonstack.io/idle-connections"

/* Written by the operator, from guestAgentTimeoutSeconds and lockRootPassword. */
#define CC_KEY_AGENT_TIMEOUT "vm.cocoonstack.io/guest-agent-timeout-seconds"
#define CC_KEY_LOCK_ROOT "vm.cocoonstack.io/lock-root-password"
/* Written by the node: "absent" after it has waited for the guest's agent in vain. */
#define CC_KEY_GUEST_AGENT "vm.cocoonstack.io/guest-agent"
/* Written by the node: "inherited" while a fork has its source's identity, then "own". */
#define CC_KEY_IDENTITY "vm.cocoonstack.io/identity"
/* Written by the operator, "true", on a new pod of a set with spec.fromSnapshot: its tag may be another guest's. */
#define CC_KEY_FROM_SNAPSHOT "cocoonset.cocoonstack.io/from-snapshot"

#define CC_KEY_POST_CLONE_HINT "vm.cocoonstack.io/post-clone-hint"
#define CC_KEY_POST_CLONE_STATE "vm.cocoonstack.io/post-clone-state"
#define CC_KEY_POST_CLONE_ERRORS "vm.cocoonstack.io/post-clone-errors"

#define CC_KEY_DEAD_LETTER "cocoonset.cocoonstack.io/dead-letter"
#define CC_KEY_REBUILD_HISTORY "cocoonset.cocoonstack.io/rebuild-history"
#define CC_KEY_DELETE_VM_NAMES "cocoonset.cocoonstack.io/delete-vm-names"
#define CC_KEY_SNAPSHOTS "cocoonset.cocoonstack.io/snapshots"
#define CC_RECORD_RESUMING "resuming " /* begins its entry of a guest that may have left its snapshot */
#define CC_KEY_HIBERNATE_RECLAIM "cocoonset.cocoonstack.io/hibernate-reclaim"
#define CC_KEY_SUSPENDING_SINCE "cocoonset.cocoonstack.io/suspending-since"
#define CC_KEY_HIBERNATED_ON_NODE "cocoonset.cocoonstack.io/hibernated-on-node"

#define CC_FINALIZER_SET "cocoonset.cocoonstack.io/finalizer"
#define CC_FINALIZER_HIBERNATION "cocoonhibernation.cocoonset.cocoonstack.io/finalizer"
#define CC_FINALIZER_SNAPSHOT "cocoonsnapshot.cocoonset.cocoonstack.io/finalizer"

#define CC_KEY_POOL "cocoonstack.io/pool"
#define CC_KEY_SNAPSHOT_CPU_CLASS "cocoonstack.io/snapshot-cpu-class"
#define CC_KEY_NODE_ROLE "node-role.kubernetes.io/cocoon-vm"
#define CC_KEY_PROVIDER_TAINT "virtual-kubelet.io/provider"
#define CC_KEY_HOSTNAME "kubernetes.io/hostname"
#define CC_DEFAULT_POOL "default"

#define CC_ROLE_MAIN "main"
#define CC_ROLE_SUB_AGENT "sub-agent"
#define CC_ROLE_TOOLBOX "toolbox"

#define CC_STATE_CREATING "creating"
#define CC_STATE_READY "ready"
#define CC_STATE_HIBERNATING "hibernating"
#define CC_STATE_HIBERNATED "hibernated"
#define CC_STATE_FAILED "failed"

#define CC_IMPORT_SUFFIX "-hibernate-import"
#define CC_CAPTURE_SUFFIX "-capture"
#define CC_FORK_PREFIX "fork-"

#endif

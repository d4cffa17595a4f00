/* How an edit of the size reaches a pod that is still waiting for the image of its first boot. */
#ifndef CC_META_OUTDATED_POD_H
#define CC_META_OUTDATED_POD_H

/* Of such a pod, "true": its node is to end that wait with a failure. The failure proves that no guest has started, so
 * the operator then replaces the pod. An agent of 0.8.0 boots the guest instead, and a reboot applies the edit. */
#define CC_KEY_OUTDATED "vm.cocoonstack.io/outdated"

#endif

/* The calls that let a guest run or give it a NIC. Each is made only once the guest's network rules can hold for its
 * first packet. Otherwise it fails with UNAVAILABLE and the Warning NetworkPolicyNotEnforced, and changes nothing. */
#ifndef VK_PROVIDER_HOST_LAUNCH_H
#define VK_PROVIDER_HOST_LAUNCH_H

#include "provider/state/entry.h"

/* A launch of the entry's guest follows soon. */
void vk_launch_expect(struct vk_entry *entry);
/* vm: the guest's record, or NULL. After 0, make the call and then vk_launch_end, with the record that it returned or
 * NULL. The caller holds a reference to the pod. */
CC_YIELDS CC_MUST_USE int vk_launch_begin(struct vk_provider *provider, const struct cc_pod *pod,
                                          const struct vk_vm *vm, struct cc_err *err);
CC_YIELDS void vk_launch_end(struct vk_provider *provider, const struct cc_pod *pod, const struct vk_vm *vm);

/* For the entry's worker. Restores the VM from the snapshot, or starts it if that is NULL. */
CC_YIELDS CC_MUST_USE int vk_launch_stopped(struct vk_entry *entry, const struct vk_vm *vm, const char *snapshot,
                                            struct cc_err *err);
CC_YIELDS CC_MUST_USE int vk_launch_add_nic(struct vk_entry *entry, struct cc_err *err);
/* vk_launch_stopped for a pod that no entry tracks, such as one that is first seen terminating. */
CC_YIELDS CC_MUST_USE int vk_launch_stopped_for(struct vk_provider *provider, const struct cc_pod *pod,
                                                const struct vk_vm *vm, const char *snapshot, struct cc_err *err);

#endif

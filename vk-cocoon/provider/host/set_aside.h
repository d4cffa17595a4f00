/* Decides whether the guest of a VM without a pod has continued elsewhere. It uses the UIDs that this node recorded for
 * the VM, and the status of that very set, so no other set of the name has a say. Such a VM is set aside: it loses its
 * network, and recovery/lost_removal.h uploads and removes it.
 *
 * A VM that a power cut stopped is booted once more, because a runtime can save only a running VM. That boot has no
 * network, variables or command, but an image with its own init starts its services and may empty `/tmp`. After two
 * minutes the guest is saved, whether or not it has booted. A stopped VM is booted only when the host's free memory
 * covers its size plus 512 MiB. If its disk no longer boots, the snapshot has that disk, but a fork does not become
 * ready. If a set is deleted during a partition and the agent keeps running, its VM is removed under its
 * `snapshotPolicy`. A pod that is deleted by force within 15 minutes after its Node has returned counts as lost with
 * that Node. */
#ifndef VK_PROVIDER_HOST_SET_ASIDE_H
#define VK_PROVIDER_HOST_SET_ASIDE_H

#include "provider/host/vm_owners.h"

/* For the review: no pod has the VM, and no worker may be about to take or remove it. */
bool vk_vm_is_unattended(struct vk_provider *provider, const struct vk_vm *vm);
/* Lists such a VM as orphaned or sets it aside, unless its pod exists. The caller holds a reference to vm.
 * *ret_is_final: it has no set any more, so asking again is useless. An error means unknown. */
CC_YIELDS CC_MUST_USE int vk_set_aside_judge(struct vk_provider *provider, const struct vk_vm *vm, bool *ret_is_final,
                                             struct cc_err *err);
/* state: SAVING or DISCARDING. */
void vk_set_aside(struct vk_provider *provider, const struct vk_vm *vm, enum cc_lost_state state);
/* Disconnects a VM that has no pod from the network, because its set may start the guest elsewhere at any time. A pod
 * that adopts the VM connects it again. */
void vk_vm_disconnect(struct vk_provider *provider, const struct vk_vm *vm);
/* Disconnects a VM that was set aside, or is an orphan whose set still exists. The startup calls this before it
 * replaces any network rule. */
void vk_set_aside_inherit(struct vk_provider *provider, const struct vk_vm *vm);

/* Whether the pod may have the VM of its name. CONFLICT: it is set aside, or is the guest of another set. Any other
 * error: unknown. has_snapshot: the pod is to resume from one. */
CC_YIELDS CC_MUST_USE int vk_set_aside_check(struct vk_provider *provider, const struct cc_pod *pod, bool has_snapshot,
                                             struct cc_err *err);
/* The local snapshots of the pod's VM name are then that VM's. */
bool vk_has_vm_of_earlier_pod(struct vk_provider *provider, const struct cc_pod *pod);
/* A VM waits for its upload or for the next pod of its set, or has not been judged yet. */
bool vk_set_aside_has_only_copy(struct vk_provider *provider);
/* An event on the node's own Node. */
void vk_set_aside_report(struct vk_provider *provider, enum cc_event_type type, const char *reason, const char *vm_id,
                         const char *text);

#endif

/* The only way to change a pod's state. Each function asserts that the caller is the pod's worker and that the
 * transition is legal. None yields, and none writes to the API server. Any of them may replace entry->pod: take a
 * reference to keep using its strings. */
#ifndef VK_PROVIDER_STATE_TRANSITION_H
#define VK_PROVIDER_STATE_TRANSITION_H

#include "provider/state/entry.h"

#define VK_LIFECYCLE_MESSAGE_BYTES 4096

/* Takes a copy of the pod. The annotations that only this daemon writes stay as it knows them, since the delivered
 * version may be older. A pod with another uid begins with an empty state. */
void vk_entry_track(struct vk_entry *entry, const struct cc_pod *pod);
/* Drops pod and VM but keeps the phase, so that the failure of a create is still published. */
void vk_entry_untrack(struct vk_entry *entry);
void vk_entry_forget(struct vk_entry *entry);
/* On the tracked copy, if there is one. value NULL removes the key. */
void vk_entry_annotate(struct vk_entry *entry, const char *key, const char *value);

/* Each of these takes its own reference to vm. */
void vk_entry_bind(struct vk_entry *entry, const struct vk_vm *vm, enum vk_setup setup);
/* A newer record. Ignored unless it is of the bound VM. */
void vk_entry_update_vm(struct vk_entry *entry, const struct vk_vm *vm);
void vk_entry_unbind(struct vk_entry *entry);
/* Ignored when no VM is bound: a delete also saves and removes a VM that it found by name. */
void vk_entry_set_vm_state(struct vk_entry *entry, enum vk_vm_state vm);

/* For the generation of the tracked pod. A phase that has no steps towards ready ends them. */
void vk_entry_set_phase(struct vk_entry *entry, enum vk_phase phase, const char *message);
/* The same with a reason other than the default, which is ERROR for a failure and else NONE. */
void vk_entry_set_phase_for(struct vk_entry *entry, enum vk_phase phase, enum cc_pod_reason reason,
                            const char *message);
/* Takes over the phase that an earlier process wrote to the tracked pod. */
void vk_entry_inherit_phase(struct vk_entry *entry);
void vk_entry_set_setup(struct vk_entry *entry, enum vk_setup setup);
void vk_entry_set_step(struct vk_entry *entry, enum vk_step step);
void vk_entry_set_deletion(struct vk_entry *entry, enum vk_deletion deletion);
void vk_entry_set_evicted(struct vk_entry *entry, bool is_evicted);

/* True for the annotations that only this daemon writes. */
bool vk_is_own_annotation(const char *key);

#endif

/* Which kind of guest a pod has, and whether its VM needs the post-clone setup. Every clone, fork and wake gets the
 * setup; a VM that `vm run` booted does not. No function yields. */
#ifndef VK_PROVIDER_GUEST_GUEST_H
#define VK_PROVIDER_GUEST_GUEST_H

#include "provider/guest/type.h"

/* vm may be NULL. It decides over the pod's annotations, which a user can edit while the VM runs. */
const struct vk_guest_type *vk_guest_type_of(const struct cc_pod *pod, const struct vk_vm *vm);
/* For metrics and events. */
const char *vk_post_clone_kind(const struct cc_vm_spec *spec);
/* A clone of this kind of guest needs the setup. */
bool vk_post_clone_is_needed(const struct cc_vm_spec *spec, const struct vk_vm *vm);
/* The same, and this pod can have such a clone. */
bool vk_post_clone_applies(const struct cc_pod *pod, const struct vk_vm *vm);
/* The same for a VM that is known to be the clone of a guest with its NIC. */
bool vk_clone_needs_setup(const struct cc_pod *pod, const struct vk_vm *vm);
/* Of a VM that this process did not make for this pod. Its record does not say how it was made, so the pod's
 * post-clone-state is written in one patch with the VM's id, and counts only beside that id. */
enum vk_setup vk_setup_of_found(const struct cc_pod *pod, const struct vk_vm *vm);
/* For the worker, likewise: a process that died between a pod's first clone and the write of its id has not recorded
 * that the guest is a fork. pod: as it was delivered. */
void vk_guest_note_found(struct vk_entry *entry, const struct cc_pod *pod);
/* The guest has booted from its image. If it is Linux and lockRootPassword is absent, its first setup locks root. */
void vk_guest_note_boot(struct vk_entry *entry, const struct cc_pod *pod);
/* Whether vk_guest_note_found would take a VM of this pod for a fresh boot, and so lock root. */
bool vk_guest_would_seem_new(const struct cc_pod *pod);

#endif
